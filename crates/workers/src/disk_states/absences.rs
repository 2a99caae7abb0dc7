//! Measures for how long disks have been gone.

use std::collections::HashMap;
use std::time::Duration;

use cairn_runtime::Mutex;
use cairn_types::cluster::{DiskCondition, DiskHealth};
use cairn_types::id::DiskId;
use cairn_types::time::Timestamp;

use super::reports::OPENING_TIMEOUT;

/// Disks that the topology lists as gone.
///
/// An absence is measured on the monotonic clock, from the moment at which this process first saw it. So
/// neither a jump of the wall clock nor the time for which the cluster was switched off ends a grace. Every
/// process that may coordinate keeps such a record, so a change of leader does not restart the grace.
///
/// The grace does not run while the disk's node is opening it, for [`OPENING_TIMEOUT`] in all. Only the coordinator
/// sees that. Its successor therefore waits for a disk that is still opening, but has no record of earlier pauses.
#[derive(Debug)]
pub(crate) struct Absences {
    grace: Duration,
    gone: Mutex<HashMap<DiskId, Absence>>,
}

#[derive(Debug, Clone, Copy)]
struct Absence {
    /// Start of the absence by the root group's clock. It only distinguishes one absence from the next.
    since: Timestamp,
    first_seen: Duration,
    /// Time for which the grace has not run.
    paused: Duration,
    /// Time of the last report, if the disk was being opened then.
    opening_at: Option<Duration>,
}

impl Absence {
    /// Returns the time until the end of a grace of this length, assuming that the disk's state stays the same.
    fn left(&self, grace: Duration, now: Duration) -> Duration {
        let paused = match self.opening_at {
            Some(_) => OPENING_TIMEOUT,
            None => self.paused.min(OPENING_TIMEOUT),
        };
        let elapsed = now.saturating_sub(self.first_seen);
        grace.saturating_add(paused).saturating_sub(elapsed)
    }
}

impl Absences {
    pub(crate) fn new(grace: Duration) -> Self {
        Self {
            grace,
            gone: Mutex::default(),
        }
    }

    /// Records the conditions of the current topology.
    pub(crate) fn record(&self, conditions: &[DiskCondition], now: Duration) {
        let mut known = self.gone.lock();
        let gone = conditions.iter();
        let gone = gone.filter(|condition| condition.health == DiskHealth::Gone);
        let gone = gone.map(|DiskCondition { disk, since, .. }| {
            let earlier = known.get(disk).filter(|absence| absence.since == *since);
            let absence = earlier.copied().unwrap_or(Absence {
                since: *since,
                first_seen: now,
                paused: Duration::ZERO,
                opening_at: None,
            });
            (*disk, absence)
        });
        let gone = gone.collect();
        *known = gone;
    }

    /// Records which disks are being opened according to the newest reports of their nodes.
    pub(super) fn record_opening(&self, is_opening: impl Fn(DiskId) -> bool, now: Duration) {
        for (disk, absence) in self.gone.lock().iter_mut() {
            let opening_at = is_opening(*disk).then_some(now);
            if let (Some(earlier), Some(_)) = (absence.opening_at, opening_at) {
                absence.paused += now.saturating_sub(earlier);
            }
            absence.opening_at = opening_at;
        }
    }

    /// Returns the disks whose grace has not ended, each with the time that is left.
    pub(crate) fn remaining(&self, now: Duration) -> Vec<(DiskId, Duration)> {
        let gone = self.gone.lock();
        let remaining = gone
            .iter()
            .map(|(disk, absence)| (*disk, absence.left(self.grace, now)));
        remaining.filter(|(_, left)| !left.is_zero()).collect()
    }

    /// Returns whether a disk with this condition has been gone for the whole grace.
    pub(crate) fn has_expired(&self, condition: &DiskCondition, now: Duration) -> bool {
        self.gone
            .lock()
            .get(&condition.disk)
            .is_some_and(|absence| {
                condition.health == DiskHealth::Gone
                    && absence.since == condition.since
                    && absence.left(self.grace, now).is_zero()
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GRACE: Duration = Duration::from_mins(10);

    fn gone(since_ms: u64) -> DiskCondition {
        DiskCondition {
            health: DiskHealth::Gone,
            since: Timestamp::from_millis(since_ms),
            ..DiskCondition::initial(DiskId::new(1))
        }
    }

    #[test]
    fn grace_starts_when_the_process_first_sees_an_absence() {
        let absences = Absences::new(GRACE);
        let start = Duration::from_hours(100);
        assert!(!absences.has_expired(&gone(1), start));
        absences.record(&[gone(1)], start);
        absences.record(&[gone(1)], start + GRACE / 2);
        assert!(!absences.has_expired(&gone(1), start + GRACE / 2));
        assert!(absences.has_expired(&gone(1), start + GRACE));
        assert_eq!(
            absences.remaining(start + GRACE / 4),
            [(DiskId::new(1), GRACE * 3 / 4)]
        );
        assert_eq!(absences.remaining(start + GRACE), []);

        // The disk came back and left again between two looks at the topology.
        assert!(!absences.has_expired(&gone(2), start + GRACE));
        absences.record(&[gone(2)], start + GRACE);
        assert!(!absences.has_expired(&gone(2), start + GRACE));
        assert!(absences.has_expired(&gone(2), start + 2 * GRACE));
    }

    #[test]
    fn grace_does_not_run_while_a_disk_is_opened_but_ends_despite_endless_restarts() {
        /// Returns the minute in which the grace ends.
        fn end(is_opening: fn(u64) -> bool) -> Option<u64> {
            let absences = Absences::new(GRACE);
            (0..1000).find(|minute| {
                let now = Duration::from_mins(*minute);
                absences.record(&[gone(1)], now);
                absences.record_opening(|_| is_opening(*minute), now);
                absences.has_expired(&gone(1), now)
            })
        }
        assert_eq!(end(|_| false), Some(10));
        assert_eq!(end(|minute| (5..=25).contains(&minute)), Some(30));
        assert_eq!(end(|minute| minute >= 5), Some(70));
        assert_eq!(end(|minute| minute % 30 != 0), Some(70));
    }
}
