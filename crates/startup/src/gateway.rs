//! Start of the S3 gateway, of the web pages and of the consumers of feeds, for `cairn gateway` and for a single
//! server.

mod minio;
mod root_iam;
pub mod web_pages;
pub mod websites;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use cairn_admin::listener::AdminListener;
use cairn_admin::{Admin, Outbound, WebsiteUrl};
use cairn_backup::histories::QuietWrites;
use cairn_config::{BaseUrl, Config, RootCredentials, S3Section, Toggle};
use cairn_console::Pages;
use cairn_engine::Engine;
use cairn_events::Notifier;
use cairn_federation::Federation;
use cairn_feed::{Handler, Runner};
use cairn_gateway::{
    ActiveStorageConfig, Caller, ConsoleOrigins, Gateway, GatewayConfig, Identities,
    OneServerOptions, Signatures, TrustedProxies, WriteObserver,
};
use cairn_identity_api::IdentityApi;
use cairn_identity_api::sts::Sts;
use cairn_import::control::Control;
use cairn_import::{Importer, Worker};
use cairn_replication::{Dependencies, Replication};
use cairn_request_log::AuditLog;
use cairn_runtime::Tasks;
use cairn_s3::compatibility::Compatibility;
use cairn_s3::dialect::Dialect;
use cairn_types::namespace::feed::ConsumerKind;

use self::root_iam::RootIam;
use self::web_pages::WebPages;
use crate::clients::remotes::Remotes;
use crate::context::ProcessContext;
use crate::services::Services;
use crate::settings;

/// Parts of a process on which its gateway builds.
pub struct GatewayParts<'a> {
    /// Checked settings. In a single server, `s3.region` is already that of the store.
    pub config: &'a Config,
    /// Clock and metrics for the gateway and its consumers.
    pub context: &'a ProcessContext,
    /// Identities and keys, which the gateway shares with the admin API.
    pub services: &'a Services,
    /// Engine that S3 requests, imports and replication share.
    pub engine: &'a Engine,
    /// Admin API, which the gateway completes and then opens on `listener`.
    pub admin: &'a Admin,
    /// Listener on the console's port, which already serves health checks and metrics.
    pub listener: &'a AdminListener,
    /// Targets of events, and servers to replicate to.
    pub remotes: &'a Remotes,
    /// Log that receives the records of S3 requests and of the web pages.
    pub audit: &'a AuditLog,
    /// URL at which clients reach S3, for links.
    pub s3_url: &'a str,
    /// `None` if the pages are off.
    pub pages: Option<&'a WebPages>,
}

impl GatewayParts<'_> {
    /// Creates the gateway and starts its background work, without waiting for any request. `s3_addresses` are the
    /// bound addresses of the S3 API, the main one last. `one_server` is `None` in a cluster.
    ///
    /// `tasks` must stop after the listeners and before the clients, because they store the last log lines and
    /// cursors at their stop.
    pub fn start(
        &self,
        s3_addresses: Vec<SocketAddr>,
        federation: Federation,
        one_server: Option<OneServerOptions>,
        tasks: &Tasks,
    ) -> Arc<Gateway> {
        let config = self.config;
        let metrics = &self.context.metrics;
        let identities = &self.services.identities;
        let notifier_config = settings::notifier(config, self.remotes.targets.clone());
        let meta = self.services.clients.meta.clone();
        let notifier = Notifier::new(notifier_config, meta, identities.clone(), metrics.clone());
        let with_api = || {
            let sts = Sts::new(federation.clone(), Arc::clone(&self.context.clock))
                .with_mode(config.mode());
            let api = IdentityApi::new(identities.clone(), sts, config.s3.dialect.into());
            let service = identities.clone();
            Identities { service, api }
        };
        let services = cairn_gateway::Services {
            identities: with_api(),
            keys: self.services.keys.clone(),
            remotes: self.remotes.replication.clone(),
            notifier: notifier.clone(),
        };
        let s3_port = s3_addresses.last().unwrap_or(&config.s3.address).port();
        let gateway_config = gateway_config(config, s3_addresses, one_server);
        let engine = self.engine.clone();
        let clock = Arc::clone(&self.context.clock);
        let importer = Importer::new(engine.clone(), self.services.keys.clone(), tasks.clone());
        let gateway = Gateway::new(engine, services, gateway_config, clock, metrics.clone())
            .with_imports(importer.clone())
            .with_write_observer(self.record_quiet_writes(tasks));
        let access_logs = settings::access_logs(config);
        let slow_threshold = config.log.slow_request.get();
        let gateway = gateway.with_logs(self.audit.clone(), access_logs, slow_threshold);
        let minio_api = minio::api(self, gateway.recorder());
        let gateway = Arc::new(gateway.with_minio(minio_api));
        gateway.watch_limits(tasks);
        gateway.watch_usage_metrics(self.services.clients.topology.clone(), tasks);
        let s3 = gateway.client(Caller::Root);
        let root_id = identities.config().root.identity.id.to_string();
        let imports = Control {
            importer,
            local: s3.clone(),
            root_id: root_id.clone(),
            compatibility: compatibility(config),
        };
        let replication = self.start_consumers(&gateway, notifier, &imports, tasks);
        let outbound = Outbound {
            targets: self.remotes.targets.clone(),
            replication,
            imports,
            s3,
            root_id,
            s3_url: origin_of(self.s3_url),
            region: config.s3.region.clone(),
            website_url: website_url(Arc::clone(&gateway)),
            recorder: gateway.recorder(),
            iam: Box::new(RootIam {
                identities: with_api(),
                clock: Arc::clone(&self.context.clock),
            }),
        };
        let admin = Admin {
            outbound: Some(Arc::new(outbound)),
            ..self.admin.clone()
        };
        self.listener.open(admin.clone());
        if let Some(pages) = self.pages {
            pages.open(self.create_pages(&gateway, admin, s3_port, federation));
        }
        gateway
    }

    fn record_quiet_writes(&self, tasks: &Tasks) -> WriteObserver {
        let clients = &self.services.clients;
        let writes = QuietWrites::start(&clients.meta, &clients.topology, tasks);
        Arc::new(move || {
            let writes = Arc::clone(&writes);
            Box::pin(async move { writes.observe().await })
        })
    }

    fn create_pages(
        &self,
        gateway: &Arc<Gateway>,
        admin: Admin,
        s3_port: u16,
        federation: Federation,
    ) -> Arc<Pages> {
        let Config { console, s3, .. } = self.config;
        let layout = self.services.clients.topology.current();
        let config = cairn_console::Config {
            public_url: console.public_url(),
            s3_url: console.s3_url(),
            has_operator_policies: console.operator_policies,
            s3_port,
            s3_has_tls: !s3.tls_certificate_file.as_os_str().is_empty(),
            region: s3.region.clone(),
            cluster_id: layout.topology().cluster.to_string(),
        };
        let services = cairn_console::Services {
            gateway: Arc::clone(gateway),
            admin,
            audit: self.audit.clone(),
            identities: self.services.identities.clone(),
            federation,
            buckets: self.engine.buckets().clone(),
            meta: self.services.clients.meta.clone(),
            clock: Arc::clone(&self.context.clock),
        };
        Pages::new(config, services)
    }

    fn start_consumers(
        &self,
        gateway: &Arc<Gateway>,
        notifier: Notifier,
        imports: &Control,
        tasks: &Tasks,
    ) -> Replication {
        let root = &self.services.identities.config().root;
        let replication = Replication::new(Dependencies {
            engine: self.engine.clone(),
            keys: self.services.keys.clone(),
            remotes: self.remotes.replication.clone(),
            rights: Arc::<Gateway>::clone(gateway),
            root_owner: root.identity.id.to_string(),
            metrics: self.context.metrics.clone(),
        });
        let events = notifier.start(Arc::<Gateway>::clone(gateway), tasks);
        let logs = gateway.start_access_logs(tasks);
        let passes = Worker::new(imports.importer.clone(), imports.local.clone());
        let handlers: [(_, Arc<dyn Handler>); 5] = [
            (ConsumerKind::Notification, events),
            (ConsumerKind::Replication, Arc::new(replication.clone())),
            (ConsumerKind::Journal, Arc::clone(&logs)),
            (ConsumerKind::AccessLog, logs),
            (ConsumerKind::Import, Arc::new(passes)),
        ];
        let topology = self.services.clients.topology.clone();
        let runner = Runner {
            meta: self.services.clients.meta.clone(),
            handlers: BTreeMap::from(handlers),
            is_quiet: Arc::new(move || topology.current().controls().is_quiet),
        };
        cairn_feed::start(runner, tasks);
        replication
    }
}

/// Returns a URL as clients spell it in the header `Host`, which a signature covers: without a default port.
fn origin_of(url: &str) -> String {
    BaseUrl::parse(url).map_or_else(|_| url.to_owned(), |url| url.origin().to_owned())
}

fn website_url(gateway: Arc<Gateway>) -> WebsiteUrl {
    Box::new(move |bucket| gateway.website_url(bucket))
}

fn gateway_config(
    config: &Config,
    s3_addresses: Vec<SocketAddr>,
    one_server: Option<OneServerOptions>,
) -> GatewayConfig {
    GatewayConfig {
        compatibility: compatibility(config),
        region: config.s3.region.clone(),
        domains: config.s3.domains.clone(),
        block_public_access: config.s3.block_public_access,
        root_lists_all_buckets: config.s3.root_lists_all_buckets,
        lists_usable_buckets: config.s3.list_usable_buckets != Toggle::Off,
        allows_customer_keys_without_tls: config.s3.allow_sse_c_without_tls,
        counts_all_usage: config.s3.usage_metrics,
        signatures: Signatures {
            accepts_version_two: config.s3.signature_v2 != Toggle::Off,
            expires_code: Dialect::from(config.s3.dialect).presigned_expiry_out_of_range(),
        },
        is_well_known_pair: RootCredentials::is_well_known_pair,
        idle_timeout: Duration::from_millis(config.s3.idle_timeout_ms),
        drain_delay: Duration::from_millis(config.s3.drain_delay_ms),
        active_storage: ActiveStorageConfig {
            allows_basic_without_tls: config.active_storage.allow_basic_without_tls,
            s3_addresses,
            endpoints: config.active_storage.endpoints(),
        },
        websites: websites::for_gateway(config),
        lifecycle_day: config.lifecycle.day(),
        console: config.console.pages.then(|| ConsoleOrigins {
            public: config
                .console
                .public_url()
                .map(|url| url.origin().to_owned()),
        }),
        one_server,
    }
}

/// Returns the proxies whose statements about their clients are accepted.
pub fn trusted_proxies(s3: &S3Section) -> TrustedProxies {
    TrustedProxies::new(s3.proxy_networks(), s3.proxy_protocol)
}

fn compatibility(config: &Config) -> Compatibility {
    Compatibility::new(config.mode(), config.s3.dialect.into())
}
