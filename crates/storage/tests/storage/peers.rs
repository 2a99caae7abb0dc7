//! Client for several storage nodes, without metadata.

use cairn_cluster_client::{ShardClient, TopologyCache};
use cairn_rpc::in_process::InProcess;
use cairn_runtime::{Metrics, SystemClock};
use cairn_storage::Storage;
use cairn_testkit::cluster::shard_client;
use cairn_testkit::topology::{disk, empty_topology, storage_node};
use cairn_types::id::NodeId;

/// Creates a client for all disks of `nodes`, whose ids are 0, 1, … Each node is behind the connector at its index.
pub(crate) fn client(nodes: &[Storage], connectors: &[InProcess]) -> ShardClient {
    let ids = || (0..).map(NodeId::new);
    let mut topology = empty_topology();
    for (node, storage) in ids().zip(nodes) {
        topology.nodes.push(storage_node(node));
        for opened in storage.disks() {
            topology.disks.push(disk(opened.id, node, 1 << 40));
        }
    }
    let topology = TopologyCache::fixed(topology);
    let channels = ids().zip(connectors.iter().map(InProcess::channel));
    shard_client(&topology, channels, SystemClock::shared(), &Metrics::new())
}
