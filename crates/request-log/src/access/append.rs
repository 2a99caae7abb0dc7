//! Appends the queued lines of a gateway to the feeds of their buckets.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::{Buckets, MutateError};
use cairn_runtime::{Metrics, Tasks};
use cairn_types::id::BucketId;
use cairn_types::name::BucketName;
use cairn_types::namespace::feed::Payload;
use futures::{FutureExt, StreamExt, stream};
use tokio::sync::{Notify, oneshot};

use super::{BucketLog, DeliveryError, line};
use crate::queue::{Queue, Queued, RETRY_INTERVAL};

/// Pause after each round, in which further lines gather.
const APPEND_INTERVAL: Duration = Duration::from_millis(200);

/// Time limit for finding out whether a bucket is logged.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// Length at which an entry is full. With one more line, it is still below the limit of 256 KiB.
const ENTRY_LEN: usize = 128 * 1024;

/// Number of entries that stay below the 1 MiB of one command.
const ENTRIES_PER_COMMAND: usize = 4;

/// Number of buckets that are served at once.
const CONCURRENCY: usize = 32;

/// Bucket whose log a line belongs to.
#[derive(Debug, Clone)]
pub enum LoggedBucket {
    /// Bucket with a log of requests.
    Known(Arc<BucketLog>),
    /// Bucket whose current settings the request has not seen, for example because its signature was wrong.
    Named(BucketName),
}

enum Item {
    Lines(LoggedBucket, String),
    /// Signals that all earlier items are handled.
    Flush(oneshot::Sender<()>),
}

pub(super) struct Appender {
    buckets: Buckets,
    queue: Queue<Item>,
    hurry: Notify,
}

impl Appender {
    pub(super) fn new(buckets: Buckets, metrics: &Metrics) -> Self {
        Self {
            buckets,
            queue: Queue::new("access", metrics),
            hurry: Notify::new(),
        }
    }

    pub(super) fn push(&self, bucket: LoggedBucket, lines: String) {
        let len = lines.capacity();
        self.queue.push(Item::Lines(bucket, lines), len);
    }

    /// Waits until the lines that are queued now are in their feeds. Cancel safe.
    pub(super) async fn flush(&self) -> Result<(), DeliveryError> {
        let (done, flushed) = oneshot::channel();
        self.queue.push(Item::Flush(done), 0);
        self.hurry.notify_one();
        let overloaded = |_| DeliveryError::Failed("too many lines are queued".to_owned());
        flushed.await.map_err(overloaded)
    }

    pub(super) async fn run(&self, tasks: &Tasks) {
        let rounds = async {
            while let Some(items) = self.queue.take(tasks).await {
                self.append_all(&items).await;
                for queued in items {
                    if let Item::Flush(done) = queued.item {
                        let _ = done.send(());
                    }
                }
                tokio::select! {
                    () = tokio::time::sleep(APPEND_INTERVAL) => {}
                    () = self.hurry.notified() => {}
                    () = tasks.stopped() => {}
                }
            }
        };
        self.queue.drain_with(rounds, tasks).await;
    }

    async fn append_all(&self, items: &[Queued<Item>]) {
        let named = self.look_up_all(items).await;
        let mut entries_of = HashMap::<BucketId, (&BucketLog, Vec<String>)>::new();
        for queued in items {
            let Item::Lines(bucket, lines) = &queued.item else {
                continue;
            };
            let log = match bucket {
                LoggedBucket::Known(log) => Some(log),
                LoggedBucket::Named(name) => named.get(name),
            };
            if let Some(log) = log {
                let (_, entries) = entries_of
                    .entry(log.consumer.bucket)
                    .or_insert((log, Vec::new()));
                add_lines(entries, log, lines);
            }
            tokio::task::coop::consume_budget().await;
        }
        let appends: Vec<_> = (entries_of.values())
            .map(|(log, entries)| self.append(log, entries).boxed())
            .collect();
        stream::iter(appends)
            .buffer_unordered(CONCURRENCY)
            .count()
            .await;
    }

    /// Returns the logs of the named buckets, as far as they are found in time. Anybody can name buckets, so the
    /// search must not hold up the other lines.
    async fn look_up_all<'a>(
        &self,
        items: &'a [Queued<Item>],
    ) -> HashMap<&'a BucketName, Arc<BucketLog>> {
        let mut lookups = HashMap::new();
        for queued in items {
            if let Item::Lines(LoggedBucket::Named(name), _) = &queued.item {
                lookups.entry(name).or_insert_with(|| {
                    async move { (name, self.look_up(name).boxed().await) }.boxed()
                });
            }
        }
        let results = stream::iter(lookups.into_values()).buffer_unordered(CONCURRENCY);
        let results: Vec<_> = results
            .take_until(tokio::time::sleep(LOOKUP_TIMEOUT))
            .collect()
            .await;
        results
            .into_iter()
            .filter_map(|(name, log)| Some((name, log?)))
            .collect()
    }

    async fn look_up(&self, name: &BucketName) -> Option<Arc<BucketLog>> {
        let entry = self.buckets.lookup(name).await.ok()?;
        let current = self.buckets.settings(&entry).await.ok()?.value;
        let log = BucketLog::of(&current.bucket, &current.settings).ok()?;
        log.filter(|log| !log.rules.logging.is_journal)
    }

    async fn append(&self, log: &BucketLog, entries: &[String]) {
        let feeds = self.buckets.feeds();
        for entries in entries.chunks(ENTRIES_PER_COMMAND) {
            let count = entries.iter().map(|entry| entry.lines().count()).sum();
            let payloads: Vec<_> = entries
                .iter()
                .map(|entry| Payload::Lines(entry.clone().into()))
                .collect();
            loop {
                match feeds
                    .append(log.group, log.consumer.feed(), payloads.clone())
                    .await
                {
                    Ok(()) => break self.queue.count_written(count),
                    Err(MutateError::Unavailable { .. }) => {
                        tokio::time::sleep(RETRY_INTERVAL).await;
                    }
                    // A repetition after an unknown outcome could double the lines.
                    Err(error) => break self.queue.count_dropped(count, &error.to_string()),
                }
            }
        }
    }
}

fn add_lines(entries: &mut Vec<String>, log: &BucketLog, lines: &str) {
    for text in lines.split_inclusive('\n') {
        let mut entry = entries
            .pop_if(|entry| entry.len() < ENTRY_LEN)
            .unwrap_or_default();
        line::complete(&mut entry, &log.rules, text);
        entries.push(entry);
    }
}
