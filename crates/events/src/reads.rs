//! Events for reads. A read commits nothing, so its gateway appends the entry afterwards, and loses it in a crash.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::Feeds;
use cairn_runtime::metrics::Counter;
use cairn_runtime::{Metrics, Mutex, Tasks, error_chain};
use cairn_types::id::GroupId;
use cairn_types::namespace::feed::{Change, FeedId, Payload, Stream};
use cairn_types::namespace::root::BucketEntry;
use futures::StreamExt;
use tokio::sync::Notify;

/// Maximum number of reads whose events wait for their commit.
const QUEUE_LEN_MAX: usize = 20_000;

/// Reads per command. With the longest keys, they stay below its limit of 1 MiB.
const BATCH_LEN: usize = 500;

/// Number of feeds that are appended to at the same time.
const FEEDS_AT_ONCE: usize = 16;

/// Time for which reads are collected, so that many share one command.
const APPEND_INTERVAL: Duration = Duration::from_millis(50);

type QueuedRead = ((GroupId, FeedId), Payload);

/// Reads that are not in their feeds yet.
pub(crate) struct ReadQueue {
    feeds: Feeds,
    reads: Mutex<Vec<QueuedRead>>,
    has_reads: Notify,
    dropped: Counter,
}

impl ReadQueue {
    pub(crate) fn new(feeds: Feeds, metrics: &Metrics) -> Self {
        Self {
            feeds,
            reads: Mutex::default(),
            has_reads: Notify::new(),
            dropped: metrics.counter("cairn_events_dropped_reads_total", &[]),
        }
    }

    pub(crate) fn push(&self, bucket: &BucketEntry, read: Change) {
        let group = bucket.group_of(read.key.as_str());
        let feed = FeedId {
            bucket: bucket.bucket,
            stream: Stream::Changes,
        };
        let mut reads = self.reads.lock();
        if reads.len() < QUEUE_LEN_MAX {
            reads.push(((group, feed), Payload::Change(Box::new(read))));
            self.has_reads.notify_one();
        } else {
            self.dropped.inc();
        }
    }

    pub(crate) async fn run(self: Arc<Self>, tasks: Tasks) {
        loop {
            tokio::select! {
                () = self.has_reads.notified() => tokio::time::sleep(APPEND_INTERVAL).await,
                () = tasks.stopped() => {}
            }
            let is_last = tasks.is_stopping();
            let reads = std::mem::take(&mut *self.reads.lock());
            let mut by_feed: HashMap<_, Vec<_>> = HashMap::new();
            for (feed, read) in reads {
                by_feed.entry(feed).or_default().push(read);
            }
            futures::stream::iter(by_feed)
                .for_each_concurrent(FEEDS_AT_ONCE, |(feed, reads)| self.append(feed, reads))
                .await;
            if is_last {
                return;
            }
        }
    }

    async fn append(&self, (group, feed): (GroupId, FeedId), reads: Vec<Payload>) {
        let mut reads = reads.into_iter();
        while let left @ 1.. = reads.len() {
            let batch = reads.by_ref().take(BATCH_LEN).collect();
            if let Err(error) = self.feeds.append(group, feed, batch).await {
                tracing::debug!(
                    error = error_chain(&error),
                    "failed to append events for reads"
                );
                self.dropped.inc_by(left as u64);
                return;
            }
        }
    }
}
