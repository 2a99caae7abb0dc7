//! Server for tests: a real metadata node, three disks in memory, and an engine.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_access_admin::grants::{Grants, RuleSource, Rules};
use cairn_admin_api::ChangeError;
use cairn_admin_api::status::FullBackup;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_cluster_client::{Buckets, MetaClient, ShardClient, TopologyCache};
use cairn_crypto::KeyRing;
use cairn_engine::{
    Config, DeclaredChecksums, Dependencies, Engine, ObjectMetadata, Source, StageOptions, Target,
};
use cairn_identity::{IdentityConfig, IdentityService, Limits};
use cairn_keys::{Keys, KeysConfig};
use cairn_meta::{Meta, MetaConfig};
use cairn_policy::context::Context;
use cairn_policy::{Action, CanonicalId, Credential, Identity, SecretKey};
use cairn_rpc::in_process::{Services, in_process};
use cairn_runtime::{CpuPool, Metrics, SystemClock, Tasks, millis};
use cairn_storage::Storage;
use cairn_testkit::cluster::{create_bucket, gateway};
use cairn_testkit::storage_node::StorageSetup;
use cairn_testkit::topology::CLUSTER;
use cairn_types::cluster::Profile;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::WriteCondition;
use futures::future::BoxFuture;

use crate::histories::{PlaceSettings, SharedPlaces};
use crate::places::Location;
use crate::points::SourceStore;
use crate::schedule::{
    LocalMetadata, LocalNode, Retention, Schedule, ScheduleParts, ScheduleSettings,
};
use crate::service::BackupService;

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

struct NoGateway;

impl TestServer {
    /// Starts a server with new disks. The metadata in the subdirectory `meta` is created unless it exists.
    pub(crate) async fn start(directory: &Path) -> Self {
        let tasks = Tasks::new();
        let metrics = Metrics::new();
        let clock = SystemClock::shared();
        let node = start_node(directory.join("meta"), &tasks, &metrics).await;
        let paths = ["a", "b", "c"].map(|name| directory.join(name));
        let storage_node = StorageSetup::new(paths).start(&tasks, &metrics);

        let (connection, incoming) = in_process();
        let (metadata_service, _) = node.meta.services();
        let services = Services::new(&metrics).add_service(metadata_service);
        tasks.spawn("metadata", services.serve(incoming));
        let nodes = vec![(node.meta.node(), connection.channel())];
        let meta = MetaClient::new(gateway(), nodes, Arc::clone(&clock), TIMEOUT);
        let profile = Profile::new(2, 1).unwrap();
        let (topology, shards) = storage_node.join(&meta, profile, 64 << 10).await;
        let parts = Dependencies {
            buckets: Buckets::new(meta.clone()),
            shards: shards.clone(),
            topology: topology.clone(),
            cpu: CpuPool::new(1).unwrap(),
            clock,
            tasks: tasks.clone(),
            metrics,
        };
        Self {
            meta,
            topology,
            shards,
            engine: Engine::new(parts, Config::default()),
            backup: BackupService::new("/place"),
            node,
            storage: storage_node.storage,
            tasks,
        }
    }

    /// Creates a bucket with one object.
    pub(crate) async fn put(&self, bucket: &str, content: Vec<u8>) -> Target {
        let target = Target {
            bucket: create_bucket(self.engine.buckets(), bucket).await,
            key: ObjectKey::parse("key").unwrap(),
        };
        let len = content.len() as u64;
        let options = StageOptions::default();
        let source = Body(Some(content.into()));
        let staged = Box::pin(self.engine.stage(&target, len, source, &options)).await;
        let mut body = staged.unwrap();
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
        let range = 0..version.len;
        let download = self.engine.get(&target.bucket, &version, range, None).await;
        let mut download = download.unwrap();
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
            retention: Retention {
                all_ms: millis(LONG_INTERVAL),
                ..Retention::default()
            },
            capacity_bytes: None,
            verify_period: LONG_INTERVAL,
        };
        let node = self.node.clone();
        let parts = ScheduleParts {
            origin: SourceStore {
                engine: self.engine.clone(),
                meta: self.meta.clone(),
                topology: self.topology.clone(),
            },
            local: LocalMetadata::Server(Box::new(move || vec![node.clone()])),
            keys: keys.clone(),
            key_guard: cairn_master_key::KeyGuard::default(),
            identities: self.identities(),
            grants: Grants::new(self.identities(), Arc::new(NoGateway)),
            tiers: [].into(),
            may_delete: Arc::new(|| Box::pin(async { true })),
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

impl RuleSource for NoGateway {
    fn rules<'a>(
        &'a self,
        _: &'a BucketWithSettings,
        _: Option<&'a ObjectKey>,
    ) -> BoxFuture<'a, Result<Box<dyn Rules>, ChangeError>> {
        unreachable!("only a restore of files decides requests")
    }

    fn usual_conditions(&self, _: Action, _: bool) -> Result<Context, ChangeError> {
        unreachable!("only a restore of files decides requests")
    }
}
