//! Rules for the removal of copies, which may be the only ones if the source has lost its disks. Does no I/O.
//!
//! The first walk of a pass only counts the copies that the source lacks or has overwritten. Unless the lacking ones
//! are much of the bucket, a second walk counts them again, because the source may have failed near the end of the
//! first. A third walk then removes as many as both have found. Otherwise the removal is *held* for an operator.

use std::sync::atomic::{AtomicU64, Ordering};

use cairn_runtime::command_line_note::CommandLineNote;
use serde::{Deserialize, Serialize};

use crate::Pass;

/// Number of removals up to which half of a bucket may go, instead of a quarter.
const FEW_REMOVALS: u64 = 10;

/// Time in milliseconds within which the removals of all passes count together.
const PERIOD_MS: u64 = 24 * 3_600_000;

/// Removal that waits for an operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldRemoval {
    /// Number of unlocked copies that the source lacks.
    pub versions: u64,
    /// Number of copies among which they were counted.
    pub of: u64,
    /// Number of copies that were removed within the day before.
    pub removed_recently: u64,
}

/// Operator's answer to a held removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    /// Number that grows with each answer.
    pub number: u64,
    /// Number of copies that may be removed; `None` if no copy may be removed until the next answer.
    pub confirmed: Option<u64>,
}

/// State of the removals in one bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Removals {
    held: Option<HeldRemoval>,
    /// Last answer, with the part of its number that is not used up.
    decision: Option<Decision>,
    /// Number of unconfirmed removals in the current period, and its start in milliseconds since 1970.
    recent: (u64, u64),
    /// Second or third walk of the running pass.
    pub(crate) sweep: Option<Sweep>,
}

/// Walk after the first one of a pass.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Sweep {
    /// Whether this is the third walk.
    removes: bool,
    /// Number of lacking copies that may still be removed.
    allowance: u64,
    /// Number of copies that the first walk has met, without those that it has made.
    copies: u64,
    /// Results so far.
    pub(crate) found: Pass,
}

/// Permission to remove copies, which the concurrent keys of a step share.
#[derive(Debug)]
pub(crate) enum Permit {
    /// Copies are only counted.
    Count,
    /// An operator has refused all removals.
    Refused,
    /// Overwritten copies are removed, and this number of lacking ones.
    Remove(AtomicU64),
}

impl HeldRemoval {
    /// Returns the numbers and the commands, for an operator.
    #[must_use]
    pub fn explain(&self, bucket: &str) -> String {
        let earlier = match self.removed_recently {
            0 => String::new(),
            count => format!(", after {count} were removed within a day"),
        };
        format!(
            "the source lacks {} of {} copied versions{earlier}, so Cairn keeps and serves the copies: if the source \
             has lost its disks, bring them back or keep the copies{to_keep}; if the versions \
             were deleted on purpose, remove the copies{to_remove}",
            self.versions,
            self.of,
            to_keep = CommandLineNote(format_args!("`cairn admin import refuse-removal {bucket}`")),
            to_remove = CommandLineNote(format_args!(
                "`cairn admin import confirm-removal {bucket}`"
            ))
        )
    }
}

impl Removals {
    pub(crate) const fn held(&self) -> Option<HeldRemoval> {
        self.held
    }

    pub(crate) fn is_refused(&self) -> bool {
        self.decision.is_some_and(|one| one.confirmed.is_none())
    }

    /// Takes over the answer in the job, unless that is known already.
    pub(crate) fn follow(&mut self, decision: Option<Decision>) {
        if decision.map(|one| one.number) > self.decision.map(|one| one.number) {
            self.held = None;
            self.decision = decision;
            self.recent = (0, 0);
        }
    }

    /// Returns the permission for the next step.
    pub(crate) fn permit(&self) -> Permit {
        match &self.sweep {
            _ if self.is_refused() => Permit::Refused,
            Some(sweep) if sweep.removes => Permit::Remove(sweep.allowance.into()),
            _ => Permit::Count,
        }
    }

    /// Records the removals of a step, and moves the changes that a sweep has made to its pass.
    pub(crate) fn end_step(&mut self, permit: Permit, pass: &mut Pass, now_ms: u64) {
        let Some(sweep) = &mut self.sweep else { return };
        pass.copied += std::mem::take(&mut sweep.found.copied);
        pass.removed += std::mem::take(&mut sweep.found.removed);
        // The first walk has reported these.
        sweep.found.problems.clear();
        sweep.found.kept_versions.clear();
        let Permit::Remove(left) = permit else { return };
        let left = left.into_inner();
        let removed = std::mem::replace(&mut sweep.allowance, left) - left;
        let confirmed = removed.min(self.confirmed());
        self.use_confirmation(confirmed);
        if self.removed_recently(now_ms) == 0 {
            self.recent = (0, now_ms);
        }
        self.recent.0 += removed - confirmed;
    }

    /// Judges a complete walk, and returns whether the pass needs another one.
    pub(crate) fn end_walk(&mut self, pass: &mut Pass, now_ms: u64) -> bool {
        let next = match self.sweep.take() {
            None => Some(Sweep {
                allowance: pass.missing,
                copies: pass.equal.versions + pass.updated + pass.missing + pass.outdated,
                ..Sweep::default()
            }),
            Some(sweep) => {
                pass.missing = sweep.found.missing;
                pass.outdated = sweep.found.outdated;
                (!sweep.removes).then(|| Sweep {
                    removes: true,
                    allowance: sweep.allowance.min(pass.missing),
                    copies: sweep.copies,
                    ..Sweep::default()
                })
            }
        };
        if let Some(mut next) = next.filter(|_| !self.is_refused()) {
            self.held = self.judge(pass.missing, next.copies, now_ms);
            if self.held.is_none() && pass.missing + pass.outdated > 0 {
                next.found.number = pass.number;
                self.sweep = Some(next);
                return true;
            }
        }
        self.use_confirmation(u64::MAX);
        false
    }

    /// Returns the hold, if `missing` of `copies` are too many.
    fn judge(&self, missing: u64, copies: u64, now_ms: u64) -> Option<HeldRemoval> {
        // New objects of a wrong source, which passes go on copying, must not end a hold.
        let of = self.held.map_or(copies, |held| held.of.min(copies));
        let held = HeldRemoval {
            versions: missing,
            of: of.max(missing),
            removed_recently: self.removed_recently(now_ms),
        };
        let confirmed = missing.min(self.confirmed());
        let count = missing - confirmed + held.removed_recently;
        let total = held.of - confirmed + held.removed_recently;
        let divisor = if count > FEW_REMOVALS { 4 } else { 2 };
        (missing > confirmed && count * divisor > total).then_some(held)
    }

    fn confirmed(&self) -> u64 {
        self.decision.and_then(|one| one.confirmed).unwrap_or(0)
    }

    fn use_confirmation(&mut self, count: u64) {
        if let Some(left) = self
            .decision
            .as_mut()
            .and_then(|one| one.confirmed.as_mut())
        {
            *left = left.saturating_sub(count);
        }
    }

    const fn removed_recently(&self, now_ms: u64) -> u64 {
        let (count, since_ms) = self.recent;
        if now_ms.abs_diff(since_ms) < PERIOD_MS {
            count
        } else {
            0
        }
    }
}

impl Permit {
    /// Returns whether a copy may be removed, and counts it unless the source has overwritten it.
    pub(crate) fn take(&self, is_outdated: bool) -> bool {
        let Self::Remove(left) = self else {
            return false;
        };
        let take_one = |left: u64| left.checked_sub(1);
        is_outdated
            || left
                .try_update(Ordering::Relaxed, Ordering::Relaxed, take_one)
                .is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a pass over `copies`, whose walks find these numbers missing. Returns the number of removals.
    fn run(removals: &mut Removals, copies: u64, missing: [u64; 3], now_ms: u64) -> u64 {
        let mut pass = Pass::default();
        pass.equal.versions = copies - missing[0];
        for missing in missing {
            let permit = removals.permit();
            let found = removals
                .sweep
                .as_mut()
                .map_or(&mut pass, |sweep| &mut sweep.found);
            found.removed = (0..missing).map(|_| u64::from(permit.take(false))).sum();
            found.missing = missing - found.removed;
            removals.end_step(permit, &mut pass, now_ms);
            if !removals.end_walk(&mut pass, now_ms) {
                break;
            }
        }
        pass.removed
    }

    #[test]
    fn more_than_a_quarter_is_held_and_of_few_copies_more_than_half() {
        for (missing, copies, is_held) in [
            (1, 1, true),
            (1, 2, false),
            (2, 3, true),
            (10, 20, false),
            (11, 43, true),
            (250, 1000, false),
            (251, 1000, true),
        ] {
            let mut removals = Removals::default();
            let removed = run(&mut removals, copies, [missing; 3], 0);
            let expected = if is_held { 0 } else { missing };
            assert_eq!(
                (removals.held.is_some(), removed),
                (is_held, expected),
                "{missing} of {copies}"
            );
        }
    }

    #[test]
    fn source_that_fails_during_a_pass_loses_no_more_than_was_deleted_before() {
        for (missing, removed) in [([5, 100, 100], 0), ([2, 20, 100], 2), ([2, 2, 100], 2)] {
            assert_eq!(run(&mut Removals::default(), 100, missing, 0), removed);
        }
    }

    #[test]
    fn small_passes_count_together_for_a_day() {
        let mut removals = Removals::default();
        let removed = [100, 90, 80].map(|copies| run(&mut removals, copies, [10; 3], 0));
        assert_eq!(removed, [10, 10, 0]);
        assert_eq!(run(&mut removals, 80, [10; 3], PERIOD_MS), 10);
    }

    #[test]
    fn hold_ends_with_the_return_of_the_versions_and_not_with_new_ones() {
        let mut removals = Removals::default();
        run(&mut removals, 50, [50; 3], 0);
        assert_eq!(run(&mut removals, 5000, [50; 3], 0), 0);
        assert_eq!(run(&mut removals, 51, [1; 3], 0), 1);
        assert_eq!(removals.held, None);
    }

    #[test]
    fn refusal_lasts_and_a_confirmation_covers_its_number_once() {
        let mut removals = Removals::default();
        let mut decide = |number, confirmed, copies, missing| {
            removals.follow(Some(Decision { number, confirmed }));
            let removed = run(&mut removals, copies, [missing; 3], 0);
            (removed, removals.held.is_some())
        };
        assert_eq!(decide(1, None, 100, 1), (0, false));
        assert_eq!(decide(2, Some(40), 100, 100), (0, true));
        assert_eq!(decide(3, Some(40), 100, 41), (41, false));
        assert_eq!(decide(3, Some(40), 59, 40), (0, true));
    }
}
