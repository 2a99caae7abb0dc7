//! Consumers of the buckets' feeds: notifications, replication, logs and imports.

use cairn_types::namespace::feed::{Consumer, ConsumerKind};
use cairn_types::time::Timestamp;
use cairn_types::word::Extensible;
use serde::{Deserialize, Serialize};

use crate::{json, printable};

/// Totals of all consumers, in the format of `cairn admin status --json`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedsSummary {
    /// Number of consumers.
    pub consumers: u64,
    /// Number of consumers with an error.
    pub failing: u64,
    /// Sum of the backlogs of notifications and replication.
    pub pending_changes: u64,
    /// Age of the oldest change in the backlogs of notifications and replication.
    pub seconds_behind: u64,
}

/// Consumer, in the format of `cairn admin events status --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsumerStatus {
    /// Name that the bucket has or had.
    pub bucket: String,
    /// Work that the consumer does with the entries.
    #[serde(with = "json")]
    pub kind: Extensible<ConsumerKind>,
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
    /// Size of the objects that the pending entries have created, or of their log lines.
    pub pending_bytes: u64,
    /// Age of the oldest pending entry.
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
    /// Describes a consumer at the time `now`.
    pub fn new(consumer: &Consumer, now: Timestamp) -> Self {
        let progress = &consumer.progress;
        let head = consumer.head;
        let start = consumer.tail.min(head).max(progress.cursor);
        let age_ms = |time: Timestamp| now.as_millis().saturating_sub(time.as_millis());
        let failure = progress.failure.as_ref();
        Self {
            bucket: consumer.bucket_name.to_string(),
            kind: consumer.id.kind.into(),
            name: consumer.id.name.clone(),
            cursor: progress.cursor.sequence,
            oldest: consumer.tail.sequence + 1,
            newest: head.sequence,
            pending_changes: head.sequence.saturating_sub(start.sequence),
            pending_bytes: head.bytes.wrapping_sub(start.bytes),
            seconds_behind: consumer.oldest_pending.map_or(0, age_ms) / 1000,
            // The saved count lacks the entries that were removed since the consumer last ran.
            missed: progress.missed + (start.sequence - progress.cursor.sequence),
            error: failure.map(|failure| failure.message.clone()),
            failing_since_ms: failure.map(|failure| failure.since.as_millis()),
            is_busy: progress.is_busy,
            is_draining: consumer.is_draining,
        }
    }

    /// Returns a description for the start of a message.
    pub fn subject(&self) -> String {
        if self.kind == ConsumerKind::Import {
            return format!("import of bucket {}", self.bucket);
        }
        format!(
            "{} of bucket {} to {}",
            self.kind,
            self.bucket,
            printable::foreign(&self.name)
        )
    }
}
