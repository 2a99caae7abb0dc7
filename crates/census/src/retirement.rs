//! Chooses the placement groups that a pool has too many of, after a cluster has shrunk or an earlier release
//! has multiplied them.
//!
//! All blobs of a retiring group have to be written again. So a pool keeps up to twice the groups of a new one,
//! and then goes back only to the number that the planner may reach. Filled groups neither count nor retire.

use std::cmp::Reverse;

use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::{Controls, Pool};
use cairn_types::id::PlacementGroupId;

use crate::planning::{GROUPS_PER_DISK, memberships, most_count, usual_count};

/// Whether groups may be retired, emptied and removed now. The collector is off after a restore, while the
/// disks may have more than the metadata lists.
pub fn is_allowed(controls: Controls) -> bool {
    !(controls.is_repair_paused || controls.is_rebalancing_paused || controls.is_collector_off)
}

/// Returns the groups to retire; the first ones can be retired without the others. These are the smallest
/// groups by `member_bytes`, as far as every disk keeps its share of the remaining ones.
///
/// Cost: linear in pools times disks, and that of sorting the groups if there is a surplus.
pub fn surplus(
    layout: &Layout,
    member_bytes: impl Fn(PlacementGroupId) -> u64,
) -> Vec<PlacementGroupId> {
    let pools = layout.topology().pools.iter();
    pools
        .flat_map(|pool| surplus_of(layout, pool, &member_bytes))
        .collect()
}

fn surplus_of(
    layout: &Layout,
    pool: &Pool,
    member_bytes: impl Fn(PlacementGroupId) -> u64,
) -> Vec<PlacementGroupId> {
    // Disks that are away count too, so that no outage retires a group.
    let disks = layout.disks_of_class(layout.disk_class_of(pool.id)).count();
    let active = layout.active_groups(pool.id);
    let count = active.len() - layout.filled_count(pool.id);
    if count <= 2 * usual_count(pool, disks) {
        return Vec::new();
    }
    let excess = count - most_count(pool, disks);
    let mut kept: Vec<_> = layout.groups(active).collect();
    kept.retain(|group| !group.is_filled);
    kept.sort_by_key(|group| (member_bytes(group.id), Reverse(group.id)));
    let mut counts = memberships(layout, layout.preferred_groups(pool.id));
    let mut retired = Vec::new();
    // Each pass lets disks keep one group less, until enough groups are found.
    for least in (0..=GROUPS_PER_DISK).rev() {
        kept.retain(|group| {
            // A poorly spread group gets no new blobs, so no disk needs it.
            let members = if layout.is_poorly_spread(group.id) {
                &[]
            } else {
                group.members.as_slice()
            };
            let is_needed = |disk| {
                counts
                    .get(disk)
                    .is_none_or(|count| *count as usize <= least)
            };
            if retired.len() == excess || members.iter().any(is_needed) {
                return true;
            }
            for disk in members {
                counts.entry(*disk).and_modify(|count| *count -= 1);
            }
            retired.push(group.id);
            false
        });
    }
    retired
}
