//! The mark of a store in a shared place, and the store's memory of its own marks.
//!
//! Each mark has a new random token and a higher count. The token is stored in the metadata before the mark is written,
//! in a work record of its own. So neither a kill, nor a write that arrives late, nor two nodes that write at once make
//! a mark of the store look foreign. A copy of the store lacks all tokens from after the moment of copying.

use cairn_cluster_client::{MutateError, QueryError, WorkRecords};
use cairn_runtime::random;
use serde::{Deserialize, Serialize};

/// Number of counts whose tokens are remembered.
const REMEMBERED_COUNTS: u64 = 8;

/// Content of a mark's file, in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Mark {
    pub(super) history_ms: u64,
    pub(super) count: u64,
    token: u64,
    /// Time of the write by the writer's clock, in milliseconds since 1970; 0 from earlier releases. It serves only
    /// the warning of a promotion.
    #[serde(default)]
    pub(super) written_ms: u64,
}

/// Writer of a mark, as far as a store can determine it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Author {
    Own,
    /// The mark is far older than the store's newest one, so the place was put back or exchanged for an earlier one. A
    /// running copy would have met a newer mark, and would not have written this one.
    Outdated,
    /// Another copy of the same history.
    OtherCopy,
    /// A promoted copy with another history.
    Successor,
}

/// Counts and tokens of the newest marks that the store may have written to one place.
pub(super) struct OwnMarks {
    /// Start of the names of the marks' work records, which end in `<count>-<token>`.
    prefix: String,
    known: Vec<(u64, u64)>,
}

impl OwnMarks {
    /// Reads the memory of a place. Call this after reading the mark, whose token is then certain to be included.
    pub(super) async fn load(records: &WorkRecords, place: &str) -> Result<Self, QueryError> {
        let prefix = format!("mark/{place}/");
        let listed = records.list(&prefix).await?;
        let known = listed.iter().filter_map(|record| {
            let (count, token) = record.name.strip_prefix(&prefix)?.split_once('-')?;
            Some((count.parse().ok()?, token.parse().ok()?))
        });
        let known = known.collect();
        Ok(Self { prefix, known })
    }

    pub(super) fn author(&self, mark: Mark, history_ms: u64) -> Author {
        if self.known.contains(&(mark.count, mark.token)) {
            Author::Own
        } else if self.is_forgotten(mark.count) {
            Author::Outdated
        } else if mark.history_ms == history_ms {
            Author::OtherCopy
        } else {
            Author::Successor
        }
    }

    /// Returns the mark that replaces `found`, without its time. An `unwritten` one is used again, so that a place which refuses writes
    /// does not drive the count up, until the marks of other copies look outdated.
    pub(super) fn next(
        &self,
        history_ms: u64,
        found: Option<Mark>,
        unwritten: Option<Mark>,
    ) -> Mark {
        let found_count = found.map_or(0, |mark| mark.count);
        let is_newest = |mark: &Mark| mark.count > found_count && mark.count == self.highest();
        unwritten
            .filter(|mark| is_newest(mark) && mark.history_ms == history_ms)
            .unwrap_or_else(|| Mark {
                history_ms,
                count: self.highest().max(found_count).saturating_add(1),
                token: random::u64(),
                written_ms: 0,
            })
    }

    /// Stores the token of a mark that is about to be written, and deletes the oldest ones.
    pub(super) async fn remember(
        &mut self,
        records: &WorkRecords,
        mark: Mark,
    ) -> Result<(), MutateError> {
        let prefix = &self.prefix;
        let name = |(count, token): (u64, u64)| format!("{prefix}{count}-{token}");
        let new = (mark.count, mark.token);
        if !self.known.contains(&new) {
            records.put(&name(new), "own".into()).await?;
            self.known.push(new);
        }
        for &old in &self.known {
            if self.is_forgotten(old.0) {
                records.delete(&name(old)).await?;
            }
        }
        Ok(())
    }

    fn highest(&self) -> u64 {
        let counts = self.known.iter().map(|(count, _)| *count);
        counts.max().unwrap_or(0)
    }

    fn is_forgotten(&self, count: u64) -> bool {
        count.saturating_add(REMEMBERED_COUNTS) <= self.highest()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the memory of a store whose tokens equal their counts.
    fn memory(counts: std::ops::RangeInclusive<u64>) -> OwnMarks {
        OwnMarks {
            prefix: String::new(),
            known: counts.map(|count| (count, count)).collect(),
        }
    }

    fn mark(history_ms: u64, count: u64, token: u64) -> Mark {
        Mark {
            history_ms,
            count,
            token,
            written_ms: 0,
        }
    }

    #[test]
    fn only_a_recent_mark_with_an_unknown_token_is_blamed_on_a_copy() {
        let own = memory(13..=20);
        for (found, author) in [
            (mark(5, 20, 20), Author::Own),
            (mark(5, 13, 13), Author::Own),
            (mark(5, 12, 12), Author::Outdated),
            (mark(0, 3, 3), Author::Outdated),
            (mark(5, 20, 99), Author::OtherCopy),
            (mark(5, 21, 99), Author::OtherCopy),
            (mark(9, 21, 99), Author::Successor),
            (mark(0, 21, 99), Author::Successor),
        ] {
            assert_eq!(own.author(found, 5), author, "{found:?}");
        }
    }

    #[test]
    fn next_mark_is_above_all_known_ones_and_repeats_a_failed_write() {
        let own = memory(1..=4);
        let unwritten = mark(5, 4, 4);
        assert_eq!(own.next(5, None, None).count, 5);
        assert_eq!(own.next(5, Some(mark(9, 70, 1)), Some(unwritten)).count, 71);
        assert_eq!(own.next(5, Some(mark(5, 3, 3)), Some(unwritten)), unwritten);
        assert_eq!(own.next(5, Some(unwritten), Some(unwritten)).count, 5);
        assert_eq!(memory(1..=6).next(5, None, Some(unwritten)).count, 7);
    }
}
