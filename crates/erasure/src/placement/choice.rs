//! Chooses the erasure profile for the disks of a cluster, and compares what profiles survive on them.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use cairn_types::cluster::Profile;
use cairn_types::id::NodeId;

use super::{Candidate, FailureDomains, default_profile, plan};

/// Losses that the groups of a profile survive, if they are planned on given disks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Protection {
    /// Profile of the groups. Any `m` disks may be lost.
    pub profile: Profile,
    /// Number of nodes that may be lost, whichever ones they are.
    pub nodes: usize,
    survives_host: bool,
    survives_zone: bool,
}

impl Protection {
    /// Rates a profile; `None` if the disks are too few for it. Cost: that of planning one group.
    pub fn of(profile: Profile, candidates: &[Candidate]) -> Option<Self> {
        let members = plan(profile, candidates, 1).ok()?.pop()?;
        let mut chosen = candidates.to_vec();
        chosen.retain(|candidate| members.contains(&candidate.disk));
        let mut counts: Vec<usize> = capacities_by_node(&chosen).iter().map(Vec::len).collect();
        counts.sort_unstable();
        let mut lost = 0;
        let survived = counts.into_iter().rev().take_while(|on_node| {
            lost += on_node;
            lost <= profile.m()
        });
        let [_, on_host, in_zone] = FailureDomains::new(&chosen).most_members(&members);
        Some(Self {
            profile,
            nodes: survived.count(),
            survives_host: on_host <= profile.m(),
            survives_zone: in_zone <= profile.m(),
        })
    }

    /// Returns the protection of the profile that suits the disks better than this one, if there is one.
    ///
    /// That is the [`fitting_profile`], except that single parity never replaces more parity: 2+2 is tried then.
    /// Better means more nodes that may be lost, else more disks, else less space. The tolerance of a host or of a
    /// zone is never given up.
    pub fn improved(self, candidates: &[Candidate]) -> Option<Self> {
        let mut profile = fitting_profile(candidates);
        if profile.m() < 2 && self.profile.m() >= 2 {
            profile = Profile::new(2, 2).expect("2+2 is a valid profile");
        }
        let other = Self::of(profile, candidates)?;
        let rank = |rated: Self| {
            (
                rated.nodes,
                rated.profile.m(),
                Reverse(rated.space_percent()),
            )
        };
        let keeps_domains = (other.survives_host || !self.survives_host)
            && (other.survives_zone || !self.survives_zone);
        (keeps_domains && rank(other) > rank(self)).then_some(other)
    }

    /// Returns the space that a large object takes on the disks, in percent of its size.
    pub fn space_percent(self) -> usize {
        100 * self.profile.width() / self.profile.k()
    }
}

/// Returns the profile of a new cluster on these disks.
///
/// That is the [`default_profile`], with two shards instead of one on each node where it has single parity: two
/// nodes get 2+2, and three get 4+2. Large objects then take the same space and survive the same nodes, hosts and
/// zones, but any two disks. Four and five nodes keep 2+2, which survives two of them, whereas 4+2 would survive one.
pub fn fitting_profile(candidates: &[Candidate]) -> Profile {
    let nodes = capacities_by_node(candidates);
    let profile = default_profile(nodes.iter().map(Vec::len).sum(), nodes.len());
    match nodes.len() {
        2 if have_two_places(&nodes) => Profile::new(2, 2).expect("2+2 is a valid profile"),
        3 if have_two_places(&nodes) => Profile::new(4, 2).expect("4+2 is a valid profile"),
        _ => profile,
    }
}

/// Whether each node can take two shards of every blob, without halving the capacity of the cluster.
///
/// The smallest node limits that capacity anyway. With two shards on each node, so do the disks beside a node's
/// largest one, because they take at least every second of its shards.
fn have_two_places(nodes: &[Vec<u128>]) -> bool {
    let total = |disks: &Vec<u128>| disks.iter().sum::<u128>();
    let smallest_node = nodes.iter().map(total).min().unwrap_or(0);
    nodes.iter().all(|disks| {
        let beside_largest = total(disks) - disks.iter().max().unwrap_or(&0);
        4 * beside_largest >= smallest_node
    })
}

/// Returns the capacities of each node's disks in bytes, without those that are 0.
fn capacities_by_node(candidates: &[Candidate]) -> Vec<Vec<u128>> {
    let mut nodes: BTreeMap<NodeId, Vec<u128>> = BTreeMap::new();
    for disk in candidates.iter().filter(|disk| disk.capacity_bytes > 0) {
        let capacities = nodes.entry(disk.node).or_default();
        capacities.push(disk.capacity_bytes.into());
    }
    nodes.into_values().collect()
}

#[cfg(test)]
mod tests {
    use cairn_types::cluster::Location;
    use cairn_types::id::DiskId;
    use proptest::prelude::*;

    use super::*;

    /// Returns equal disks, with the given number on each node. `zones` has a letter for each of the first nodes.
    fn disks(counts: &[usize], zones: &str) -> Vec<Candidate> {
        let nodes = counts.iter().enumerate();
        let nodes = nodes.flat_map(|(node, count)| vec![node; *count]);
        let disks = (0..).zip(nodes).map(|(disk, node)| Candidate {
            disk: DiskId::new(disk),
            node: NodeId::new(node as u64),
            location: Location {
                zone: zones.get(node..=node).unwrap_or_default().to_owned(),
                host: String::new(),
            },
            capacity_bytes: 1 << 40,
            group_count: 0,
        });
        disks.collect()
    }

    #[test]
    fn two_and_three_nodes_get_double_parity_if_each_has_two_disks() {
        for (counts, expected, nodes) in [
            (&[6][..], "4+2", 0),
            (&[1, 1], "1+1", 1),
            (&[6, 1], "1+1", 1),
            (&[2, 2], "2+2", 1),
            (&[12, 12], "2+2", 1),
            (&[1, 1, 1], "2+1", 1),
            (&[6, 6, 1], "2+1", 1),
            (&[2, 2, 2], "4+2", 1),
            (&[6, 6, 2], "4+2", 1),
            (&[12, 12, 12], "4+2", 1),
            (&[6; 4], "2+2", 2),
            (&[6; 5], "2+2", 2),
            (&[6; 6], "4+2", 2),
            (&[2; 12], "8+4", 4),
        ] {
            let disks = disks(counts, "");
            let rated = Protection::of(fitting_profile(&disks), &disks).unwrap();
            assert_eq!(rated.profile.to_string(), expected, "{counts:?}");
            assert_eq!(rated.nodes, nodes, "{counts:?}");
        }
    }

    #[test]
    fn second_disk_that_would_waste_most_of_the_capacity_does_not_count() {
        for (divisor, expected) in [(2, "4+2"), (4, "2+1")] {
            let mut disks = disks(&[2, 2, 2], "");
            disks[0].capacity_bytes /= divisor;
            assert_eq!(fitting_profile(&disks).to_string(), expected);
        }
    }

    #[test]
    fn better_profile_survives_more_nodes_or_disks_or_takes_less_space() {
        for (current, counts, zones, expected) in [
            ("2+1", &[6, 6, 6][..], "abc", Some("4+2")),
            ("2+2", &[6, 6, 6], "", Some("4+2")),
            ("4+2", &[6, 6, 6], "", None),
            ("8+4", &[6, 6, 6], "", None),
            ("4+2", &[6, 6], "", Some("2+2")),
            ("4+2", &[6, 6, 6, 6], "", Some("2+2")),
            ("4+2", &[6, 1], "", None),
            ("4+2", &[6, 1, 1], "", Some("2+2")),
            ("2+2", &[6, 6, 1], "", None),
            ("2+2", &[6, 6, 6], "aba", None),
            ("2+2", &[1; 6], "aaabbb", None),
        ] {
            let disks = disks(counts, zones);
            let rated = Protection::of(Profile::parse(current).unwrap(), &disks).unwrap();
            let better = rated.improved(&disks);
            let better = better.map(|better| better.profile.to_string());
            assert_eq!(better.as_deref(), expected, "{current} on {counts:?}");
        }
    }

    proptest! {
        #[test]
        fn second_shard_on_each_node_costs_neither_a_failure_domain_nor_space(
            counts in prop::collection::vec(1_usize..5, 1..8),
            zones in "[abc]{0,7}",
        ) {
            let disks = disks(&counts, &zones);
            let by_nodes = Protection::of(default_profile(disks.len(), counts.len()), &disks).unwrap();
            let fitting = Protection::of(fitting_profile(&disks), &disks).unwrap();
            prop_assert_eq!(Protection { profile: by_nodes.profile, ..fitting }, by_nodes);
            prop_assert_eq!(fitting.space_percent(), by_nodes.space_percent());
            prop_assert_eq!(fitting.improved(&disks), None);
        }
    }
}
