//! Planning of pools and placement groups that fit the cluster's disks.

use std::collections::{BTreeSet, HashMap};

use cairn_client::topology::Layout;
use cairn_client::topology::pools::{self, TopologyConflicts};
use cairn_client::{MetaClient, MutateError, QueryError, ShardClient, TopologyCache};
use cairn_erasure::placement::{Candidate, PlacementError, plan};
use cairn_types::cluster::{DiskHealth, Pool, Profile};
use cairn_types::id::{DiskId, PoolId};
use cairn_types::namespace::RootMutation;
use futures::future::BoxFuture;

/// Placement groups per disk. More groups spread the content of a lost disk over more disks, but enlarge the
/// topology.
const GROUPS_PER_DISK: usize = 8;

/// Maximum number of placement groups per change of the topology.
const MAX_GROUPS: usize = 512;

/// Default length of a cell in bytes. With 1 MiB cells, reading a small range of a large object touches only
/// a few disks.
pub const DEFAULT_CELL_LEN: u32 = 1024 * 1024;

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
/// id. Adds placement groups if none of the existing ones consists entirely of `present` disks.
/// Only disks of the default class count.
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
            let groups = || {
                let all = layout.topology().placement_groups.iter();
                all.filter(|group| group.pool == pool.id)
            };
            let usable = of_class(&layout, present, "");
            let is_present = |disk: &DiskId| usable.contains(disk);
            let is_usable = groups().any(|group| group.members.iter().all(is_present));
            if !is_usable && (usable.len() >= profile.width() || groups().next().is_none()) {
                let candidates = candidates(&layout, &usable);
                let members = match plan(profile, &candidates, usual_count(pool, &candidates)) {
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

/// Creates further placement groups in a pool, spread over all `present` disks of its class. Disks that are in
/// few groups get more of the new ones. Moves no data.
///
/// Returns `false` if no new group can bring an unused disk into the pool: all are used, too few disks are
/// present, or the unused ones are much smaller than the others.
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

/// Returns the members of new groups that bring unused disks into the pool. Plans the usual number of groups,
/// or more if the usual number would include no unused disk. Returns `None` if too few disks are present, or
/// if even `MAX_GROUPS` groups would include no unused disk.
fn extension(
    layout: &Layout,
    pool: &Pool,
    present: &[DiskId],
) -> Result<Option<Vec<Vec<DiskId>>>, PlacementError> {
    let present = of_class(layout, present, layout.disk_class_of(pool.id));
    let used = disks_of(layout, pool.id);
    if present.len() < pool.profile.width() || present.iter().all(|disk| used.contains(disk)) {
        return Ok(None);
    }
    // A crowded group leaves its disks unused, so planning such groups would never end.
    let has_unused_disk = |group: &Vec<DiskId>| {
        group.iter().any(|disk| !used.contains(disk)) && !layout.would_be_crowded(pool.id, group)
    };
    let candidates = candidates(layout, &present);
    let usual = plan(pool.profile, &candidates, usual_count(pool, &candidates))?;
    if usual.iter().any(has_unused_disk) {
        return Ok(Some(usual));
    }
    let mut most = plan(pool.profile, &candidates, MAX_GROUPS)?;
    let last = most.iter().rposition(has_unused_disk);
    Ok(last.map(|last| {
        most.truncate(last + 1);
        most
    }))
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

/// Returns the disks that are in any placement group of the pool that is not crowded.
pub fn disks_of(layout: &Layout, pool: PoolId) -> BTreeSet<DiskId> {
    let groups = layout.topology().placement_groups.iter();
    groups
        .filter(|group| group.pool == pool && !layout.is_crowded(group.id))
        .flat_map(|group| group.members.iter().copied())
        .collect()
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

/// Returns a placement candidate for each disk in `present`. A candidate records how many placement groups,
/// in any pool, already use its disk. Crowded groups do not count, because they get no new blobs.
fn candidates(layout: &Layout, present: &[DiskId]) -> Vec<Candidate> {
    let mut group_counts: HashMap<DiskId, u32> = HashMap::new();
    let groups = layout.topology().placement_groups.iter();
    for group in groups.filter(|group| !layout.is_crowded(group.id)) {
        for disk in &group.members {
            *group_counts.entry(*disk).or_default() += 1;
        }
    }
    pools::candidates(layout, present, |disk| {
        group_counts.get(&disk).copied().unwrap_or(0)
    })
}

fn usual_count(pool: &Pool, candidates: &[Candidate]) -> usize {
    (candidates.len() * GROUPS_PER_DISK / pool.profile.width()).clamp(8, MAX_GROUPS)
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
    use cairn_types::cluster::{Disk, Location, PlacementGroup, StorageNode, Topology};
    use cairn_types::id::{ClusterId, Epoch, NodeId, PlacementGroupId};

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
    fn disks_of_crowded_groups_get_new_groups_unless_those_are_crowded_too() {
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
    fn pool_is_extended_only_by_groups_with_an_unused_disk() {
        const TIB: u64 = 1 << 40;
        for (capacities, is_extended) in [
            (&[TIB, TIB, TIB, TIB][..], true),
            (&[TIB, TIB, TIB, TIB / 4], true),
            (&[TIB, TIB, TIB, TIB / 100], true),
            (&[TIB, TIB, TIB], false),
            // The last disk is so small that its share of `MAX_GROUPS` groups would be less than one.
            (&[TIB, TIB, TIB, TIB / 4096], false),
            (&[TIB, TIB, TIB, 0], false),
        ] {
            let layout = layout(capacities);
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
