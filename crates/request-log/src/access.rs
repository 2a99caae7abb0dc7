//! Access logs and journals of buckets.
//!
//! `line` formats a request, and `append` adds the lines to the bucket's feed of requests. A journal needs neither:
//! its lines are made from the change feed. `consume` and `close` turn ranges of a feed into log objects, on time and
//! on request; both follow a `plan`, so that each entry reaches one log object.

mod append;
mod close;
mod consume;
mod line;
mod plan;
mod rules;
mod store;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::{Buckets, Feeds};
use cairn_feed::Handler;
use cairn_runtime::{Metrics, Mutex, SharedClock, Tasks};
use cairn_s3::dialect::Dialect;
use cairn_types::id::BucketId;
use tokio::sync::Semaphore;

use crate::RequestRecord;
use append::Appender;
pub use append::LoggedBucket;
pub use close::EmptyLog;
use close::OpenLog;
use consume::LogConsumer;
pub use rules::{BucketLog, LogRules, LogSource};
pub use store::{DeliveryError, LogObject, LogStore};

/// Maximum number of log objects that a process holds in memory.
const OBJECTS_MAX: usize = 4;

/// Limits of a log object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AccessLogConfig {
    /// Age of the oldest line at which the object is written, unless the bucket has its own roll time.
    pub roll_time: Duration,
    /// Approximate length at which the object is written earlier.
    pub roll_bytes: u64,
}

impl Default for AccessLogConfig {
    fn default() -> Self {
        Self {
            roll_time: Duration::from_mins(5),
            roll_bytes: 32 << 20,
        }
    }
}

/// A gateway's part in the logs of all buckets.
pub struct AccessLogs {
    config: AccessLogConfig,
    dialect: Dialect,
    feeds: Feeds,
    clock: SharedClock,
    appender: Appender,
    objects: Semaphore,
    /// Logs of recently used buckets, if requests close logs in the dialect.
    open: Mutex<HashMap<BucketId, OpenLog>>,
}

impl AccessLogs {
    /// Creates the logs. Lines are only queued until `start` is called.
    pub fn new(
        config: AccessLogConfig,
        dialect: Dialect,
        buckets: &Buckets,
        metrics: &Metrics,
    ) -> Arc<Self> {
        Arc::new(Self {
            config,
            dialect,
            feeds: buckets.feeds(),
            clock: Arc::clone(buckets.meta().clock()),
            appender: Appender::new(buckets.clone(), metrics),
            objects: Semaphore::new(OBJECTS_MAX),
            open: Mutex::default(),
        })
    }

    /// Starts to append lines, and returns the handler for the consumers of both kinds of logs.
    pub fn start(self: &Arc<Self>, store: Arc<dyn LogStore>, tasks: &Tasks) -> Arc<dyn Handler> {
        let logs = Arc::clone(self);
        let stop = tasks.clone();
        tasks.spawn_essential_until_done(
            "access logs",
            async move { logs.appender.run(&stop).await },
        );
        Arc::new(LogConsumer {
            logs: Arc::clone(self),
            store,
        })
    }

    /// Queues the lines of a request for the log of the bucket that it addresses.
    pub fn record(&self, bucket: LoggedBucket, record: &RequestRecord) {
        self.appender
            .push(bucket, line::of_request(record, self.dialect));
    }

    /// Queues the line of a copy for the log of its source's bucket.
    pub fn record_copy_source(&self, bucket: LoggedBucket, record: &RequestRecord) {
        self.appender
            .push(bucket, line::of_copy_source(record, self.dialect));
    }

    fn roll_time(&self, rules: &LogRules) -> Duration {
        let seconds = rules.logging.roll_seconds;
        seconds.map_or(self.config.roll_time, |seconds| {
            Duration::from_secs(seconds.into())
        })
    }
}
