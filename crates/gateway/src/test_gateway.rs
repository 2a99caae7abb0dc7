//! Gateways for unit tests: one whose metadata nodes are unreachable, and one with a store in memory.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cairn_client::{Buckets, MetaClient, Peers, ShardClient, TopologyCache};
use cairn_engine::{Config, Dependencies, Engine};
use cairn_events::{Notifier, NotifierConfig};
use cairn_federation::{Federation, FederationConfig};
use cairn_identity::{IdentityConfig, IdentityService, Limits};
use cairn_identity_api::IdentityApi;
use cairn_identity_api::sts::Sts;
use cairn_keys::{Keys, KeysConfig};
use cairn_lifecycle::Day;
use cairn_policy::{CanonicalId, Credential, Identity, SecretKey};
use cairn_replication::Remotes;
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_rpc::in_process::in_process;
use cairn_rpc::socket::Dialer;
use cairn_runtime::{CpuPool, Metrics, SharedClock, Tasks};
use cairn_s3::code::Code;
use cairn_s3::compatibility::Compatibility;
use cairn_s3::dialect::Dialect;
use cairn_testkit::catalog_node::{self, CLUSTER, CatalogNode, NODE};
use cairn_testkit::storage_node;
use cairn_types::cluster::{Disk, Location, Profile, StorageNode, Topology};
use cairn_types::id::{DiskId, Epoch, PoolId};
use cairn_types::namespace::RootMutation;

use crate::{ActiveStorageConfig, Gateway, GatewayConfig, Identities, Services, Signatures};

/// Creates a gateway. Its metadata calls fail at once. Must be called within a Tokio runtime.
pub(crate) fn without_metadata(clock: &SharedClock) -> Gateway {
    let metrics = Metrics::new();
    let caller = CallerIdentity::new(CLUSTER, NODE, Role::Gateway);
    let (metadata_node, _) = in_process();
    let meta = MetaClient::new(
        caller.clone(),
        vec![(NODE, metadata_node.channel())],
        Arc::clone(clock),
        Duration::ZERO,
    );
    let topology = TopologyCache::fixed(Topology {
        cluster: CLUSTER,
        epoch: Epoch::new(1),
        data_groups: Vec::new(),
        nodes: Vec::new(),
        disks: Vec::new(),
        pools: Vec::new(),
        placement_groups: Vec::new(),
        meta_nodes: Vec::new(),
        write_pool: PoolId::new(0),
        maintenance: cairn_types::cluster::Maintenance::default(),
        storage_classes: BTreeMap::new(),
    });
    let peers = Peers::new(caller, Dialer::new(&metrics), []);
    assemble(meta, topology, peers, clock, metrics)
}

/// Creates a gateway with the real catalog in the metadata format `format`, and with one disk in memory that is named
/// after `directory`.
pub(crate) async fn with_store(clock: &SharedClock, format: u32, directory: &Path) -> Gateway {
    let metrics = Metrics::new();
    let tasks = Tasks::new();
    let caller = catalog_node::gateway();
    let metadata_node = CatalogNode::new(Arc::clone(clock)).with_apply_version(format);
    // A step of a manual clock must not end the calls in flight.
    let timeout = Duration::from_hours(24);
    let nodes = vec![(NODE, metadata_node.serve(&tasks))];
    let meta = MetaClient::new(caller.clone(), nodes, Arc::clone(clock), timeout);
    meta.mutate_root(catalog_node::genesis()).await.unwrap();
    let (disk, channel) = storage_node::serve(directory, &tasks);
    let topology = add_disk(&meta, disk).await;
    let channels = [(NODE, channel)];
    let peers = Peers::new(caller, Dialer::new(&metrics), channels);
    assemble(meta, topology, peers, clock, metrics)
}

/// Registers a disk, and makes it the write pool.
async fn add_disk(meta: &MetaClient, id: DiskId) -> TopologyCache {
    let pool = PoolId::new(1);
    let registration = RootMutation::RegisterStorage {
        node: StorageNode {
            id: NODE,
            name: "storage".to_owned(),
            address: String::new(),
            admin_address: String::new(),
            incarnation: 0,
            location: Location::default(),
        },
        disks: vec![Disk {
            id,
            node: NODE,
            capacity_bytes: 1 << 30,
            class: String::new(),
            site: None,
        }],
    };
    let creation = RootMutation::CreatePool {
        id: pool,
        name: "default".to_owned(),
        profile: Profile::new(1, 0).unwrap(),
        cell_len: 1 << 20,
        is_fallback: false,
        disk_class: None,
    };
    for mutation in [registration, creation, RootMutation::SetWritePool { pool }] {
        meta.mutate_root(mutation).await.unwrap();
    }
    let topology = TopologyCache::load(meta.clone()).await.unwrap();
    let groups = RootMutation::CreatePlacementGroups {
        pool,
        topology_epoch: topology.current().topology().epoch,
        members: vec![vec![id]],
    };
    meta.mutate_root(groups).await.unwrap();
    topology.refresh().await.unwrap();
    topology
}

/// Creates a gateway whose CPU pool has one thread.
fn assemble(
    meta: MetaClient,
    topology: TopologyCache,
    peers: Peers,
    clock: &SharedClock,
    metrics: Metrics,
) -> Gateway {
    let parts = Dependencies {
        buckets: Buckets::new(meta.clone()),
        shards: ShardClient::new(peers, topology.clone(), Arc::clone(clock)),
        topology,
        cpu: CpuPool::new(1).unwrap(),
        clock: Arc::clone(clock),
        tasks: Tasks::new(),
        metrics: metrics.clone(),
    };
    let keys = Keys::new(meta.clone(), None, KeysConfig::default(), &metrics);
    let identities = identities(meta.clone(), keys.clone(), clock);
    let services = Services {
        notifier: Notifier::new(
            NotifierConfig::default(),
            meta,
            identities.service.clone(),
            metrics.clone(),
        ),
        remotes: Remotes::default(),
        identities,
        keys,
    };
    let config = GatewayConfig {
        websites: crate::Websites::default(),
        region: "us-east-1".to_owned(),
        domains: Vec::new(),
        block_public_access: false,
        root_lists_all_buckets: false,
        lists_usable_buckets: None,
        signatures: Signatures {
            accepts_version_two: false,
            expires_code: Code::AuthorizationQueryParametersError,
        },
        idle_timeout: Duration::from_secs(30),
        drain_delay: Duration::ZERO,
        lifecycle_day: Day::REAL,
        active_storage: ActiveStorageConfig::default(),
        console: Some(crate::ConsoleOrigins::default()),
        compatibility: Compatibility::default(),
        one_server: None,
    };
    let engine = Engine::new(parts, Config::default());
    Gateway::new(engine, services, config, Arc::clone(clock), metrics)
}

fn identities(meta: MetaClient, keys: Keys, clock: &SharedClock) -> Identities {
    let config = IdentityConfig {
        root_key: "root".to_owned(),
        root: Credential {
            secret: SecretKey::new("secret"),
            identity: Arc::new(Identity::root(CanonicalId::parse("root").unwrap())),
        },
        further_root_keys: Vec::new(),
        is_ceph: false,
        limits: Limits::default(),
        configured_providers: Vec::new(),
    };
    let service = IdentityService::new(meta, keys, config);
    let federation = Federation::new(FederationConfig::default(), Arc::clone(clock), Tasks::new());
    let sts = Sts::new(federation.unwrap(), Arc::clone(clock));
    let api = IdentityApi::new(service.clone(), sts, Dialect::Aws);
    Identities { service, api }
}
