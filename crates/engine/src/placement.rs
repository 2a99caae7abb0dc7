//! Chooses the placement group for a new blob.

mod fallback_plan;
mod ranking;

use std::collections::BTreeSet;

use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::{Disk, PlacementGroup, Pool, Profile};
use cairn_types::id::{DiskId, NodeId, PoolId};
use cairn_types::storage_class::StorageClass;

use fallback_plan::{FallbackPlan, TooFewLive};
pub(crate) use ranking::Rankings;
use ranking::{Candidates, Impairment, impairment};

/// Disks and layout of a new blob.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Placement {
    pub(crate) group: PlacementGroup,
    pub(crate) profile: Profile,
    /// Maximum length of a cell in bytes.
    pub(crate) cell_len: u32,
    /// For each shard, whether its disk is known to be unavailable, or slow and not needed for a write quorum.
    /// Nothing is sent to such a disk.
    pub(crate) unavailable: Vec<bool>,
    /// Number of shards beyond `k` that must be durable, in a narrow blob too: see `Layout::write_quorum`.
    pub(crate) spare_shards: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Choice {
    Placement(Placement),
    /// The pool cannot take the blob, and fallback groups should be created first.
    Fallback(NewFallback),
}

/// Fallback groups that the live disks lack.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NewFallback {
    pub(crate) profile: Profile,
    /// Maximum length of a cell in bytes.
    pub(crate) cell_len: u32,
    /// Members of each new group.
    pub(crate) members: Vec<Vec<DiskId>>,
    /// Placement in one of the existing fallback groups, which are as safe but load the disks unevenly.
    pub(crate) meanwhile: Option<Placement>,
}

impl Placement {
    /// Lowers the write quorum to that of the profile, whatever the failure domains of the members.
    pub(crate) fn ignoring_domains(mut self) -> Self {
        self.spare_shards = self.profile.write_quorum() - self.profile.k();
        self
    }
}

impl Choice {
    /// Returns the placement that needs no change of the topology, if there is one.
    pub(crate) fn existing(self) -> Option<Placement> {
        match self {
            Self::Placement(placement) => Some(placement),
            Self::Fallback(new) => new.meanwhile,
        }
    }
}

/// Reason why no group can take a blob and no fallback group can be created.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NoPlacement {
    #[error("no write pool exists yet")]
    NoPool,
    #[error("pool {0} does not exist")]
    Pool(PoolId),
    #[error("pool {0} has no placement groups yet")]
    Empty(PoolId),
    #[error("{live} of {nodes} storage nodes can be written to, but a write needs two")]
    Nodes { live: usize, nodes: usize },
}

/// Last known state of disks.
pub(crate) trait DiskStates {
    fn is_writable(&self, disk: DiskId) -> bool;
    fn is_doubtful(&self, disk: DiskId) -> bool;
    fn is_slow(&self, disk: DiskId) -> bool;
    fn is_away(&self, disk: DiskId) -> bool;
    fn available_bytes(&self, disk: DiskId) -> Option<u64>;
    fn live_bytes(&self, disk: DiskId) -> u64;
}

impl DiskStates for cairn_cluster_client::ShardClient {
    fn is_writable(&self, disk: DiskId) -> bool {
        self.is_writable(disk)
    }

    fn available_bytes(&self, disk: DiskId) -> Option<u64> {
        self.available_bytes(disk)
    }

    fn is_doubtful(&self, disk: DiskId) -> bool {
        self.is_doubtful(disk)
    }

    fn is_slow(&self, disk: DiskId) -> bool {
        self.is_slow(disk)
    }

    fn is_away(&self, disk: DiskId) -> bool {
        self.is_away(disk)
    }

    fn live_bytes(&self, disk: DiskId) -> u64 {
        self.live_bytes(disk)
    }
}

/// Chooses a placement group for a new blob. Among the preferred groups of the pool of `class`, the
/// candidates are those of the best `Rank`. Of two random candidates, the one whose disks are less full is
/// chosen. That spreads the load, fills disks in proportion to their sizes and weights, and keeps gateways from
/// all making the same choice. `draw` returns a random index below its argument.
///
/// If no group has a write quorum of live members, the result is a fallback group over live disks, or the
/// groups to create. If too few nodes are live for that, poorly spread groups become candidates too. Doubtful
/// disks count as live only if no fallback group does as well without them.
///
/// Fallback groups have disks of the default class. If those are not live on two nodes, a pool on another class of
/// disks goes on while a group has the write quorum of its profile.
///
/// On a single node with fewer than two live disks, there may be no fallback group. Then a group of the
/// pool is chosen anyway, because the known state of its disks may be outdated.
pub(crate) fn choose(
    layout: &Layout,
    class: StorageClass,
    disks: &impl DiskStates,
    rankings: &Rankings,
    mut draw: impl FnMut(usize) -> usize,
) -> Result<Choice, NoPlacement> {
    let id = layout.pool_of(class);
    if id == PoolId::new(0) {
        return Err(NoPlacement::NoPool);
    }
    let pool = layout.pool(id).ok_or(NoPlacement::Pool(id))?;
    let mut choose_among = |groups| {
        let candidates = Candidates {
            layout,
            pool,
            groups,
        };
        let drawn = rankings.draw_two(&candidates, disks, &mut draw);
        let (rank, [first, second]) = drawn.ok_or(NoPlacement::Empty(pool.id))?;
        let is_emptier = fullness(second, layout, disks) < fullness(first, layout, disks);
        let group = if is_emptier { second } else { first };
        let own = |quorum| placement(group, pool, quorum, disks);
        let quorum = layout.write_quorum(pool.profile, &group.members);
        if rank.has_quorum {
            return Ok(Choice::Placement(own(quorum)));
        }
        let is_single = default_node_count(layout) <= 1;
        let fallback = rankings.fallbacks.current(layout, pool, disks);
        let is_last_resort = rank.has_profile_quorum
            && !layout.disk_class_of(id).is_empty()
            && (fallback.is_err() || (is_single && quorum > pool.profile.write_quorum()));
        let avoids_doubt =
            !is_last_resort && fallback.as_ref().is_ok_and(|plan| !plan.has_doubtful_disks);
        match fallback {
            _ if rank.writable >= quorum && !avoids_doubt => Ok(Choice::Placement(own(quorum))),
            _ if is_last_resort => Ok(Choice::Placement(own(pool.profile.write_quorum()))),
            Ok(plan) => Ok(choose_fallback(layout, pool, disks, &plan, &mut draw)),
            Err(_) if is_single => Ok(Choice::Placement(own(quorum))),
            Err(TooFewLive(live)) => Err(NoPlacement::Nodes {
                live,
                nodes: default_node_count(layout),
            }),
        }
    };
    choose_among(layout.preferred_groups(id))
        .or_else(|_: NoPlacement| choose_among(layout.active_groups(id)))
}

/// Chooses a fallback group for a blob that `pool` cannot take.
fn choose_fallback(
    layout: &Layout,
    pool: &Pool,
    disks: &impl DiskStates,
    plan: &FallbackPlan,
    draw: &mut impl FnMut(usize) -> usize,
) -> Choice {
    let drawn = plan.draws.get(draw(plan.draws.len().max(1)));
    let existing = drawn.and_then(|id| {
        let group = layout.placement_group(*id)?;
        let quorum = layout.write_quorum(plan.profile, &group.members);
        Some(placement(group, layout.pool(group.pool)?, quorum, disks))
    });
    match existing {
        Some(placement) if plan.lacking.is_empty() => Choice::Placement(placement),
        meanwhile => Choice::Fallback(NewFallback {
            profile: plan.profile,
            cell_len: pool.cell_len,
            members: plan.lacking.clone(),
            meanwhile,
        }),
    }
}

/// Returns the disks of the default class, which are the only ones for fallback groups.
pub(crate) fn default_disks(layout: &Layout) -> impl Iterator<Item = &Disk> {
    layout.disks_of_class("")
}

/// Returns the number of nodes with disks of the default class.
fn default_node_count(layout: &Layout) -> usize {
    let nodes: BTreeSet<NodeId> = default_disks(layout).map(|disk| disk.node).collect();
    nodes.len()
}

fn placement(
    group: &PlacementGroup,
    pool: &Pool,
    quorum: usize,
    disks: &impl DiskStates,
) -> Placement {
    let members = group.members.iter();
    // Doubt only affects the choice of the group.
    let states = members.map(|disk| impairment(disks, *disk));
    let impairments: Vec<_> = states
        .map(|state| state.filter(|state| *state != Impairment::Doubtful))
        .collect();
    let leaving_out = |least: Impairment| {
        let flags = impairments.iter().map(|state| *state >= Some(least));
        let flags: Vec<bool> = flags.collect();
        let left = flags.iter().filter(|is_left_out| !**is_left_out).count();
        (left >= quorum).then_some(flags)
    };
    Placement {
        group: group.clone(),
        profile: pool.profile,
        cell_len: pool.cell_len,
        // If too few members are live for a write quorum, the write tries every disk, in case the known
        // states are outdated.
        unavailable: leaving_out(Impairment::Slow)
            .or_else(|| leaving_out(Impairment::Unwritable))
            .unwrap_or_else(|| vec![false; group.members.len()]),
        spare_shards: quorum - pool.profile.k(),
    }
}

/// Returns how full each live member is, the fullest first: the share of its space that live shards take,
/// divided by its weight. A disk that has not reported its space counts as empty.
fn fullness(group: &PlacementGroup, layout: &Layout, disks: &impl DiskStates) -> Vec<u128> {
    let live = group
        .members
        .iter()
        .filter(|disk| disks.is_writable(**disk));
    let shares = live.map(|disk| {
        let live_bytes = u128::from(disks.live_bytes(*disk));
        let room_bytes = live_bytes + u128::from(disks.available_bytes(*disk).unwrap_or(0));
        let weight = u128::from(layout.condition(*disk).weight_percent);
        (live_bytes << 60) / (room_bytes * weight).max(1)
    });
    let mut shares: Vec<u128> = shares.collect();
    shares.sort_unstable_by(|one, other| other.cmp(one));
    shares
}

#[cfg(test)]
mod tests {
    mod outages;

    use std::cell::Cell;
    use std::collections::{BTreeMap, HashMap};

    use cairn_types::cluster::{DiskCondition, Location, StorageNode, Topology};
    use cairn_types::id::{ClusterId, Epoch, PlacementGroupId};
    use cairn_types::storage_class::ClassTarget;
    use cairn_types::storage_class::StorageClass::{Glacier, Standard, StandardIa};

    use super::*;

    struct KnownStates {
        unavailable: Vec<u128>,
        doubtful: Vec<u128>,
        slow: Vec<u128>,
        /// Live and available bytes by disk.
        space: HashMap<u128, (u64, u64)>,
        /// Number of calls of `is_writable`.
        lookups: Cell<usize>,
    }

    /// Chooses as the first write of a process does.
    fn choose(
        layout: &Layout,
        class: StorageClass,
        disks: &KnownStates,
        draw: impl FnMut(usize) -> usize,
    ) -> Result<Choice, NoPlacement> {
        super::choose(layout, class, disks, &Rankings::default(), draw)
    }

    impl DiskStates for KnownStates {
        fn is_writable(&self, disk: DiskId) -> bool {
            self.lookups.set(self.lookups.get() + 1);
            !self.unavailable.contains(&disk.get())
        }

        fn available_bytes(&self, disk: DiskId) -> Option<u64> {
            self.space.get(&disk.get()).map(|space| space.1)
        }

        fn is_doubtful(&self, disk: DiskId) -> bool {
            self.doubtful.contains(&disk.get())
        }

        fn is_slow(&self, disk: DiskId) -> bool {
            self.slow.contains(&disk.get())
        }

        fn is_away(&self, disk: DiskId) -> bool {
            self.unavailable.contains(&disk.get()) && !self.slow.contains(&disk.get())
        }

        fn live_bytes(&self, disk: DiskId) -> u64 {
            self.space.get(&disk.get()).map_or(0, |space| space.0)
        }
    }

    /// Builds a layout with these 2+2 placement groups, all on one node.
    fn layout(groups: &[[u128; 4]]) -> Layout {
        let members = groups.iter().map(|members| members.to_vec());
        let pool = (PoolId::new(1), "2+2", false);
        cluster(
            &[pool],
            &members.map(|members| (1, members)).collect::<Vec<_>>(),
            |_| 1,
        )
    }

    /// Builds a layout with these pools and groups on 12 disks. `node_of` assigns each disk to a node. The
    /// first pool is the write pool.
    fn cluster(
        pools: &[(PoolId, &str, bool)],
        groups: &[(u32, Vec<u128>)],
        node_of: fn(u128) -> u64,
    ) -> Layout {
        let group = |(id, (pool, members)): (u32, &(u32, Vec<u128>))| PlacementGroup {
            id: PlacementGroupId::new(id),
            pool: PoolId::new(*pool),
            epoch: Epoch::new(1),
            members: members.iter().copied().map(DiskId::new).collect(),
            is_retiring: false,
            is_filled: false,
        };
        let pool = |(id, profile, is_fallback): &(PoolId, &str, bool)| Pool {
            id: *id,
            name: String::new(),
            profile: Profile::parse(profile).unwrap(),
            cell_len: 1 << 20,
            is_fallback: *is_fallback,
            disk_class: None,
        };
        Layout::new(Topology {
            cluster: ClusterId::new(1),
            epoch: Epoch::new(1),
            data_groups: Vec::new(),
            nodes: Vec::new(),
            disks: (1..=12)
                .map(|disk| Disk {
                    id: DiskId::new(disk),
                    node: NodeId::new(node_of(disk)),
                    capacity_bytes: 1,
                    class: String::new(),
                    site: None,
                })
                .collect(),
            pools: pools.iter().map(pool).collect(),
            placement_groups: (1..).zip(groups).map(group).collect(),
            meta_nodes: Vec::new(),
            write_pool: pools.first().map_or(PoolId::new(0), |(id, _, _)| *id),
            maintenance: cairn_types::cluster::Maintenance::default(),
            storage_classes: BTreeMap::new(),
        })
    }

    fn chosen(groups: &[[u128; 4]], known: &KnownStates, draws: [usize; 2]) -> (u32, Vec<bool>) {
        let mut draws = draws.into_iter().cycle();
        let choice = choose(&layout(groups), Standard, known, |_| draws.next().unwrap());
        let Choice::Placement(placement) = choice.unwrap() else {
            panic!("no placement");
        };
        (placement.group.id.get(), placement.unavailable)
    }

    fn unavailable(disks: impl IntoIterator<Item = u128>) -> KnownStates {
        KnownStates {
            unavailable: disks.into_iter().collect(),
            doubtful: Vec::new(),
            slow: Vec::new(),
            space: HashMap::new(),
            lookups: Cell::new(0),
        }
    }

    #[test]
    fn groups_from_before_the_last_node_joined_are_the_last_resort() {
        // Four nodes with three disks each. Disks 1 to 3 are on node 1, and so on.
        let groups = [[1, 2, 3, 4], [1, 2, 4, 7], [1, 4, 7, 10], [2, 5, 8, 11]];
        let groups = groups.map(|members| (1, members.to_vec()));
        let pools = [(PoolId::new(1), "2+2", false)];
        let layout = cluster(&pools, &groups, |disk| {
            u64::try_from(disk.div_ceil(3)).unwrap()
        });
        let mut topology = layout.topology().clone();
        topology.nodes.extend((1..=4).map(|id| StorageNode {
            id: NodeId::new(id),
            name: format!("storage-{id}"),
            address: String::new(),
            admin_address: String::new(),
            incarnation: 1,
            location: Location::default(),
        }));
        let layout = Layout::new(topology);
        for known in [unavailable([]), unavailable(10..=12)] {
            let chosen =
                (0..4).map(
                    |draw| match choose(&layout, Standard, &known, |count| draw % count) {
                        Ok(Choice::Placement(placement)) => placement.group.id.get(),
                        other => panic!("{other:?}"),
                    },
                );
            assert_eq!(chosen.collect::<BTreeSet<_>>(), BTreeSet::from([3, 4]));
        }
        let last_resort = choose(&layout, Standard, &unavailable(4..=12), |_| 0);
        assert!(
            matches!(last_resort, Ok(Choice::Placement(placement)) if placement.group.id.get() == 1)
        );
    }

    /// Returns the disks of new fallback groups, in ascending order.
    fn disks_of(new: &NewFallback) -> Vec<u128> {
        let disks: BTreeSet<_> = new.members.iter().flatten().collect();
        disks.into_iter().map(|disk| disk.get()).collect()
    }

    const WRITE_POOL: (PoolId, &str, bool) = (PoolId::new(1), "4+2", false);

    #[test]
    fn doubtful_disks_are_avoided_only_if_that_costs_no_protection() {
        // Three nodes with two disks each, or one node with six.
        let on_nodes = |node_of| cluster(&[WRITE_POOL], &[(1, (1..=6).collect())], node_of);
        let machines = on_nodes(|disk| u64::try_from((disk - 1) % 6 / 2 + 1).unwrap());
        let server = on_nodes(|_| 1);
        for (layout, doubtful, uses_pool) in [
            (&machines, vec![1, 2], false),
            (&machines, vec![1, 2, 3, 4], true),
            (&server, vec![1], true),
        ] {
            let known = KnownStates {
                doubtful,
                ..unavailable(7..=12)
            };
            match choose(layout, Standard, &known, |_| 0).unwrap() {
                Choice::Placement(own) => assert!(uses_pool && own.unavailable == [false; 6]),
                Choice::Fallback(new) => assert!(!uses_pool && disks_of(&new) == [3, 4, 5, 6]),
            }
        }
    }

    #[test]
    fn without_a_write_quorum_a_fallback_group_over_live_nodes_is_needed() {
        // Six nodes with two disks each: 1 and 2, 3 and 4, …
        let layout = cluster(&[WRITE_POOL], &[(1, vec![1, 3, 5, 7, 9, 11])], |disk| {
            u64::try_from(disk.div_ceil(2)).unwrap()
        });
        let choice = |known: &KnownStates| choose(&layout, Standard, known, |_| 0);
        assert!(matches!(
            choice(&unavailable([1])),
            Ok(Choice::Placement(_))
        ));
        let cases = [
            // Two member disks are unavailable, but their nodes each have another live disk.
            (vec![1, 3], "2+2"),
            (vec![1, 2, 3, 4], "2+2"),
            ((1..=8).collect(), "2+2"),
            (vec![1, 2, 3, 4, 5, 6, 7, 9, 11], "1+1"),
            ((1..=9).collect(), "1+1"),
        ];
        for (lost, profile) in cases {
            let Ok(Choice::Fallback(new)) = choice(&unavailable(lost.clone())) else {
                panic!("no fallback without {lost:?}");
            };
            assert_eq!(new.profile.to_string(), profile);
            let live = (1..=12).filter(|disk| !lost.contains(disk));
            assert_eq!(disks_of(&new), live.collect::<Vec<_>>());
        }
        for (lost, live) in [(10, 1), (12, 0)] {
            let none = NoPlacement::Nodes { live, nodes: 6 };
            assert_eq!(choice(&unavailable(1..=lost)), Err(none));
        }
    }

    #[test]
    fn fallback_group_is_used_only_without_write_quorum_and_while_all_its_members_are_live() {
        let pools = [WRITE_POOL, (PoolId::new(2), "2+2", true)];
        let groups = [(1, (1..=6).collect()), (2, vec![3, 4, 5, 6])];
        let layout = cluster(&pools, &groups, |disk| u64::try_from(disk).unwrap());
        let group = |known: &KnownStates| {
            let choice = choose(&layout, Standard, known, |_| 0).unwrap();
            Some(choice.existing()?.group.id.get())
        };
        assert_eq!(group(&unavailable([])), Some(1));
        assert_eq!(group(&unavailable([1])), Some(1));
        assert_eq!(group(&unavailable([1, 2])), Some(2));
        assert_eq!(group(&unavailable([1, 3])), None);
    }

    #[test]
    fn single_node_uses_a_fallback_group_over_its_live_disks() {
        let layout = cluster(&[WRITE_POOL], &[(1, (1..=6).collect())], |_| 1);
        let choice = |disks| choose(&layout, Standard, &unavailable(disks), |_| 0);
        assert!(matches!(choice(3..=9), Ok(Choice::Fallback(live)) if disks_of(&live).len() == 5));
        assert!(matches!(choice(1..=9), Ok(Choice::Fallback(live)) if live.profile.m() == 1));
        // One live disk is too few for a fallback group, so the write tries the other disks in case they have
        // recovered.
        assert!(
            matches!(choice(2..=12), Ok(Choice::Placement(placement)) if placement.unavailable == [false; 6])
        );
    }

    #[test]
    fn group_with_the_most_live_members_is_preferred() {
        let known = unavailable([1]);
        let groups = [[1, 2, 3, 4], [5, 6, 7, 8], [3, 1, 2, 4]];
        assert_eq!(chosen(&groups, &known, [0, 0]), (2, vec![false; 4]));
    }

    #[test]
    fn choice_among_thousands_of_groups_looks_at_few_and_follows_each_change_of_a_disk() {
        let mut groups = vec![[1, 2, 3, 4]; 5_000];
        groups.extend([[5, 6, 7, 8], [9, 10, 11, 12]]);
        let layout = layout(&groups);
        let rankings = Rankings::default();
        for (down, expected, lookups_max) in [
            (vec![], 1..=5_002, 24),
            (vec![1], 5_001..=5_002, 100),
            (vec![1, 5], 5_002..=5_002, 100),
            (vec![1, 2, 5, 9, 10], 5_001..=5_001, 100),
            (vec![1, 9], 5_001..=5_001, 100),
        ] {
            for _ in 0..20 {
                let known = unavailable(down.clone());
                let draw = cairn_runtime::random::below;
                let choice = super::choose(&layout, Standard, &known, &rankings, draw);
                let Ok(Choice::Placement(placement)) = choice else {
                    panic!("no placement");
                };
                assert!(expected.contains(&placement.group.id.get()), "{down:?}");
                assert!(known.lookups.get() <= lookups_max, "{down:?}");
            }
        }
    }

    #[test]
    fn retiring_group_is_not_even_the_last_resort() {
        let mut topology = layout(&[[1, 2, 3, 4], [5, 6, 7, 8]]).topology().clone();
        topology.placement_groups[0].is_retiring = true;
        let layout = Layout::new(topology);
        let choice = |down| choose(&layout, Standard, &unavailable(down), |_| 0);
        assert!(matches!(choice(5..=5), Ok(Choice::Placement(to)) if to.group.id.get() == 2));
        assert!(matches!(choice(5..=8), Ok(Choice::Fallback(_))));
    }

    #[test]
    fn unavailable_disks_of_the_best_group_are_not_written_to() {
        let known = unavailable([1, 5, 6]);
        let groups = [[5, 6, 7, 8], [1, 2, 3, 4]];
        let flags = vec![true, false, false, false];
        assert_eq!(chosen(&groups, &known, [0, 0]), (2, flags));
    }

    #[test]
    fn slow_disk_is_avoided_and_written_to_only_for_a_quorum() {
        let mut known = unavailable([]);
        known.slow = vec![1];
        let groups = [[1, 2, 3, 4], [5, 6, 7, 8]];
        assert_eq!(chosen(&groups, &known, [0, 0]), (2, vec![false; 4]));
        let left_out = |known: &KnownStates| chosen(&groups[..1], known, [0, 0]).1;
        assert_eq!(left_out(&known), [true, false, false, false]);
        known.unavailable = vec![2];
        assert_eq!(left_out(&known), [false, true, false, false]);
    }

    /// Returns a layout in which `change` has been applied to the condition of disk 1.
    fn with_condition(groups: &[[u128; 4]], change: fn(&mut DiskCondition)) -> Layout {
        let mut topology = layout(groups).topology().clone();
        let mut condition = DiskCondition::initial(DiskId::new(1));
        change(&mut condition);
        topology.maintenance.conditions.push(condition);
        Layout::new(topology)
    }

    #[test]
    fn draining_disk_is_avoided_but_takes_its_shard() {
        let groups = [[1, 2, 3, 4], [5, 6, 7, 8]];
        for (count, expected) in [(2, 2), (1, 1)] {
            let layout = with_condition(&groups[..count], |condition| {
                condition.draining_since = Some(condition.since);
            });
            let Ok(Choice::Placement(placement)) =
                choose(&layout, Standard, &unavailable([]), |_| 0)
            else {
                panic!("no placement");
            };
            assert_eq!(placement.group.id.get(), expected);
            assert_eq!(placement.unavailable, [false; 4]);
        }
    }

    #[test]
    fn disks_fill_in_proportion_to_their_sizes_and_weights() {
        let groups = [[1, 2, 3, 4], [5, 6, 7, 8]];
        let plain = layout(&groups);
        let halved = with_condition(&groups, |condition| condition.weight_percent = 50);
        for (layout, second_size) in [(plain, 20_000), (halved, 10_000)] {
            let mut known = unavailable([]);
            let size = |disk| if disk <= 4 { 10_000 } else { second_size };
            known
                .space
                .extend((1..=8).map(|disk| (disk, (0, size(disk)))));
            for _ in 0..3_000 {
                let choice = choose(&layout, Standard, &known, cairn_runtime::random::below);
                let Ok(Choice::Placement(placement)) = choice else {
                    panic!("no placement");
                };
                for disk in placement.group.members {
                    let space = known.space.get_mut(&disk.get()).unwrap();
                    *space = (space.0 + 1, space.1 - 1);
                }
            }
            let first = known.space[&1].0;
            assert!((950..1_080).contains(&first), "{first} of 3000");
        }
    }

    #[test]
    fn without_a_pool_or_groups_no_placement_exists() {
        let none = |layout: &Layout| choose(layout, Standard, &unavailable([]), |_| 0).unwrap_err();
        assert_eq!(none(&layout(&[])), NoPlacement::Empty(PoolId::new(1)));
        assert_eq!(none(&cluster(&[], &[], |_| 1)), NoPlacement::NoPool);
    }

    #[test]
    fn class_selects_its_pool_and_fallback_groups_have_only_default_disks() {
        let pools = [1, 2].map(|id| (PoolId::new(id), "2+2", false));
        let groups = [(1, vec![1, 2, 3, 4]), (2, vec![5, 6, 7, 8])];
        let mut topology = cluster(&pools, &groups, |_| 1).topology().clone();
        for disk in &mut topology.disks[4..] {
            disk.class = "hdd".to_owned();
        }
        topology.storage_classes = [(StandardIa, ClassTarget::Pool(PoolId::new(2)))].into();
        let layout = Layout::new(topology);
        for (class, down, expected) in [
            (Standard, vec![], vec![1, 2, 3, 4]),
            (Glacier, vec![], vec![1, 2, 3, 4]),
            (StandardIa, vec![], vec![5, 6, 7, 8]),
            (Standard, vec![1, 2], vec![3, 4]),
            (StandardIa, vec![1, 5, 6], vec![2, 3, 4]),
        ] {
            let disks = match choose(&layout, class, &unavailable(down), |_| 0).unwrap() {
                Choice::Placement(placement) => {
                    let members = placement.group.members.iter();
                    members.map(|disk| disk.get()).collect()
                }
                Choice::Fallback(new) => disks_of(&new),
            };
            assert_eq!(disks, expected);
        }
    }
}
