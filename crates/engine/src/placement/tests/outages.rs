//! Choices on machines with several disks, while some machines or disks are away.

use std::collections::{BTreeMap, BTreeSet};

use cairn_cluster_client::topology::{Layout, pools};
use cairn_erasure::placement::plan;
use cairn_types::cluster::{Disk, Location, PlacementGroup, Pool, Profile, StorageNode, Topology};
use cairn_types::id::{DiskId, Epoch, NodeId, PlacementGroupId, PoolId};
use cairn_types::storage_class::ClassTarget;
use cairn_types::storage_class::StorageClass::{Standard, StandardIa};

use super::super::{Choice, Placement, Rankings, choose};
use super::{KnownStates, cluster, unavailable};

/// Cluster in which disk `d` of machine `n` has the id `100 n + d`. Both count from 1.
struct Machines(Topology);

impl Machines {
    fn new(profile: &str, disk_counts: &[u128]) -> Self {
        let empty = cluster(&[(PoolId::new(1), profile, false)], &[], |_| 1);
        let mut topology = empty.topology().clone();
        topology.disks.clear();
        for (node, count) in (1_u64..).zip(disk_counts) {
            topology.nodes.push(StorageNode {
                id: NodeId::new(node),
                name: format!("storage-{node}"),
                address: "address".to_owned(),
                admin_address: String::new(),
                incarnation: 1,
                location: Location::default(),
            });
            topology.disks.extend((1..=*count).map(|disk| Disk {
                id: DiskId::new(100 * u128::from(node) + disk),
                node: NodeId::new(node),
                capacity_bytes: 1 << 40,
                class: String::new(),
                site: None,
            }));
        }
        let mut machines = Self(topology);
        let disks: Vec<_> = machines.0.disks.iter().map(|disk| disk.id).collect();
        let candidates = pools::candidates(&machines.layout(), &disks, |_| 0);
        let groups = plan(machines.0.pools[0].profile, &candidates, disks.len());
        machines.add_groups(PoolId::new(1), groups.unwrap());
        machines
    }

    fn layout(&self) -> Layout {
        Layout::new(self.0.clone())
    }

    fn add_groups(&mut self, pool: PoolId, groups: Vec<Vec<DiskId>>) {
        self.0.epoch = Epoch::new(self.0.epoch.get() + 1);
        for members in groups {
            let count = u32::try_from(self.0.placement_groups.len()).unwrap();
            self.0.placement_groups.push(PlacementGroup {
                id: PlacementGroupId::new(count + 1),
                pool,
                epoch: Epoch::new(1),
                members,
                is_retiring: false,
                is_filled: false,
            });
        }
    }

    fn add_fallbacks(&mut self, profile: Profile, groups: Vec<Vec<DiskId>>) {
        let layout = self.layout();
        let known = pools::fallback_pool(&layout, profile).map(|pool| pool.id);
        let id = known.unwrap_or_else(|| pools::next_pool_id(&layout));
        if known.is_none() {
            self.0.pools.push(Pool {
                id,
                profile,
                is_fallback: true,
                ..self.0.pools[0].clone()
            });
        }
        self.add_groups(id, groups);
    }

    /// Returns the states while these machines and disks are away.
    fn without(&self, away: &[u128]) -> KnownStates {
        let disks = self.0.disks.iter().map(|disk| disk.id.get());
        unavailable(disks.filter(|disk| away.contains(disk) || away.contains(&(disk / 100))))
    }

    /// Creates the fallback groups that a write requests, which it may do once. Returns a placement for each draw.
    fn placements(&mut self, known: &KnownStates) -> Vec<Placement> {
        let rankings = Rankings::default();
        if let Ok(Choice::Fallback(new)) = choose(&self.layout(), Standard, known, &rankings, |_| 0)
        {
            self.add_fallbacks(new.profile, new.members);
        }
        let layout = self.layout();
        let mut placements = Vec::new();
        let mut last_count = 1;
        while placements.len() < last_count {
            let draw = |count| {
                last_count = count;
                placements.len() % count
            };
            match choose(&layout, Standard, known, &rankings, draw) {
                Ok(Choice::Placement(placement)) => placements.push(placement),
                other => panic!("{other:?}"),
            }
        }
        placements
    }

    /// Returns the profile of new blobs, the number of disks that take them, and the busiest disk's percentage.
    fn spread(&mut self, away: &[u128]) -> (String, usize, usize) {
        let placements = self.placements(&self.without(away));
        let mut counts: BTreeMap<DiskId, usize> = BTreeMap::new();
        for disk in placements.iter().flat_map(|to| &to.group.members) {
            *counts.entry(*disk).or_default() += 1;
        }
        let busiest = counts.values().max().unwrap() * 100;
        let percent = busiest.div_ceil(counts.values().sum());
        (placements[0].profile.to_string(), counts.len(), percent)
    }
}

#[test]
fn writes_spread_over_all_live_disks() {
    type Case = (
        &'static str,
        &'static [u128],
        &'static [u128],
        &'static str,
        usize,
        usize,
    );
    // Pool, disks by machine, and what is away; then the fallback, its disks, and the limit for the busiest one.
    let cases: &[Case] = &[
        ("2+1", &[6, 6, 6], &[3], "1+1", 12, 10),
        ("4+2", &[6, 6, 6], &[3], "2+2", 12, 10),
        ("2+1", &[36, 36, 36], &[1], "1+1", 72, 2),
        ("4+2", &[36, 36, 36], &[1], "2+2", 72, 2),
        ("2+1", &[6, 5, 6], &[1], "1+1", 11, 12),
        ("4+2", &[4, 12, 6], &[3], "2+2", 16, 14),
        ("2+1", &[6, 36, 6], &[3], "1+1", 42, 10),
        ("4+2", &[2, 2, 2], &[101], "2+2", 5, 25),
        ("4+2", &[2, 2, 2], &[1, 201], "1+1", 3, 50),
        ("8+4", &[14], &[101, 102, 103, 104, 105, 106], "2+2", 8, 15),
    ];
    for &(pool, disks, away, fallback, live, percent_max) in cases {
        let (profile, used, percent) = Machines::new(pool, disks).spread(away);
        let case = format!("{pool} on {disks:?} without {away:?}: {percent} %");
        assert_eq!((profile.as_str(), used), (fallback, live), "{case}");
        assert!(percent <= percent_max, "{case}");
    }
}

#[test]
fn earlier_fallback_groups_do_not_keep_writes_on_few_disks() {
    let mut machines = Machines::new("2+1", &[6, 6, 6]);
    let only = [101, 201].map(DiskId::new).to_vec();
    machines.add_fallbacks(Profile::new(1, 1).unwrap(), vec![only]);
    // All groups of this outage have the disk 101.
    machines.spread(&[3, 102, 103, 104, 105, 106]);
    let (_, used, percent) = machines.spread(&[3]);
    assert!(used == 12 && percent <= 12, "{used} disks, {percent} %");
}

#[test]
fn number_of_fallback_groups_is_bounded_even_if_none_is_removed() {
    for pool in ["2+1", "4+2"] {
        let mut machines = Machines::new(pool, &[6, 6, 6]);
        let mut counts = BTreeSet::new();
        for _ in 0..3 {
            for machine in 1..=3 {
                assert!(machines.spread(&[machine]).2 <= 12);
            }
            counts.insert(machines.0.placement_groups.len());
        }
        assert_eq!(counts.len(), 1, "restarts reuse their groups");
        for (machine, other) in [(1, 2), (2, 3), (3, 1)] {
            for disk in 1..=6 {
                let (_, used, percent) = machines.spread(&[machine, other * 100 + disk]);
                assert!(used == 11 && percent <= 15, "{used} disks, {percent} %");
            }
        }
        let groups = machines.0.placement_groups.iter();
        let fallbacks = groups.filter(|group| group.pool != PoolId::new(1));
        let members: usize = fallbacks.map(|group| group.members.len()).sum();
        assert!(members <= 18 * 20, "{members}");
    }
}

#[test]
fn quorum_survives_each_failure_domain_that_the_group_survives() {
    // Pool, disks and zone of each machine, and the quorum.
    let cases: &[(&str, &[u128], &str, usize)] = &[
        ("1+0", &[1], "a", 1),
        ("4+2", &[6], "a", 5),
        ("4+2", &[3, 3], "aa", 5),
        ("4+2", &[2, 2, 2], "aaa", 6),
        ("4+2", &[1; 6], "aaaaaa", 5),
        ("4+2", &[1; 6], "aaabbb", 5),
        ("4+2", &[1; 6], "aabbcc", 6),
        ("2+2", &[2, 2], "aa", 4),
        ("8+4", &[2; 6], "aaaaaa", 10),
    ];
    for &(pool, disks, zones, quorum) in cases {
        let mut machines = Machines::new(pool, disks);
        for (node, zone) in machines.0.nodes.iter_mut().zip(zones.chars()) {
            node.location.zone = zone.to_string();
        }
        let placement = machines.placements(&unavailable([])).remove(0);
        let needed = placement.profile.k() + placement.spare_shards;
        assert_eq!(needed, quorum, "{pool} on {disks:?} in {zones}");
    }
}

#[test]
fn dead_disk_is_avoided_by_other_groups_of_the_pool() {
    let mut machines = Machines::new("4+2", &[6, 6, 6]);
    for placement in machines.placements(&unavailable([101])) {
        assert_eq!(placement.group.pool, PoolId::new(1));
        assert!(!placement.group.members.contains(&DiskId::new(101)));
    }
}

#[test]
fn blobs_return_from_a_fallback_that_survives_a_zone_but_not_to_a_single_machine() {
    for (disks, away, may_return) in [
        (&[2, 2, 2][..], &[1][..], true),
        (&[3, 3], &[101, 201], false),
    ] {
        let mut machines = Machines::new("4+2", disks);
        machines.0.nodes.last_mut().unwrap().location.zone = "annex".to_owned();
        let fallback = machines.placements(&machines.without(away))[0].group.id;
        let home = PlacementGroupId::new(1);
        let layout = machines.layout();
        assert!(!layout.protects_as_well(home, fallback));
        assert_eq!(layout.may_recode(Standard, home, fallback), may_return);
    }
}

#[test]
fn pool_of_a_class_goes_on_without_a_disk_if_no_fallback_is_possible() {
    let mut machines = Machines::new("4+2", &[2, 2, 2]);
    let pool = PoolId::new(1);
    machines.0.pools[0].disk_class = Some("hdd".to_owned());
    machines.0.storage_classes = [(StandardIa, ClassTarget::Pool(pool))].into();
    for disk in &mut machines.0.disks {
        disk.class = "hdd".to_owned();
    }
    let known = unavailable([101]);
    let choice = choose(
        &machines.layout(),
        StandardIa,
        &known,
        &Rankings::default(),
        |_| 0,
    );
    let placement = choice.unwrap().existing().unwrap();
    assert_eq!((placement.group.pool, placement.spare_shards), (pool, 1));
}
