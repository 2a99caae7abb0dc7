//! Notices points that vanish from the place before their expiry, although Cairn has not deleted them. Does no I/O.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// Maximum number of points in a roll. They take 60 kB of the agenda's record.
const POINTS_MAX: usize = 2_000;

/// Points that the place should have. The agenda stores them, so that they outlast a term.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Roll {
    /// Number of the newest point that was entered. A place without it may be another one, and has a finding of its own.
    newest: Option<u64>,
    /// Expiry of each point by its number, in milliseconds since 1970.
    expiries: BTreeMap<u64, u64>,
}

impl Roll {
    /// Enters the listed points with their expiries, and drops the expired ones. Of too many, those stay that expire last.
    pub(crate) fn enter(&mut self, listed: BTreeMap<u64, u64>, now_ms: u64) {
        // The place may be an empty mount point.
        let Some(newest) = listed.keys().next_back().copied() else {
            return;
        };
        if self.newest.is_some_and(|last| !listed.contains_key(&last)) {
            self.expiries.clear();
        }
        self.newest = Some(newest);
        self.expiries.extend(listed);
        let mut kept = Vec::from_iter(std::mem::take(&mut self.expiries));
        kept.retain(|(_, expiry_ms)| *expiry_ms > now_ms);
        kept.sort_by_key(|(_, expiry_ms)| Reverse(*expiry_ms));
        self.expiries.extend(kept.into_iter().take(POINTS_MAX));
    }

    /// Allows these points to vanish.
    pub(crate) fn release(&mut self, numbers: impl IntoIterator<Item = u64>) {
        for number in numbers {
            self.expiries.remove(&number);
        }
    }

    /// Returns the points that a listing lacks before their expiry, the oldest first.
    pub(crate) fn vanished(&self, listed: &BTreeSet<u64>, now_ms: u64) -> Vec<u64> {
        if self.newest.is_some_and(|newest| !listed.contains(&newest)) {
            return Vec::new();
        }
        let kept = self
            .expiries
            .iter()
            .filter(|(_, expiry_ms)| **expiry_ms > now_ms);
        let numbers = kept.map(|(number, _)| *number);
        numbers.filter(|number| !listed.contains(number)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns points that expire 100 ms after their numbers.
    fn points(numbers: impl IntoIterator<Item = u64>) -> BTreeMap<u64, u64> {
        numbers
            .into_iter()
            .map(|number| (number, number + 100))
            .collect()
    }

    #[test]
    fn point_is_missed_until_it_returns_expires_or_is_released() {
        let mut roll = Roll::default();
        roll.enter(points(1..=4), 0);
        roll.enter(points([]), 0);
        roll.enter(points([4, 5]), 0);
        let mut roll: Roll = serde_json::from_slice(&serde_json::to_vec(&roll).unwrap()).unwrap();
        assert_eq!(roll.vanished(&[4, 5].into(), 0), [1, 2, 3]);
        assert_eq!(roll.vanished(&[3, 4, 5].into(), 101), [2]);
        roll.release([2]);
        assert!(roll.vanished(&[3, 4, 5].into(), 101).is_empty());
    }

    #[test]
    fn nothing_is_missed_in_another_place() {
        let mut roll = Roll::default();
        roll.enter(points(1..=3), 0);
        assert!(roll.vanished(&[1].into(), 0).is_empty());
        roll.enter(points([1, 4]), 0);
        assert!(roll.vanished(&[1, 4].into(), 0).is_empty());
    }

    #[test]
    fn roll_keeps_a_limited_number_of_unexpired_points() {
        let mut roll = Roll::default();
        roll.enter(points(0..3_000), 0);
        assert_eq!(roll.expiries, points(1_000..3_000));
        roll.enter(points([2_999]), 3_097);
        assert_eq!(roll.expiries, points([2_998, 2_999]));
    }
}
