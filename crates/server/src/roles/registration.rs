//! Registers a metadata node, and keeps a node from starting if another process has the same identity.

use std::time::Duration;

use anyhow::{Result, bail};
use cairn_cluster_client::{MetaClient, Peers, TopologyCache};
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_rpc::socket::Dialer;
use cairn_startup::nodes::registration::{after_late_run, load_topology, register};
use cairn_types::cluster::{MetaNode, StorageNode};
use cairn_types::id::{ClusterId, NodeId};
use cairn_types::namespace::RootMutation;

use super::discovery;

/// Interval at which roles check the topology for changes that concern them.
pub(super) const TOPOLOGY_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Timeout for the response of a node that has the same id or name as this one.
const RIVAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Registers a metadata node. Waits indefinitely for the root group.
///
/// # Errors
/// When another process runs with the same node id or name, or when the cluster rejects the node, for example
/// because it was removed.
pub(super) async fn register_meta(
    client: &MetaClient,
    dialer: &Dialer,
    mut node: MetaNode,
) -> Result<()> {
    let layout = load_topology(client).await.current();
    let known = layout.topology().meta_nodes.iter();
    let known = known.filter(|known| known.id == node.id || known.name == node.name);
    node.incarnation = next_incarnation(known.map(|known| known.incarnation), node.incarnation);
    for other in &layout.topology().meta_nodes {
        let is_rival = other.id == node.id || other.name == node.name;
        if !is_rival || other.address == node.address {
            continue;
        }
        let Ok(channel) = dialer.connect_named(Role::Meta, &other.name, &other.address) else {
            continue;
        };
        let identity = discovery::identify(channel).await;
        if identity.is_ok_and(|identity| identity.node == other.id) {
            bail!(identity_in_use(
                other.id == node.id,
                other.id,
                &other.name,
                &other.address
            ));
        }
    }
    loop {
        let registration = RootMutation::RegisterMeta { node: node.clone() };
        let Err(error) = register(client, registration).await else {
            return Ok(());
        };
        let layout = load_topology(client).await.current();
        let known = layout.topology().meta_nodes.iter();
        let own = known.filter(|known| known.name == node.name && known.address == node.address);
        node.incarnation =
            after_late_run(own.map(|own| own.incarnation), node.incarnation).ok_or(error)?;
    }
}

/// Checks that no other process runs with this storage node's id or name.
///
/// # Errors
/// When another process with the same id or name runs.
pub(super) async fn check_storage(
    topology: &TopologyCache,
    cluster: ClusterId,
    dialer: &Dialer,
    node: &StorageNode,
) -> Result<()> {
    // Storage nodes do not serve each other. Without TLS, this process therefore identifies itself as a gateway.
    let role = if dialer.has_tls() {
        Role::Storage
    } else {
        Role::Gateway
    };
    let caller = CallerIdentity::new(cluster, node.id, role);
    for other in &topology.current().topology().nodes {
        let is_rival = other.id == node.id || other.name == node.name;
        if is_rival && other.address != node.address && is_running(other, &caller, dialer).await {
            bail!(identity_in_use(
                other.id == node.id,
                other.id,
                &other.name,
                &other.address
            ));
        }
    }
    Ok(())
}

/// Whether a storage node responds at its address. A node with another id does not count.
async fn is_running(node: &StorageNode, caller: &CallerIdentity, dialer: &Dialer) -> bool {
    let peers = Peers::new(caller.clone(), dialer.clone(), []);
    let responds = tokio::time::timeout(RIVAL_TIMEOUT, peers.responds(node)).await;
    responds.unwrap_or(false)
}

/// Returns the incarnation number for a new run of a node. This is the start time `started`, raised if
/// necessary to exceed all `known` incarnations, because the clock may have gone back.
pub(super) fn next_incarnation(known: impl Iterator<Item = u64>, started: u64) -> u64 {
    known
        .map(|known| known.saturating_add(1))
        .fold(started, u64::max)
}

/// Describes a conflict with another running process.
fn identity_in_use(is_same: bool, id: NodeId, name: &str, address: &str) -> String {
    if is_same {
        format!(
            "node {id} is running at {address}: is this directory a copy of that node's directory? Start only one of them"
        )
    } else {
        format!("a node named {name} is running at {address}: choose another node.name")
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use cairn_rpc::identity::{CallerCheck, STORAGE_CALLERS};
    use cairn_rpc::socket::listen;
    use cairn_runtime::{Metrics, SystemClock, Tasks};
    use cairn_storage::{Storage, StorageConfig};
    use cairn_types::cluster::{Location, Topology};
    use cairn_types::id::{Epoch, PoolId};
    use tonic::service::interceptor::InterceptedService;

    use super::*;

    const CLUSTER: ClusterId = ClusterId::new(1);

    #[test]
    fn incarnation_exceeds_all_earlier_ones_whatever_the_clock() {
        assert_eq!(next_incarnation([].into_iter(), 7), 7);
        assert_eq!(next_incarnation([3, 5].into_iter(), 7), 7);
        assert_eq!(next_incarnation([3, 7].into_iter(), 7), 8);
        assert_eq!(next_incarnation([9, 3].into_iter(), 7), 10);
    }

    fn row(id: u64, name: &str, address: &str) -> StorageNode {
        StorageNode {
            id: NodeId::new(id),
            name: name.to_owned(),
            address: address.to_owned(),
            admin_address: String::new(),
            incarnation: 1,
            location: Location::default(),
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn storage_node_that_runs_elsewhere_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let clock = SystemClock::shared();
        let metrics = Metrics::new();
        let tasks = Tasks::new();
        let config = StorageConfig::new(vec![directory.path().join("disk")]);
        let opening = {
            let clock = Arc::clone(&clock);
            let metrics = metrics.clone();
            let tasks = tasks.clone();
            move || Storage::open(&config, NodeId::new(1), CLUSTER, clock, &tasks, &metrics)
        };
        let storage = tokio::task::spawn_blocking(opening).await.unwrap().unwrap();
        let (address, incoming) = listen("127.0.0.1:0", &metrics).await.unwrap();
        let check = CallerCheck::new(CLUSTER, NodeId::new(1), STORAGE_CALLERS);
        let service = InterceptedService::new(storage.service(), check);
        let router = cairn_rpc::server::builder(&metrics).add_service(service);
        cairn_startup::system::sockets::spawn_service(
            "storage service",
            &tasks,
            router.serve_with_incoming(incoming),
        );

        let running = row(1, "storage-1", &address.to_string());
        let topology = TopologyCache::fixed(Topology {
            cluster: CLUSTER,
            epoch: Epoch::new(1),
            data_groups: Vec::new(),
            nodes: vec![running.clone()],
            disks: Vec::new(),
            pools: Vec::new(),
            placement_groups: Vec::new(),
            meta_nodes: Vec::new(),
            write_pool: PoolId::new(0),
            storage_classes: std::collections::BTreeMap::new(),
            maintenance: cairn_types::cluster::Maintenance::default(),
        });
        let dialer = Dialer::new(&metrics);
        let start = |node: StorageNode| {
            let topology = &topology;
            let dialer = &dialer;
            async move { check_storage(topology, CLUSTER, dialer, &node).await }
        };
        let elsewhere = "127.0.0.1:1";
        let copy = start(row(1, "storage-2", elsewhere)).await.unwrap_err();
        assert!(copy.to_string().contains("a copy of that node"), "{copy}");
        let namesake = start(row(2, "storage-1", elsewhere)).await.unwrap_err();
        assert!(
            namesake.to_string().contains("another node.name"),
            "{namesake}"
        );
        start(row(2, "storage-2", elsewhere)).await.unwrap();
        // A registered node with the same address is taken to be an earlier run of this node, not a conflict.
        start(running).await.unwrap();

        assert!(tasks.stop_and_join(Duration::from_secs(10)).await);
        storage.close().await;
        start(row(1, "storage-1", elsewhere)).await.unwrap();
    }
}
