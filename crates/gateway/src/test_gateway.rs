//! Gateways for unit tests: one whose metadata nodes are unreachable, and one with a store in memory.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::{Buckets, MetaClient, ShardClient, TopologyCache};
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
use cairn_rpc::in_process::in_process;
use cairn_runtime::{CpuPool, Metrics, SharedClock, Tasks};
use cairn_s3::code::Code;
use cairn_s3::compatibility::Compatibility;
use cairn_s3::dialect::Dialect;
use cairn_testkit::catalog_node::CatalogNode;
use cairn_testkit::cluster::{ClusterSetup, gateway, shard_client};
use cairn_testkit::metadata_service::serve;
use cairn_testkit::storage_node::StorageSetup;
use cairn_testkit::topology::{NODE, empty_topology};
use cairn_types::cluster::Profile;

use crate::{ActiveStorageConfig, Gateway, GatewayConfig, Identities, Services, Signatures};

/// Creates a gateway. Its metadata calls fail at once. Must be called within a Tokio runtime.
pub(crate) fn without_metadata(clock: &SharedClock) -> Gateway {
    let metrics = Metrics::new();
    let (metadata_node, _) = in_process();
    let meta = MetaClient::new(
        gateway(),
        vec![(NODE, metadata_node.channel())],
        Arc::clone(clock),
        Duration::ZERO,
    );
    let topology = TopologyCache::fixed(empty_topology());
    let shards = shard_client(&topology, [], Arc::clone(clock), &metrics);
    assemble(meta, topology, shards, clock, metrics)
}

/// Creates a gateway with the real catalog, and with one disk in memory that is named
/// after `directory`.
pub(crate) async fn with_store(clock: &SharedClock, directory: &Path) -> Gateway {
    let metrics = Metrics::new();
    let tasks = Tasks::new();
    let metadata_node = CatalogNode::new(Arc::clone(clock));
    let setup = ClusterSetup {
        // A step of a manual clock must not end the calls in flight.
        request_timeout: Duration::from_hours(24),
        ..ClusterSetup::default()
    };
    let channel = serve(metadata_node, &tasks);
    let meta = setup.create(channel, Arc::clone(clock)).await;
    let storage_node = StorageSetup::new([directory.to_owned()]).start(&tasks, &Metrics::new());
    let profile = Profile::new(1, 0).unwrap();
    let (topology, shards) = storage_node.join(&meta, profile, 1 << 20).await;
    assemble(meta, topology, shards, clock, metrics)
}

/// Creates a gateway whose CPU pool has one thread.
fn assemble(
    meta: MetaClient,
    topology: TopologyCache,
    shards: ShardClient,
    clock: &SharedClock,
    metrics: Metrics,
) -> Gateway {
    let parts = Dependencies {
        buckets: Buckets::new(meta.clone()),
        shards,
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
        lists_usable_buckets: true,
        counts_all_usage: false,
        allows_customer_keys_without_tls: false,
        is_well_known_pair: |_, _| false,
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
