//! Ranges of a schedule that remain to be read.
//!
//! A range is read only forwards, because RocksDB keeps a tombstone for each entry that has left the schedule,
//! and a read from the start would step over all of them. Ranges take turns page by page, so that a large
//! one does not delay the others.

use std::collections::VecDeque;
use std::sync::LazyLock;

use cairn_types::id::BucketId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::ScheduledKey;
use cairn_types::time::Timestamp;

/// Maximum number of ranges. Beyond it, the two oldest become one.
const RANGES_MAX: usize = 16;

/// Greatest possible key.
static LAST_KEY: LazyLock<ObjectKey> = LazyLock::new(|| {
    let count = ObjectKey::MAX_LEN / char::MAX.len_utf8();
    ObjectKey::parse(&char::MAX.to_string().repeat(count)).expect("the maximum length")
});

/// Position in a schedule, which need not have an entry.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    pub(super) due: Timestamp,
    bucket: BucketId,
    key: ObjectKey,
}

/// Range of a schedule.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct DueRange {
    /// Exclusive start.
    pub(super) after: Position,
    /// Inclusive end.
    pub(super) last: Position,
}

/// Ranges in the order of their turns. They may overlap.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    ranges: VecDeque<DueRange>,
}

impl Position {
    pub(super) fn of(entry: &ScheduledKey) -> Self {
        let ScheduledKey { due, bucket, key } = entry.clone();
        Self { due, bucket, key }
    }

    pub(super) fn to_entry(&self) -> ScheduledKey {
        let Self { due, bucket, key } = self.clone();
        ScheduledKey { due, bucket, key }
    }

    /// Returns the last position with this time and bucket.
    fn end_of(due: Timestamp, bucket: BucketId) -> Self {
        let key = LAST_KEY.clone();
        Self { due, bucket, key }
    }
}

impl DueRange {
    /// Returns the range of all entries that are due from `first` to `last`, both included.
    pub(super) fn between(first: Timestamp, last: Timestamp) -> Self {
        let before = Timestamp::from_millis(first.as_millis().saturating_sub(1));
        let end_of = |due| Position::end_of(due, BucketId::new(u64::MAX));
        Self {
            after: end_of(before),
            last: end_of(last),
        }
    }
}

impl Backlog {
    pub(super) fn len(&self) -> usize {
        self.ranges.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    /// Adds a range, which gets the last turn.
    pub(super) fn push(&mut self, range: DueRange) {
        if range.after >= range.last {
            return;
        }
        self.ranges.push_back(range);
        if self.ranges.len() > RANGES_MAX
            && let Some((index, _)) = self.ranges.iter().enumerate().min_by_key(|(_, at)| *at)
            && let Some(oldest) = self.ranges.remove(index)
            && let Some(next) = self.ranges.iter_mut().min()
        {
            next.after = oldest.after;
            next.last = oldest.last.max(next.last.clone());
        }
    }

    /// Moves all ranges of `other` into this backlog.
    pub(super) fn append(&mut self, other: &mut Self) {
        while let Some(range) = other.pop() {
            self.push(range);
        }
    }

    /// Returns the smallest range that contains all ranges.
    pub(super) fn into_span(self) -> Option<DueRange> {
        self.ranges.into_iter().reduce(|one, other| DueRange {
            after: one.after.min(other.after),
            last: one.last.max(other.last),
        })
    }

    /// Takes the range whose turn it is.
    pub(super) fn pop(&mut self) -> Option<DueRange> {
        self.ranges.pop_front()
    }

    /// Adds the rest of a range whose first page ended at `reached`. If many keys of one bucket have the same
    /// time, as they do at midnight, they become a range of their own.
    pub(super) fn push_rest(&mut self, range: DueRange, reached: Position) {
        let DueRange { after, mut last } = range;
        if (after.due, after.bucket) == (reached.due, reached.bucket) {
            let split = Position::end_of(reached.due, reached.bucket).min(last.clone());
            let after = split.clone();
            self.push(DueRange { after, last });
            last = split;
        }
        let after = reached;
        self.push(DueRange { after, last });
    }

    /// Returns the earliest due time at which the reading of a range has stopped.
    pub(super) fn oldest_unfinished(&self) -> Option<Timestamp> {
        let starts = self.ranges.iter().map(|range| &range.after);
        let entries = starts.filter(|after| after.key != *LAST_KEY);
        entries.map(|after| after.due).min()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::ops::Bound::{Excluded, Included};

    use super::*;

    fn keys(due: u64, bucket: u64, count: u32) -> impl Iterator<Item = Position> {
        (0..count).map(move |number| Position {
            due: Timestamp::from_millis(due),
            bucket: BucketId::new(bucket),
            key: ObjectKey::parse(&format!("{number:05}")).unwrap(),
        })
    }

    fn between(first: u64, last: u64) -> DueRange {
        DueRange::between(Timestamp::from_millis(first), Timestamp::from_millis(last))
    }

    /// Returns the entries in the order in which pages of ten read them.
    fn read_all(mut backlog: Backlog, schedule: &BTreeSet<Position>) -> Vec<Position> {
        let mut read = Vec::new();
        while let Some(range) = backlog.pop() {
            let entries = schedule.range((Excluded(&range.after), Included(&range.last)));
            let page: Vec<_> = entries.take(10).cloned().collect();
            if let Some(reached) = page.last() {
                backlog.push_rest(range, reached.clone());
            }
            assert!(backlog.len() <= RANGES_MAX);
            read.extend(page);
        }
        read
    }

    #[test]
    fn huge_bucket_delays_neither_other_buckets_nor_later_keys_and_nothing_is_read_twice() {
        let others: Vec<_> = keys(5, 2, 3).chain(keys(9, 1, 3)).collect();
        let schedule = keys(5, 1, 5000).chain(others.clone()).collect();
        let mut backlog = Backlog::default();
        backlog.push(between(5, 9));
        let mut read = read_all(backlog, &schedule);
        assert!(others.iter().all(|other| read[..40].contains(other)));
        read.sort();
        assert!(read.iter().eq(&schedule));
    }

    #[test]
    fn merged_ranges_lose_no_entry() {
        let mut schedule = BTreeSet::new();
        let mut backlog = Backlog::default();
        for step in 0..101 {
            let due = 1 + step * 37 % 101;
            schedule.extend(keys(due, 1, 35).chain(keys(due, 2, 4)));
            backlog.push(between(due, due + step % 3));
        }
        assert_eq!(BTreeSet::from_iter(read_all(backlog, &schedule)), schedule);
    }

    #[test]
    fn only_ranges_with_a_read_entry_count_as_delayed() {
        let mut backlog = Backlog::default();
        backlog.push(between(0, 9));
        assert_eq!(backlog.oldest_unfinished(), None);
        backlog.push_rest(between(0, 9), keys(4, 1, 1).next().unwrap());
        assert_eq!(backlog.oldest_unfinished(), Some(Timestamp::from_millis(4)));
    }
}
