//! Planning of pools and placement groups that fit the cluster's disks.
//!
//! The number of a pool's groups follows the number of its disks. A new disk gets new groups only up to
//! `most_count`, because each new group is also one more for its other members. Beyond that, the disk gets its
//! share as members of existing groups move to it. Filled groups do not count, so each gets a successor.

use std::collections::HashMap;

use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::topology::pools::{self, TopologyConflicts};
use cairn_cluster_client::{MetaClient, MutateError, QueryError, ShardClient, TopologyCache};
use cairn_erasure::geometry::DEFAULT_CELL_LEN;
pub use cairn_erasure::placement::default_profile;
use cairn_erasure::placement::{
    Candidate, FailureDomains, PlacementError, Protection, plan, plan_with_salt,
};
use cairn_types::cluster::{DiskHealth, Pool, Profile};
use cairn_types::id::{DiskId, PlacementGroupId, PoolId};
use cairn_types::namespace::RootMutation;
use futures::future::BoxFuture;

/// Placement groups per disk that get new blobs. More groups spread the content of a lost disk over more disks,
/// but scatter the shards of each group over the disk.
pub(crate) const GROUPS_PER_DISK: usize = 8;

/// Maximum number of placement groups per change of the topology.
const MAX_GROUPS: usize = 512;

/// Reason why a pool was not created, selected or extended.
#[derive(Debug, thiserror::Error)]
pub enum PlanningError {
    /// Reading the topology from the root group failed.
    #[error("read the topology")]
    Read(#[from] QueryError),
    /// The root group did not confirm the change.
    #[error("change the topology")]
    Change(#[from] MutateError),
    /// The profile needs more disks.
    #[error("{0}: add directories, or choose a smaller profile")]
    Placement(PlacementError),
    /// The write pool needs more disks, and disks of other classes cannot serve.
    #[error(
        "{0} of the default class, which stores STANDARD: add disks without a class, or choose a smaller profile"
    )]
    DefaultClass(PlacementError),
    /// Each attempt failed because another process changed the topology meanwhile.
    #[error(transparent)]
    Conflicts(#[from] TopologyConflicts),
}

// `#[from]` would mark the inner error as the source. It is already in the message, so it would print twice.
impl From<PlacementError> for PlanningError {
    fn from(error: PlacementError) -> Self {
        Self::Placement(error)
    }
}

/// Makes a pool with this profile and cell length the write pool, creating it if necessary, and returns its
/// id. Adds placement groups if none of the existing ones consists entirely of `present` disks, and
/// survives the loss of a node if a new group would. Only disks of the default class count.
///
/// If fewer disks are present than the profile needs, a pool that already has groups is used unchanged. New
/// objects can be written if enough disks for a write quorum are present.
///
/// Cost: at most three commits, and a read of the topology before each and at the end. More after conflicts.
///
/// # Errors
/// See `PlanningError`.
pub fn ensure_pool<'a>(
    meta: &'a MetaClient,
    topology: &'a TopologyCache,
    profile: Profile,
    cell_len: u32,
    present: &'a [DiskId],
) -> BoxFuture<'a, Result<PoolId, PlanningError>> {
    Box::pin(async move {
        for _ in 0..pools::ATTEMPTS {
            let layout = topology.refresh().await?;
            let Some(pool) = find_pool(&layout, profile, cell_len, None) else {
                let create = RootMutation::CreatePool {
                    id: pools::next_pool_id(&layout),
                    name: pool_name(profile, cell_len),
                    profile,
                    cell_len,
                    is_fallback: false,
                    disk_class: None,
                };
                pools::change_topology(meta, create).await?;
                continue;
            };
            let groups = layout.active_groups(pool.id);
            let usable = of_class(&layout, present, "");
            let is_usable = has_usable_group(&layout, pool, &usable);
            if !is_usable && (usable.len() >= profile.width() || groups.is_empty()) {
                // Disks that other pools use little get more of the new groups.
                let all = layout.topology().pools.iter();
                let all = all.flat_map(|pool| layout.preferred_groups(pool.id));
                let candidates = candidates(&layout, &usable, &all.copied().collect::<Vec<_>>());
                let count = usual_count(pool, usable.len()).min(MAX_GROUPS);
                let members = match plan(profile, &candidates, count) {
                    Err(error) if usable.len() < present.len() => {
                        return Err(PlanningError::DefaultClass(error));
                    }
                    planned => planned?,
                };
                create_groups(meta, &layout, pool, members).await?;
                continue;
            }
            if layout.topology().write_pool == pool.id {
                return Ok(pool.id);
            }
            let select = RootMutation::SetWritePool { pool: pool.id };
            pools::change_topology(meta, select).await?;
        }
        Err(TopologyConflicts.into())
    })
}

/// Whether a group of a pool has only `present` disks, and does not depend on one node without need. A pool from the
/// time of fewer nodes may have no such group.
fn has_usable_group(layout: &Layout, pool: &Pool, present: &[DiskId]) -> bool {
    let candidates = candidates(layout, present, &[]);
    let domains = FailureDomains::new(&candidates);
    let can_survive_node =
        Protection::of(pool.profile, &candidates).is_some_and(|rated| rated.nodes > 0);
    layout.groups(layout.active_groups(pool.id)).any(|group| {
        let [on_node, ..] = domains.most_members(&group.members);
        group.members.iter().all(|disk| present.contains(disk))
            && (on_node <= pool.profile.m() || !can_survive_node)
    })
}

/// Creates the placement groups that a pool lacks for the `present` disks of its class. Moves no data.
///
/// Returns `false` if there are none to create: the pool has enough groups, too few disks are present, or the
/// unused ones are much smaller than the others.
///
/// # Errors
/// See `PlanningError`. A concurrent change of the topology by another process is not an error, but then
/// nothing is created.
pub fn extend_pool<'a>(
    meta: &'a MetaClient,
    layout: &'a Layout,
    pool: PoolId,
    present: &'a [DiskId],
) -> BoxFuture<'a, Result<bool, PlanningError>> {
    Box::pin(async move {
        let Some(pool) = layout.pool(pool) else {
            return Ok(false);
        };
        let Some(members) = extension(layout, pool, present)? else {
            return Ok(false);
        };
        create_groups(meta, layout, pool, members).await?;
        Ok(true)
    })
}

/// Whether a pool has fewer groups than a new one on the `present` disks would, or leaves one of them unused.
pub fn lacks_groups(layout: &Layout, pool: &Pool, present: &[DiskId]) -> bool {
    let present = of_class(layout, present, layout.disk_class_of(pool.id));
    let used = memberships(layout, layout.preferred_groups(pool.id));
    layout.active_groups(pool.id).len() - layout.filled_count(pool.id)
        < usual_count(pool, present.len())
        || present.iter().any(|disk| !used.contains_key(disk))
}

/// Returns the members of the groups that a pool lacks: those up to the usual number, and those that give unused
/// disks their share, up to `most_count`. Poorly spread and filled groups do not count, because they get no new blobs.
pub(crate) fn extension(
    layout: &Layout,
    pool: &Pool,
    present: &[DiskId],
) -> Result<Option<Vec<Vec<DiskId>>>, PlacementError> {
    let present = of_class(layout, present, layout.disk_class_of(pool.id));
    if present.len() < pool.profile.width() || !lacks_groups(layout, pool, &present) {
        return Ok(None);
    }
    let existing = layout.preferred_groups(pool.id);
    let candidates = candidates(layout, &present, existing);
    let room = most_count(pool, present.len()).saturating_sub(existing.len());
    let mut lacking = shares_of_unused(&candidates);
    let mut needed = usual_count(pool, present.len()).saturating_sub(existing.len());
    let salt = layout.filled_count(pool.id) as u64;
    let mut planned = plan_with_salt(pool.profile, &candidates, room.min(MAX_GROUPS), salt)?;
    // A poorly spread group leaves its disks unused, so planning such groups would never end.
    planned.retain(|group| !layout.would_be_poorly_spread(pool.id, group));
    for (count, group) in (1..).zip(&planned) {
        for disk in group {
            if let Some(lacking @ 1..) = lacking.get_mut(disk) {
                *lacking -= 1;
                needed = needed.max(count);
            }
        }
    }
    planned.truncate(needed);
    Ok((!planned.is_empty()).then_some(planned))
}

/// Returns for each unused disk the number of groups that a new pool would give it for its capacity.
fn shares_of_unused(candidates: &[Candidate]) -> HashMap<DiskId, u128> {
    let capacity = |one: &Candidate| u128::from(one.capacity_bytes);
    let total = candidates.iter().map(capacity).sum::<u128>().max(1);
    let places = (candidates.len() * GROUPS_PER_DISK) as u128;
    let unused = candidates.iter().filter(|one| one.group_count == 0);
    unused
        .map(|one| (one.disk, (places * capacity(one)).div_ceil(total)))
        .collect()
}

/// Returns the disks that may join new groups: they are not known to be unavailable, and not leaving.
pub fn present_disks(layout: &Layout, shards: &ShardClient) -> Vec<DiskId> {
    let disks = layout.topology().disks.iter().map(|disk| disk.id);
    let stays = |disk: &DiskId| {
        let condition = layout.condition(*disk);
        let is_lost = matches!(
            condition.health,
            DiskHealth::ReadOnly | DiskHealth::Failed | DiskHealth::Gone
        );
        !is_lost && !condition.is_draining()
    };
    disks
        .filter(|disk| shards.is_writable(*disk) && stays(disk))
        .collect()
}

/// Returns those of `disks` that are of a class. The name of the default class is empty.
pub fn of_class(layout: &Layout, disks: &[DiskId], class: &str) -> Vec<DiskId> {
    let is_wanted = |id: &DiskId| layout.disk(*id).is_some_and(|disk| disk.class == class);
    disks.iter().copied().filter(is_wanted).collect()
}

/// Returns the number of `groups` that each disk is a member of. Disks without any are not listed.
pub(crate) fn memberships(layout: &Layout, groups: &[PlacementGroupId]) -> HashMap<DiskId, u32> {
    let mut counts = HashMap::new();
    for disk in layout.groups(groups).flat_map(|group| &group.members) {
        *counts.entry(*disk).or_default() += 1;
    }
    counts
}

/// Returns the name of a new pool, which must be unique in the cluster.
pub(crate) fn pool_name(profile: Profile, cell_len: u32) -> String {
    if cell_len == DEFAULT_CELL_LEN {
        return profile.to_string();
    }
    format!("{profile} with cells of {cell_len} bytes")
}

pub(crate) fn find_pool<'a>(
    layout: &'a Layout,
    profile: Profile,
    cell_len: u32,
    disk_class: Option<&str>,
) -> Option<&'a Pool> {
    layout.topology().pools.iter().find(|pool| {
        let settings = (pool.profile, pool.cell_len, pool.disk_class.as_deref());
        settings == (profile, cell_len, disk_class) && !pool.is_fallback
    })
}

/// Returns a placement candidate for each disk in `present`, with the number of `groups` that use the disk.
fn candidates(layout: &Layout, present: &[DiskId], groups: &[PlacementGroupId]) -> Vec<Candidate> {
    let counts = memberships(layout, groups);
    pools::candidates(layout, present, |disk| {
        counts.get(&disk).copied().unwrap_or(0)
    })
}

/// Returns the number of groups of a new pool on `disks` disks.
pub(crate) fn usual_count(pool: &Pool, disks: usize) -> usize {
    (disks * GROUPS_PER_DISK / pool.profile.width()).max(8)
}

/// Returns the number of groups beyond which a pool on `disks` disks gets no new ones.
pub(crate) fn most_count(pool: &Pool, disks: usize) -> usize {
    usual_count(pool, disks) * 3 / 2
}

async fn create_groups(
    meta: &MetaClient,
    layout: &Layout,
    pool: &Pool,
    members: Vec<Vec<DiskId>>,
) -> Result<(), PlanningError> {
    let create = RootMutation::CreatePlacementGroups {
        pool: pool.id,
        topology_epoch: layout.topology().epoch,
        members,
    };
    pools::change_topology(meta, create).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use cairn_types::cluster::{Disk, Location, PlacementGroup, StorageNode, Topology};
    use cairn_types::id::{ClusterId, Epoch, NodeId};

    use super::*;

    /// Builds a layout with one disk per capacity, and a 2+1 pool whose only group uses the first three
    /// disks.
    fn layout(capacities: &[u64]) -> Layout {
        let ids = || (1..).map(DiskId::new);
        Layout::new(Topology {
            cluster: ClusterId::new(1),
            epoch: Epoch::new(1),
            data_groups: Vec::new(),
            nodes: Vec::new(),
            disks: ids()
                .zip(capacities)
                .map(|(id, capacity_bytes)| Disk {
                    id,
                    node: NodeId::new(1),
                    capacity_bytes: *capacity_bytes,
                    class: String::new(),
                    site: None,
                })
                .collect(),
            pools: vec![Pool {
                id: PoolId::new(1),
                name: String::new(),
                profile: Profile::parse("2+1").unwrap(),
                cell_len: DEFAULT_CELL_LEN,
                is_fallback: false,
                disk_class: None,
            }],
            placement_groups: vec![PlacementGroup {
                id: PlacementGroupId::new(1),
                pool: PoolId::new(1),
                epoch: Epoch::new(1),
                members: ids().take(3).collect(),
                is_retiring: false,
                is_filled: false,
            }],
            meta_nodes: Vec::new(),
            write_pool: PoolId::new(1),
            maintenance: cairn_types::cluster::Maintenance::default(),
            storage_classes: std::collections::BTreeMap::new(),
        })
    }

    #[test]
    fn pool_grows_only_over_disks_of_its_class() {
        let mut topology = layout(&[1 << 40; 7]).topology().clone();
        let present: Vec<_> = (1..=7).map(DiskId::new).collect();
        for disk in &mut topology.disks[4..] {
            disk.class = "hdd".to_owned();
        }
        for (class, expected) in [(None, &present[..4]), (Some("hdd"), &present[4..])] {
            topology.pools[0].disk_class = class.map(str::to_owned);
            let layout = Layout::new(topology.clone());
            let members = extension(&layout, &topology.pools[0], &present).unwrap();
            let used = BTreeSet::from_iter(members.unwrap().concat());
            assert!(used.iter().eq(expected), "{class:?}: {used:?}");
        }
    }

    #[test]
    fn disks_of_poorly_spread_groups_get_new_groups_unless_those_are_poorly_spread_too() {
        // Disks 1 to 3 form a group on node 1. Disks 4 to 6 form a group with a node each.
        let mut topology = layout(&[1 << 40; 6]).topology().clone();
        for (id, disk) in (1..).zip(topology.disks.iter_mut().skip(2)) {
            disk.node = NodeId::new(id);
            topology.nodes.push(StorageNode {
                id: disk.node,
                name: format!("storage-{id}"),
                address: String::new(),
                admin_address: String::new(),
                incarnation: 1,
                location: Location::default(),
            });
        }
        let present: Vec<_> = (1..=6).map(DiskId::new).collect();
        topology.placement_groups.push(PlacementGroup {
            id: PlacementGroupId::new(2),
            members: present[3..].to_vec(),
            ..topology.placement_groups[0].clone()
        });
        let layout = Layout::new(topology);
        let pool = layout.pool(PoolId::new(1)).unwrap();
        let members = extension(&layout, pool, &present).unwrap().unwrap();
        assert!(present.iter().all(|disk| members.concat().contains(disk)));
        assert_eq!(extension(&layout, pool, &present[..4]), Ok(None));
    }

    #[test]
    fn pool_with_the_usual_number_of_groups_is_extended_only_for_an_unused_disk() {
        const TIB: u64 = 1 << 40;
        for (capacities, is_extended) in [
            (&[TIB, TIB, TIB, TIB][..], true),
            (&[TIB, TIB, TIB, TIB / 4], true),
            (&[TIB, TIB, TIB], false),
            // The last disk is so small that its share of the groups would be less than one.
            (&[TIB, TIB, TIB, TIB / 100], false),
            (&[TIB, TIB, TIB, 0], false),
        ] {
            let mut topology = layout(capacities).topology().clone();
            for id in 2..=10 {
                topology.placement_groups.push(PlacementGroup {
                    id: PlacementGroupId::new(id),
                    ..topology.placement_groups[0].clone()
                });
            }
            let layout = Layout::new(topology);
            let pool = layout.pool(PoolId::new(1)).unwrap();
            let present: Vec<_> = layout.topology().disks.iter().map(|disk| disk.id).collect();
            let members = extension(&layout, pool, &present).unwrap();
            assert_eq!(members.is_some(), is_extended, "{capacities:?}");
            let new_disk = DiskId::new(4);
            let mut all = members.iter().flatten().flatten();
            assert_eq!(all.any(|disk| *disk == new_disk), is_extended);
            assert_eq!(extension(&layout, pool, &present[1..3]), Ok(None));
        }
    }
}
