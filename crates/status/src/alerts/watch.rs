//! Times for which findings have been present or gone, and the graces after which that counts. Does no I/O.
//!
//! Every metadata node keeps these times, on its monotonic clock, so that a change of the sender delays nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_runtime::polling::scaled;

use super::alert_log::{AlertLog, Entry};
use super::observation::{Class, Key, Observation, Observations, Owner};

/// Time after which the loss or the return of a disk counts, and a worse degree of any finding.
const SHORT_GRACE: Duration = Duration::from_secs(30);

/// Time after which an outage or another problem counts.
const PROBLEM_GRACE: Duration = Duration::from_mins(1);

/// Time that the restart of a process or a machine may take, together with its first checks.
const RESTART_GRACE: Duration = Duration::from_mins(5);

/// Time that planned work may take. Also the longest hold-down of a finding that flaps.
const LONG_GRACE: Duration = Duration::from_hours(1);

/// Time for which the end of a problem waits for the repair of its effects.
const REPAIR_GRACE: Duration = Duration::from_mins(10);

/// Time after which a gateway that cannot be seen counts as removed. Many gateways get a new name at each start.
const GATEWAY_TIMEOUT: Duration = Duration::from_hours(1);

/// Difference in time up to which changes count as simultaneous: two checks.
const GATHER_GRACE: Duration = Duration::from_secs(20);

/// Factor by which each relapse prolongs the time until an end counts.
const HOLD_DOWN_FACTOR: u32 = 4;

/// Recent course of the findings, as one process has seen it.
#[derive(Debug, Default)]
pub(super) struct Watch {
    /// Time of the first check.
    started: Option<Duration>,
    /// Time of the last check.
    now: Duration,
    /// Findings of the last check.
    pub(super) present: Observations,
    sightings: BTreeMap<Key, Sighting>,
    /// For each open alert that is gone, the time since which every check has proved that.
    gone_since: BTreeMap<Key, Duration>,
    /// For each open alert about a gateway, the time since which every check has failed to see that gateway.
    unseen_since: BTreeMap<Key, Duration>,
    /// Last time at which a node was away without an alert.
    last_restart: Option<Duration>,
}

/// Presence of a finding. Gaps below `SHORT_GRACE` do not interrupt it, so that a crash loop counts too.
#[derive(Debug, Clone, Copy)]
struct Sighting {
    first: Duration,
    last: Duration,
    degree: Option<u8>,
    degree_since: Duration,
}

/// Progress of a change through its grace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Ripeness {
    Early,
    /// The change causes no message yet, but goes into one that another change causes.
    Near,
    Ripe,
}

impl Ripeness {
    fn after(time: Duration, grace: Duration) -> Self {
        if time >= scaled(grace) {
            Self::Ripe
        } else if time + scaled(GATHER_GRACE) >= scaled(grace) {
            Self::Near
        } else {
            Self::Early
        }
    }
}

impl Watch {
    /// Enters a check. `is_hidden` returns whether that check would have missed a finding.
    pub(super) fn record(
        &mut self,
        now: Duration,
        present: Observations,
        is_hidden: impl Fn(&Key) -> bool,
        alert_log: &AlertLog,
    ) {
        self.started.get_or_insert(now);
        self.now = now;
        self.sightings.retain(|key, sighting| {
            let gap = now.saturating_sub(sighting.last);
            let is_removed = key.owner == Owner::Gateway && gap >= scaled(GATEWAY_TIMEOUT);
            present.contains_key(key)
                || gap < scaled(SHORT_GRACE)
                || (is_hidden(key) && !is_removed)
        });
        for (key, observation) in &present {
            let sighting = self.sightings.entry(key.clone()).or_insert(Sighting {
                first: now,
                last: now,
                degree: observation.degree,
                degree_since: now,
            });
            sighting.last = now;
            if sighting.degree != observation.degree {
                sighting.degree = observation.degree;
                sighting.degree_since = now;
            }
            if observation.class == Class::Node && !alert_log.is_open(key) {
                self.last_restart = Some(now);
            }
        }
        let open = alert_log.open().map(|entry| &entry.key);
        let absent = open.filter(|key| !present.contains_key(*key));
        let (mut unseen, gone): (Vec<&Key>, Vec<&Key>) = absent.partition(|key| is_hidden(key));
        unseen.retain(|key| key.owner == Owner::Gateway);
        let with_times = |keys: Vec<&Key>, earlier: &BTreeMap<Key, Duration>| -> BTreeMap<_, _> {
            let with_time = |key: &Key| (key.clone(), *earlier.get(key).unwrap_or(&now));
            keys.into_iter().map(with_time).collect()
        };
        self.gone_since = with_times(gone, &self.gone_since);
        self.unseen_since = with_times(unseen, &self.unseen_since);
        self.present = present;
    }

    /// Returns whether a present finding has lasted long enough for an alert.
    pub(super) fn beginning(&self, key: &Key, observation: &Observation) -> Ripeness {
        let Some(sighting) = self.sightings.get(key) else {
            return Ripeness::Early;
        };
        let uptime_then = sighting
            .first
            .saturating_sub(self.started.unwrap_or_default());
        let grace = match observation.class {
            Class::Disk => SHORT_GRACE,
            // The other processes of a cluster may be starting too.
            Class::Outage if uptime_then < scaled(PROBLEM_GRACE) => RESTART_GRACE,
            Class::Problem if self.is_restarting() => RESTART_GRACE,
            Class::Outage | Class::Problem => PROBLEM_GRACE,
            // A rolling restart takes one node after another away.
            Class::Effect if self.is_restarting() => LONG_GRACE,
            Class::Node | Class::Effect | Class::Warning => RESTART_GRACE,
            Class::Passing => LONG_GRACE,
        };
        Ripeness::after(self.since(sighting.first), grace)
    }

    /// Returns whether two present findings have appeared at about the same time.
    pub(super) fn appeared_together(&self, one: &Key, other: &Key) -> bool {
        let both = self.sightings.get(one).zip(self.sightings.get(other));
        both.is_some_and(|(one, other)| one.first.abs_diff(other.first) <= scaled(GATHER_GRACE))
    }

    /// Returns whether a present finding is more than a blip.
    pub(super) fn is_confirmed(&self, key: &Key) -> bool {
        let sighting = self.sightings.get(key);
        sighting.is_some_and(|sighting| self.since(sighting.first) >= scaled(SHORT_GRACE))
    }

    /// Returns whether an open alert has been gone for long enough to end.
    pub(super) fn ending(&self, entry: &Entry) -> Ripeness {
        let Some(since) = self.gone_since.get(&entry.key) else {
            return Ripeness::Early;
        };
        let grace = match entry.class {
            Class::Disk | Class::Node | Class::Outage | Class::Effect => SHORT_GRACE,
            // Many of these findings come from background checks, which begin anew after a restart or an election.
            Class::Problem | Class::Warning | Class::Passing => RESTART_GRACE,
        };
        let factor = HOLD_DOWN_FACTOR.saturating_pow(entry.relapses.into());
        let grace = grace.saturating_mul(factor).min(LONG_GRACE);
        Ripeness::after(self.since(*since), grace)
    }

    /// Returns whether an open alert has been gone for so long that its end no longer waits for its effects.
    pub(super) fn is_long_gone(&self, key: &Key) -> bool {
        let since = self.gone_since.get(key);
        since.is_some_and(|since| self.since(*since) >= scaled(REPAIR_GRACE))
    }

    /// Returns whether an open alert is about a gateway that has not been seen for so long that it counts as removed.
    pub(super) fn is_abandoned(&self, key: &Key) -> bool {
        let since = self.unseen_since.get(key);
        since.is_some_and(|since| self.since(*since) >= scaled(GATEWAY_TIMEOUT))
    }

    /// Returns the degree of a present alert if it differs lastingly from the entry's. A better one must last for long,
    /// so that a value near a threshold causes no series of messages.
    pub(super) fn new_degree(&self, entry: &Entry) -> Option<u8> {
        let sighting = self.sightings.get(&entry.key)?;
        if sighting.last != self.now || (entry.class.measures_redundancy() && self.is_restarting())
        {
            return None;
        }
        let grace = match sighting.degree.cmp(&entry.degree) {
            std::cmp::Ordering::Greater => SHORT_GRACE,
            std::cmp::Ordering::Equal => return None,
            std::cmp::Ordering::Less => LONG_GRACE,
        };
        sighting
            .degree
            .filter(|_| self.since(sighting.degree_since) >= scaled(grace))
    }

    /// Returns whether a present finding explains those of the class `Effect`.
    pub(super) fn has_cause(&self) -> bool {
        self.present.values().any(|one| one.class.has_effects())
    }

    fn is_restarting(&self) -> bool {
        self.last_restart
            .is_some_and(|time| self.since(time) < scaled(RESTART_GRACE))
    }

    fn since(&self, time: Duration) -> Duration {
        self.now.saturating_sub(time)
    }
}
