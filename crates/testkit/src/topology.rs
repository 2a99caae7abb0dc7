//! Ids of the test cluster, rows of its topology, and the mutations that create them.

use std::collections::BTreeMap;

use cairn_types::cluster::{
    Disk, Location, Maintenance, MetaNode, PlacementGroup, Profile, StorageNode, Topology,
};
use cairn_types::id::{ClusterId, DiskId, Epoch, NodeId, PlacementGroupId, PoolId};
use cairn_types::namespace::RootMutation;

/// Id of the cluster, unless a test selects another one.
pub const CLUSTER: ClusterId = ClusterId::new(77);

/// Id of the metadata node, of the first storage node, and of the gateway that calls them.
pub const NODE: NodeId = NodeId::new(1);

/// Id of the first pool.
pub const POOL: PoolId = PoolId::new(1);

/// Returns the row of a voting metadata node. Nothing listens at its address.
pub fn meta_node(id: NodeId) -> MetaNode {
    MetaNode {
        id,
        name: "meta".to_owned(),
        address: "127.0.0.1:1".to_owned(),
        admin_address: String::new(),
        incarnation: 0,
        is_voter: true,
    }
}

/// Returns the mutation that registers a storage node without an address, and its disks with `capacity_bytes` each.
pub fn registration(node: NodeId, disks: &[DiskId], capacity_bytes: u64) -> RootMutation {
    let disks = disks.iter().map(|id| disk(*id, node, capacity_bytes));
    RootMutation::RegisterStorage {
        node: storage_node(node),
        disks: disks.collect(),
    }
}

/// Returns the mutation that creates an ordinary pool without placement groups. [`POOL`] is named `default`.
pub fn pool_creation(id: PoolId, profile: Profile, cell_len: u32) -> RootMutation {
    let name = if id == POOL {
        "default".to_owned()
    } else {
        format!("pool-{}", id.get())
    };
    RootMutation::CreatePool {
        id,
        name,
        profile,
        cell_len,
        is_fallback: false,
        disk_class: None,
    }
}

/// Returns the topology of [`CLUSTER`] in epoch 1, without groups, nodes and pools.
pub fn empty_topology() -> Topology {
    Topology {
        cluster: CLUSTER,
        epoch: Epoch::new(1),
        data_groups: Vec::new(),
        nodes: Vec::new(),
        disks: Vec::new(),
        pools: Vec::new(),
        placement_groups: Vec::new(),
        meta_nodes: Vec::new(),
        write_pool: PoolId::new(0),
        storage_classes: BTreeMap::new(),
        maintenance: Maintenance::default(),
    }
}

/// Returns a topology with 100 nodes, 2,400 disks, and placement groups of 12 members.
pub fn large_topology(groups: u32) -> Topology {
    let disks = (0..2_400_u64).map(|id| disk(DiskId::new(id.into()), NodeId::new(id % 100), 1));
    let group = |id: u32| PlacementGroup {
        id: PlacementGroupId::new(id),
        pool: POOL,
        epoch: Epoch::new(1),
        members: (id..id + 12)
            .map(|at| DiskId::new((at % 2_400).into()))
            .collect(),
        is_retiring: false,
        is_filled: false,
    };
    Topology {
        nodes: (0..100).map(NodeId::new).map(storage_node).collect(),
        disks: disks.collect(),
        placement_groups: (1..=groups).map(group).collect(),
        write_pool: POOL,
        ..empty_topology()
    }
}

/// Returns the row of a storage node without an address.
pub fn storage_node(id: NodeId) -> StorageNode {
    StorageNode {
        id,
        name: format!("storage-{}", id.get()),
        address: String::new(),
        admin_address: String::new(),
        incarnation: 0,
        location: Location::default(),
    }
}

/// Returns the row of a disk without a class.
pub fn disk(id: DiskId, node: NodeId, capacity_bytes: u64) -> Disk {
    Disk {
        id,
        node,
        capacity_bytes,
        class: String::new(),
        site: None,
    }
}
