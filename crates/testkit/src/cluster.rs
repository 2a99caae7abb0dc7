//! Creation of a cluster in the test's process, and its clients.
//!
//! A fixture takes as many of these steps as its subject needs:
//!
//! 1. [`start`] serves a metadata node and creates the cluster. For a node with faults, or for other options, pass the
//!    channel from [`serve`](crate::metadata_service::serve) to [`ClusterSetup::create`].
//! 2. [`add_write_group`] makes registered disks ready for writes. `storage_node` has real disks in memory.
//! 3. [`shard_client`] connects to the storage nodes.
//! 4. [`create_bucket`] creates a bucket.
//!
//! All functions panic if the cluster refuses a step.

use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::{Buckets, MetaClient, Peers, ShardClient, TopologyCache};
use cairn_rpc::channel::Channel;
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_rpc::socket::Dialer;
use cairn_runtime::{Metrics, SharedClock, Tasks};
use cairn_types::cluster::{MetaNode, Profile};
use cairn_types::id::{ClusterId, DiskId, NodeId};
use cairn_types::name::BucketName;
use cairn_types::namespace::RootMutation;
use cairn_types::namespace::root::BucketEntry;

use crate::catalog_node::CatalogNode;
use crate::metadata_service::serve;
use crate::topology::{CLUSTER, NODE, POOL, pool_creation};

/// Options of a new cluster with one metadata node, and of its client.
#[derive(Debug, Clone)]
pub struct ClusterSetup {
    /// Default: [`CLUSTER`], which the storage nodes and shard clients of this crate require.
    pub id: ClusterId,
    /// Default: 1.
    pub data_group_count: u16,
    /// Metadata nodes that the topology lists. Default: none.
    pub members: Vec<MetaNode>,
    /// Timeout of each request, on the client's clock. Default: 30 seconds.
    pub request_timeout: Duration,
}

impl Default for ClusterSetup {
    fn default() -> Self {
        Self {
            id: CLUSTER,
            data_group_count: 1,
            members: Vec::new(),
            request_timeout: Duration::from_secs(30),
        }
    }
}

impl ClusterSetup {
    /// Creates the cluster on the empty metadata node behind `channel`, and returns a gateway's client for it.
    pub async fn create(self, channel: Channel, clock: SharedClock) -> MetaClient {
        let caller = CallerIdentity::new(self.id, NODE, Role::Gateway);
        let meta = MetaClient::new(caller, vec![(NODE, channel)], clock, self.request_timeout);
        let genesis = RootMutation::Genesis {
            cluster: self.id,
            data_group_count: self.data_group_count,
            region: "us-east-1".to_owned(),
            members: self.members,
        };
        commit(&meta, genesis).await;
        meta
    }
}

/// Serves a [`CatalogNode`] until `tasks` is stopped, creates the default cluster on it, and returns its client. Node
/// and client share `clock`.
pub async fn start(clock: SharedClock, tasks: &Tasks) -> MetaClient {
    let channel = serve(CatalogNode::new(Arc::clone(&clock)), tasks);
    ClusterSetup::default().create(channel, clock).await
}

/// Returns the identity of a gateway of the default cluster.
pub fn gateway() -> CallerIdentity {
    CallerIdentity::new(CLUSTER, NODE, Role::Gateway)
}

/// Adds a placement group of registered disks to [`POOL`]. If that pool does not exist, it is first created with
/// `profile` and `cell_len`, and becomes the write pool.
///
/// Returns the new topology. Nothing refreshes it in the background.
pub async fn add_write_group(
    meta: &MetaClient,
    profile: Profile,
    cell_len: u32,
    members: &[DiskId],
) -> TopologyCache {
    if load_topology(meta).await.current().pool(POOL).is_none() {
        commit(meta, pool_creation(POOL, profile, cell_len)).await;
        commit(meta, RootMutation::SetWritePool { pool: POOL }).await;
    }
    let topology_epoch = load_topology(meta).await.current().topology().epoch;
    let groups = RootMutation::CreatePlacementGroups {
        pool: POOL,
        topology_epoch,
        members: vec![members.to_vec()],
    };
    commit(meta, groups).await;
    load_topology(meta).await
}

/// Creates a gateway's client for the storage nodes behind `channels`. Calls to other nodes fail, because the nodes of
/// [`registration`](crate::topology::registration) have no address.
pub fn shard_client(
    topology: &TopologyCache,
    channels: impl IntoIterator<Item = (NodeId, Channel)>,
    clock: SharedClock,
    metrics: &Metrics,
) -> ShardClient {
    let peers = Peers::new(gateway(), Dialer::new(metrics), channels);
    ShardClient::new(peers, topology.clone(), clock)
}

/// Creates a bucket with default settings. Its owner has the id `owner`, and no account.
pub async fn create_bucket(buckets: &Buckets, name: &str) -> Arc<BucketEntry> {
    let name = BucketName::parse(name).expect("the test uses a valid name");
    let created = buckets.create(&name, "owner").await;
    created.expect("the name is free")
}

pub(crate) async fn commit(meta: &MetaClient, mutation: RootMutation) {
    let reply = meta.mutate_root(mutation).await;
    reply.expect("the root group accepts each step of the setup");
}

async fn load_topology(meta: &MetaClient) -> TopologyCache {
    let loaded = TopologyCache::load(meta.clone()).await;
    loaded.expect("the cluster exists")
}
