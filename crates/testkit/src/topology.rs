//! Topology for tests of size.

use cairn_types::cluster::{Disk, Location, Maintenance, PlacementGroup, StorageNode, Topology};
use cairn_types::id::{ClusterId, DiskId, Epoch, NodeId, PlacementGroupId, PoolId};

/// Returns a topology with 100 nodes, 2,400 disks, and placement groups of 12 members.
pub fn large_topology(groups: u32) -> Topology {
    let node = |id: u64| StorageNode {
        id: NodeId::new(id),
        name: format!("storage-{id}"),
        address: String::new(),
        admin_address: String::new(),
        incarnation: 0,
        location: Location::default(),
    };
    let disk = |id: u64| Disk {
        id: DiskId::new(id.into()),
        node: NodeId::new(id % 100),
        capacity_bytes: 1,
        class: String::new(),
        site: None,
    };
    let group = |id: u32| PlacementGroup {
        id: PlacementGroupId::new(id),
        pool: PoolId::new(1),
        epoch: Epoch::new(1),
        members: (id..id + 12)
            .map(|at| DiskId::new((at % 2_400).into()))
            .collect(),
        is_retiring: false,
        is_filled: false,
    };
    Topology {
        cluster: ClusterId::new(1),
        epoch: Epoch::new(1),
        data_groups: Vec::new(),
        nodes: (0..100).map(node).collect(),
        disks: (0..2_400).map(disk).collect(),
        pools: Vec::new(),
        placement_groups: (1..=groups).map(group).collect(),
        meta_nodes: Vec::new(),
        write_pool: PoolId::new(1),
        storage_classes: std::collections::BTreeMap::new(),
        maintenance: Maintenance::default(),
    }
}
