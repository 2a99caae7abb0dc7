//! Tests of the plans on simulated clusters.

mod history;
mod large;

use std::collections::{BTreeMap, BTreeSet};

use cairn_erasure::placement::{Candidate, plan};
use cairn_types::cluster::{
    Disk, DiskCondition, Location, Maintenance, MemberMove, Pool, StorageNode, Topology,
};
use cairn_types::id::{ClusterId, Epoch, NodeId, PoolId};
use cairn_types::time::Timestamp;

use super::{
    DiskHealth, DiskId, DiskUsage, Layout, NoReplacement, PlacementGroup, PlacementGroupId,
    PlannedMove, Profile, Replacer, Usage, balance, drain_plan, drain_plan_without,
    weakened_groups,
};

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

/// Cluster with one pool, whose disks report exactly the bytes of their members.
struct Simulation {
    topology: Topology,
    /// Bytes of one member of each group.
    sizes: Vec<u64>,
    /// Disks that are directories of one file system.
    sharing: Vec<DiskId>,
    /// State of the random numbers.
    state: u64,
}

impl Simulation {
    fn new(profile: &str, seed: u64) -> Self {
        let pool = Pool {
            id: PoolId::new(1),
            name: profile.to_owned(),
            profile: Profile::parse(profile).unwrap(),
            cell_len: 1 << 20,
            is_fallback: false,
            disk_class: None,
        };
        let topology = Topology {
            cluster: ClusterId::new(1),
            epoch: Epoch::new(1),
            data_groups: Vec::new(),
            nodes: Vec::new(),
            disks: Vec::new(),
            write_pool: pool.id,
            pools: vec![pool],
            placement_groups: Vec::new(),
            meta_nodes: Vec::new(),
            maintenance: Maintenance::default(),
            storage_classes: BTreeMap::new(),
        };
        Self {
            topology,
            sizes: Vec::new(),
            sharing: Vec::new(),
            state: seed,
        }
    }

    /// Creates `nodes` nodes of `disks` disks of 100 GiB, with the usual number of groups and `bytes` of
    /// objects.
    fn filled(profile: &str, (nodes, disks): (usize, usize), bytes: u64, seed: u64) -> Self {
        let mut cluster = Self::new(profile, seed);
        for _ in 0..nodes {
            cluster.add_node("", &vec![100 * GIB; disks]);
        }
        cluster.add_groups();
        cluster.write(bytes);
        cluster
    }

    fn below(&mut self, limit: u64) -> u64 {
        self.state = self
            .state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (self.state >> 33) % limit
    }

    fn add_node(&mut self, zone: &str, capacities: &[u64]) -> Vec<DiskId> {
        let node = NodeId::new(self.topology.nodes.len() as u64 + 1);
        self.topology.nodes.push(StorageNode {
            id: node,
            name: format!("storage-{node}"),
            address: String::new(),
            admin_address: String::new(),
            incarnation: 1,
            location: Location {
                zone: zone.to_owned(),
                host: String::new(),
            },
        });
        let first = self.topology.disks.len();
        for &capacity_bytes in capacities {
            let id = DiskId::new(u128::from(self.below(1 << 30)));
            self.topology.disks.push(Disk {
                id,
                node,
                capacity_bytes,
                class: String::new(),
                site: None,
            });
        }
        self.disks().split_off(first)
    }

    fn add_groups(&mut self) {
        let layout = self.layout();
        let profile = self.topology.pools[0].profile;
        let disks = self.topology.disks.iter();
        let candidates: Vec<Candidate> = disks
            .map(|disk| Candidate {
                disk: disk.id,
                node: disk.node,
                location: layout.node(disk.node).unwrap().location.clone(),
                capacity_bytes: disk.capacity_bytes,
                group_count: self.groups_of(disk.id).len().try_into().unwrap(),
            })
            .collect();
        let count = (candidates.len() * 8 / profile.width()).max(8);
        self.create(plan(profile, &candidates, count).unwrap());
    }

    fn create(&mut self, groups: Vec<Vec<DiskId>>) {
        for members in groups {
            self.sizes.push(0);
            self.topology.placement_groups.push(PlacementGroup {
                id: PlacementGroupId::new(self.sizes.len().try_into().unwrap()),
                pool: PoolId::new(1),
                epoch: Epoch::new(1),
                members,
                is_retiring: false,
                is_filled: false,
            });
        }
    }

    /// Writes objects of 16 MiB to random groups.
    fn write(&mut self, bytes: u64) {
        let k = self.topology.pools[0].profile.k() as u64;
        for _ in 0..bytes / (16 * MIB) {
            let group = usize::try_from(self.below(self.sizes.len() as u64)).unwrap();
            self.sizes[group] += 16 * MIB / k;
        }
    }

    fn set(&mut self, disk: DiskId, change: impl FnOnce(&mut DiskCondition)) {
        let mut condition = DiskCondition::initial(disk);
        change(&mut condition);
        self.topology.maintenance.conditions.push(condition);
    }

    fn disks(&self) -> Vec<DiskId> {
        self.topology.disks.iter().map(|disk| disk.id).collect()
    }

    fn groups_of(&self, disk: DiskId) -> Vec<usize> {
        let groups = &self.topology.placement_groups;
        (0..groups.len())
            .filter(|at| groups[*at].members.contains(&disk))
            .collect()
    }

    fn stored(&self, disk: DiskId) -> u64 {
        self.groups_of(disk).iter().map(|at| self.sizes[*at]).sum()
    }

    fn layout(&self) -> Layout {
        Layout::new(self.topology.clone())
    }

    fn usage(&self) -> Usage {
        let shared: u64 = self.sharing.iter().map(|disk| self.stored(*disk)).sum();
        let disks = self.topology.disks.iter().map(|disk| {
            let live_bytes = self.stored(disk.id);
            let used = if self.sharing.contains(&disk.id) {
                shared
            } else {
                live_bytes
            };
            let usage = DiskUsage {
                live_bytes,
                removed_bytes: 0,
                available_bytes: disk.capacity_bytes.saturating_sub(used),
            };
            (disk.id, usage)
        });
        let groups = self.topology.placement_groups.iter().map(|group| group.id);
        Usage {
            disks: disks.collect(),
            groups: groups.zip(self.sizes.iter().copied()).collect(),
        }
    }

    fn apply(&mut self, planned: &PlannedMove) {
        let mut groups = self.topology.placement_groups.iter_mut();
        let members = &mut groups
            .find(|group| group.id == planned.group)
            .unwrap()
            .members;
        assert!(!members.contains(&planned.to));
        assert_eq!(members[usize::from(planned.shard)], planned.from);
        members[usize::from(planned.shard)] = planned.to;
    }

    /// Performs up to `batch` moves of a new plan, and returns them.
    fn step(&mut self, batch: usize) -> Vec<PlannedMove> {
        let mut moves = balance(&self.layout(), &self.usage(), |_| true);
        moves.truncate(batch);
        for planned in &moves {
            self.apply(planned);
        }
        moves
    }

    /// Moves until no move is planned, and returns all moves.
    fn settle(&mut self, batch: usize) -> Vec<PlannedMove> {
        let mut all = Vec::new();
        loop {
            let moves = self.step(batch);
            if moves.is_empty() {
                return all;
            }
            all.extend(moves);
            assert!(all.len() < 2000, "the moves do not end");
        }
    }

    fn most_per_node(&self) -> usize {
        let layout = self.layout();
        let node = |disk: &DiskId| layout.disk(*disk).unwrap().node;
        let counts = self.topology.placement_groups.iter().flat_map(|group| {
            let members = || group.members.iter();
            members().map(move |one| members().filter(|other| node(one) == node(other)).count())
        });
        counts.max().unwrap()
    }

    fn drain(&self, leaving: &[DiskId]) -> Result<Vec<PlannedMove>, NoReplacement> {
        drain_plan(&self.layout(), &self.usage(), leaving, |_| true)
    }
}

fn replacement(
    layout: &Layout,
    usage: &Usage,
    group: PlacementGroupId,
    shard: u8,
    is_usable: impl Fn(DiskId) -> bool,
) -> Result<DiskId, NoReplacement> {
    Ok(Replacer::new(layout, usage)
        .choose(group, shard, &is_usable)?
        .to)
}

fn bytes_of(moves: &[PlannedMove]) -> u64 {
    moves.iter().map(|planned| planned.bytes).sum()
}

#[test]
fn new_node_is_filled_with_close_to_the_least_bytes() {
    for seed in 0..60 {
        let disks = 1 + usize::from(seed % 2 == 1);
        let mut cluster = Simulation::filled("4+2", (6, disks), 12 * GIB, seed);
        let new = cluster.add_node("", &vec![100 * GIB; disks]);
        if seed % 3 == 0 {
            cluster.sharing = cluster.disks();
        }
        cluster.add_groups();
        let least = 18 * GIB / 7;
        let moved = bytes_of(&cluster.settle(if seed % 5 == 0 { 100 } else { 2 }));
        let filled: u64 = new.iter().map(|disk| cluster.stored(*disk)).sum();
        assert!(moved * 10 <= least * 13, "seed {seed}: moved {moved}");
        assert!(filled * 10 >= least * 7, "seed {seed}: filled {filled}");
        assert_eq!(cluster.most_per_node(), 1, "seed {seed}");
    }
}

#[test]
fn disks_fill_in_proportion_to_capacity_times_weight() {
    for seed in 0..20 {
        let mut cluster = Simulation::filled("2+1", (12, 1), 100 * GIB, seed);
        let large = cluster.add_node("", &[200 * GIB])[0];
        let light = cluster.disks()[0];
        cluster.set(light, |condition| condition.weight_percent = 50);
        cluster.settle(3);
        // The capacities add up to 13.5 disks, and a member has about 1.5 GiB.
        for (disk, percent) in [(large, 200), (light, 50), (cluster.disks()[1], 100)] {
            let stored = cluster.stored(disk);
            let fair = 150 * GIB * percent / 1350;
            assert!(
                stored.abs_diff(fair) < GIB + fair / 6,
                "seed {seed}: {stored} for {fair}"
            );
        }
    }
}

#[test]
fn files_of_other_programs_do_not_count_as_capacity() {
    let mut cluster = Simulation::filled("2+1", (6, 1), 60 * GIB, 1);
    let new = cluster.add_node("", &[100 * GIB])[0];
    let mut usage = cluster.usage();
    usage.disks.get_mut(&new).unwrap().available_bytes = 40 * GIB;
    let moves = balance(&cluster.layout(), &usage, |_| true);
    let received = moves.iter().filter(|planned| planned.to == new);
    let received: u64 = received.map(|planned| planned.bytes).sum();
    assert!((3 * GIB..8 * GIB).contains(&received), "{received}");
}

#[test]
fn moves_end_and_no_member_returns_while_objects_are_written() {
    for seed in 0..40 {
        let mut cluster = Simulation::filled("2+2", (5, 2), 40 * GIB, seed);
        for _ in 0..=cluster.below(2) {
            let capacity = (50 + cluster.below(150)) * GIB;
            cluster.add_node("", &[capacity]);
        }
        if seed % 2 == 0 {
            cluster.sharing = cluster.disks()[..6].to_vec();
        }
        let mut left = BTreeSet::new();
        for _ in 0..40 {
            for planned in cluster.step(2) {
                assert!(!left.contains(&(planned.group, planned.to)), "seed {seed}");
                left.insert((planned.group, planned.from));
            }
            cluster.write(256 * MIB);
        }
        assert!(cluster.settle(2).len() <= 1, "seed {seed}");
        assert_eq!(cluster.most_per_node(), 1, "seed {seed}");
    }
}

#[test]
fn trivial_amounts_and_groups_with_a_lost_member_are_left_alone() {
    let mut small = Simulation::filled("4+2", (6, 1), 160 * MIB, 1);
    small.add_node("", &[100 * GIB]);
    assert_eq!(small.step(100), []);
    let mut degraded = Simulation::filled("4+2", (6, 1), 12 * GIB, 1);
    degraded.add_node("", &[100 * GIB]);
    degraded.set(degraded.disks()[0], |condition| {
        condition.health = DiskHealth::Gone;
    });
    assert_eq!(degraded.step(100), []);
}

#[test]
fn groups_on_one_node_are_spread_over_new_nodes() {
    let mut cluster = Simulation::filled("4+2", (1, 6), 64 * MIB, 1);
    for _ in 0..5 {
        cluster.add_node("", &[100 * GIB]);
    }
    assert_eq!(cluster.settle(4).len(), 8 * 5);
    assert_eq!(cluster.most_per_node(), 1);
}

#[test]
fn members_of_a_lost_disk_go_to_many_disks_of_other_nodes() {
    for seed in 0..20 {
        let mut cluster = Simulation::filled("4+2", (12, 2), 200 * GIB, seed);
        let lost = cluster.disks()[0];
        let mut targets = BTreeSet::new();
        for at in cluster.groups_of(lost) {
            let group = &cluster.topology.placement_groups[at];
            let shard = group.members.iter().position(|disk| *disk == lost).unwrap();
            let group = group.id;
            let index = u8::try_from(shard).unwrap();
            let to = replacement(&cluster.layout(), &cluster.usage(), group, index, |disk| {
                disk != lost
            });
            cluster.topology.placement_groups[at].members[shard] = to.clone().unwrap();
            targets.insert(to.unwrap());
        }
        assert!(targets.len() >= 7, "seed {seed}: {targets:?}");
        assert_eq!(cluster.most_per_node(), 1, "seed {seed}");
    }
}

#[test]
fn three_nodes_keep_two_members_each_through_losses_drains_and_balancing() {
    for seed in 0..5 {
        let mut cluster = Simulation::new("4+2", seed);
        let large = cluster.add_node("a", &[100 * GIB; 6]);
        cluster.add_node("a", &[400 * GIB; 6]);
        let small = cluster.add_node("b", &[100 * GIB; 2]);
        cluster.add_groups();
        cluster.write(100 * GIB);
        assert_eq!(cluster.most_per_node(), 2);
        for leaving in [&small[..1], &small, &large[..5]] {
            assert!(matches!(
                cluster.drain(leaving),
                Err(NoReplacement::Nodes { .. })
            ));
            let mut usage = cluster.usage();
            usage.disks.retain(|disk, _| !leaving.contains(disk));
            let rebuilds = drain_plan(&cluster.layout(), &usage, leaving, |_| true);
            assert!(matches!(rebuilds, Err(NoReplacement::Nodes { .. })));
        }
        for planned in cluster.drain(&large[..4]).unwrap() {
            cluster.apply(&planned);
        }
        assert_eq!(cluster.most_per_node(), 2);
        while !cluster.step(1).is_empty() {
            assert_eq!(cluster.most_per_node(), 2);
        }
    }
}

#[test]
fn open_move_takes_room_and_its_source_is_a_place_for_its_own_index_only() {
    let mut cluster = Simulation::filled("1+1", (2, 1), 8 * GIB, 1);
    let new = cluster.add_node("", &[100 * GIB])[0];
    let mut usage = cluster.usage();
    usage
        .groups
        .values_mut()
        .for_each(|bytes| *bytes = 60 * GIB);
    let group = &mut cluster.topology.placement_groups[0];
    let id = group.id;
    let source = std::mem::replace(&mut group.members[0], new);
    cluster.topology.maintenance.moves.push(MemberMove {
        group: id,
        shard: 0,
        sources: vec![source],
        since: Timestamp::from_millis(1),
    });
    let choose = |group, shard| replacement(&cluster.layout(), &usage, group, shard, |_| true);
    assert_eq!(choose(id, 0), Ok(source));
    assert!(matches!(choose(id, 1), Err(NoReplacement::Disks { .. })));
    assert!(matches!(
        choose(PlacementGroupId::new(2), 0),
        Err(NoReplacement::Space { .. })
    ));
}

#[test]
fn drain_counts_on_the_source_of_an_open_move() {
    let mut cluster = Simulation::filled("1+1", (2, 1), GIB, 1);
    let new = cluster.add_node("", &[100 * GIB])[0];
    let group = &mut cluster.topology.placement_groups[0];
    let id = group.id;
    let source = std::mem::replace(&mut group.members[0], new);
    let drained = group.members[1];
    cluster.topology.maintenance.moves.push(MemberMove {
        group: id,
        shard: 0,
        sources: vec![source],
        since: Timestamp::from_millis(1),
    });
    let moves = cluster.drain(&[drained]).unwrap();
    let planned = moves.iter().find(|planned| planned.group == id);
    assert_eq!(planned.unwrap().to, source);
}

#[test]
fn drain_is_refused_without_disks_nodes_or_space() {
    let mut six = Simulation::filled("4+2", (6, 1), 12 * GIB, 1);
    let first = six.disks()[0];
    assert!(matches!(
        six.drain(&[first]),
        Err(NoReplacement::Disks { .. })
    ));
    six.add_node("", &[GIB]);
    assert!(matches!(
        six.drain(&[first]),
        Err(NoReplacement::Space { .. })
    ));
    let three = Simulation::filled("4+2", (3, 4), GIB, 1);
    assert!(matches!(
        three.drain(&three.disks()[..4]),
        Err(NoReplacement::Nodes { .. })
    ));
    assert!(three.drain(&three.disks()[..2]).is_ok());
    let single = Simulation::filled("2+1", (1, 4), GIB, 1);
    assert!(single.drain(&single.disks()[..1]).is_ok());
}

#[test]
fn drain_leaves_the_last_place_to_an_earlier_drain_or_a_lost_disk() {
    let changes: [fn(&mut DiskCondition); 2] = [
        |condition| condition.draining_since = Some(Timestamp::from_millis(1)),
        |condition| condition.health = DiskHealth::Gone,
    ];
    for change in changes {
        let mut cluster = Simulation::filled("4+2", (6, 1), 12 * GIB, 1);
        cluster.add_node("", &[100 * GIB]);
        let disks = cluster.disks();
        assert_eq!(bytes_of(&cluster.drain(&disks[1..2]).unwrap()), 3 * GIB);
        cluster.set(disks[0], change);
        assert!(cluster.drain(&disks[1..2]).is_err());
        assert!(cluster.drain(&disks[..1]).is_ok());
    }
}

#[test]
fn drain_keeps_groups_safe_from_the_loss_of_a_zone_where_it_can() {
    let mut cluster = Simulation::new("4+2", 1);
    for zone in ["a", "a", "a", "b", "b", "b", "c", "c", "c"] {
        cluster.add_node(zone, &[100 * GIB]);
    }
    cluster.add_groups();
    cluster.write(12 * GIB);
    let weakened = |count: usize| {
        let moves = cluster.drain(&cluster.disks()[..count]).unwrap();
        weakened_groups(&cluster.layout(), &moves)
    };
    assert_eq!(weakened(1), [0, 0]);
    assert_eq!(weakened(2), [0, 12]);
}

#[test]
fn members_move_only_to_disks_of_the_class_of_their_pool() {
    for (own, other) in [("", "hdd"), ("hdd", "")] {
        let mut cluster = Simulation::filled("2+1", (3, 1), 12 * GIB, 1);
        let new = cluster.add_node("", &[100 * GIB; 2]);
        cluster.topology.pools[0].disk_class = Some(own.to_owned());
        for disk in &mut cluster.topology.disks {
            disk.class = if new.contains(&disk.id) { other } else { own }.to_owned();
        }
        let leaving = [cluster.disks()[0]];
        assert_eq!(cluster.settle(4), []);
        let refusal = cluster.drain(&leaving).unwrap_err();
        assert!(matches!(refusal, NoReplacement::DisksOfClass { class, .. } if class == own));

        cluster.topology.disks[4].class = own.to_owned();
        for moves in [cluster.drain(&leaving).unwrap(), cluster.settle(4)] {
            let targets: BTreeSet<_> = moves.iter().map(|planned| planned.to).collect();
            assert_eq!(targets, BTreeSet::from([new[1]]));
        }
    }
}

#[test]
fn skipped_groups_need_no_place() {
    let cluster = Simulation::filled("4+2", (6, 1), 0, 1);
    let leaving = [cluster.disks()[0]];
    let plan = |skipped: &BTreeSet<PlacementGroupId>| {
        drain_plan_without(
            &cluster.layout(),
            &cluster.usage(),
            &leaving,
            skipped,
            |_| true,
        )
    };
    let groups = cluster.topology.placement_groups.iter();
    let mut skipped: BTreeSet<_> = groups.map(|group| group.id).collect();
    assert_eq!(plan(&skipped), Ok(Vec::new()));
    skipped.pop_first();
    assert!(matches!(plan(&skipped), Err(NoReplacement::Disks { .. })));
}
