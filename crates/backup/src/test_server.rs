//! Server for tests: a real metadata node, three disks in memory, and an engine.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_admin_api::status::FullBackup;
use cairn_client::{Buckets, MetaClient, Peers, ShardClient, TopologyCache};
use cairn_crypto::KeyRing;
use cairn_engine::{
    Config, DeclaredChecksums, Dependencies, Engine, ObjectMetadata, Source, StageOptions, Target,
};
use cairn_identity::{IdentityConfig, IdentityService, Limits};
use cairn_keys::{Keys, KeysConfig};
use cairn_meta::{Meta, MetaConfig};
use cairn_policy::{CanonicalId, Credential, Identity, SecretKey};
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_rpc::in_process::{Services, in_process};
use cairn_rpc::socket::Dialer;
use cairn_runtime::{CpuPool, Metrics, SystemClock, Tasks};
use cairn_storage::memory::Memory;
use cairn_storage::{Storage, StorageConfig};
use cairn_types::cluster::{self, Disk, Profile, StorageNode};
use cairn_types::id::{ClusterId, NodeId, PoolId};
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::RootMutation;
use cairn_types::namespace::data::WriteCondition;

use crate::histories::{BackupContents, PlaceSettings, SharedPlaces};
use crate::places::Location;
use crate::points::Origin;
use crate::schedule::{LocalMetadata, LocalNode, Schedule, ScheduleParts, ScheduleSettings};
use crate::service::BackupService;

const CLUSTER: ClusterId = ClusterId::new(77);
const STORAGE_NODE: NodeId = NodeId::new(1);
const POOL: PoolId = PoolId::new(1);

/// Period that does not end within a test.
const LONG_INTERVAL: Duration = Duration::from_hours(1);

/// Timeout for a request, and for the status to meet a condition.
const TIMEOUT: Duration = Duration::from_mins(1);

pub(crate) struct TestServer {
    pub(crate) meta: MetaClient,
    pub(crate) topology: TopologyCache,
    pub(crate) shards: ShardClient,
    pub(crate) engine: Engine,
    backup: Arc<BackupService>,
    node: LocalNode,
    storage: Storage,
    tasks: Tasks,
}

struct Body(Option<Bytes>);

impl TestServer {
    /// Starts a server with new disks. The metadata in the subdirectory `meta` is created unless it exists.
    pub(crate) async fn start(directory: &Path) -> Self {
        let tasks = Tasks::new();
        let metrics = Metrics::new();
        let clock = SystemClock::shared();
        let node = start_node(directory.join("meta"), &tasks, &metrics).await;
        let mut config =
            StorageConfig::new(["a", "b", "c"].map(|name| directory.join(name)).into());
        config.memory = Some(Memory::new(None));
        let storage = Storage::open(
            &config,
            STORAGE_NODE,
            CLUSTER,
            Arc::clone(&clock),
            &tasks,
            &metrics,
        )
        .unwrap();

        let (connection, incoming) = in_process();
        let (metadata_service, _) = node.meta.services();
        let services = Services::new(&metrics)
            .add_service(metadata_service)
            .add_service(storage.service());
        tasks.spawn("serve", services.serve(incoming));
        let caller = CallerIdentity::new(CLUSTER, STORAGE_NODE, Role::Gateway);
        let nodes = vec![(node.meta.node(), connection.channel())];
        let meta = MetaClient::new(caller.clone(), nodes, Arc::clone(&clock), TIMEOUT);
        let topology = add_disks(&meta, &storage).await;
        let peers = Peers::new(
            caller,
            Dialer::new(&metrics),
            [(STORAGE_NODE, connection.channel())],
        );
        let parts = Dependencies {
            buckets: Buckets::new(meta.clone()),
            shards: ShardClient::new(peers, topology.clone(), Arc::clone(&clock)),
            topology: topology.clone(),
            cpu: CpuPool::new(1).unwrap(),
            clock,
            tasks: tasks.clone(),
            metrics,
        };
        Self {
            meta,
            topology,
            shards: parts.shards.clone(),
            engine: Engine::new(parts, Config::default()),
            backup: BackupService::new("/place"),
            node,
            storage,
            tasks,
        }
    }

    /// Creates a bucket with one object.
    pub(crate) async fn put(&self, bucket: &str, content: Vec<u8>) -> Target {
        let name = BucketName::parse(bucket).unwrap();
        let target = Target {
            bucket: self.engine.buckets().create(&name, "owner").await.unwrap(),
            key: ObjectKey::parse("key").unwrap(),
        };
        let len = content.len() as u64;
        let options = StageOptions::default();
        let staging = self
            .engine
            .stage(&target, len, Body(Some(content.into())), &options);
        let mut body = Box::pin(staging).await.unwrap();
        let metadata = ObjectMetadata::default();
        Box::pin(
            self.engine
                .commit(&target, &mut body, &metadata, &WriteCondition::Always),
        )
        .await
        .unwrap();
        target
    }

    pub(crate) async fn get(&self, target: &Target) -> Vec<u8> {
        let found = self
            .engine
            .objects()
            .get(&target.bucket, &target.key, None)
            .await;
        let version = found.unwrap().value;
        let opening = self
            .engine
            .get(&target.bucket, &version, 0..version.len, None);
        let mut download = opening.await.unwrap();
        let mut content = Vec::new();
        while let Some(bytes) = download.next().await.unwrap() {
            content.extend_from_slice(&bytes);
        }
        content
    }

    /// Returns the places of a process whose destination is the directory `place`.
    pub(crate) fn places(&self, place: &Path) -> SharedPlaces {
        let places = SharedPlaces::new(PlaceSettings {
            server_name: "server".to_owned(),
            state_directory: None,
            backup: Some(Location::Directory(place.to_owned())),
            backup_contents: BackupContents::Everything,
            tiers: [].into(),
        });
        places.connect(&self.meta, &self.topology);
        places
    }

    /// Starts the backup of everything into the directory `place`.
    pub(crate) fn start_schedule(&self, place: &Path, keys: &KeyRing) {
        let places = self.places(place);
        let settings = ScheduleSettings {
            interval: LONG_INTERVAL,
            retention: LONG_INTERVAL,
            verify_period: LONG_INTERVAL,
            is_named_by_url: false,
        };
        let node = self.node.clone();
        let parts = ScheduleParts {
            origin: Origin {
                engine: self.engine.clone(),
                meta: self.meta.clone(),
                topology: self.topology.clone(),
            },
            local: LocalMetadata::Server(Box::new(move || vec![node.clone()])),
            keys: keys.clone(),
            identities: self.identities(),
            shards: self.shards.clone(),
            metrics: Metrics::new(),
            tasks: self.tasks.clone(),
        };
        self.backup.start(&places, settings, parts);
    }

    fn identities(&self) -> IdentityService {
        let keys = Keys::new(
            self.meta.clone(),
            None,
            KeysConfig::default(),
            &Metrics::new(),
        );
        let config = IdentityConfig {
            root_key: "root".to_owned(),
            root: Credential {
                secret: SecretKey::new("secret"),
                identity: Arc::new(Identity::root(CanonicalId::of_root(CLUSTER))),
            },
            further_root_keys: Vec::new(),
            is_ceph: false,
            limits: Limits::default(),
            configured_providers: Vec::new(),
        };
        IdentityService::new(self.meta.clone(), keys, config)
    }

    pub(crate) fn schedule(&self) -> Arc<Schedule> {
        self.backup.schedule().unwrap()
    }

    /// Returns the state of the backup as soon as it meets a condition.
    pub(crate) async fn backup_when(&self, holds: impl Fn(&FullBackup) -> bool) -> FullBackup {
        let deadline = self.meta.clock().monotonic() + TIMEOUT;
        loop {
            let state = self.schedule().site.state();
            if holds(&state) {
                return state;
            }
            let is_in_time = self.meta.clock().monotonic() < deadline;
            assert!(is_in_time, "timed out at {state:?}");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    pub(crate) async fn stop(self) {
        self.node.meta.close().await;
        self.tasks.stop();
        self.storage.close().await;
    }
}

async fn start_node(directory: PathBuf, tasks: &Tasks, metrics: &Metrics) -> LocalNode {
    let config = MetaConfig {
        data_groups: 1,
        ..MetaConfig::new(&directory)
    };
    let meta = Meta::open(config, SystemClock::shared(), tasks, metrics)
        .await
        .unwrap();
    let members = [(meta.node(), String::new())].into();
    meta.genesis(CLUSTER, "eu".to_owned(), members)
        .await
        .unwrap();
    LocalNode {
        meta: Arc::new(meta),
        directory,
    }
}

impl Source for Body {
    type Error = Infallible;

    async fn next(&mut self) -> Result<Option<Bytes>, Infallible> {
        Ok(self.0.take())
    }

    fn declared(&self) -> DeclaredChecksums {
        DeclaredChecksums::default()
    }
}

/// Registers the disks, and makes them a placement group of the write pool.
async fn add_disks(meta: &MetaClient, storage: &Storage) -> TopologyCache {
    let ids: Vec<_> = storage.disks().iter().map(|disk| disk.id).collect();
    let disks = ids.iter().map(|id| Disk {
        id: *id,
        node: STORAGE_NODE,
        capacity_bytes: 1 << 30,
        class: String::new(),
        site: None,
    });
    let registration = RootMutation::RegisterStorage {
        node: StorageNode {
            id: STORAGE_NODE,
            name: "storage".to_owned(),
            address: String::new(),
            admin_address: String::new(),
            incarnation: 0,
            location: cluster::Location::default(),
        },
        disks: disks.collect(),
    };
    meta.mutate_root(registration).await.unwrap();
    let topology = TopologyCache::load(meta.clone()).await.unwrap();
    if topology.current().pool(POOL).is_none() {
        let creation = RootMutation::CreatePool {
            id: POOL,
            name: "default".to_owned(),
            profile: Profile::new(2, 1).unwrap(),
            cell_len: 64 << 10,
            is_fallback: false,
            disk_class: None,
        };
        meta.mutate_root(creation).await.unwrap();
        meta.mutate_root(RootMutation::SetWritePool { pool: POOL })
            .await
            .unwrap();
    }
    let layout = topology.refresh().await.unwrap();
    let groups = RootMutation::CreatePlacementGroups {
        pool: POOL,
        topology_epoch: layout.topology().epoch,
        members: vec![ids],
    };
    meta.mutate_root(groups).await.unwrap();
    topology.refresh().await.unwrap();
    topology
}
