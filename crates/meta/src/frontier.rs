//! Linearizable reads without messages, for replicas that all run in one process.
//!
//! A change is acknowledged or read only after some replica has applied it. So a replica that has applied as much as
//! any other is up to date. Replicas in one process can see that in shared memory, which needs no clock and no
//! round of heartbeats.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use cairn_runtime::Mutex;

use crate::assumed_voters::AssumedVoters;
use crate::leases::IdentityLeases;
use crate::state::SharedEffects;

/// Progress of the groups of a cluster whose metadata nodes all run in this process. Each of them needs a clone.
#[derive(Debug, Clone, Default)]
pub struct Frontiers {
    groups: Arc<Mutex<BTreeMap<u16, Arc<Frontier>>>>,
    /// Leases that any of the nodes has granted.
    pub(crate) leases: IdentityLeases,
    /// Absent voters for which all nodes assume responses.
    pub assumed_voters: AssumedVoters,
}

/// Highest log index whose effects any replica of a group may show.
#[derive(Debug, Default)]
pub(crate) struct Frontier {
    index: AtomicU64,
    /// Whether `index` also covers what was acknowledged before this process started.
    is_confirmed: AtomicBool,
    /// Number of replicas that have been opened.
    replicas: AtomicU64,
    effects: SharedEffects,
}

impl Frontiers {
    /// Returns the frontier of a group for one more replica.
    pub(crate) fn of(&self, group: u16) -> Arc<Frontier> {
        let mut groups = self.groups.lock();
        let frontier = groups.entry(group).or_default();
        frontier.replicas.fetch_add(1, Ordering::Relaxed);
        Arc::clone(frontier)
    }
}

impl Frontier {
    /// Returns the effects of the commands just below the frontier, unless there is nobody to share them with.
    pub(crate) fn shared_effects(&self) -> Option<&SharedEffects> {
        (self.replicas.load(Ordering::Relaxed) > 1).then_some(&self.effects)
    }

    /// Records that a replica is about to apply the entries up to `index`. Must precede the write to its tables.
    pub(crate) fn advance(&self, index: u64) {
        self.index.fetch_max(index, Ordering::SeqCst);
    }

    /// Records the applied index of a leader after a majority has confirmed that it is up to date.
    pub(crate) fn confirm(&self, applied_index: u64) {
        self.advance(applied_index);
        self.is_confirmed.store(true, Ordering::SeqCst);
    }

    /// Whether a replica that has applied the log up to `applied_index` has everything that was acknowledged or
    /// read before this call.
    pub(crate) fn is_reached_by(&self, applied_index: u64) -> bool {
        self.is_confirmed.load(Ordering::SeqCst)
            && applied_index >= self.index.load(Ordering::SeqCst)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replica_is_up_to_date_only_after_a_confirmation_and_while_no_other_is_ahead() {
        let frontiers = Frontiers::default();
        let own = frontiers.of(1);
        let other = frontiers.of(1);
        own.advance(5);
        assert!(!own.is_reached_by(5));
        own.confirm(7);
        assert!(!own.is_reached_by(6) && own.is_reached_by(7));
        other.advance(8);
        other.advance(3);
        assert!(!own.is_reached_by(7) && own.is_reached_by(8));
        assert!(!frontiers.of(0).is_reached_by(8));
    }
}
