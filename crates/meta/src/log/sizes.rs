//! Sizes of the logs in bytes. Each log is divided into segments: ranges of entries that are purged together.

use std::collections::VecDeque;
use std::ops::Range;

/// Length in bytes at which a segment is complete.
const SEGMENT_LEN: u64 = 1024 * 1024;

/// Number of equal segments into which an existing log is divided when it is loaded from disk.
const RECOVERED_SEGMENTS: u64 = 32;

/// Segments of a log, oldest first. Lengths are exact for entries appended by this process, and estimated for
/// entries that it found on disk.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LogSizes {
    segments: VecDeque<Segment>,
    total: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Segment {
    indexes: Range<u64>,
    len: u64,
}

impl LogSizes {
    /// Estimates the segments of a log on disk that has about `len` bytes.
    pub(super) fn estimate(indexes: Range<u64>, len: u64) -> Self {
        let count = indexes.end.saturating_sub(indexes.start);
        let parts = RECOVERED_SEGMENTS.min(count);
        let at = |part: u64| indexes.start + count / parts * part + (count % parts).min(part);
        let segments: VecDeque<Segment> = (0..parts)
            .map(|part| Segment {
                indexes: at(part)..at(part + 1),
                len: len / parts,
            })
            .collect();
        let total = segments.iter().map(|segment| segment.len).sum();
        Self { segments, total }
    }

    /// Returns the length of the log in bytes.
    pub(crate) fn total(&self) -> u64 {
        self.total
    }

    /// Removes the oldest segment and returns its last index. The newest segment is never removed, because it
    /// still grows.
    pub(crate) fn remove_oldest(&mut self) -> Option<u64> {
        if self.segments.len() < 2 {
            return None;
        }
        let oldest = self.segments.pop_front()?;
        self.total -= oldest.len;
        oldest.indexes.end.checked_sub(1)
    }

    /// Adds an entry of `len` bytes.
    pub(super) fn append(&mut self, index: u64, len: u64) {
        self.total += len;
        match self.segments.back_mut() {
            Some(last) if last.len < SEGMENT_LEN => {
                last.indexes.end = index + 1;
                last.len += len;
            }
            _ => self.segments.push_back(Segment {
                indexes: index..index + 1,
                len,
            }),
        }
    }

    /// Removes the entries at index `log_len` and above.
    pub(super) fn truncate(&mut self, log_len: u64) {
        self.cut(0..log_len);
    }

    /// Removes the entries below `first`.
    pub(super) fn purge(&mut self, first: u64) {
        self.cut(first..u64::MAX);
    }

    /// Removes the entries outside `kept`. If only part of a segment is removed, its new size is estimated by
    /// assuming that its entries are all equally long.
    fn cut(&mut self, kept: Range<u64>) {
        for segment in &mut self.segments {
            let Range { start, end } = segment.indexes.clone();
            let first = start.max(kept.start);
            let last = end.min(kept.end);
            let count = end - start;
            let remaining = last.saturating_sub(first);
            segment.len = segment.len / count.max(1) * remaining
                + segment.len % count.max(1) * remaining / count.max(1);
            segment.indexes = first.min(last)..last;
        }
        self.segments.retain(|segment| !segment.indexes.is_empty());
        self.total = self.segments.iter().map(|segment| segment.len).sum();
    }
}

/// Plans a purge that shrinks all logs together to about `budget` bytes, but keeps the entries of each log from
/// its index in `needed` on, as long as the logs fit into `limit` bytes. Returns the last index to purge for each
/// log.
pub(crate) fn plan_purge(
    mut logs: Vec<LogSizes>,
    needed: &[u64],
    budget: u64,
    limit: u64,
) -> Vec<Option<u64>> {
    let mut plan = shrink(&mut logs.clone(), budget);
    for ((upto, log), needed) in plan.iter_mut().zip(&mut logs).zip(needed) {
        let first = log.segments.front().map(|segment| segment.indexes.start);
        *upto = (*upto)
            .min(needed.checked_sub(1))
            .filter(|upto| Some(*upto) >= first);
        log.purge(upto.map_or(0, |upto| upto + 1));
    }
    let forced = shrink(&mut logs, limit);
    plan.into_iter()
        .zip(forced)
        .map(|(planned, forced)| planned.max(forced))
        .collect()
}

/// Removes the oldest segment of the largest log until the total fits into `budget` bytes. Returns the last
/// removed index of each log.
fn shrink(logs: &mut [LogSizes], budget: u64) -> Vec<Option<u64>> {
    let mut upto = vec![None; logs.len()];
    let mut total: u64 = logs.iter().map(LogSizes::total).sum();
    while total > budget {
        let longest = logs
            .iter_mut()
            .zip(&mut upto)
            .filter(|(log, _)| log.segments.len() > 1)
            .max_by_key(|(log, _)| log.total);
        let Some((log, upto)) = longest else { break };
        let before = log.total;
        *upto = log.remove_oldest();
        total -= before - log.total;
    }
    upto
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(entries: Range<u64>, len: u64) -> LogSizes {
        let mut sizes = LogSizes::default();
        for index in entries {
            sizes.append(index, len);
        }
        sizes
    }

    #[test]
    fn sizes_follow_appends_truncations_and_purges() {
        let mut sizes = log(5..105, 300_000);
        assert_eq!(sizes.total(), 30_000_000);
        sizes.truncate(55);
        assert_eq!(sizes.total(), 15_000_000);
        sizes.append(55, 7);
        assert_eq!(sizes.total(), 15_000_007);
        sizes.purge(30);
        assert_eq!(sizes.total(), 26 * 300_000 - 300_000 + 7);
        sizes.purge(1_000);
        assert_eq!(sizes, LogSizes::default());
        sizes.append(1_000, 9);
        assert_eq!((sizes.total(), sizes.remove_oldest()), (9, None));
    }

    #[test]
    fn log_found_on_disk_is_purged_in_equal_parts() {
        let mut sizes = LogSizes::estimate(10..75, 6_400);
        assert_eq!(sizes.total(), 6_400);
        assert_eq!(sizes.remove_oldest(), Some(12), "three of 65");
        assert_eq!(sizes.total(), 6_200);
        assert_eq!(LogSizes::estimate(7..7, 100), LogSizes::default());
        assert_eq!(LogSizes::estimate(7..8, 100).total(), 100);
    }

    #[test]
    fn needed_entries_stay_beyond_the_budget_but_not_beyond_the_limit() {
        let plan = |needed, limit| {
            let logs = vec![log(10..110, SEGMENT_LEN), log(0..20, SEGMENT_LEN)];
            plan_purge(
                logs,
                &[needed, u64::MAX],
                20 * SEGMENT_LEN,
                limit * SEGMENT_LEN,
            )
        };
        assert_eq!(plan(u64::MAX, 1_000), [Some(99), Some(9)]);
        assert_eq!(plan(30, 1_000), [Some(29), Some(9)]);
        assert_eq!(plan(10, 1_000), [None, Some(9)]);
        assert_eq!(plan(0, 1_000), [None, Some(9)]);
        assert_eq!(plan(30, 60), [Some(59), Some(9)]);
    }

    #[test]
    fn oldest_segment_of_the_longest_log_is_purged_first() {
        let mut logs = [log(0..100, 300_000), log(50..60, 300_000)];
        let upto = shrink(&mut logs, 20_000_000);
        let long = upto[0].unwrap();
        let short = upto[1];
        assert!((30..=45).contains(&long), "{long}");
        assert_eq!(short, None);
        assert_eq!(shrink(&mut logs, u64::MAX), [None, None]);
        let all = shrink(&mut logs, 0);
        assert!(all[0].unwrap() < 99 && all[1].unwrap() < 59, "{all:?}");
    }
}
