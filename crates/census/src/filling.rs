//! Chooses the placement groups of large pools that get no more blobs.
//!
//! One disk rebuilds a member, so the largest member bounds the time of a rebuild, and a group cannot be split.
//! A group whose members have reached a limit is therefore marked as filled, and the planner adds another. The
//! number of groups grows with the data, no blob moves for that, and a disk still takes writes for few groups.

use std::collections::BTreeSet;

use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::Pool;
use cairn_types::id::PlacementGroupId;
use cairn_types::namespace::MaintenanceMutation;

use crate::planning::usual_count;

/// Number of disks from which a pool has filled groups. With fewer, the eight groups of a disk at 8+4 already
/// involve most other disks in its rebuild.
const DISKS_MIN: usize = 96;

/// Limit of a member for each disk of the pool. With few disks, two of them share many groups, and only small
/// members spread a rebuild evenly. The three values come from runs of `cairn-scale cluster`.
const MEMBER_BYTES_PER_DISK: u64 = 192 << 20;
const MEMBER_MIN_BYTES: u64 = 48 << 30;
const MEMBER_MAX_BYTES: u64 = 160 << 30;

/// Returns the changes of the flag `is_filled` that the sizes of members call for. They leave each pool three
/// quarters of its usual groups for new blobs, so further ones may follow when the planner has added groups.
pub fn flag_changes(
    layout: &Layout,
    member_bytes: &dyn Fn(PlacementGroupId) -> u64,
) -> Vec<MaintenanceMutation> {
    let pools = layout
        .written_pools()
        .into_iter()
        .filter_map(|pool| layout.pool(pool));
    pools
        .flat_map(|pool| marks_of(layout, pool, member_bytes))
        .collect()
}

fn marks_of(
    layout: &Layout,
    pool: &Pool,
    member_bytes: &dyn Fn(PlacementGroupId) -> u64,
) -> Vec<MaintenanceMutation> {
    let disks = layout.disks_of_class(layout.disk_class_of(pool.id)).count();
    // One server adds groups only when its disks change.
    if disks < DISKS_MIN || layout.is_one_server() {
        return Vec::new();
    }
    let limit = (disks as u64 * MEMBER_BYTES_PER_DISK).clamp(MEMBER_MIN_BYTES, MEMBER_MAX_BYTES);
    let written = layout.preferred_groups(pool.id);
    let usual = usual_count(pool, disks);
    let sizes = written.iter().map(|id| (member_bytes(*id), *id));
    let mut large = BTreeSet::new();
    large.extend(sizes.filter(|(bytes, _)| *bytes >= limit));
    // The successor of a single group would get the same disks, because they alone lack a group.
    let is_overdue = large
        .last()
        .is_some_and(|(bytes, _)| *bytes >= limit / 4 * 5);
    if large.len() < usual / 8 && !is_overdue {
        return Vec::new();
    }
    let count = large.len().min(written.len().saturating_sub(usual * 3 / 4));
    let filled = large.iter().rev().map(|(_, id)| (*id, true));
    // Groups that deletions have emptied take the places first, which bounds the number of groups.
    let emptied = (layout.groups(layout.active_groups(pool.id)))
        .filter(|group| group.is_filled && member_bytes(group.id) < limit / 4)
        .map(|group| (group.id, false));
    let changes = emptied.take(count).chain(filled.take(count));
    changes
        .map(|(group, is_filled)| MaintenanceMutation::SetFilled { group, is_filled })
        .collect()
}
