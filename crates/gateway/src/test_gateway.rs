//! A gateway for unit tests, whose metadata nodes are unreachable.

use std::collections::BTreeMap;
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
use cairn_s3::dialect::Dialect;
use cairn_types::cluster::Topology;
use cairn_types::id::{ClusterId, Epoch, NodeId, PoolId};
use cairn_types::mode::Mode;

use crate::{ActiveStorageConfig, Gateway, GatewayConfig, Identities, Services, Signatures};

const CLUSTER: ClusterId = ClusterId::new(1);
const NODE: NodeId = NodeId::new(1);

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
        dialect: Dialect::Aws,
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
        mode: Mode::Cluster,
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
