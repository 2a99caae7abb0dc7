//! The S3 gateway: translates HTTP requests into object I/O on the cluster.
//!
//! A gateway is stateless: any gateway can serve any request. The crate `s3` parses requests and
//! builds responses, and `policy` evaluates the rules of access.
//!
//! # Modules
//!
//! Connections:
//!
//! - `listen` accepts connections up to a limit, closes those that stall or must make room, and
//!   shuts them down.
//! - `tls` performs the handshakes of HTTPS, and negotiates the protocol.
//! - `lookahead` inspects the first bytes of a connection, before its protocol is known.
//! - `http2` serves HTTP/2 connections, and limits their streams and windows.
//! - `proxies` finds the client behind trusted proxies.
//! - `origin` holds a client's address and whether its connection is encrypted.
//! - `private_clients` keeps the well-known keys and the test controls to private networks.
//! - `framing` rejects requests whose length is ambiguous, which prevents request smuggling.
//! - `header_case` spells the names of response headers as AWS does.
//! - `slow_reader` disconnects clients that read responses too slowly.
//!
//! The steps of a request:
//!
//! - `pipeline` takes every request from its head to its response.
//! - `request_id` generates the ids of requests.
//! - `authenticate` verifies the signer of a request, for all APIs.
//! - `authorize` decides whether a caller may perform an operation. No other place does.
//! - `rules` caches the parsed settings of buckets.
//! - `recheck` authorizes long requests again, so that a revocation ends them.
//! - `rate_limit` rejects requests beyond the rates of an account or a bucket, and slows transfers
//!   down.
//! - `overload` lets requests wait while the store is busy, and rejects them if that lasts.
//! - `cors` applies a bucket's CORS rules to requests from web pages.
//! - `ops` has the handlers, in one file for each operation or group of similar operations.
//! - `api_error` maps all errors to S3 error codes.
//! - `request_log` collects the facts of a request for logs and traces.
//! - `request_metrics` records the metrics and the log line of a request.
//! - `usage_metrics` counts requests and bytes by bucket, owner and metrics configuration.
//! - `write_observer` reports changes of objects, so that a restored or copied store detects its
//!   use.
//!
//! Bodies:
//!
//! - `request_body` counts the received bytes, and aborts a request whose client stalls.
//! - `document_body` receives bodies that are parsed as a whole, such as XML, within a memory
//!   budget.
//! - `upload_body` passes a request body to the engine.
//! - `copy_body` reads the source of a copy, and computes its checksum on the way.
//! - `body_drain` discards the unread rest of a body, so that the client gets the response.
//! - `response_body` defines the bodies of responses.
//! - `delayed_response` sends status 200 early and then spaces, so that slow operations do not time
//!   out.
//! - `own_task` runs the unfinished work of a body, which must not stop when the client stops reading.
//!
//! Parts that handlers share:
//!
//! - `acl` resolves the grantees of ACLs, and rejects ACLs that the bucket does not allow.
//! - `identities` looks up accounts and their names.
//! - `encryption` chooses the encryption of new objects, and opens the data keys of existing ones.
//! - `cold_tier` refuses reads of archived versions, and reports the state of their restores.
//! - `bucket_headers` adds the response headers that describe the bucket.
//! - `lifecycle_headers` adds the response headers that announce lifecycle actions.
//! - `request_url` builds the URL for the `Location` of a new object.
//!
//! Entries other than S3 over the network:
//!
//! - `query_api` receives the requests of IAM, STS and SNS. Their actions are in the crate
//!   `identity-api`.
//! - `minio` recognizes MinIO's own paths and headers, and passes them on or refuses them. The
//!   admin calls are in the crate `minio`.
//! - `website` serves buckets as static websites, on listeners of their own.
//! - `active_storage` serves the API that computes on the arrays in objects.
//! - `non_s3_paths` serves health checks and test controls on the S3 port.
//! - `local_call` carries the requests of S3 clients in this process, with all the usual checks.
//! - `browser` describes the browser on whose behalf the console makes such requests.
//! - `replication_rights` resolves the identities of replication, and checks their transfers.
//!
//! Only on a single server:
//!
//! - `one_server` holds the options of `cairn serve` and `cairn dev`.
//! - `dev` adds the steps of `cairn dev` to a request, which inject faults and create missing
//!   buckets.
//! - `faults` holds the rules that make selected requests fail on purpose, and their effects.

mod acl;
mod active_storage;
mod api_error;
mod authenticate;
mod authorize;
mod body_drain;
mod browser;
mod bucket_headers;
mod cold_tier;
mod copy_body;
mod cors;
mod delayed_response;
mod dev;
mod document_body;
mod encryption;
pub mod faults;
mod framing;
mod header_case;
mod http2;
mod identities;
mod lifecycle_headers;
pub mod listen;
mod local_call;
mod lookahead;
mod minio;
mod non_s3_paths;
mod one_server;
mod ops;
mod origin;
mod overload;
mod own_task;
mod pipeline;
mod private_clients;
mod proxies;
mod query_api;
mod rate_limit;
mod recheck;
mod replication_rights;
mod request_body;
mod request_id;
mod request_log;
mod request_metrics;
mod request_url;
mod response_body;
mod rules;
mod slow_reader;
#[cfg(test)]
mod test_gateway;
mod tls;
mod upload_body;
mod usage_metrics;
mod website;
mod write_observer;

use std::sync::Arc;
use std::time::Duration;

use crate::rate_limit::RateLimiter;
use arc_swap::ArcSwapOption;
use cairn_engine::Engine;
use cairn_engine::budget::Budget;
use cairn_events::Notifier;
use cairn_keys::Keys;
use cairn_lifecycle::Day;
use cairn_replication::Remotes;
use cairn_request_log::{AccessLogConfig, AccessLogs, AuditLog, Recorder};
use cairn_runtime::metrics::{Counter, Gauge};
use cairn_runtime::slots::Slots;
use cairn_runtime::{Metrics, SharedClock, Tasks, process, timer_now};
use cairn_s3::auth::Authenticator;
use cairn_s3::code::Code;
use cairn_s3::compatibility::Compatibility;
use cairn_s3::route::Addressing;
use tokio::time::Instant;

pub use active_storage::ActiveStorageConfig;
pub use api_error::{ApiError, UnavailableReason};
use authorize::Authorizer;
pub use authorize::{BucketRights, StoredRules, explain, first_usable_bucket};
use body_drain::DrainedBody;
pub use browser::Browser;
pub use cors::console::{ConsoleOrigins, ORIGIN_PARAMETER};
use http2::WindowMemory;
pub use identities::Identities;
pub use local_call::{Caller, Continuation};
pub use minio::MinioAdminCall;
pub use non_s3_paths::{ControlHandler, is_reserved_bucket_name};
pub use one_server::OneServerOptions;
pub use ops::SettingMode;
pub use private_clients::{WELL_KNOWN_KEY_IS_REFUSED, is_from_private_client};
pub use proxies::TrustedProxies;
use query_api::QueryAuthenticators;
use request_body::{RequestBody, UnreadFlag};
use request_log::RequestLogs;
use request_metrics::RequestSeries;
pub use response_body::{ResponseBody, StreamError};
pub use tls::{Certificate, Tls, TlsError};
use usage_metrics::UsageMetrics;
pub use website::Websites;
pub use write_observer::WriteObserver;

/// Memory budget that all requests share for buffering and parsing documents, such as XML bodies. When it is
/// used up, further requests wait for a limited time and then get `SlowDown`. A large machine multiplies it.
const DOCUMENT_BUDGET_BYTES: usize = 64 * 1024 * 1024;

/// Memory budget for the bodies of IAM and STS. They are read before their signatures are verified, so they
/// must not take the memory of S3's documents.
const QUERY_BUDGET_BYTES: u64 = 32 * 1024 * 1024;

/// Settings of a gateway.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "independent settings")]
pub struct GatewayConfig {
    /// Mode and dialect of the server. A handler uses its request's value, which also has the client and
    /// the bucket's origin.
    pub compatibility: Compatibility,
    /// Region reported for all buckets.
    pub region: String,
    /// Domains for virtual-hosted requests: `bucket.domain` addresses a bucket.
    pub domains: Vec<String>,
    /// Whether new buckets block public access.
    pub block_public_access: bool,
    /// Whether `ListBuckets` returns the buckets of all owners to the root user.
    pub root_lists_all_buckets: bool,
    /// Whether `ListBuckets` includes the buckets that a caller may use.
    pub lists_usable_buckets: bool,
    /// Whether other machines may send the keys of SSE-C over plain HTTP.
    pub allows_customer_keys_without_tls: bool,
    /// Whether each bucket and each owner has counters of requests and bytes.
    pub counts_all_usage: bool,
    /// Settings for verifying request signatures.
    pub signatures: Signatures,
    /// Function that recognizes an access key and a secret key as a published default.
    pub is_well_known_pair: fn(&str, &str) -> bool,
    /// Time after which a request is aborted if its body makes no progress, or almost none.
    pub idle_timeout: Duration,
    /// Time for which the gateway still accepts connections and serves requests after the shutdown signal.
    /// Meanwhile, load balancers notice the failing readiness probe.
    pub drain_delay: Duration,
    /// Length of the days for which `RestoreObject` keeps a temporary copy.
    pub lifecycle_day: Day,
    /// Settings of the active storage API.
    pub active_storage: ActiveStorageConfig,
    /// Origins of the console's pages; `None` if the pages are off.
    pub console: Option<ConsoleOrigins>,
    /// Addresses of websites.
    pub websites: Websites,
    /// Options of `cairn serve` and `cairn dev`; `None` in a cluster.
    pub one_server: Option<OneServerOptions>,
}

/// Configurable parts of signature verification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Signatures {
    /// Whether Signature Version 2 is accepted.
    pub accepts_version_two: bool,
    /// Error code for a presigned URL whose validity period is outside the range that S3 allows.
    pub expires_code: Code,
}

/// Services that a gateway uses besides the engine.
#[derive(Debug)]
pub struct Services {
    /// Users, roles and their API.
    pub identities: Identities,
    /// Providers of encryption keys.
    pub keys: Keys,
    /// Other stores to which buckets may replicate.
    pub remotes: Remotes,
    /// Targets of notifications.
    pub notifier: Notifier,
}

/// State shared by all connections and requests of a gateway.
pub struct Gateway {
    engine: Engine,
    /// Runner of the engine's tasks. Each download clones the `Arc`, which takes no lock, unlike a clone of `Tasks`.
    tasks: Arc<Tasks>,
    authorizer: Arc<Authorizer>,
    limits: RateLimiter,
    queues: overload::Queues,
    identities: Arc<Identities>,
    keys: Keys,
    remotes: Remotes,
    notifier: Notifier,
    /// Slots for long polls on change feeds.
    feed_watches: Arc<Slots>,
    /// Slots for MinIO's streams of events.
    event_streams: Slots,
    open_traces: minio::OpenTraces,
    /// Slots for calls of IAM and SNS.
    identity_calls: Slots,
    long_calls: query_api::LongCalls,
    /// `None` if a setting turns MinIO's APIs off.
    minio: Option<Arc<cairn_minio::admin::AdminApi>>,
    write_observer: Option<WriteObserver>,
    logs: Arc<RequestLogs>,
    authenticator: Authenticator,
    query_authenticators: QueryAuthenticators,
    addressing: Addressing,
    config: GatewayConfig,
    clock: SharedClock,
    metrics: Metrics,
    documents: Budget,
    query_forms: Budget,
    window_memory: WindowMemory,
    request_series: RequestSeries,
    server_errors: Counter,
    received_bytes: Counter,
    sent_bytes: Counter,
    connections: Gauge,
    /// Start of the drain before a stop; `None` during normal operation.
    draining_since: Arc<ArcSwapOption<Instant>>,
}

impl Gateway {
    /// Creates a gateway that serves requests through `engine`. `clock` must be the clock that `engine` uses.
    pub fn new(
        engine: Engine,
        services: Services,
        config: GatewayConfig,
        clock: SharedClock,
        metrics: Metrics,
    ) -> Self {
        let identities = Arc::new(services.identities);
        let addressing = Addressing::new(config.domains.iter().cloned())
            .with_dialect(config.compatibility.dialect());
        let limits = RateLimiter::new(engine.buckets().meta().clone(), metrics.clone());
        let authorizer = Arc::new(Authorizer::new(
            identities.service.clone(),
            limits.clone(),
            services.keys.clone(),
        ));
        let counts_all = config.counts_all_usage;
        let usage = UsageMetrics::new(
            counts_all,
            identities.root_id().clone(),
            Arc::clone(&authorizer),
            engine.clone(),
            &metrics,
        );
        Self {
            logs: Arc::new(RequestLogs {
                usage: Arc::new(usage),
                access: AccessLogs::new(
                    AccessLogConfig::default(),
                    config.compatibility.dialect(),
                    engine.buckets(),
                    &metrics,
                ),
                audit: AuditLog::default(),
                // No request is slow until `with_logs` sets the threshold.
                recorder: Recorder::new(Arc::clone(&clock), Duration::MAX),
                clock: Arc::clone(&clock),
            }),
            authorizer,
            limits,
            queues: overload::Queues::new(&metrics),
            tasks: Arc::new(engine.tasks().clone()),
            engine,
            identities,
            keys: services.keys,
            remotes: services.remotes,
            notifier: services.notifier,
            feed_watches: Arc::new(ops::change_feed::watch_slots()),
            event_streams: ops::event_stream::slots(),
            open_traces: minio::OpenTraces::default(),
            identity_calls: query_api::slots(),
            long_calls: query_api::LongCalls::new(),
            minio: None,
            write_observer: None,
            authenticator: authenticator(&config, &addressing),
            query_authenticators: QueryAuthenticators::new(&config.region),
            addressing,
            query_forms: Budget::new(QUERY_BUDGET_BYTES, Gauge::default()),
            documents: Budget::new(
                process::scaled(DOCUMENT_BUDGET_BYTES) as u64,
                Gauge::default(),
            ),
            window_memory: WindowMemory::new(process::memory_bytes()),
            request_series: RequestSeries::default(),
            server_errors: metrics.counter("cairn_http_server_errors_total", &[]),
            received_bytes: metrics.counter("cairn_http_received_bytes_total", &[]),
            sent_bytes: metrics.counter("cairn_http_sent_bytes_total", &[]),
            connections: metrics.gauge("cairn_http_connections", &[]),
            draining_since: Arc::default(),
            config,
            clock,
            metrics,
        }
    }

    /// Lets the gateway serve buckets that are being imported.
    #[must_use]
    pub fn with_imports(mut self, importer: cairn_import::Importer) -> Self {
        Arc::make_mut(&mut self.authorizer).importer = Some(importer);
        self
    }

    /// Makes clients leave their connections, because the process will stop. Each connection ends after its
    /// next response, which announces that (`Connection: close`, or GOAWAY in HTTP/2). New connections are
    /// still served, and idle ones stay open. Repeating the call has no effect.
    pub fn begin_drain(&self) {
        let earliest = |since: &Option<Arc<Instant>>| since.clone().or(Some(Arc::new(timer_now())));
        self.draining_since.rcu(earliest);
    }

    /// Undoes `begin_drain`.
    pub fn cancel_drain(&self) {
        self.draining_since.store(None);
    }

    /// Returns the part of `drain_delay` that has not passed since `begin_drain`; all of it if no drain has
    /// begun.
    pub fn remaining_drain_delay(&self) -> Duration {
        let since = self.draining_since.load_full();
        let passed = since.map(|since| timer_now().saturating_duration_since(*since));
        self.config
            .drain_delay
            .saturating_sub(passed.unwrap_or_default())
    }

    /// Whether connections have to end after their next response.
    pub(crate) fn is_draining(&self) -> bool {
        self.draining_since.load().is_some()
    }

    /// Returns the gauge of open connections.
    pub(crate) fn connections(&self) -> Gauge {
        self.connections.clone()
    }

    /// Wraps the body of a request: counts its bytes and aborts it if the client stalls.
    pub(crate) fn request_body(&self, body: DrainedBody, unread: UnreadFlag) -> RequestBody {
        let received_bytes = self.received_bytes.clone();
        RequestBody::new(body, self.config.idle_timeout, received_bytes, unread)
    }
}

fn authenticator(config: &GatewayConfig, addressing: &Addressing) -> Authenticator {
    // Any region is accepted: clients without a configured region sign for a default one.
    let authenticator = Authenticator::new(config.region.clone(), true)
        .with_expires_code(config.signatures.expires_code);
    if config.signatures.accepts_version_two {
        authenticator.with_version_two(addressing.clone())
    } else {
        authenticator
    }
}

impl std::fmt::Debug for Gateway {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Gateway")
            .field("config", &self.config)
            .finish_non_exhaustive()
    }
}
