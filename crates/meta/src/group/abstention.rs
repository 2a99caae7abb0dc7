//! Decides whether an ill node leaves a group to the other voters. No I/O and no clock.
//!
//! A node that *abstains* sends no heartbeats and no entries, serves no request, and takes no part in elections. It
//! still stores the entries of a leader, as far as it can. For the others it is a leader that has been cut off, so
//! they elect a successor as usual, and no rule of Raft changes. None of this needs openraft's task, which may wait for
//! the disk.
//!
//! A slow leader is better than none. So a node abstains only while a majority of the voters is well, and gives that
//! up for a while if they elect nobody.

use std::collections::BTreeSet;
use std::time::Duration;

use cairn_runtime::illness::Condition;
use cairn_types::id::GroupId;

use crate::health::WellPeers;

/// Time for which the well voters may be without a leader, in election timeouts. It covers several elections.
const ELECTION_TIMEOUTS: u32 = 8;

/// Progress of the other voters in taking over a group.
#[derive(Debug)]
pub(super) struct Abstention {
    group: u32,
    election_max: Duration,
    /// Time since which all well voters have had no leader while this node abstained.
    leaderless_since: Option<Duration>,
    /// Ill after the well voters have failed to elect a leader.
    elections: Condition,
}

impl Abstention {
    pub(super) fn new(group: GroupId, election_max: Duration) -> Self {
        Self {
            group: group.get().into(),
            election_max,
            leaderless_since: None,
            elections: Condition::default(),
        }
    }

    /// Returns whether an ill node abstains.
    pub(super) fn decide(
        &mut self,
        well: &WellPeers,
        voter_sets: &[BTreeSet<u64>],
        now: Duration,
    ) -> bool {
        let has_majority = |voters: &BTreeSet<u64>| {
            let well_voters = voters.iter().filter(|voter| well.contains_key(voter));
            well_voters.count() * 2 > voters.len()
        };
        let can_elect = !voter_sets.is_empty() && voter_sets.iter().all(has_majority);
        let mut reports = voter_sets
            .iter()
            .flatten()
            .filter_map(|voter| well.get(voter));
        let is_leaderless = can_elect
            && !self.elections.is_ill()
            && reports.all(|leaderless| leaderless.contains(&self.group));
        self.leaderless_since = is_leaderless.then(|| self.leaderless_since.unwrap_or(now));
        let waited = self.leaderless_since.map(|since| now.saturating_sub(since));
        let has_failed = waited >= Some(self.election_max * ELECTION_TIMEOUTS);
        self.elections.record(now, has_failed);
        can_elect && !self.elections.is_ill()
    }

    /// Forgets an illness that has ended.
    pub(super) fn reset(&mut self) {
        self.leaderless_since = None;
        self.elections = Condition::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn abstention() -> Abstention {
        Abstention::new(GroupId::new(7), Duration::from_millis(500))
    }

    #[test]
    fn node_abstains_only_if_a_majority_of_each_set_of_voters_is_well() {
        let abstains = |well: &[u64], voter_sets: &[&[u64]]| {
            let well = well.iter().map(|peer| (*peer, Vec::new())).collect();
            let sets = voter_sets.iter().map(|set| set.iter().copied().collect());
            abstention().decide(&well, &sets.collect::<Vec<_>>(), Duration::ZERO)
        };
        assert!(abstains(&[2, 3], &[&[1, 2, 3]]));
        assert!(abstains(&[2, 3, 4], &[&[1, 2, 3, 4, 5]]));
        assert!(!abstains(&[2, 4], &[&[1, 2, 3]]), "4 is a learner");
        assert!(!abstains(&[2], &[&[1, 2]]));
        assert!(!abstains(&[2, 3], &[&[1, 2, 3], &[1, 3, 4]]));
        assert!(!abstains(&[2, 3], &[]));
    }

    #[test]
    fn node_leads_again_for_longer_and_longer_if_the_others_elect_nobody() {
        let voters = [BTreeSet::from([1, 2, 3])];
        let seconds_of_abstention = |leaderless_on_3: u32| {
            let mut abstention = abstention();
            let well = WellPeers::from([(2, vec![7]), (3, vec![leaderless_on_3])]);
            let seconds =
                (0..40).filter(|now| abstention.decide(&well, &voters, Duration::from_secs(*now)));
            seconds.collect::<Vec<_>>()
        };
        assert_eq!(seconds_of_abstention(7), [0, 1, 2, 3, 15, 16, 17, 18, 19]);
        assert_eq!(seconds_of_abstention(8).len(), 40, "3 has a leader");
    }
}
