//! State of the consumers of all feeds. It is read from the metadata, so it does not depend on any gateway.

pub mod cursor;
pub(crate) mod health;
pub mod limits;
pub mod metrics;

use cairn_client::{Buckets, QueryError};
use cairn_types::id::GroupId;
use cairn_types::namespace::FEED_VERSION;
use cairn_types::namespace::feed::{Consumer, ConsumerKind};
use cairn_types::time::Timestamp;
use futures::future::try_join_all;
use serde::{Deserialize, Serialize};

pub use health::FeedsSummary;

use crate::Admin;
use crate::buckets::bucket_name;
use crate::manage::ChangeError;

/// Path of the endpoint that takes a [`Selection`] and returns a list of [`ConsumerStatus`].
pub const CONSUMERS_PATH: &str = "/admin/v1/consumers";

/// One bucket, or all.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Selection {
    /// Name of the bucket; `None` for all.
    pub bucket: Option<String>,
}

/// Consumer, in the format of `cairn admin events status --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsumerStatus {
    /// Name that the bucket has or had.
    pub bucket: String,
    /// `notification`, `replication`, `journal` or `access-log`.
    pub kind: String,
    /// Target, topic or destination.
    pub name: String,
    /// Sequence number up to which all entries are handled.
    pub cursor: u64,
    /// Sequence number of the oldest entry that the feed has; above `newest` if it has none.
    pub oldest: u64,
    /// Sequence number of the newest entry.
    pub newest: u64,
    /// Number of stored entries after the cursor, including those that no rule selects.
    pub pending_changes: u64,
    /// Size of the objects that these entries have created, or of their log lines.
    pub pending_bytes: u64,
    /// Age of the oldest of these entries.
    pub seconds_behind: u64,
    /// Number of entries that the feed has removed before they were handled.
    pub missed: u64,
    /// Current obstacle.
    pub error: Option<String>,
    /// Time of the first of the consecutive failures, in milliseconds since 1970.
    pub failing_since_ms: Option<u64>,
    /// Whether there is work besides the entries, such as a resync.
    pub is_busy: bool,
    /// Whether the configuration or the bucket is gone, so that the consumer ends after its pending entries.
    pub is_draining: bool,
}

impl ConsumerStatus {
    fn new(consumer: &Consumer, now: Timestamp) -> Self {
        let (progress, head) = (&consumer.progress, consumer.head);
        let start = consumer.tail.min(head).max(progress.cursor);
        let age_ms = |time: Timestamp| now.as_millis().saturating_sub(time.as_millis());
        let kind = match consumer.id.kind {
            ConsumerKind::Notification => "notification",
            ConsumerKind::Replication => "replication",
            ConsumerKind::Journal => "journal",
            ConsumerKind::AccessLog => "access-log",
        };
        Self {
            bucket: consumer.bucket_name.to_string(),
            kind: kind.to_owned(),
            name: consumer.id.name.clone(),
            cursor: progress.cursor.sequence,
            oldest: consumer.tail.sequence + 1,
            newest: head.sequence,
            pending_changes: head.sequence.saturating_sub(start.sequence),
            pending_bytes: head.bytes.wrapping_sub(start.bytes),
            seconds_behind: consumer.oldest_pending.map_or(0, age_ms) / 1000,
            // The saved count lacks the entries that were removed since the consumer last ran.
            missed: progress.missed + (start.sequence - progress.cursor.sequence),
            error: progress
                .failure
                .as_ref()
                .map(|failure| failure.message.clone()),
            failing_since_ms: progress
                .failure
                .as_ref()
                .map(|failure| failure.since.as_millis()),
            is_busy: progress.is_busy,
            is_draining: consumer.is_draining,
        }
    }

    /// Returns a description for the start of a message.
    pub(crate) fn subject(&self) -> String {
        format!(
            "{} of bucket {} to {}",
            self.kind,
            self.bucket,
            printable(&self.name)
        )
    }
}

pub(crate) async fn list(
    admin: &Admin,
    selection: Selection,
) -> Result<Vec<ConsumerStatus>, ChangeError> {
    let consumers = select(admin, selection.bucket.as_deref()).await?;
    let now = admin.manager.meta.clock().now();
    Ok(consumers
        .iter()
        .map(|(_, consumer)| ConsumerStatus::new(consumer, now))
        .collect())
}

/// Returns the consumers of the buckets that have or had a name, or those of all buckets.
pub(crate) async fn select(
    admin: &Admin,
    bucket: Option<&str>,
) -> Result<Vec<(GroupId, Consumer)>, ChangeError> {
    admin.manager.require_format(FEED_VERSION).await?;
    let mut consumers = all(admin.buckets.client()).await?;
    if let Some(name) = bucket.map(bucket_name).transpose()? {
        consumers.retain(|(_, consumer)| consumer.bucket_name == name);
        if consumers.is_empty() {
            admin.buckets.require(&name).await?;
        }
    }
    Ok(consumers)
}

/// Returns all consumers with their groups, by bucket name. There are none before their format is active.
pub(crate) async fn all(buckets: &Buckets) -> Result<Vec<(GroupId, Consumer)>, QueryError> {
    let cluster = buckets.cluster().await?;
    let Some(cluster) = cluster.filter(|cluster| cluster.apply_version >= FEED_VERSION) else {
        return Ok(Vec::new());
    };
    let feeds = buckets.feeds();
    let groups = (1..=cluster.data_group_count).map(GroupId::new);
    let reads = groups
        .clone()
        .map(|group| feeds.consumers(group, None, false));
    let pages = try_join_all(reads).await?;
    let mut consumers = Vec::new();
    for (group, page) in groups.zip(pages) {
        consumers.extend(page.consumers.into_iter().map(|consumer| (group, consumer)));
    }
    consumers.sort_by(|(_, a), (_, b)| a.bucket_name.cmp(&b.bucket_name));
    Ok(consumers)
}

/// Replaces the control characters in a text from a user or another server, which a terminal would obey.
pub(crate) fn printable(text: &str) -> String {
    text.replace(char::is_control, "\u{fffd}")
}
