//! Notices points that vanish from the place although this leader has not deleted them. Does no I/O.

use std::collections::BTreeSet;

/// Numbers of the points that one leader has seen. Nothing is stored, because others may delete between two terms.
#[derive(Default)]
pub(super) struct Roll {
    seen: BTreeSet<u64>,
    /// Points of the last listing.
    listed: BTreeSet<u64>,
    /// Points that this leader has begun to delete, or that an operator has forgotten.
    released: BTreeSet<u64>,
    /// Whether deletions of a former leader may still arrive.
    pub(super) is_suspended: bool,
}

impl Roll {
    /// Enters a listing. A place without the newest point may be another one, and has a finding of its own.
    pub(super) fn enter(&mut self, listed: &BTreeSet<u64>) {
        if self.is_suspended || self.seen.last().is_some_and(|last| !listed.contains(last)) {
            self.seen.clear();
        }
        self.seen.extend(listed);
        self.listed.clone_from(listed);
    }

    /// Allows these points to vanish.
    pub(super) fn release(&mut self, numbers: &[u64]) {
        self.released.extend(numbers);
    }

    /// Returns the points that have vanished, the oldest first.
    pub(super) fn vanished(&self) -> Vec<u64> {
        let gone = self.seen.difference(&self.listed).copied();
        gone.filter(|number| !self.released.contains(number))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn point_is_missed_until_it_returns_or_is_released() {
        let mut roll = Roll::default();
        roll.release(&[1]);
        roll.enter(&[1, 2, 3, 4].into());
        roll.enter(&[4, 5].into());
        assert_eq!(roll.vanished(), [2, 3]);
        roll.enter(&[3, 4, 5].into());
        roll.release(&[2]);
        assert!(roll.vanished().is_empty());
    }

    #[test]
    fn nothing_is_missed_in_another_place_or_after_an_interrupted_deletion() {
        for (is_suspended, left) in [(false, 1), (true, 3)] {
            let mut roll = Roll {
                is_suspended,
                ..Roll::default()
            };
            roll.enter(&[1, 2, 3].into());
            roll.enter(&[left].into());
            assert!(roll.vanished().is_empty());
        }
    }
}
