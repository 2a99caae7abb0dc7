//! Freed copies that stay in their tiers because points of the backup refer to them.
//!
//! The points themselves decide, so neither a retention nor a clock can release a copy early. Reading them may cost
//! money, so a copy is looked up when it is freed, and again only when the point that holds it is gone.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use cairn_types::id::GroupId;
use cairn_types::namespace::data::UnreferencedCopy;
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;

/// Time by which the date of a freed copy may precede the moment at which queries return the copy, in milliseconds.
const COMMIT_GRACE_MS: u64 = 60_000;

/// Points of the backup of everything, in all histories of the store, and at its former places.
pub trait BackupPoints: Send + Sync {
    /// Whether the other functions read a place outside the store.
    fn has_destination(&self) -> bool;

    /// Returns the numbers of the points that can hold copies.
    fn numbers(&self) -> BoxFuture<'_, io::Result<BTreeSet<u64>>>;

    /// Returns a holder for each of a group's freed copies that has one, by the id of the copy. No point will ever
    /// refer to the others.
    fn holders<'a>(
        &'a self,
        group: GroupId,
        freed: &'a [UnreferencedCopy],
    ) -> BoxFuture<'a, io::Result<BTreeMap<u128, CopyHolder>>>;
}

/// Reason why a freed copy must stay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CopyHolder {
    /// The point with this number refers to the copy, or cannot be read and may do so.
    Point(u64),
    /// A point is being saved, and may refer to the copy.
    UnfinishedPoint,
}

/// Knowledge of one process about the held copies of a group. Losing it only costs lookups.
#[derive(Debug, Default)]
pub(super) struct Holds {
    /// Date before which each freed copy is held by one of `points`.
    held_before: Timestamp,
    /// Date of the earliest freed copy that each point holds, by the number of the point.
    points: BTreeMap<u64, Timestamp>,
}

impl Holds {
    pub(super) fn has_points(&self) -> bool {
        !self.points.is_empty()
    }

    /// Whether a point is known to hold the copy that was freed at this date.
    pub(super) fn covers(&self, freed: Timestamp) -> bool {
        freed < self.held_before
    }

    /// Records that a point holds the copy that was freed at this date.
    pub(super) fn add(&mut self, point: u64, freed: Timestamp) {
        let earliest = self.points.entry(point).or_insert(freed);
        *earliest = freed.min(*earliest);
    }

    /// Forgets the holds of the points that are not among `existing`. Returns whether there were any.
    pub(super) fn release(&mut self, existing: &BTreeSet<u64>) -> bool {
        let count = self.points.len();
        self.points.retain(|point, earliest| {
            let exists = existing.contains(point);
            if !exists {
                self.held_before = self.held_before.min(*earliest);
            }
            exists
        });
        self.points.len() < count
    }

    /// Begins a pass at the time `now`. After the clock has gone back, new copies have dates that count as covered.
    pub(super) fn begin_pass(&mut self, now: Timestamp) {
        if now < self.held_before {
            self.held_before = Timestamp::default();
        }
    }

    /// Ends a pass over all rows. `left` is the date of the earliest freed copy that is neither held nor deleted.
    pub(super) fn end_pass(&mut self, began: Timestamp, left: Option<Timestamp>) {
        let seen = Timestamp::from_millis(began.as_millis().saturating_sub(COMMIT_GRACE_MS));
        self.held_before = left.map_or(seen, |left| left.min(seen));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minute(number: u64) -> Timestamp {
        Timestamp::from_millis(number * 60_000)
    }

    #[test]
    fn copy_is_looked_up_again_only_when_its_point_is_gone() {
        let mut holds = Holds::default();
        assert!(!holds.covers(minute(10)));
        holds.add(1, minute(10));
        holds.add(2, minute(30));
        holds.add(2, minute(20));
        holds.end_pass(minute(50), None);
        let covered = |holds: &Holds| [10, 20, 30, 50].map(|freed| holds.covers(minute(freed)));
        assert_eq!(covered(&holds), [true, true, true, false]);

        assert!(!holds.release(&[1, 2, 3].into()));
        assert!(holds.release(&[1, 3].into()));
        assert_eq!(covered(&holds), [true, false, false, false]);
    }

    #[test]
    fn copy_that_is_left_or_follows_a_step_back_of_the_clock_is_not_covered() {
        let mut holds = Holds::default();
        holds.end_pass(minute(50), Some(minute(20)));
        assert!(holds.covers(minute(19)) && !holds.covers(minute(20)));
        holds.begin_pass(minute(5));
        assert!(!holds.covers(minute(5)));
    }
}
