//! Rates how well the members of an existing placement group are spread over failure domains.

use std::collections::{BTreeMap, HashMap};

use cairn_types::cluster::Profile;
use cairn_types::id::DiskId;

use super::{Candidate, Disk, Domain, Limits, domain_sizes};

/// Node, host and zone of a cluster's disks, with the rules of [`plan`](super::plan).
pub struct FailureDomains {
    /// Numbers of each disk's node, host and zone.
    domains: HashMap<DiskId, [usize; 3]>,
    limits: BTreeMap<Profile, Limits>,
}

/// Concentration of a group's members in failure domains. Less is better; the first field matters most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Concentration {
    /// Members beyond `m` in their node, host and zone, on the levels where the cluster can avoid that.
    excess: [usize; 3],
    /// Largest number of members on one node.
    members_per_node: usize,
    /// Pairs of members that share a node, a host and a zone.
    pairs: [usize; 3],
}

impl Concentration {
    /// Whether no spread is clearly better than this one.
    pub fn is_harmless(&self) -> bool {
        self.excess == [0; 3] && self.members_per_node <= 1
    }

    /// Whether this spread is so much better than `other` that it justifies moving data: fewer members
    /// exceed a limit, or fewer share a node.
    pub fn is_clearly_better_than(&self, other: &Self) -> bool {
        let key = |one: &Self| (one.excess, one.members_per_node, one.pairs.first().copied());
        key(self) < key(other)
    }
}

impl FailureDomains {
    /// Indexes the disks. A disk with capacity 0 can be rated as a member, but is no place for others.
    pub fn new(candidates: &[Candidate]) -> Self {
        let mut disks: Vec<Disk> = candidates.iter().map(Disk::new).collect();
        let mut numbers: BTreeMap<Domain, usize> = BTreeMap::new();
        let mut number = |domain| {
            let next = numbers.len();
            *numbers.entry(domain).or_insert(next)
        };
        let domains = disks.iter();
        let domains = domains.map(|disk| (disk.id, disk.domains.clone().map(&mut number)));
        let domains = domains.collect();
        disks.retain(|disk| disk.capacity_bytes > 0);
        let sizes = domain_sizes(&disks);
        let limits = Profile::ALL.map(|profile| (profile, Limits::new(profile, &sizes)));
        Self {
            domains,
            limits: limits.into(),
        }
    }

    /// Rates a group. Unknown disks share nothing. Cost: quadratic in the number of members.
    pub fn concentration(&self, profile: Profile, members: &[DiskId]) -> Concentration {
        let limits = self.limits.get(&profile);
        let limits = limits.map_or([usize::MAX; 3], |limits| limits.0);
        let mut concentration = Concentration {
            excess: [0; 3],
            members_per_node: 0,
            pairs: [0; 3],
        };
        for earlier in self.earlier_neighbors(members) {
            let [on_node, ..] = earlier;
            concentration.members_per_node = concentration.members_per_node.max(on_node + 1);
            let sums = concentration
                .excess
                .iter_mut()
                .zip(&mut concentration.pairs);
            for ((excess, pairs), (earlier, limit)) in sums.zip(earlier.into_iter().zip(limits)) {
                *excess += usize::from(earlier >= limit);
                *pairs += earlier;
            }
        }
        concentration
    }

    /// Returns the largest number of members in one node, one host and one zone.
    pub fn most_members(&self, members: &[DiskId]) -> [usize; 3] {
        let mut most = [0; 3];
        for earlier in self.earlier_neighbors(members) {
            for (most, earlier) in most.iter_mut().zip(earlier) {
                *most = (*most).max(earlier + 1);
            }
        }
        most
    }

    /// Returns for each member the number of earlier members in its node, its host and its zone.
    fn earlier_neighbors(&self, members: &[DiskId]) -> impl Iterator<Item = [usize; 3]> {
        let domains = members.iter().filter_map(|disk| self.domains.get(disk));
        let mut earlier: Vec<&[usize; 3]> = Vec::with_capacity(members.len());
        domains.map(move |own| {
            let mut counts = [0; 3];
            for other in &earlier {
                for (count, (own, other)) in counts.iter_mut().zip(own.iter().zip(*other)) {
                    *count += usize::from(own == other);
                }
            }
            earlier.push(own);
            counts
        })
    }
}
