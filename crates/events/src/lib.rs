//! Event notifications of buckets.
//!
//! A bucket has one consumer of its change feed per receiver, which is a target of the operator or
//! a topic of a user. The crate `feed` runs and retries the consumers, and `targets` has the
//! protocols.
//!
//! # Modules
//!
//! - `configure` validates a bucket's new rules, and turns them into consumers.
//! - `subscriber` defines the stored rules of a consumer.
//! - `deliver` turns a consumer's entries into messages, and sends them.
//! - `receiver` finds a target or topic, and checks the bucket's right to use it.
//! - `author` checks that the author of rules for a topic could still store them.
//! - `record` writes the JSON of an event.
//! - `headers` reads the headers of an object for MinIO's form of that JSON.
//! - `stream` writes the records of MinIO's stream of events.
//! - `reads` adds events for reads to the feed, because a read commits nothing itself.

mod author;
mod configure;
mod deliver;
mod headers;
mod reads;
mod receiver;
mod record;
mod stream;
mod subscriber;

use std::fmt;
use std::hash::RandomState;
use std::path::PathBuf;
use std::sync::Arc;

use cairn_cluster_client::{Buckets, Feeds, MetaClient};
use cairn_feed::Handler;
use cairn_identity::{IdentityService, PushEndpoint};
use cairn_remote::AddressGuard;
use cairn_runtime::{Metrics, SharedClock, Tasks};
use cairn_targets::{Target, Targets};
use cairn_types::namespace::feed::Change;
use cairn_types::namespace::root::BucketEntry;
use quick_cache::UnitWeighter;
use quick_cache::sync::{Cache, DefaultLifecycle};

pub use author::{Author, AuthorCheck, AuthorRights, AuthoredRules};
pub use configure::{ConfigureError, NewRules, send_test_event};
use reads::ReadQueue;
pub use receiver::target_name;
pub use stream::stream_line;

/// Number of endpoints of topics whose connections are kept.
const ENDPOINTS_MAX: usize = 256;

/// Settings of notifications.
#[derive(Debug, Clone, Default)]
pub struct NotifierConfig {
    /// Targets of the operator.
    pub targets: Targets,
    /// Rule for the addresses of topics.
    pub guard: AddressGuard,
    /// PEM file with the CAs for the endpoints of topics.
    pub ca_file: Option<PathBuf>,
    /// Region that events report.
    pub region: String,
}

/// Sender of a gateway's events. Clones share everything.
#[derive(Clone)]
pub struct Notifier {
    config: NotifierConfig,
    identities: IdentityService,
    buckets: Buckets,
    clock: SharedClock,
    metrics: Metrics,
    endpoints: Arc<Cache<PushEndpoint, Target, UnitWeighter, RandomState>>,
    reads: Arc<ReadQueue>,
}

impl Notifier {
    /// Creates a notifier, without any request.
    pub fn new(
        config: NotifierConfig,
        meta: MetaClient,
        identities: IdentityService,
        metrics: Metrics,
    ) -> Self {
        let endpoints = Cache::with(
            ENDPOINTS_MAX,
            ENDPOINTS_MAX as u64,
            UnitWeighter,
            RandomState::new(),
            DefaultLifecycle::default(),
        );
        Self {
            config,
            identities,
            buckets: Buckets::new(meta.clone()),
            clock: Arc::clone(meta.clock()),
            endpoints: Arc::new(endpoints),
            reads: Arc::new(ReadQueue::new(Feeds::new(meta), &metrics)),
            metrics,
        }
    }

    /// Starts the task that appends reads to the change feeds, and returns the feed handler for notifications. The
    /// task appends the remaining reads when `tasks` stops.
    pub fn start(self, authors: Arc<dyn AuthorCheck>, tasks: &Tasks) -> Arc<dyn Handler> {
        let appending = Arc::clone(&self.reads).run(tasks.clone());
        tasks.spawn_until_done("append read events", appending);
        Arc::new(deliver::EventHandler {
            notifier: self,
            authors,
        })
    }

    /// Queues a change of the kind `Get` or `Head` without waiting. A full queue drops and counts it.
    pub fn report_read(&self, bucket: &BucketEntry, read: Change) {
        self.reads.push(bucket, read);
    }
}

impl fmt::Debug for Notifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Notifier").finish_non_exhaustive()
    }
}
