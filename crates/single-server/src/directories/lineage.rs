//! Chain of random ids, by which one copy of the roster shows whether it descends from another.
//!
//! A server adds a *revision* when it starts or stops, and when it goes on with other directories or replicas. Two
//! servers that go on from the same state thus add different revisions.

use std::collections::BTreeSet;

use cairn_runtime::random;
use cairn_types::time::Timestamp;
use serde::{Deserialize, Serialize};

/// Number of recent revisions that are kept: those of at least 50 restarts. An older copy of a directory counts
/// as another history.
const REVISIONS_MAX: usize = 200;

/// Number of the low bits of a revision that are random. The higher bits are the seconds since 1970.
const RANDOM_BITS: u32 = 30;

/// Id of a revision. Its time is only for messages, because clocks may be wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Revision(u64);

/// Revisions of one history. Rosters of earlier releases have none.
///
/// A revision is first stored in all directories, and then *settled* by a second write. No change depends on a revision
/// before that, so a crash between two writes leaves no directory that seems to have gone on alone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Lineage {
    /// Revisions in the order in which they were added.
    #[serde(rename = "steps")]
    revisions: Vec<Revision>,
    /// Newest settled revision.
    settled: Option<Revision>,
    /// First revision of a copied store. The original may have gone on without a revision, so no earlier revision
    /// counts.
    copied: Option<Revision>,
    /// Revisions that the original had added when the store was copied.
    inherited: Vec<Revision>,
    /// Revisions of other histories that an operator has given up.
    given_up: Vec<Revision>,
}

impl Lineage {
    /// Appends a revision, and returns it.
    pub(super) fn advance(&mut self, now: Timestamp, is_copy: bool) -> Revision {
        let seconds = now.as_millis() / 1000;
        let revision =
            Revision((seconds << RANDOM_BITS) | (random::u64() >> (u64::BITS - RANDOM_BITS)));
        self.revisions.push(revision);
        if is_copy {
            self.copied = Some(revision);
        }
        revision
    }

    /// Settles the last revision, and forgets old ones. Each of `received` is kept with its successor, which a
    /// directory may have got just before it went away.
    pub(super) fn settle(&mut self, received: &BTreeSet<Revision>) {
        self.settled = self.revisions.last().copied();
        if let first @ 1.. = self.position(self.copied) {
            self.inherited = self.revisions.drain(..first).collect();
        }
        let mut excess = self.revisions.len().saturating_sub(REVISIONS_MAX);
        let mut follows_received = false;
        self.revisions.retain(|revision| {
            let is_received = received.contains(revision);
            let is_kept = excess == 0 || is_received || follows_received;
            follows_received = is_received;
            excess = excess.saturating_sub(1);
            is_kept
        });
    }

    pub(super) fn is_settled(&self) -> bool {
        self.settled.is_some()
    }

    /// Whether the store has gone on as a copy of another one.
    pub(super) fn is_copy(&self) -> bool {
        self.is_settled() && self.copied.is_some() && self.copied == self.revisions.first().copied()
    }

    /// Whether `other` has added no revision since this store was copied from it.
    pub(super) fn is_copy_of(&self, other: &Self) -> bool {
        match other.settled {
            Some(revision) => self.inherited.contains(&revision),
            None => self.is_copy(),
        }
    }

    pub(super) fn contains(&self, revision: Revision) -> bool {
        self.revisions.contains(&revision)
    }

    /// Whether this history includes all settled revisions of `earlier`, which must have revisions.
    pub(super) fn continues(&self, earlier: &Self) -> bool {
        let mut newest = earlier
            .revisions
            .iter()
            .skip(earlier.position(earlier.settled));
        newest.any(|revision| self.contains(*revision))
    }

    /// Records that an operator has given up `other`, as far as it has come.
    pub(super) fn give_up(&mut self, other: &Self) {
        if self.continues(other) && !other.continues(self) {
            // The other history may have had changes since its last revision.
            self.revisions.retain(|revision| !other.contains(*revision));
        }
        let foreign = other
            .revisions
            .iter()
            .filter(|revision| !self.revisions.contains(revision));
        self.given_up.extend(foreign);
        self.given_up
            .drain(..self.given_up.len().saturating_sub(REVISIONS_MAX));
    }

    pub(super) fn has_given_up(&self, other: &Self) -> bool {
        other
            .settled
            .is_some_and(|revision| self.given_up.contains(&revision) && !self.contains(revision))
    }

    /// Returns the time of the last common revision in milliseconds since 1970, if there is one.
    pub(super) fn parted_ms(&self, other: &Self) -> Option<u64> {
        let common = self
            .revisions
            .iter()
            .rfind(|revision| other.contains(**revision))?;
        Some((common.0 >> RANDOM_BITS) * 1000)
    }

    /// Returns the index of a revision, or else 0.
    fn position(&self, revision: Option<Revision>) -> usize {
        let position = self
            .revisions
            .iter()
            .position(|known| Some(*known) == revision);
        position.unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp::from_millis(1_800_000_000_000);

    fn begun(earlier: &Lineage) -> Lineage {
        let mut later = earlier.clone();
        later.advance(NOW, false);
        later
    }

    fn after(earlier: &Lineage) -> Lineage {
        let mut later = begun(earlier);
        later.settle(&BTreeSet::new());
        later
    }

    #[test]
    fn histories_that_both_went_on_do_not_continue_each_other() {
        let common = after(&Lineage::default());
        let mut one = after(&common);
        let other = after(&common);
        assert!(one.continues(&common) && !common.continues(&one));
        assert!(!one.continues(&other) && !other.continues(&one));
        assert_eq!(one.parted_ms(&other), Some(NOW.as_millis()));

        one.give_up(&other);
        assert!(one.has_given_up(&other));
        assert!(!one.has_given_up(&common) && !one.has_given_up(&after(&other)));
    }

    #[test]
    fn crash_between_two_writes_is_no_second_history() {
        let common = after(&Lineage::default());
        let unsettled = begun(&common);
        assert!(after(&common).continues(&unsettled));

        let mut settled = unsettled.clone();
        settled.settle(&BTreeSet::new());
        assert!(after(&unsettled).continues(&settled));
    }

    #[test]
    fn directory_may_be_away_for_any_number_of_revisions() {
        let known = after(&Lineage::default());
        let away = after(&known);
        let forgotten = after(&away);
        let mut lineage = forgotten.clone();
        for _ in 0..2 * REVISIONS_MAX {
            lineage.advance(NOW, false);
            lineage.settle(&known.settled.into_iter().collect());
        }
        assert!(lineage.continues(&known) && lineage.continues(&away));
        assert!(!lineage.continues(&forgotten));
        assert_eq!(lineage.revisions.len(), REVISIONS_MAX + 2);
    }

    #[test]
    fn copy_does_not_continue_its_original() {
        let original = after(&Lineage::default());
        let mut unsettled = original.clone();
        unsettled.advance(NOW, true);
        assert!(unsettled.continues(&original) && !unsettled.is_copy());

        let copy = after(&unsettled);
        assert!(copy.is_copy() && copy.continues(&unsettled));
        assert!(!copy.continues(&original) && !original.continues(&copy));
        assert!(after(&copy).is_copy_of(&original) && !copy.is_copy_of(&after(&original)));
    }
}
