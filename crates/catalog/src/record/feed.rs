//! Rows of feeds and their consumers.

use cairn_schema::field::{Field, encode_all};
use cairn_schema::{DecodeError, proto};
use cairn_types::name::BucketName;
use cairn_types::namespace::feed::{
    ConsumerId, ConsumerKind, ConsumerPeriod, Entry, FeedLimits, Position, Progress,
};
use cairn_types::time::Timestamp;

use super::Record;

/// State that all feeds of a group share, and that writes of objects do not need.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct FeedGroupRow {
    /// Process that runs the consumers, and the end of its lease.
    pub(crate) lease: Option<(u64, Timestamp)>,
    /// Sequence number after which a new feed starts; 0 unless the group was restored from a backup.
    pub(crate) start: u64,
}

impl Record for FeedGroupRow {
    const KIND: &'static str = "FeedGroupRecord";
    type Message = proto::FeedGroupRecord;

    fn to_message(&self) -> Self::Message {
        proto::FeedGroupRecord {
            lease_holder: self.lease.map(|(holder, _)| holder),
            lease_end_ms: self.lease.map_or(0, |(_, end)| end.as_millis()),
            start: self.start,
        }
    }

    fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
        let end = Timestamp::from_millis(message.lease_end_ms);
        Ok(Self {
            lease: message.lease_holder.map(|holder| (holder, end)),
            start: message.start,
        })
    }
}

/// Ends of a feed, with everything that appending and trimming need. The row stays while the bucket exists, so
/// that no sequence number is reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct FeedRow {
    /// Limits in force; `None` while the feed is off, and so has no entries.
    pub(crate) limits: Option<FeedLimits>,
    pub(crate) head: Position,
    pub(crate) tail: Position,
    /// Count of the sequence numbers that were skipped to invalidate the positions of readers.
    pub(crate) skipped: u64,
    /// Number of rows just before the tail that the cleanup has yet to delete.
    pub(crate) dropped: u64,
    /// Length of the keys and values of the entries after the tail.
    pub(crate) stored_bytes: u64,
    /// Lower bound for the time of the oldest entry.
    pub(crate) oldest: Timestamp,
    /// Place in the table of due feeds. It may be earlier than necessary.
    pub(crate) due: Option<Timestamp>,
    pub(crate) consumers: ConsumerSummary,
}

/// Summary of the rows of a feed's consumers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct ConsumerSummary {
    /// Lowest cursor; `None` without consumers.
    pub(crate) cursor: Option<u64>,
    /// Whether any consumer replicates.
    pub(crate) has_replication: bool,
    /// Whether any consumer is busy.
    pub(crate) is_busy: bool,
    /// Earliest deadline of a draining consumer.
    pub(crate) deadline: Option<Timestamp>,
}

impl ConsumerSummary {
    pub(crate) fn of(consumers: &[(ConsumerId, ConsumerRow)]) -> Self {
        let cursor = |(_, row): &(ConsumerId, ConsumerRow)| row.progress.cursor.sequence;
        let mut kinds = consumers.iter().map(|(id, _)| id.kind);
        let drains = consumers.iter().filter_map(|(_, row)| row.drain);
        Self {
            cursor: consumers.iter().map(cursor).min(),
            has_replication: kinds.any(|kind| kind == ConsumerKind::Replication),
            is_busy: consumers.iter().any(|(_, row)| row.progress.is_busy),
            deadline: drains.map(|drain| drain.deadline).min(),
        }
    }
}

impl FeedRow {
    /// Returns the number in the row key of an entry. Unlike sequence numbers, indexes never skip or change.
    pub(crate) fn index_of(&self, sequence: u64) -> u64 {
        sequence - self.skipped
    }

    /// Raises the sequence numbers of all present and future entries.
    pub(crate) fn skip(&mut self, count: u64) {
        self.skipped += count;
        self.head.sequence += count;
        self.tail.sequence += count;
    }

    /// Whether any consumer has work.
    pub(crate) fn is_pending(&self) -> bool {
        self.consumers.is_busy || self.consumed() < self.head.sequence
    }

    /// Returns the sequence number up to which no consumer needs the entries.
    pub(crate) fn consumed(&self) -> u64 {
        self.consumers.cursor.unwrap_or(self.head.sequence)
    }
}

impl Record for FeedRow {
    const KIND: &'static str = "FeedRecord";
    type Message = proto::FeedRecord;

    fn to_message(&self) -> Self::Message {
        proto::FeedRecord {
            limits: self.limits.as_ref().map(Into::into),
            head: Some((&self.head).into()),
            tail: Some((&self.tail).into()),
            skipped: self.skipped,
            dropped: self.dropped,
            stored_bytes: self.stored_bytes,
            oldest_ms: self.oldest.as_millis(),
            due_ms: self.due.map(Timestamp::as_millis),
            cursor: self.consumers.cursor,
            has_replication: self.consumers.has_replication,
            is_busy: self.consumers.is_busy,
            deadline_ms: self.consumers.deadline.map(Timestamp::as_millis),
        }
    }

    fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
        let at = |name| Field::new(Self::KIND, name);
        let head: Position = at("head").required(message.head)?.into();
        let tail: Position = at("tail").required(message.tail)?.into();
        let lowest = message.skipped.saturating_add(message.dropped);
        if !(lowest..=head.sequence).contains(&tail.sequence) {
            return Err(at("tail").invalid("the tail must be within the feed"));
        }
        Ok(Self {
            limits: message.limits.map(Into::into),
            head,
            tail,
            skipped: message.skipped,
            dropped: message.dropped,
            stored_bytes: message.stored_bytes,
            oldest: Timestamp::from_millis(message.oldest_ms),
            due: message.due_ms.map(Timestamp::from_millis),
            consumers: ConsumerSummary {
                cursor: message.cursor,
                has_replication: message.has_replication,
                is_busy: message.is_busy,
                deadline: message.deadline_ms.map(Timestamp::from_millis),
            },
        })
    }
}

/// A stored entry has the sequence number 0. The real one follows from the row's key.
impl Record for Entry {
    const KIND: &'static str = "FeedEntry";
    type Message = proto::FeedEntry;

    fn to_message(&self) -> Self::Message {
        self.into()
    }

    fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
        message.try_into()
    }
}

/// Consumer without its rules.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ConsumerRow {
    pub(crate) bucket_name: BucketName,
    pub(crate) revision: u64,
    pub(crate) progress: Progress,
    /// `None` while the consumer is configured.
    pub(crate) drain: Option<Drain>,
}

/// Remaining work of a consumer whose configuration or bucket was removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Drain {
    /// Last entry to handle.
    pub(crate) end: Position,
    /// Time at which the consumer is removed even if it has not reached the end.
    pub(crate) deadline: Timestamp,
}

impl Record for ConsumerRow {
    const KIND: &'static str = "ConsumerRecord";
    type Message = proto::ConsumerRecord;

    fn to_message(&self) -> Self::Message {
        proto::ConsumerRecord {
            bucket_name: self.bucket_name.as_str().to_owned(),
            revision: self.revision,
            progress: Some((&self.progress).into()),
            end: self.drain.map(|drain| (&drain.end).into()),
            deadline_ms: self.drain.map_or(0, |drain| drain.deadline.as_millis()),
        }
    }

    fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
        let at = |name| Field::new(Self::KIND, name);
        Ok(Self {
            bucket_name: at("bucket_name").bucket_name(&message.bucket_name)?,
            revision: message.revision,
            progress: at("progress").required(message.progress)?.into(),
            drain: message.end.map(|end| Drain {
                end: end.into(),
                deadline: Timestamp::from_millis(message.deadline_ms),
            }),
        })
    }
}

/// Periods of a consumer, oldest first. The last one has rules.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct PeriodsRow(pub(crate) Vec<ConsumerPeriod>);

impl Record for PeriodsRow {
    const KIND: &'static str = "PeriodsRecord";
    type Message = proto::PeriodsRecord;

    fn to_message(&self) -> Self::Message {
        let periods = encode_all(&self.0);
        proto::PeriodsRecord { periods }
    }

    fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
        Ok(Self(message.periods.into_iter().map(Into::into).collect()))
    }
}
