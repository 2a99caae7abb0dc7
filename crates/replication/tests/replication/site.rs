//! Source bucket with Object Lock, and the tasks that replicate it. There are no disks: all objects are inline.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::{Buckets, MetaClient, Objects, TopologyCache};
use cairn_engine::Engine;
use cairn_feed::{Handler, Runner};
use cairn_keys::{Keys, KeysConfig};
use cairn_replication::{
    Actor, CompareRequest, CopyError, Dependencies, DestinationStatus, Remote, Remotes,
    Replication, ResyncOptions, Rules, Sender, SenderRights, Transfer,
};
use cairn_runtime::{CpuPool, Metrics, Tasks};
use cairn_s3::xml::replication::parse_replication;
use cairn_s3_client::Client;
use cairn_testkit::catalog_node::TimerClock;
use cairn_testkit::cluster::{self, shard_client};
use cairn_types::id::VersionId;
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::data::{
    DeleteTarget, Deleted, ListVersions, ListedVersion, WriteCondition,
};
use cairn_types::namespace::feed::ConsumerKind;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::{Content, NewObject, ObjectHeaders};
use cairn_types::settings::{
    Document, DocumentKind, InitialSettings, ObjectSettings, SettingChange,
};
use cairn_types::tag::Tags;
use cairn_types::version::NamedVersion;
use futures::future::BoxFuture;

use crate::peer::{Make, Peer, etag_of};

const OWNER: &str = "root";

/// Cluster with the remote `peer`.
pub(crate) struct Site {
    bucket: Arc<BucketEntry>,
    buckets: Buckets,
    objects: Objects,
    remotes: Remotes,
    replication: Replication,
}

/// Rights that allow every copy.
struct AllRights;

impl SenderRights for AllRights {
    fn revocation<'a>(&'a self, _: &'a Sender, _: Transfer<'a>) -> BoxFuture<'a, CopyError> {
        Box::pin(std::future::pending())
    }

    fn client(self: Arc<Self>, _: Sender) -> Client {
        unreachable!("no test has a destination in the same cluster")
    }

    fn authorize<'a>(
        &'a self,
        _: &'a Sender,
        _: Option<Transfer<'a>>,
    ) -> BoxFuture<'a, Result<(), CopyError>> {
        Box::pin(async { Ok(()) })
    }
}

impl Site {
    pub(crate) async fn with_peer(make: Make) -> (Self, Peer) {
        let tasks = Tasks::new();
        let metrics = Metrics::new();
        let meta = cluster::start(TimerClock::shared(), &tasks).await;
        let buckets = Buckets::new(meta.clone());
        let peer = Peer::new(make);
        let remote = Remote {
            client: peer.client(),
            owners: Vec::new(),
            sse_s3: None,
        };
        let remotes = Remotes::new([("peer".to_owned(), remote)].into());
        let replication = Replication::new(Dependencies {
            engine: engine_without_disks(&meta, &tasks, &metrics).await,
            keys: Keys::new(meta.clone(), None, KeysConfig::default(), &metrics),
            remotes: remotes.clone(),
            rights: Arc::new(AllRights),
            root_owner: OWNER.to_owned(),
            metrics,
        });
        let handler: Arc<dyn Handler> = Arc::new(replication.clone());
        let handlers = [(ConsumerKind::Replication, handler)].into();
        let is_quiet = Arc::new(|| false);
        cairn_feed::start(
            Runner {
                meta,
                handlers,
                is_quiet,
            },
            &tasks,
        );
        let locked = InitialSettings {
            is_lock_enabled: true,
            ..InitialSettings::default()
        };
        let name = BucketName::parse("bucket").unwrap();
        let site = Self {
            bucket: buckets.create_with(&name, OWNER, &locked).await.unwrap(),
            objects: Objects::new(buckets.clone()),
            buckets,
            remotes,
            replication,
        };
        (site, peer)
    }

    pub(crate) async fn change(&self, change: SettingChange) {
        let changed = self.buckets.change_settings(&self.bucket, &change).await;
        changed.unwrap();
    }

    /// Replaces the configuration, and returns its rules.
    pub(crate) async fn replicate(&self, rules: &[String]) -> Rules {
        let rules = rules.concat();
        let xml = format!("<ReplicationConfiguration><Role/>{rules}</ReplicationConfiguration>");
        let parsed = parse_replication(xml.as_bytes()).unwrap();
        let actor = Actor {
            is_role: false,
            delegation: String::new(),
            arn: OWNER.to_owned(),
        };
        let subscriptions = self
            .remotes
            .subscriptions(&self.bucket, true, true, &parsed, &actor);
        let change = SettingChange::Subscribed {
            kind: DocumentKind::Replication,
            document: Some(Document::new(xml.into()).unwrap()),
            subscriptions: subscriptions.await.unwrap(),
        };
        self.change(change).await;
        Rules::new(&parsed)
    }

    pub(crate) async fn put(&self, name: &str, body: &str) -> VersionId {
        self.put_tagged(name, body, Tags::default()).await
    }

    pub(crate) async fn put_tagged(&self, name: &str, body: &str, tags: Tags) -> VersionId {
        let object = NewObject {
            len: body.len() as u64,
            etag: etag_of(body.as_bytes()),
            checksum: None,
            headers: ObjectHeaders::default(),
            settings: ObjectSettings {
                tags,
                ..ObjectSettings::default()
            },
            content: Content::Inline(Bytes::from(body.to_owned())),
            announced_id: None,
        };
        let key = key(name);
        let always = WriteCondition::Always;
        let committed = self.objects.put(&self.bucket, &key, &object, &always).await;
        committed.unwrap().value.version
    }

    /// Adds a delete marker to each key, in one command.
    pub(crate) async fn mark_deleted(&self, names: &[impl AsRef<str>]) {
        let targets: Vec<_> = names.iter().map(|name| key(name.as_ref()).into()).collect();
        let deleted = self.objects.delete(&self.bucket, &targets).await.unwrap();
        let is_marked = |one: &Deleted| matches!(one, Deleted::Marked { .. });
        assert!(deleted.value.iter().all(is_marked));
    }

    pub(crate) async fn delete_version(&self, name: &str, id: VersionId) {
        let target = DeleteTarget {
            version: Some(NamedVersion::of(id, false)),
            ..key(name).into()
        };
        let deleted = self.objects.delete(&self.bucket, &[target]).await.unwrap();
        assert_eq!(deleted.value, [Deleted::Removed { is_marker: false }]);
    }

    /// Returns one property of each version and delete marker.
    pub(crate) async fn listed<T>(&self, property: impl Fn(ListedVersion) -> T) -> Vec<T> {
        let query = ListVersions {
            bucket: self.bucket.bucket,
            prefix: String::new(),
            delimiter: String::new(),
            after_key: String::new(),
            after_version: None,
            limit: 1000,
        };
        let page = self.objects.list_versions(&self.bucket, &query).await;
        let versions = page.unwrap().value.versions;
        versions.into_iter().map(property).collect()
    }

    /// Returns `x-amz-replication-status` of a current version.
    pub(crate) async fn status_of(&self, rules: &Rules, name: &str) -> Option<&'static str> {
        let read = self.objects.head(&self.bucket, &key(name), None).await;
        let version = read.unwrap().value;
        rules.status(&self.buckets, &self.bucket, &version).await
    }

    pub(crate) async fn resync(&self) {
        self.resync_with(ResyncOptions::default()).await;
    }

    pub(crate) async fn resync_with(&self, options: ResyncOptions) {
        let started = cairn_replication::resync(&self.buckets, &self.bucket.name, None, options);
        started.await.unwrap();
    }

    /// Waits for a minute at most until the status of the only destination meets a condition.
    pub(crate) async fn await_status(
        &self,
        condition: impl Fn(&DestinationStatus) -> bool,
    ) -> DestinationStatus {
        let clock = self.buckets.meta().clock();
        let deadline = clock.monotonic() + Duration::from_mins(1);
        loop {
            let all = cairn_replication::status(&self.buckets, &self.bucket.name).await;
            let [status] = all.unwrap().try_into().unwrap();
            if condition(&status) {
                return status;
            }
            assert!(clock.monotonic() < deadline, "{status:?}");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    pub(crate) async fn catch_up(&self) -> DestinationStatus {
        self.await_status(|status| status.pending_changes == 0 && status.resync.is_none())
            .await
    }

    /// Compares both sides with their bytes, and returns kind and key of each difference.
    pub(crate) async fn differences(&self) -> Vec<String> {
        let request = CompareRequest {
            bucket: self.bucket.name.as_str().to_owned(),
            content: true,
            ..CompareRequest::default()
        };
        let page = self.replication.compare(&request).await.unwrap();
        assert_eq!(page.next, None);
        let rows = page.differences.iter();
        rows.map(|row| format!("{} {}", row.kind, row.key))
            .collect()
    }

    pub(crate) async fn assert_in_sync(&self) {
        let status = self.catch_up().await;
        assert_eq!(status.failed_versions, 0, "{status:?}");
        assert_eq!(self.differences().await, [""; 0]);
    }
}

fn key(name: &str) -> ObjectKey {
    ObjectKey::parse(name).unwrap()
}

async fn engine_without_disks(meta: &MetaClient, tasks: &Tasks, metrics: &Metrics) -> Engine {
    let topology = TopologyCache::load(meta.clone()).await.unwrap();
    let parts = cairn_engine::Dependencies {
        buckets: Buckets::new(meta.clone()),
        shards: shard_client(&topology, [], Arc::clone(meta.clock()), metrics),
        topology,
        cpu: CpuPool::new(1).unwrap(),
        clock: Arc::clone(meta.clock()),
        tasks: tasks.clone(),
        metrics: metrics.clone(),
    };
    Engine::new(parts, cairn_engine::Config::default())
}
