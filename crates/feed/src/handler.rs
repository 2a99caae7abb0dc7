//! Interface between the runner and the features that consume feeds.

use std::time::Duration;

use bytes::Bytes;
use cairn_types::id::GroupId;
use cairn_types::namespace::feed::{
    Batch, Consumer, ConsumerPeriod, Entry, Failure, Position, Progress,
};
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;

/// Maximum length of a saved error, in bytes.
const ERROR_LEN_MAX: usize = 1024;

/// Handles the entries of one kind of consumer.
pub trait Handler: Send + Sync {
    /// Does a part of the work, usually within seconds. The future is dropped if the lease is lost or the
    /// consumer is removed. The same entries come again unless the step is saved.
    fn handle<'a>(&'a self, work: &'a Work) -> BoxFuture<'a, Step>;
}

/// Input of one step.
#[derive(Debug, Clone)]
pub struct Work {
    /// Data group of the bucket.
    pub group: GroupId,
    /// The consumer. Its cursor is already past the missed entries.
    pub consumer: Consumer,
    /// Its rules, oldest first.
    pub periods: Vec<ConsumerPeriod>,
    /// Entries after the cursor; empty if the consumer is only busy.
    pub entries: Vec<Entry>,
    /// Number of entries that were removed since the last step without being handled. They are reported only
    /// once, also if this step fails.
    pub missed: u64,
}

/// Result of one step.
#[derive(Debug, Clone, Default)]
pub struct Step {
    /// Position up to which all entries are handled; `None` keeps the cursor.
    pub cursor: Option<Position>,
    /// New state of the consumer; `None` keeps it.
    pub state: Option<Bytes>,
    /// Whether there is work even if the cursor is at the head.
    pub is_busy: bool,
    /// Obstacle that operators get to see. The next step follows after a growing pause.
    pub error: Option<String>,
    /// Minimum time until the next step, unless somebody else changes the consumer.
    pub pause: Option<Duration>,
}

impl Work {
    /// Creates the input from a consumer's batch, and skips the entries that it has missed.
    pub fn new(group: GroupId, batch: Batch) -> Self {
        let mut consumer = batch.consumer;
        let progress = &mut consumer.progress;
        let start = consumer.tail.min(consumer.head).max(progress.cursor);
        let missed = start.sequence - progress.cursor.sequence;
        progress.cursor = start;
        progress.missed = progress.missed.saturating_add(missed);
        Self {
            group,
            consumer,
            periods: batch.periods,
            entries: batch.entries,
            missed,
        }
    }

    /// Returns the rules that held when an entry was written; `None` if the consumer was not configured then.
    pub fn rules_at(&self, sequence: u64) -> Option<&Bytes> {
        let period = self.periods.iter().rfind(|period| period.after < sequence);
        period.or(self.periods.first())?.rules.as_ref()
    }
}

impl Step {
    /// Returns the progress to save.
    pub(crate) fn applied_to(self, before: &Progress, now: Timestamp) -> Progress {
        let failure = self.error.map(|mut message| {
            message.truncate(message.floor_char_boundary(ERROR_LEN_MAX));
            let since = before.failure.as_ref().map_or(now, |failure| failure.since);
            Failure { since, message }
        });
        Progress {
            cursor: self.cursor.unwrap_or(before.cursor),
            missed: before.missed,
            failure,
            state: self.state.unwrap_or_else(|| before.state.clone()),
            is_busy: self.is_busy,
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_types::id::BucketId;
    use cairn_types::name::BucketName;
    use cairn_types::namespace::feed::{ConsumerId, ConsumerKind};

    use super::*;

    fn work(cursor: u64, tail: u64, head: u64) -> Work {
        let at = |sequence| Position { sequence, bytes: 0 };
        let consumer = Consumer {
            id: ConsumerId {
                bucket: BucketId::new(1),
                kind: ConsumerKind::Notification,
                name: "hook".to_owned(),
            },
            bucket_name: BucketName::parse("photos").unwrap(),
            revision: 1,
            progress: Progress {
                cursor: at(cursor),
                missed: 100,
                ..Progress::default()
            },
            head: at(head),
            tail: at(tail),
            oldest_pending: None,
            is_draining: false,
        };
        let periods =
            [(3, Some("old")), (5, None), (7, Some("new"))].map(|(after, rules)| ConsumerPeriod {
                after,
                rules: rules.map(Bytes::from),
            });
        let batch = Batch {
            consumer,
            periods: periods.into(),
            entries: Vec::new(),
        };
        Work::new(GroupId::new(1), batch)
    }

    #[test]
    fn entry_gets_the_rules_of_its_time() {
        let work = work(0, 0, 9);
        let rules = [1, 5, 6, 7, 8].map(|sequence| work.rules_at(sequence).cloned());
        let expected = [Some("old"), Some("old"), None, None, Some("new")];
        assert_eq!(rules, expected.map(|rules| rules.map(Bytes::from)));
    }

    #[test]
    fn removed_entries_count_as_missed_up_to_the_end_of_the_consumer() {
        for (tail, cursor, missed) in [(2, 4, 0), (4, 4, 0), (6, 6, 2), (20, 9, 5)] {
            let work = work(4, tail, 9);
            let progress = &work.consumer.progress;
            assert_eq!((progress.cursor.sequence, work.missed), (cursor, missed));
            assert_eq!(progress.missed, 100 + missed);
        }
    }

    #[test]
    fn failure_keeps_its_start_until_a_step_succeeds() {
        let failing = Step {
            error: Some("€".repeat(400)),
            ..Step::default()
        };
        let at = Timestamp::from_millis;
        let first = failing.clone().applied_to(&Progress::default(), at(1));
        let second = failing.applied_to(&first, at(2));
        let failure = second.failure.clone().unwrap();
        assert_eq!((failure.since, failure.message.len()), (at(1), 1023));
        assert_eq!(Step::default().applied_to(&second, at(3)).failure, None);
    }
}
