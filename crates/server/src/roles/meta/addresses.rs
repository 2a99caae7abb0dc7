//! Addresses at which a metadata node reaches its peers.

use std::collections::HashMap;
use std::sync::Arc;

use cairn_cluster_client::TopologyCache;
use cairn_meta::Dial;
use cairn_rpc::identity::Role;
use cairn_rpc::socket::Dialer;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::{RwLock, Tasks};
use cairn_types::id::NodeId;

use crate::roles::registration;

/// Addresses of the metadata nodes, as registered in the root group or discovered through `cluster.members`.
/// Clones share them.
pub(super) type Addresses = Arc<RwLock<HashMap<NodeId, String>>>;

/// Connects to a node at its registered or discovered address, or else at its address in the group's
/// membership.
pub(super) fn dial(addresses: &Addresses, dialer: &Dialer) -> Dial {
    let addresses = addresses.clone();
    let dialer = dialer.clone();
    Arc::new(move |node, listed| {
        let address = addresses.read().get(&node).cloned();
        dialer.connect_node(Role::Meta, node, address.as_deref().unwrap_or(listed))
    })
}

/// Starts updating the addresses from the topology.
pub(super) fn follow_topology(addresses: &Addresses, topology: &TopologyCache, tasks: &Tasks) {
    let addresses = addresses.clone();
    let topology = topology.clone();
    tasks.spawn_essential("follow addresses", async move {
        let last_epoch = None;
        let interval = Interval::Beat(registration::TOPOLOGY_CHECK_INTERVAL);
        let job = Job::new("follow addresses", interval, NoGroups, DiskNeed::None).at_once();
        let state = (addresses, topology, last_epoch);
        job.repeat(state, |(addresses, topology, last_epoch), _| {
            Box::pin(async move {
                let layout = topology.current();
                let epoch = layout.topology().epoch;
                // An unchanged topology must not overwrite addresses that were rediscovered since.
                if last_epoch.replace(epoch) != Some(epoch) {
                    let nodes = layout.topology().meta_nodes.iter();
                    *addresses.write() =
                        nodes.map(|node| (node.id, node.address.clone())).collect();
                }
                Ok(Outcome::Done)
            })
        })
        .await;
    });
}
