//! Measures for how long disks have been gone.

use std::collections::HashMap;
use std::time::Duration;

use cairn_runtime::Mutex;
use cairn_types::cluster::{DiskCondition, DiskHealth};
use cairn_types::id::DiskId;
use cairn_types::time::Timestamp;

/// Disks that the topology lists as gone.
///
/// An absence is measured on the monotonic clock, from the moment at which this process first saw it. So
/// neither a jump of the wall clock nor the time for which the cluster was switched off ends a grace. Every
/// process that may coordinate keeps such a record, so a change of leader does not restart the grace.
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
            let absence = Absence {
                since: *since,
                first_seen: earlier.map_or(now, |absence| absence.first_seen),
            };
            (*disk, absence)
        });
        let gone = gone.collect();
        *known = gone;
    }

    /// Returns the disks whose grace has not ended, each with the time that is left.
    pub(crate) fn remaining(&self, now: Duration) -> Vec<(DiskId, Duration)> {
        let gone = self.gone.lock();
        let remaining = gone.iter().map(|(disk, absence)| {
            let elapsed = now.saturating_sub(absence.first_seen);
            (*disk, self.grace.saturating_sub(elapsed))
        });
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
                    && now.saturating_sub(absence.first_seen) >= self.grace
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
}
