//! Finds the placement groups that are spread worse than others of their pool.
//!
//! A group is planned over the disks that exist at that time, and never changes. So if the storage nodes of a
//! new cluster start one after another, the first groups may have all their members on one node.

use std::collections::{HashMap, HashSet};

use cairn_types::cluster::PlacementGroup;
use cairn_types::id::{NodeId, PlacementGroupId, PoolId};

use super::Layout;

/// Concentration of a group's members in failure domains. Less is better; the first field matters most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Crowding {
    /// Whether the loss of one node, of one host and of one zone can make the group unreadable.
    depends_on_one: [bool; 3],
    /// Largest number of members on one node.
    members_per_node: usize,
}

/// Returns the groups for which their pool has a group with a better spread. Cost: quadratic in the width of
/// a group, linear in the number of groups.
pub(super) fn crowded_groups(layout: &Layout) -> HashSet<PlacementGroupId> {
    let groups = layout.topology().placement_groups.iter();
    let rated: Vec<_> = groups
        .filter_map(|group| Some((group, crowding(layout, group)?)))
        .collect();
    let mut best: HashMap<PoolId, Crowding> = HashMap::new();
    for (group, crowding) in &rated {
        let least = best.entry(group.pool).or_insert(*crowding);
        *least = (*least).min(*crowding);
    }
    rated
        .iter()
        .filter(|(group, crowding)| best.get(&group.pool) != Some(crowding))
        .map(|(group, _)| group.id)
        .collect()
}

/// Rates a group. Returns `None` if the topology lacks the group's pool or one of its nodes.
fn crowding(layout: &Layout, group: &PlacementGroup) -> Option<Crowding> {
    let parity = layout.pool(group.pool)?.profile.m();
    let nodes = group.members.iter().map(|disk| layout.node_of(*disk));
    let nodes: Vec<_> = nodes.collect::<Option<_>>()?;
    let ids: Vec<NodeId> = nodes.iter().map(|node| node.id).collect();
    // As in the planning of groups, a node without a host name is a host of its own, and all nodes without a
    // zone name are one zone.
    let hosts = nodes.iter().map(|node| {
        let host = node.location.host.as_str();
        (host, host.is_empty().then_some(node.id))
    });
    let hosts: Vec<_> = hosts.collect();
    let zones: Vec<_> = nodes.iter().map(|node| &node.location.zone).collect();
    let members_per_node = most_equal(&ids);
    let counts = [members_per_node, most_equal(&hosts), most_equal(&zones)];
    Some(Crowding {
        depends_on_one: counts.map(|count| count > parity),
        members_per_node,
    })
}

/// Returns the number of occurrences of the most frequent value.
fn most_equal<T: PartialEq>(values: &[T]) -> usize {
    let count = |value: &T| values.iter().filter(|other| *other == value).count();
    values.iter().map(count).max().unwrap_or(0)
}
