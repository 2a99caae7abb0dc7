//! Predicts from the states of disks whether shards can be written. Does no I/O.

use std::collections::BTreeSet;

use cairn_client::topology::Layout;
use cairn_types::id::{DiskId, NodeId};

use crate::census::outlook::Writes;

/// Returns how shards are written if `is_live` selects the writable disks. Either a placement group of the
/// write pool must have enough writable disks for a write quorum, or there must be two writable disks to form
/// a fallback group. If the cluster has several nodes, those two disks must be on different nodes.
pub(crate) fn predict(layout: &Layout, is_live: impl Fn(DiskId) -> bool) -> Writes {
    let topology = layout.topology();
    let Some(pool) = layout.pool(topology.write_pool) else {
        return Writes::Stopped;
    };
    let groups = topology.placement_groups.iter();
    let most_live = groups
        .filter(|group| group.pool == pool.id)
        .map(|group| group.members.iter().filter(|disk| is_live(**disk)).count())
        .max()
        .unwrap_or(0);
    let nodes: BTreeSet<NodeId> = topology.disks.iter().map(|disk| disk.node).collect();
    let live = topology.disks.iter().filter(|disk| is_live(disk.id));
    let fallback_width = if nodes.len() == 1 {
        live.count()
    } else {
        live.map(|disk| disk.node).collect::<BTreeSet<_>>().len()
    };
    if most_live == pool.profile.width() {
        Writes::Full
    } else if most_live >= pool.profile.write_quorum() || fallback_width >= 2 {
        Writes::Reduced
    } else {
        Writes::Stopped
    }
}
