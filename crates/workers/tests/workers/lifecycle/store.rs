//! Bucket with a lifecycle worker, on a paused clock. There are no disks: all objects are inline.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::{Buckets, MetaClient, Objects, TopologyCache, Uploads};
use cairn_dev_tests::lifecycle::{expire_after, rule};
use cairn_dev_tests::metrics::Scrape;
use cairn_engine::{Config, Dependencies, Engine};
use cairn_lifecycle::Day;
use cairn_runtime::{CpuPool, Metrics, Tasks, jobs};
use cairn_s3::dialect::Dialect;
use cairn_s3::xml::lifecycle::parse_lifecycle;
use cairn_testkit::catalog_node::TimerClock;
use cairn_testkit::cluster::{ClusterSetup, create_bucket, shard_client};
use cairn_testkit::metadata_service::serve;
use cairn_testkit::wait::until;
use cairn_types::etag::ETag;
use cairn_types::id::VersionId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{ListUploads, ListVersions, ListedVersion, WriteCondition};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::{Content, NewObject, ObjectHeaders};
use cairn_types::settings::{DocumentKind, ObjectSettings, SettingChange};
use cairn_workers::{Lifecycle, Recoder, Transfers};
use futures::FutureExt;
use tracing::subscriber::DefaultGuard;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::{Context, SubscriberExt};

use crate::metadata::Metadata;

pub(super) const DAY: Duration = Duration::from_millis(500);

/// Clients of one bucket, and the worker of its cluster.
pub(super) struct Store {
    pub(super) bucket: Arc<BucketEntry>,
    pub(super) metadata: Metadata,
    pub(super) meta: MetaClient,
    pub(super) buckets: Buckets,
    pub(super) objects: Objects,
    pub(super) uploads: Uploads,
    metrics: Metrics,
    worker: Tasks,
    _node: Tasks,
    _log: DefaultGuard,
}

/// Log that lets no error pass. A test whose worker has panicked fails in its next wait.
struct PanicOnError;

impl<S: Subscriber> Layer<S> for PanicOnError {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        assert_ne!(*event.metadata().level(), Level::ERROR, "{event:?}");
    }
}

impl Store {
    pub(super) async fn start() -> Self {
        let log = tracing_subscriber::registry().with(PanicOnError);
        let tasks = Tasks::new();
        let clock = TimerClock::shared();
        let metadata = Metadata::new(Arc::clone(&clock));
        let channel = serve(metadata.clone(), &tasks);
        let meta = ClusterSetup::default().create(channel, clock).await;
        let buckets = Buckets::new(meta.clone());
        let mut store = Self {
            bucket: create_bucket(&buckets, "bucket").await,
            objects: Objects::new(buckets.clone()),
            uploads: Uploads::new(buckets.clone()),
            buckets,
            metadata,
            meta,
            metrics: Metrics::new(),
            worker: Tasks::new(),
            _node: tasks,
            _log: tracing::subscriber::set_default(log),
        };
        store.restart_worker().await;
        store
    }

    /// Cancels the worker, and starts one that has nothing but the metadata, as a new leader has.
    pub(super) async fn restart_worker(&mut self) {
        assert!(self.worker.stop_and_join(DAY).await);
        self.worker = Tasks::new();
        self.metrics = Metrics::new();
        let meta = &self.meta;
        let metrics = &self.metrics;
        let clock = self.meta.clock();
        let topology = TopologyCache::load(meta.clone()).await.unwrap();
        let parts = Dependencies {
            buckets: Buckets::new(meta.clone()),
            shards: shard_client(&topology, [], Arc::clone(clock), metrics),
            topology: topology.clone(),
            cpu: CpuPool::new(1).unwrap(),
            clock: Arc::clone(clock),
            tasks: self.worker.clone(),
            metrics: metrics.clone(),
        };
        let engine = Engine::new(parts, Config::default());
        let tiers = BTreeMap::new();
        let recoder = Recoder::new(engine, topology.clone(), metrics.clone());
        let lifecycle = Lifecycle {
            is_responsible: Arc::new(|_| true),
            meta: meta.clone(),
            topology: topology.clone(),
            metrics: metrics.clone(),
            day: Day::new(DAY).unwrap(),
            transfers: Transfers::new(
                recoder,
                meta.clone(),
                topology,
                tiers,
                std::sync::Arc::new(|_, _| Box::pin(async { Ok(true) })),
                metrics.clone(),
            ),
        };
        self.worker.spawn_essential("lifecycle", lifecycle.run());
    }

    /// Writes an object of 4 bytes.
    pub(super) async fn put(&self, name: &str) -> VersionId {
        self.put_object(name, object("body")).await
    }

    pub(super) async fn put_object(&self, name: &str, object: NewObject) -> VersionId {
        self.put_into(&self.bucket, name, object).await
    }

    pub(super) async fn change(&self, change: SettingChange) {
        let changed = self.buckets.change_settings(&self.bucket, &change).await;
        changed.unwrap();
    }

    pub(super) async fn set_rules(&self, rules: &[String]) {
        self.change(rules_change(rules)).await;
    }

    /// Returns all versions and delete markers, in the order of a listing.
    pub(super) async fn versions(&self) -> Vec<ListedVersion> {
        self.versions_of(&self.bucket).await
    }

    /// Returns the key of each version and delete marker.
    pub(super) async fn keys(&self) -> Vec<String> {
        let versions = self.versions().await.into_iter();
        versions.map(|one| one.key.as_str().to_owned()).collect()
    }

    pub(super) async fn ids(&self) -> Vec<VersionId> {
        let versions = self.versions().await.into_iter();
        versions.map(|one| one.version).collect()
    }

    /// Returns the key of each open upload.
    pub(super) async fn upload_keys(&self) -> Vec<String> {
        let query = ListUploads {
            bucket: self.bucket.bucket,
            prefix: String::new(),
            delimiter: String::new(),
            after_key: String::new(),
            after_upload: None,
            limit: 1000,
            hides_imports: false,
        };
        let page = self.uploads.list(&self.bucket, &query).await.unwrap();
        let uploads = page.value.uploads.into_iter();
        uploads.map(|one| one.key.as_str().to_owned()).collect()
    }

    /// Waits until one of the listings has the expected items.
    pub(super) async fn wait_for<Item: PartialEq<Expected>, Expected: Debug>(
        &self,
        list: impl AsyncFn(&Self) -> Vec<Item>,
        expected: &[Expected],
    ) {
        let what = format!("the listing is {expected:?}");
        until(&what, async || list(self).await == expected).await;
        assert_eq!(self.metric("failures"), 0);
    }

    /// Returns the bucket's counters: current objects, their bytes, and the bytes of all versions and parts.
    pub(super) async fn counters(&self) -> [u64; 3] {
        let sum = self.buckets.counters(&self.bucket).await.unwrap();
        [sum.objects, sum.bytes, sum.version_bytes + sum.part_bytes]
    }

    /// Waits until the worker has expired a new object in another bucket after `days`.
    pub(super) async fn pass_days(&self, days: u32) {
        let timer = create_bucket(&self.buckets, "timer").await;
        let rules = rules_change(&[rule("", &expire_after(days))]);
        self.buckets.change_settings(&timer, &rules).await.unwrap();
        self.put_into(&timer, "key", object("timer")).await;
        let is_empty = async || self.versions_of(&timer).await.is_empty();
        until("the days have passed", is_empty).await;
    }

    pub(super) async fn wait_for_metric(&self, name: &str, least: u64) {
        let what = format!("{name} is {least}");
        until(&what, async || self.metric(name) >= least).await;
    }

    pub(super) async fn has_failing_job(&self) -> bool {
        let jobs = self.worker.with_jobs(async { jobs::list() }).await;
        jobs.iter().any(|job| job.is_failing)
    }

    /// Returns a counter of the worker, which must still run.
    pub(super) fn metric(&self, name: &str) -> u64 {
        let failure = self.worker.failed().now_or_never();
        assert!(failure.is_none(), "{failure:?}");
        let name = format!("cairn_lifecycle_{name}_total");
        Scrape::parse(&self.metrics.render()).count(&name, &[])
    }

    async fn put_into(&self, bucket: &Arc<BucketEntry>, name: &str, new: NewObject) -> VersionId {
        let key = key(name);
        let always = WriteCondition::Always;
        let committed = self.objects.put(bucket, &key, &new, &always).await;
        committed.unwrap().value.version
    }

    async fn versions_of(&self, bucket: &Arc<BucketEntry>) -> Vec<ListedVersion> {
        let query = ListVersions {
            bucket: bucket.bucket,
            prefix: String::new(),
            delimiter: String::new(),
            after_key: String::new(),
            after_version: None,
            limit: 1000,
        };
        let page = self.objects.list_versions(bucket, &query).await;
        page.unwrap().value.versions
    }
}

pub(super) fn key(name: &str) -> ObjectKey {
    ObjectKey::parse(name).unwrap()
}

pub(super) fn object(body: &'static str) -> NewObject {
    NewObject {
        len: body.len() as u64,
        etag: ETag::from_md5([0; 16]),
        checksum: None,
        headers: ObjectHeaders::default(),
        settings: ObjectSettings::default(),
        content: Content::Inline(Bytes::from(body)),
        announced_id: None,
    }
}

/// Returns the change that replaces the rules, or removes the configuration if there are none.
fn rules_change(rules: &[String]) -> SettingChange {
    let document = (!rules.is_empty()).then(|| {
        let rules = rules.concat();
        let xml = format!("<LifecycleConfiguration>{rules}</LifecycleConfiguration>");
        let parsed = parse_lifecycle(xml.as_bytes(), None, Dialect::Aws, 0);
        parsed.unwrap().to_document().unwrap()
    });
    let kind = DocumentKind::Lifecycle;
    SettingChange::Document { kind, document }
}
