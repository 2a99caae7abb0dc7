//! Failures that the objects of a cluster survive before a drain, but not after it.

use std::collections::BTreeMap;

use cairn_admin_api::units::counted;
use cairn_census::placement::{PlannedMove, weakened_groups};
use cairn_cluster_client::topology::Layout;
use cairn_types::id::DiskId;

/// Describes each way in which `moves` lower the protection.
pub(super) fn of_moves(layout: &Layout, moves: &[PlannedMove]) -> Vec<String> {
    let counts = weakened_groups(layout, moves)
        .into_iter()
        .zip(["host", "zone"]);
    counts
        .filter(|(count, _)| *count > 0)
        .map(|(count, domain)| {
            let groups = counted(count, "placement group");
            format!("after the drain, {groups} will not survive the loss of a {domain}: add a node in another {domain}")
        })
        .chain(of_nodes(layout, moves))
        .collect()
}

/// Describes the placement groups that survive the loss of fewer nodes after `moves`.
fn of_nodes(layout: &Layout, moves: &[PlannedMove]) -> Option<String> {
    let mut targets = BTreeMap::new();
    for planned in moves {
        targets.insert((planned.group, planned.shard), planned.to);
    }
    let groups = layout.topology().placement_groups.iter();
    let lowered = groups.filter_map(|group| {
        let parity = layout.pool(group.pool)?.profile.m();
        let survived = |members: &[DiskId]| {
            let nodes = members.iter().filter_map(|disk| layout.node_of(*disk));
            survived_nodes(nodes.map(|node| node.id), parity)
        };
        let members = (0_u8..).zip(&group.members);
        let next_members: Vec<DiskId> = members
            .map(|(shard, disk)| *targets.get(&(group.id, shard)).unwrap_or(disk))
            .collect();
        let after = survived(&next_members);
        (after < survived(&group.members)).then_some(after)
    });
    let lowered: Vec<u64> = lowered.collect();
    let nodes = counted(*lowered.iter().min()?, "node");
    let groups = counted(lowered.len() as u64, "placement group");
    Some(format!(
        "after the drain, {groups} will survive the loss of only {nodes}: add a node first"
    ))
}

/// Returns the number of arbitrary nodes whose loss a group survives. `nodes` has the node of each member.
fn survived_nodes<T: Ord>(nodes: impl Iterator<Item = T>, parity: usize) -> u64 {
    let mut members: BTreeMap<T, usize> = BTreeMap::new();
    for node in nodes {
        *members.entry(node).or_default() += 1;
    }
    let mut counts: Vec<usize> = members.into_values().collect();
    counts.sort_unstable();
    let mut spare = parity;
    let affordable = counts.into_iter().rev().map_while(|count| {
        spare = spare.checked_sub(count)?;
        Some(1)
    });
    affordable.sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_with_the_most_members_count_first() {
        for (nodes, parity, survived) in [
            ("abcdef", 2, 2),
            ("abcdee", 2, 1),
            ("aabbcc", 2, 1),
            ("aaabcd", 2, 0),
            ("aabcdefghijk", 4, 3),
        ] {
            assert_eq!(survived_nodes(nodes.chars(), parity), survived, "{nodes}");
        }
    }
}
