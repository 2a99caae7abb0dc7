//! Rows of every group: clock, state hash and remembered requests.

use cairn_schema::DecodeError;
use cairn_schema::field::{Field, bits_128};
use cairn_schema::proto;
use cairn_schema::proto::{clock_watch, request_record};
use cairn_types::id::BlobId;
use cairn_types::namespace::{Refusal, Reply, Uptime};
use cairn_types::time::Timestamp;

use super::Record;

/// Clock and cleanup state, which every command reads and writes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct GroupRow {
    /// Time of the last command, as `crate::clock` defines it.
    pub(crate) clock: Timestamp,
    /// `None` before the first command with an uptime.
    pub(crate) watch: Option<ClockWatch>,
    /// Requests whose `remembered_until` is before this time are already deleted. The next search for expired
    /// requests starts here.
    pub(crate) requests_expired_before: Timestamp,
    /// Earliest time of the next search for expired requests.
    pub(crate) next_request_expiry: Timestamp,
    /// Number of removed uploads whose parts still have to be removed.
    pub(crate) pending_upload_cleanups: u64,
    /// Whether there may be rows of condemned blobs older than the collection horizon. The cleanup deletes
    /// them.
    pub(crate) has_condemned_to_forget: bool,
    /// Stamp of the latest change of any scheduled key.
    pub(crate) last_stamp: u64,
    /// Raised by every entry of a feed and every change of a consumer. Consumers take their revisions from it.
    pub(crate) feed_stamp: u64,
    /// Time before which no feed is due for a cleanup; `None` if none will be.
    pub(crate) first_due_feed: Option<Timestamp>,
    pub(crate) digested: Digested,
}

/// Blobs for which a data group keeps the tables of digests and of freed ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Digested {
    /// No command with `DIGEST_VERSION` was applied yet.
    #[default]
    Nothing,
    /// The cleanup has built the tables for the blobs below this id.
    Before(BlobId),
    All,
}

impl Digested {
    pub(crate) fn contains(self, blob: BlobId) -> bool {
        match self {
            Self::Nothing => false,
            Self::Before(end) => blob < end,
            Self::All => true,
        }
    }
}

/// State with which a group notices steps of the system clock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClockWatch {
    /// System clock at the last command.
    pub(crate) system_time: Timestamp,
    /// Uptime of the last proposer.
    pub(crate) uptime: Uptime,
    /// Part of a step forward during which the group may have been down.
    pub(crate) downtime_ms: u64,
    /// Uptime for which a step has waited to be accepted.
    pub(crate) waited_ms: u64,
    /// Oldest first.
    pub(crate) corrections: Vec<Correction>,
}

/// Step forward that took no time, because the clock was behind before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Correction {
    pub(crate) from: Timestamp,
    pub(crate) to: Timestamp,
}

impl From<&ClockWatch> for proto::ClockWatch {
    fn from(watch: &ClockWatch) -> Self {
        let correction = |one: &Correction| clock_watch::Correction {
            from_ms: one.from.as_millis(),
            to_ms: one.to.as_millis(),
        };
        Self {
            system_time_ms: watch.system_time.as_millis(),
            uptime: Some(watch.uptime.into()),
            downtime_ms: watch.downtime_ms,
            waited_ms: watch.waited_ms,
            corrections: watch.corrections.iter().map(correction).collect(),
        }
    }
}

impl From<proto::ClockWatch> for ClockWatch {
    fn from(message: proto::ClockWatch) -> Self {
        let correction = |one: &clock_watch::Correction| Correction {
            from: Timestamp::from_millis(one.from_ms),
            to: Timestamp::from_millis(one.to_ms),
        };
        Self {
            system_time: Timestamp::from_millis(message.system_time_ms),
            uptime: message.uptime.unwrap_or_default().into(),
            downtime_ms: message.downtime_ms,
            waited_ms: message.waited_ms,
            corrections: message.corrections.iter().map(correction).collect(),
        }
    }
}

impl Record for GroupRow {
    const KIND: &'static str = "GroupRecord";
    type Message = proto::GroupRecord;

    fn to_message(&self) -> proto::GroupRecord {
        proto::GroupRecord {
            clock_ms: self.clock.as_millis(),
            watch: self.watch.as_ref().map(Into::into),
            expired_to_ms: self.requests_expired_before.as_millis(),
            expire_next_ms: self.next_request_expiry.as_millis(),
            doomed_uploads: self.pending_upload_cleanups,
            has_passed_blobs: self.has_condemned_to_forget,
            last_stamp: self.last_stamp,
            feed_stamp: self.feed_stamp,
            first_due_feed_ms: self.first_due_feed.map(Timestamp::as_millis),
            digests_end: match self.digested {
                Digested::Nothing => None,
                Digested::Before(end) => Some(bits_128(end.get())),
                Digested::All => Some(bytes::Bytes::new()),
            },
        }
    }

    fn from_message(message: proto::GroupRecord) -> Result<Self, DecodeError> {
        Ok(Self {
            clock: Timestamp::from_millis(message.clock_ms),
            watch: message.watch.map(Into::into),
            requests_expired_before: Timestamp::from_millis(message.expired_to_ms),
            next_request_expiry: Timestamp::from_millis(message.expire_next_ms),
            pending_upload_cleanups: message.doomed_uploads,
            has_condemned_to_forget: message.has_passed_blobs,
            last_stamp: message.last_stamp,
            feed_stamp: message.feed_stamp,
            first_due_feed: message.first_due_feed_ms.map(Timestamp::from_millis),
            digested: match message.digests_end.as_deref() {
                None => Digested::Nothing,
                Some([]) => Digested::All,
                Some(end) => {
                    let end = Field::new(Self::KIND, "digests_end").bits_128(end)?;
                    Digested::Before(BlobId::from_bits(end))
                }
            },
        })
    }
}

/// Running hash over the writes of all commands so far. Each command's hash includes the previous hash.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct StateHashRow {
    /// 0 before the first command.
    pub(crate) hash: u128,
}

impl Record for StateHashRow {
    const KIND: &'static str = "StateHashRecord";
    type Message = proto::StateHashRecord;

    fn to_message(&self) -> proto::StateHashRecord {
        proto::StateHashRecord {
            hash: bits_128(self.hash),
        }
    }

    fn from_message(message: proto::StateHashRecord) -> Result<Self, DecodeError> {
        let at = Field::new(Self::KIND, "hash");
        Ok(Self {
            hash: at.bits_128(&message.hash)?,
        })
    }
}

/// Result of a request, stored so that a repeated request is not applied again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RequestRow {
    /// Group's clock when the request was applied.
    pub(crate) applied: Timestamp,
    /// The row may be deleted when the group's clock is past this time: a repetition is then refused as too
    /// old.
    pub(crate) remembered_until: Timestamp,
    pub(crate) result: Result<Reply, Refusal>,
}

impl Record for RequestRow {
    const KIND: &'static str = "RequestRecord";
    type Message = proto::RequestRecord;

    fn to_message(&self) -> proto::RequestRecord {
        let result = match &self.result {
            Ok(reply) => request_record::Result::Reply(reply.into()),
            Err(refusal) => request_record::Result::Refusal(refusal.into()),
        };
        proto::RequestRecord {
            applied_ms: self.applied.as_millis(),
            remembered_until_ms: self.remembered_until.as_millis(),
            result: Some(result),
        }
    }

    fn from_message(message: proto::RequestRecord) -> Result<Self, DecodeError> {
        let at = Field::new(Self::KIND, "result");
        let result = match at.required(message.result)? {
            request_record::Result::Reply(reply) => Ok(reply.try_into()?),
            request_record::Result::Refusal(refusal) => Err(refusal.try_into()?),
        };
        Ok(Self {
            applied: Timestamp::from_millis(message.applied_ms),
            remembered_until: Timestamp::from_millis(message.remembered_until_ms),
            result,
        })
    }
}
