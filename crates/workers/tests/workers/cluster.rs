//! Metadata, a storage node with three disks in memory, engines and workers in one process. Each has its own
//! clock.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::{Buckets, MetaClient, ShardClient, TopologyCache};
use cairn_dev_tests::body::Pattern;
use cairn_engine::{Config, DeclaredChecksums, Dependencies, Engine, Source, Target};
use cairn_runtime::{Clock, CpuPool, Metrics, SharedClock, SystemClock, Tasks, jobs};
use cairn_testkit::cluster::{ClusterSetup, create_bucket};
use cairn_testkit::metadata_service::serve;
use cairn_testkit::storage_node::StorageSetup;
use cairn_types::cluster::Profile;
use cairn_types::id::{BlobId, DiskId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::time::Timestamp;
use cairn_workers::{Collector, Converter, Coordinator, Recoder, Workers, WorkersConfig};
use tempfile::TempDir;

use crate::metadata::Metadata;

/// Read grace of the disks: the longest that disks in memory allow.
pub(crate) const READ_GRACE: Duration = Duration::from_secs(3);

/// Interval of the workers' searches.
pub(crate) const INTERVAL: Duration = Duration::from_millis(100);

pub(crate) struct Cluster {
    pub(crate) metadata: Metadata,
    pub(crate) meta: MetaClient,
    pub(crate) bucket: Arc<BucketEntry>,
    pub(crate) disks: Vec<DiskId>,
    pub(crate) topology: TopologyCache,
    pub(crate) metrics: Metrics,
    pub(crate) shards: ShardClient,
    tasks: Tasks,
    _directory: TempDir,
}

/// Clock that is wrong by whole hours.
struct WrongClock {
    right: SharedClock,
    hours: i64,
}

impl Clock for WrongClock {
    fn now(&self) -> Timestamp {
        let right = self.right.now().as_millis();
        Timestamp::from_millis(right.saturating_add_signed(self.hours * 3_600_000))
    }

    fn monotonic(&self) -> Duration {
        self.right.monotonic()
    }
}

fn clock(hours: i64) -> SharedClock {
    let right = SystemClock::shared();
    Arc::new(WrongClock { right, hours })
}

impl Cluster {
    /// Starts the metadata, and a storage node whose clock is ahead by `hours`.
    pub(crate) async fn start(hours: i64) -> Self {
        let metrics = Metrics::new();
        let tasks = Tasks::new();
        let metadata = Metadata::new(SystemClock::shared());
        let directory = tempfile::tempdir().unwrap();
        let paths = ["a", "b", "c"].map(|name| directory.path().join(name));
        let mut setup = StorageSetup::new(paths);
        setup.config.read_grace = READ_GRACE;
        setup.clock = clock(hours);
        setup.serves_repairs = true;
        let node = setup.start(&tasks, &metrics);
        let channel = serve(metadata.clone(), &tasks);
        let meta = ClusterSetup::default().create(channel, clock(0)).await;
        let profile = Profile::new(2, 1).unwrap();
        let (topology, shards) = node.join(&meta, profile, 64 << 10).await;
        Self {
            shards,
            bucket: create_bucket(&Buckets::new(meta.clone()), "bucket").await,
            metadata,
            meta,
            disks: node.disks,
            topology,
            metrics,
            tasks,
            _directory: directory,
        }
    }

    /// Creates an engine whose clock, and so the time in its blob ids, is ahead by `hours`.
    pub(crate) fn engine(&self, hours: i64) -> Engine {
        let parts = Dependencies {
            buckets: Buckets::new(self.meta.clone()),
            shards: self.shards.clone(),
            topology: self.topology.clone(),
            cpu: CpuPool::new(1).unwrap(),
            clock: clock(hours),
            tasks: self.tasks.clone(),
            metrics: self.metrics.clone(),
        };
        let config = Config {
            read_ahead_bytes: 128 << 10,
            pin_after: INTERVAL,
            ..Config::default()
        };
        Engine::new(parts, config)
    }

    /// Starts workers whose clock is ahead by `hours`.
    pub(crate) fn start_workers(&self, hours: i64, collect_age: Duration) -> Collector {
        self.start_workers_at(clock(hours), collect_age)
    }

    pub(crate) fn start_workers_at(&self, clock: SharedClock, collect_age: Duration) -> Collector {
        let workers = Workers::new(
            Arc::new(|_| true),
            self.meta.clone(),
            self.shards.clone(),
            self.topology.clone(),
            clock,
            self.metrics.clone(),
        );
        let config = WorkersConfig {
            reclaim_interval: INTERVAL,
            collect_interval: INTERVAL,
            collect_age,
        };
        workers.start(config, &self.tasks);
        Collector::new(workers, config)
    }

    /// Starts workers, and a coordinator whose census collects orphans at each interval.
    pub(crate) fn start_collecting(&self, hours: i64, collect_age: Duration) {
        let collector = self.start_workers(hours, collect_age);
        self.tasks
            .spawn("coordinator", self.coordinator(Some(collector)).run());
    }

    pub(crate) fn coordinator(&self, collector: Option<Collector>) -> Coordinator {
        Coordinator {
            is_responsible: Arc::new(|_| true),
            meta: self.meta.clone(),
            topology: self.topology.clone(),
            shards: self.shards.clone(),
            clock: clock(0),
            away_grace: Duration::from_hours(1),
            collector,
            metrics: self.metrics.clone(),
        }
    }

    /// Starts the work that the leader of the root group does.
    pub(crate) fn start_leader(&self) {
        self.tasks
            .spawn("coordinator", self.coordinator(None).run());
        let converter = Converter {
            is_responsible: Arc::new(|_| true),
            recoder: Recoder::new(self.engine(0), self.topology.clone(), self.metrics.clone()),
            meta: self.meta.clone(),
            topology: self.topology.clone(),
            shards: self.shards.clone(),
            metrics: self.metrics.clone(),
        };
        self.tasks.spawn("convert", converter.run());
    }

    /// Returns the error of a job that is failing.
    pub(crate) async fn error_of_job(&self, name: &str) -> Option<String> {
        let mut jobs = self
            .tasks
            .with_jobs(async { jobs::list() })
            .await
            .into_iter();
        let job = jobs.find(|job| job.name == name && job.is_failing)?;
        Some(job.last_error?.message)
    }

    pub(crate) fn target(&self, key: &str) -> Target {
        Target {
            bucket: Arc::clone(&self.bucket),
            key: ObjectKey::parse(key).unwrap(),
        }
    }

    /// Returns the blobs that have a live shard on a disk.
    pub(crate) async fn live_blobs(&self, disk: DiskId) -> BTreeSet<BlobId> {
        let mut list = self.shards.list_blobs(disk, None, None).await.unwrap();
        let mut blobs = BTreeSet::new();
        while let Some(page) = list.next().await.unwrap() {
            blobs.extend(
                page.iter()
                    .filter(|shard| !shard.is_removed)
                    .map(|shard| shard.blob),
            );
        }
        blobs
    }
}

/// Body that pauses before each piece of 100 KiB.
pub(crate) struct SlowBody {
    rest: Bytes,
    pause: Duration,
}

impl SlowBody {
    pub(crate) fn new(pattern: &Pattern, pause: Duration) -> Self {
        let rest = pattern.bytes();
        Self { rest, pause }
    }
}

impl Source for SlowBody {
    type Error = std::io::Error;

    async fn next(&mut self) -> Result<Option<Bytes>, Self::Error> {
        tokio::time::sleep(self.pause).await;
        let piece = self.rest.split_to(self.rest.len().min(100 << 10));
        Ok((!piece.is_empty()).then_some(piece))
    }

    fn declared(&self) -> DeclaredChecksums {
        DeclaredChecksums::default()
    }
}
