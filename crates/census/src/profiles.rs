//! Decides when a cluster's write pool gets another profile, and which one an operator is offered. Does no I/O.
//!
//! The profile changes by itself only when the cluster grows. Neither an upgrade, a restart, an outage nor the
//! replacement of a disk or node changes it.

use std::collections::BTreeSet;

use cairn_cluster_client::topology::{Layout, pools};
pub use cairn_erasure::placement::Protection;
use cairn_erasure::placement::{Candidate, default_profile, fitting_profile};
use cairn_types::cluster::Profile;
use cairn_types::id::DiskId;

/// Profile that suits a cluster better than that of its write pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Improvement {
    /// Protection of the write pool.
    pub current: Protection,
    /// Protection of the better profile.
    pub better: Protection,
}

/// Returns the profile of a cluster without the setting `pool.profile`. `present` has disks of the default class, and
/// `known_nodes` is the number of nodes for which the write pool was chosen.
pub fn automatic(layout: &Layout, present: &[DiskId], known_nodes: usize) -> Profile {
    let Some(current) = write_profile(layout) else {
        return fitting_profile(&candidates(layout, present));
    };
    let nodes = count_nodes(layout, present);
    // The profile of a single node follows its disks. The last running node of several is no such node.
    if nodes == 1 && count_nodes(layout, &staying_disks(layout)) > 1 {
        return current;
    }
    if default_profile(present.len(), nodes).width() > current.width() {
        return fitting_profile(&candidates(layout, present));
    }
    if nodes <= known_nodes {
        return current;
    }
    let candidates = candidates(layout, present);
    let better = Protection::of(current, &candidates).and_then(|rated| rated.improved(&candidates));
    better.map_or(current, |better| better.profile)
}

/// Returns the profile of a cluster whose setting `pool.profile` is `wanted`. The write pool keeps its profile while
/// the groups of the new one would depend on one node only because disks are away.
pub fn configured(layout: &Layout, present: &[DiskId], wanted: Profile) -> Profile {
    let survived_nodes = |disks: &[DiskId]| {
        Protection::of(wanted, &candidates(layout, disks)).map(|rated| rated.nodes)
    };
    let must_wait = |current: &Profile| {
        *current != wanted
            && survived_nodes(present) == Some(0)
            && survived_nodes(&staying_disks(layout)) > Some(0)
    };
    write_profile(layout).filter(must_wait).unwrap_or(wanted)
}

/// Returns the better profile that an operator is offered. There is none while a disk is not `present`, and none with
/// less parity, to which no object would be converted.
pub fn improvement(layout: &Layout, present: &[DiskId]) -> Option<Improvement> {
    let staying = staying_disks(layout);
    let present: BTreeSet<&DiskId> = present.iter().collect();
    if !staying.iter().all(|disk| present.contains(disk)) {
        return None;
    }
    let candidates = candidates(layout, &staying);
    let current = Protection::of(write_profile(layout)?, &candidates)?;
    let better = current.improved(&candidates)?;
    (better.profile.m() >= current.profile.m()).then_some(Improvement { current, better })
}

/// Returns the number of nodes with members of the write pool's groups.
pub fn count_used_nodes(layout: &Layout) -> usize {
    let groups = layout.groups(layout.active_groups(layout.topology().write_pool));
    count_nodes(layout, groups.flat_map(|group| &group.members))
}

/// Returns the number of nodes that have some of these disks. A node and its replacement count as one.
pub fn count_nodes<'a>(layout: &Layout, disks: impl IntoIterator<Item = &'a DiskId>) -> usize {
    let nodes = disks.into_iter().filter_map(|disk| layout.node_of(*disk));
    nodes.map(|node| &node.name).collect::<BTreeSet<_>>().len()
}

/// Returns the disks of the default class that are neither replaced nor draining, including those that are away.
fn staying_disks(layout: &Layout) -> Vec<DiskId> {
    let stays = |disk: &DiskId| {
        let condition = layout.condition(*disk);
        !condition.is_replaced() && !condition.is_draining()
    };
    let disks = layout.disks_of_class("").map(|disk| disk.id);
    disks.filter(stays).collect()
}

fn write_profile(layout: &Layout) -> Option<Profile> {
    Some(layout.pool(layout.topology().write_pool)?.profile)
}

fn candidates(layout: &Layout, disks: &[DiskId]) -> Vec<Candidate> {
    pools::candidates(layout, disks, |_| 0)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use cairn_types::cluster::{Disk, Location, Maintenance, Pool, StorageNode, Topology};
    use cairn_types::id::{ClusterId, Epoch, NodeId, PoolId};

    use super::*;

    fn profile(text: &str) -> Profile {
        Profile::parse(text).unwrap()
    }

    /// Returns a cluster with six disks on each node, and the disks of the first `running` nodes.
    fn cluster(current: &str, nodes: u64, running: usize) -> (Layout, Vec<DiskId>) {
        let node = |id| StorageNode {
            id: NodeId::new(id),
            name: format!("storage-{id}"),
            address: String::new(),
            admin_address: String::new(),
            incarnation: 1,
            location: Location::default(),
        };
        let disk = |number: u64| Disk {
            id: DiskId::new(number.into()),
            node: NodeId::new(number / 6),
            capacity_bytes: 1 << 40,
            class: String::new(),
            site: None,
        };
        let layout = Layout::new(Topology {
            cluster: ClusterId::new(1),
            epoch: Epoch::new(1),
            data_groups: Vec::new(),
            nodes: (0..nodes).map(node).collect(),
            disks: (0..nodes * 6).map(disk).collect(),
            pools: vec![Pool {
                id: PoolId::new(1),
                name: current.to_owned(),
                profile: profile(current),
                cell_len: 1 << 20,
                is_fallback: false,
                disk_class: None,
            }],
            placement_groups: Vec::new(),
            meta_nodes: Vec::new(),
            write_pool: PoolId::new(1),
            maintenance: Maintenance::default(),
            storage_classes: BTreeMap::new(),
        });
        (layout, (0..).map(DiskId::new).take(running * 6).collect())
    }

    #[test]
    fn nodes_that_join_one_by_one_end_with_the_profile_of_a_new_cluster() {
        let profiles = ["4+2", "2+2", "4+2", "2+2", "2+2", "4+2"];
        for (known, pair) in (1..).zip(profiles.windows(2)) {
            let (layout, present) = cluster(pair[0], known as u64 + 1, known + 1);
            assert_eq!(automatic(&layout, &present, known), profile(pair[1]));
        }
    }

    #[test]
    fn cluster_that_has_not_grown_keeps_its_profile_whichever_nodes_run() {
        for (current, nodes) in [("1+1", 2), ("2+1", 3), ("2+2", 4), ("4+2", 4)] {
            for running in 0..=nodes {
                let (layout, present) = cluster(current, nodes as u64, running);
                let chosen = automatic(&layout, &present, nodes);
                assert_eq!(chosen, profile(current), "{running} of {nodes}");
            }
        }
    }

    #[test]
    fn changed_setting_waits_for_a_node_without_which_the_groups_would_survive_none() {
        for (nodes, running, expected) in [(3, 2, "2+1"), (3, 3, "4+2"), (2, 2, "4+2")] {
            let (layout, present) = cluster("2+1", nodes, running);
            let chosen = configured(&layout, &present, profile("4+2"));
            assert_eq!(chosen, profile(expected), "{running} of {nodes}");
        }
    }

    #[test]
    fn better_profile_is_offered_only_with_all_disks_and_never_with_less_parity() {
        for (current, nodes, running, expected) in [
            ("2+1", 3, 3, Some("4+2")),
            ("1+1", 2, 2, Some("2+2")),
            ("2+1", 3, 2, None),
            ("2+2", 4, 3, None),
            ("8+4", 4, 4, None),
        ] {
            let (layout, present) = cluster(current, nodes, running);
            let offered = improvement(&layout, &present).map(|found| found.better.profile);
            assert_eq!(offered, expected.map(profile), "{current} on {nodes}");
        }
    }
}
