//! Chooses the disks that form each placement group.

mod choice;
mod spread;

use std::collections::{BTreeMap, BTreeSet};

use cairn_types::cluster::{Location, Profile};
use cairn_types::id::{DiskId, NodeId};
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub use choice::{Protection, fitting_profile};
pub use spread::{Concentration, FailureDomains};

/// Disk that may become a member of placement groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    /// Id from the label of the disk.
    pub disk: DiskId,
    /// Node that the disk is attached to.
    pub node: NodeId,
    /// Zone and host of that node.
    pub location: Location,
    /// Capacity in bytes. Disks are assigned to groups in proportion to their capacity, and a disk with
    /// capacity 0 is ignored.
    pub capacity_bytes: u64,
    /// Number of groups that the disk is already a member of.
    pub group_count: u32,
}

/// Reason why no groups can be planned.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlacementError {
    /// There are too few disks to give each member of a group a different one.
    #[error("profile {profile} needs {} disks, only {disks} are available", profile.width())]
    TooFewDisks {
        /// Requested profile.
        profile: Profile,
        /// Number of candidates whose capacity is not 0.
        disks: usize,
    },
    /// A candidate is listed twice.
    #[error("disk {0} is listed twice")]
    Duplicate(DiskId),
}

/// Returns the erasure profile with one shard on each node, or on each disk of a single node. A cluster uses
/// [`fitting_profile`].
///
/// The profile depends on the number of nodes, or on the number of disks if there is only one node: 1 → 1+0,
/// 2 → 1+1, 3 → 2+1, 4–5 → 2+2, 6–11 → 4+2, 12 and more → 8+4.
pub fn default_profile(disk_count: usize, node_count: usize) -> Profile {
    let domains = if node_count >= 2 {
        node_count.min(disk_count)
    } else {
        disk_count
    };
    let (k, m) = match domains {
        0 | 1 => (1, 0),
        2 => (1, 1),
        3 => (2, 1),
        4 | 5 => (2, 2),
        6..=11 => (4, 2),
        _ => (8, 4),
    };
    Profile::new(k, m).expect("all listed profiles are valid")
}

/// Plans `count` new groups and returns their members in shard order.
///
/// The disks of a group are all different. They are chosen by these rules, the most important first:
///
/// 1. If possible, the group survives the loss of any one zone, host or node.
/// 2. Its members are spread over as many nodes, hosts and zones as possible.
/// 3. Disks with few groups for their capacity are preferred, so that disks fill evenly.
/// 4. Between equal disks, a hash decides. It mixes the groups, so that the content of a lost disk is rebuilt
///    from many others.
///
/// A node without a host name counts as a host of its own. All nodes without a zone name count as one zone.
///
/// Deterministic: the same candidates in any order yield the same groups. Cost: `count · (candidates + width · nodes)`.
///
/// # Errors
/// There are fewer disks than the profile is wide, or a disk is listed twice.
pub fn plan(
    profile: Profile,
    candidates: &[Candidate],
    count: usize,
) -> Result<Vec<Vec<DiskId>>, PlacementError> {
    plan_with_salt(profile, candidates, count, 0)
}

/// Like [`plan`], with a salt for the hash, so that equal candidates can yield other groups than before.
///
/// # Errors
/// See [`plan`].
pub fn plan_with_salt(
    profile: Profile,
    candidates: &[Candidate],
    count: usize,
    salt: u64,
) -> Result<Vec<Vec<DiskId>>, PlacementError> {
    let mut ids = BTreeSet::new();
    if let Some(duplicate) = candidates.iter().find(|one| !ids.insert(one.disk)) {
        return Err(PlacementError::Duplicate(duplicate.disk));
    }
    let mut disks: Vec<Disk> = candidates
        .iter()
        .filter(|candidate| candidate.capacity_bytes > 0)
        .map(Disk::new)
        .collect();
    if disks.len() < profile.width() {
        return Err(PlacementError::TooFewDisks {
            profile,
            disks: disks.len(),
        });
    }
    disks.sort_by_key(|disk| disk.id);
    let limits = Limits::new(profile, &domain_sizes(&disks));
    let group_count: u64 = disks.iter().map(|disk| disk.group_count).sum();
    let mut nodes = by_node(disks);
    Ok((group_count..)
        .take(count)
        .map(|seed| choose_group(profile, &limits, &mut nodes, seed ^ (salt << 32)))
        .collect())
}

/// Candidate disk during planning, with its failure domains (node, host, zone) and the number of groups it is
/// in so far.
struct Disk {
    id: DiskId,
    domains: [Domain; 3],
    capacity_bytes: u64,
    group_count: u64,
}

/// Failure domain.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Domain {
    Node(NodeId),
    Host(String),
    Zone(String),
}

impl Disk {
    fn new(candidate: &Candidate) -> Self {
        let host = if candidate.location.host.is_empty() {
            Domain::Node(candidate.node)
        } else {
            Domain::Host(candidate.location.host.clone())
        };
        Self {
            id: candidate.disk,
            domains: [
                Domain::Node(candidate.node),
                host,
                Domain::Zone(candidate.location.zone.clone()),
            ],
            capacity_bytes: candidate.capacity_bytes,
            group_count: u64::from(candidate.group_count),
        }
    }
}

/// Maximum number of a group's members that may share one node, one host and one zone, in that order.
struct Limits([usize; 3]);

impl Limits {
    /// Computes the limits. A group survives the loss of a failure domain that holds at most `m` of its
    /// members. So the limit is `m` on each level (node, host, zone) that has enough domains and disks to
    /// meet it. Other levels have no limit, because an unattainable limit would only concentrate the members into
    /// fewer hosts or nodes.
    fn new(profile: Profile, sizes: &[BTreeMap<&Domain, usize>; 3]) -> Self {
        Self(sizes.each_ref().map(|level| {
            let usable: usize = level.values().map(|size| profile.m().min(*size)).sum();
            if usable >= profile.width() {
                profile.m()
            } else {
                usize::MAX
            }
        }))
    }
}

/// Returns the number of disks in each node, each host and each zone.
fn domain_sizes(disks: &[Disk]) -> [BTreeMap<&Domain, usize>; 3] {
    let mut sizes: [BTreeMap<&Domain, usize>; 3] = Default::default();
    for disk in disks {
        for (level, domain) in sizes.iter_mut().zip(&disk.domains) {
            *level.entry(domain).or_default() += 1;
        }
    }
    sizes
}

/// Disks with the same failure domains, and their state while one group is chosen.
struct NodeDisks {
    /// Numbers of the node, the host and the zone.
    domains: [usize; 3],
    disks: Vec<Disk>,
    /// Number of members in each of the `domains`.
    used: [usize; 3],
    /// Load, hash and position of the best disk that is no member.
    best: Option<(u128, u64, usize)>,
}

impl NodeDisks {
    fn find_best(&mut self, members: &[DiskId], seed: u64) {
        let free = self
            .disks
            .iter()
            .enumerate()
            .filter(|(_, disk)| !members.contains(&disk.id));
        let ranks = free.map(|(at, disk)| {
            // Number of groups per 2^64 bytes of capacity, including the new group. This is never zero, because
            // capacities are below 2^63.
            let load = (u128::from(disk.group_count + 1) << 64) / u128::from(disk.capacity_bytes);
            (load, mix(disk.id, seed), at)
        });
        self.best = ranks.min();
    }

    /// Returns for each of the domains whether another member would exceed its limit.
    fn reached(&self, limits: &Limits) -> [bool; 3] {
        let mut reached = [false; 3];
        for ((reached, used), limit) in reached.iter_mut().zip(self.used).zip(limits.0) {
            *reached = used >= limit;
        }
        reached
    }
}

fn by_node(disks: Vec<Disk>) -> Vec<NodeDisks> {
    let mut numbers: BTreeMap<Domain, usize> = BTreeMap::new();
    let mut nodes: Vec<NodeDisks> = Vec::new();
    for disk in disks {
        let domains = disk.domains.clone().map(|domain| {
            let next = numbers.len();
            *numbers.entry(domain).or_insert(next)
        });
        match nodes.iter_mut().find(|node| node.domains == domains) {
            Some(node) => node.disks.push(disk),
            None => nodes.push(NodeDisks {
                domains,
                disks: vec![disk],
                used: [0; 3],
                best: None,
            }),
        }
    }
    nodes
}

/// Chooses one member after another, by the rules of [`plan`].
fn choose_group(
    profile: Profile,
    limits: &Limits,
    nodes: &mut [NodeDisks],
    seed: u64,
) -> Vec<DiskId> {
    let mut members: Vec<DiskId> = Vec::with_capacity(profile.width());
    for node in &mut *nodes {
        node.used = [0; 3];
        node.find_best(&members, seed);
    }
    while members.len() < profile.width() {
        let node = nodes
            .iter_mut()
            .filter(|node| node.best.is_some())
            .min_by_key(|node| (node.reached(limits), node.used, node.best))
            .expect("checked in `plan`: there are at least as many disks as the profile is wide");
        let disk = node.best.and_then(|(.., at)| node.disks.get_mut(at));
        let disk = disk.expect("the node was chosen for its best disk");
        disk.group_count += 1;
        members.push(disk.id);
        node.find_best(&members, seed);
        let chosen = node.domains;
        for node in &mut *nodes {
            for ((used, own), chosen) in node.used.iter_mut().zip(node.domains).zip(chosen) {
                *used += usize::from(own == chosen);
            }
        }
    }
    // Shuffle the members, so that every disk holds data cells in some groups. This spreads the read load,
    // because parity cells are rarely read.
    members.sort_by_key(|disk| mix(*disk, !seed));
    members
}

fn mix(disk: DiskId, seed: u64) -> u64 {
    xxh3_64_with_seed(&disk.get().to_be_bytes(), seed)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn profile(text: &str) -> Profile {
        Profile::parse(text).unwrap()
    }

    /// Creates disk `number` in `node`; `location` is `zone/host`.
    fn disk(number: u128, node: u64, location: &str) -> Candidate {
        let (zone, host) = location.split_once('/').unwrap();
        Candidate {
            disk: DiskId::new(number),
            node: NodeId::new(node),
            location: Location {
                zone: zone.to_owned(),
                host: host.to_owned(),
            },
            capacity_bytes: 1 << 40,
            group_count: 0,
        }
    }

    /// Maximum number of members that any group has in one domain.
    fn max_members<D: Ord>(
        groups: &[Vec<DiskId>],
        candidates: &[Candidate],
        domain_of: impl Fn(&Candidate) -> D,
    ) -> usize {
        groups
            .iter()
            .flat_map(|group| {
                let mut uses = BTreeMap::new();
                for member in group {
                    let candidate = candidates.iter().find(|one| one.disk == *member).unwrap();
                    *uses.entry(domain_of(candidate)).or_insert(0) += 1;
                }
                uses.into_values()
            })
            .max()
            .unwrap()
    }

    #[test]
    fn default_profile_depends_on_nodes_or_disks_of_single_node() {
        for (disks, nodes, expected) in [
            (1, 1, "1+0"),
            (2, 1, "1+1"),
            (3, 1, "2+1"),
            (4, 1, "2+2"),
            (5, 1, "2+2"),
            (6, 1, "4+2"),
            (11, 1, "4+2"),
            (12, 1, "8+4"),
            (100, 1, "8+4"),
            (12, 2, "1+1"),
            (12, 3, "2+1"),
            (24, 6, "4+2"),
            (12, 12, "8+4"),
            (0, 0, "1+0"),
        ] {
            assert_eq!(
                default_profile(disks, nodes),
                profile(expected),
                "{disks} {nodes}"
            );
        }
    }

    #[test]
    fn six_disks_of_one_node_hold_every_group() {
        let disks: Vec<Candidate> = (1..=6).map(|number| disk(number, 1, "/")).collect();
        let groups = plan(profile("4+2"), &disks, 8).unwrap();
        assert_eq!(groups.len(), 8);
        assert_eq!(max_members(&groups, &disks, |one| one.disk), 1);
        let firsts: BTreeSet<DiskId> = groups.iter().map(|group| group[0]).collect();
        assert!(firsts.len() > 2, "the order of members is mixed");
    }

    #[test]
    fn groups_are_split_evenly_over_two_zones() {
        let disks: Vec<Candidate> = (0..8)
            .map(|number| {
                disk(
                    number,
                    u64::try_from(number).unwrap(),
                    if number < 4 { "a/" } else { "b/" },
                )
            })
            .collect();
        let groups = plan(profile("2+2"), &disks, 20).unwrap();
        let zone = |one: &Candidate| one.location.zone.clone();
        assert_eq!(max_members(&groups, &disks, zone), 2);
        assert_eq!(max_members(&groups, &disks, |one| one.node), 1);
    }

    #[test]
    fn host_gets_at_most_m_members_if_its_loss_can_be_survived() {
        // Host `h` has three nodes with one disk each, and host `g` has one node with three disks. A group
        // with two members on each host survives the loss of either.
        let disks = [
            disk(1, 1, "/h"),
            disk(2, 2, "/h"),
            disk(3, 3, "/h"),
            disk(4, 4, "/g"),
            disk(5, 4, "/g"),
            disk(6, 4, "/g"),
        ];
        let groups = plan(profile("2+2"), &disks, 20).unwrap();
        let host = |one: &Candidate| one.location.host.clone();
        assert_eq!(max_members(&groups, &disks, host), 2);
    }

    #[test]
    fn zone_that_cannot_be_survived_does_not_concentrate_nodes() {
        let mut disks: Vec<Candidate> = (0..6).map(|number| disk(number, 1, "a/")).collect();
        disks.extend((2..=6).map(|node| disk(u128::from(node) * 10, node, "b/")));
        let groups = plan(profile("4+2"), &disks, 20).unwrap();
        assert_eq!(max_members(&groups, &disks, |one| one.node), 1);
    }

    #[test]
    fn disk_of_twice_the_size_gets_twice_the_groups() {
        let mut disks: Vec<Candidate> = (0..13).map(|number| disk(number, 1, "/")).collect();
        disks[0].capacity_bytes *= 2;
        let groups = plan(profile("2+1"), &disks, 140).unwrap();
        let count = |number| {
            groups
                .iter()
                .filter(|group| group.contains(&DiskId::new(number)))
                .count()
        };
        assert_eq!(count(0), 60);
        assert!((1..13).all(|number| count(number) == 30));
    }

    #[test]
    fn too_few_or_duplicate_disks_are_rejected() {
        let disks = [disk(1, 1, "/"), disk(2, 1, "/")];
        let error = plan(profile("2+1"), &disks, 1).unwrap_err();
        assert_eq!(
            error.to_string(),
            "profile 2+1 needs 3 disks, only 2 are available"
        );
        let twice = [disk(1, 1, "/"), disk(1, 2, "/")];
        assert_eq!(
            plan(profile("1+1"), &twice, 1),
            Err(PlacementError::Duplicate(DiskId::new(1)))
        );
    }

    proptest! {
        #[test]
        fn groups_are_spread_and_disks_filled_evenly(
            profile in prop::sample::select(Profile::ALL.to_vec()),
            nodes in 1_u64..16,
            disks_in_each in 1_u64..5,
            count in 1_usize..40,
        ) {
            let candidates: Vec<Candidate> = (0..nodes * disks_in_each)
                .map(|number| disk(u128::from(number), number % nodes, "/"))
                .collect();
            let planned = plan(profile, &candidates, count);
            if candidates.len() < profile.width() {
                prop_assert!(planned.is_err());
                return Ok(());
            }
            let groups = planned.unwrap();
            let mut reversed = candidates.clone();
            reversed.reverse();
            prop_assert_eq!(plan(profile, &reversed, count).unwrap(), groups.clone());
            prop_assert_eq!(groups.len(), count);
            prop_assert!(groups.iter().all(|group| group.len() == profile.width()));
            prop_assert_eq!(max_members(&groups, &candidates, |one| one.disk), 1);
            let even = profile.width().div_ceil(usize::try_from(nodes).unwrap());
            prop_assert_eq!(max_members(&groups, &candidates, |one| one.node), even);
            let uses: Vec<usize> = candidates
                .iter()
                .map(|one| groups.iter().filter(|group| group.contains(&one.disk)).count())
                .collect();
            let low = uses.iter().min().unwrap();
            let high = uses.iter().max().unwrap();
            prop_assert!(high - low <= 2, "{uses:?}");
        }
    }
}
