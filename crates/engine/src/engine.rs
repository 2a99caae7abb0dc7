//! `Engine`: its configuration, dependencies and shared state.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::{
    Blobs, Buckets, Indexed, MetaClient, MutateError, Objects, ShardClient, TopologyCache, Uploads,
};
use cairn_runtime::metrics::Counter;
use cairn_runtime::{CpuPool, Metrics, SharedClock, Tasks};
use cairn_types::id::GroupId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::SettingsGuard;
use cairn_types::namespace::data::{DeleteTarget, Deleted};
use cairn_types::namespace::feed::ChangeOrigin;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::storage_class::StorageClass;

use crate::abandoned::{self, AbandonedQueue};
use crate::budget::{Budget, StripeBudget};
use crate::get::{HedgeBudget, ReadLatency};
use crate::placement::Rankings;
use crate::put::digest::HashQueue;
use crate::put::stragglers::StragglerLimits;
use crate::receive::Spool;
use crate::reduce::{ReduceLimits, Reductions};

/// Engine configuration. `Default` returns the values for production.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// Maximum length in bytes of objects that are stored in the metadata record, 0 to 65,536.
    pub inline_len_max: usize,
    /// Maximum number of object bytes in a narrow blob, which has only two data shards; 0 for no such blobs.
    pub narrow_len_max: u64,
    /// Limit on the object data in memory, in bytes. Half is for stripes that are being read or written, and
    /// up to half for data in flight to disks.
    pub budget_bytes: u64,
    /// Time that a request waits for memory before it is rejected. It should be long enough for a burst of
    /// requests to be served one after the other.
    pub budget_timeout: Duration,
    /// Directory of the temporary file that holds the bytes of slow uploads while memory is scarce.
    pub spool_directory: PathBuf,
    /// Limits on how long a write waits for slow disks.
    pub stragglers: StragglerLimits,
    /// Time that a request waits for unavailable disks before it fails. Applies to a read that cannot get
    /// enough cells, and to a write that finds no usable placement group.
    pub disk_timeout: Duration,
    /// Number of bytes that a download reads ahead of its client at first, while memory is plentiful. From then on, the
    /// amount follows the client's speed and the delay of the disks.
    pub read_ahead_bytes: usize,
    /// Lower and upper bound of the hedge delay: the time after which a cell counts as late and other cells
    /// are read instead. Within these bounds, the delay follows the recent read latencies.
    pub hedge_after: (Duration, Duration),
    /// Time after which a running download pins its blobs, so that disks do not reuse their space. If a third
    /// of the time for which storage nodes keep removed data is shorter, that is used instead.
    pub pin_after: Duration,
    /// Limits of reductions, whose memory is not part of `budget_bytes`.
    pub reduce: ReduceLimits,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            inline_len_max: 16 * 1024,
            narrow_len_max: 1024 * 1024,
            budget_bytes: 256 * 1024 * 1024,
            budget_timeout: Duration::from_secs(30),
            spool_directory: PathBuf::from("/var/tmp"),
            stragglers: StragglerLimits::default(),
            disk_timeout: Duration::from_secs(10),
            read_ahead_bytes: 8 * 1024 * 1024,
            hedge_after: (Duration::from_millis(50), Duration::from_secs(1)),
            pin_after: Duration::from_secs(1),
            reduce: ReduceLimits::default(),
        }
    }
}

/// Dependencies of an engine.
pub struct Dependencies {
    /// Client for buckets, which also provides the metadata client.
    pub buckets: Buckets,
    /// Client that reads and writes shards on the storage nodes.
    pub shards: ShardClient,
    /// Cache of the cluster's nodes, disks and placement groups.
    pub topology: TopologyCache,
    /// Threads for erasure coding and hashing.
    pub cpu: CpuPool,
    /// Clock of the process, shared with the metadata client.
    pub clock: SharedClock,
    /// Runner of background tasks.
    pub tasks: Tasks,
    /// Registry of the engine's metrics.
    pub metrics: Metrics,
}

/// Bucket and key of an object to be written.
#[derive(Debug, Clone)]
pub struct Target {
    /// Directory entry of the bucket, which may be outdated: see `Objects`.
    pub bucket: Arc<BucketEntry>,
    /// Key within the bucket.
    pub key: ObjectKey,
}

impl Target {
    /// Returns the metadata group of the key.
    pub(crate) fn group(&self) -> GroupId {
        self.bucket.group_of(self.key.as_str())
    }
}

/// Reads and writes the objects in a cluster. Clones are cheap and share all state.
#[derive(Clone)]
pub struct Engine {
    pub(crate) shared: Arc<SharedEngine>,
    objects: Objects,
    uploads: Uploads,
}

pub(crate) struct SharedEngine {
    pub(crate) shards: ShardClient,
    pub(crate) topology: TopologyCache,
    pub(crate) cpu: CpuPool,
    pub(crate) hash_queue: HashQueue,
    pub(crate) clock: SharedClock,
    pub(crate) tasks: Tasks,
    /// Memory for stripes that are read from clients or disks.
    pub(crate) stripe_budget: StripeBudget,
    /// Memory for cells in flight to disks, and for the extra cells that a degraded read needs.
    ///
    /// Lock order: reserve from `stripe_budget` first, then from here while still holding that memory. This
    /// cannot deadlock, because transfers to and from disks always release this memory within a limited time.
    pub(crate) transfer_budget: Budget,
    pub(crate) spool: Arc<Spool>,
    pub(crate) fallback_creation: crate::fallback::FallbackCreation,
    pub(crate) rankings: Rankings,
    /// For states that the disks do not have yet, so that these do not displace `rankings`.
    pub(crate) trial_rankings: Rankings,
    /// Notified when a write fails for a reason that may affect all writes.
    pub(crate) write_failed: tokio::sync::Notify,
    pub(crate) meta: MetaClient,
    pub(crate) abandoned: AbandonedQueue,
    pub(crate) read_latency: ReadLatency,
    pub(crate) hedge_budget: HedgeBudget,
    pub(crate) reductions: Reductions,
    pub(crate) config: Config,
    pub(crate) counters: Counters,
}

pub(crate) struct Counters {
    pub(crate) degraded_reads: Counter,
    pub(crate) hedged_reads: Counter,
    pub(crate) withheld_hedges: Counter,
    pub(crate) left_out_shards: Counter,
}

impl Engine {
    /// Creates an engine and starts its background tasks.
    pub fn new(parts: Dependencies, config: Config) -> Self {
        let metrics = &parts.metrics;
        let meta = parts.buckets.meta().clone();
        let abandoned = abandoned::start(
            &parts.tasks,
            Blobs::new(meta.clone()),
            parts.shards.clone(),
            metrics.counter("cairn_engine_abandoned_blobs_total", &[]),
        );
        let used = metrics.gauge("cairn_engine_budget_used_bytes", &[]);
        let transfer_bytes = crate::budget::transfer_bytes(config.budget_bytes, 1);
        let spooled = metrics.counter("cairn_engine_spooled_bytes_total", &[]);
        let counters = Counters {
            degraded_reads: metrics.counter("cairn_engine_degraded_reads_total", &[]),
            hedged_reads: metrics.counter("cairn_engine_hedged_reads_total", &[]),
            withheld_hedges: metrics.counter("cairn_engine_withheld_hedges_total", &[]),
            left_out_shards: metrics.counter("cairn_engine_left_out_shards_total", &[]),
        };
        Self {
            uploads: Uploads::new(parts.buckets.clone()),
            objects: Objects::new(parts.buckets),
            shared: Arc::new(SharedEngine {
                shards: parts.shards,
                topology: parts.topology,
                cpu: parts.cpu,
                hash_queue: HashQueue::default(),
                clock: parts.clock,
                tasks: parts.tasks,
                stripe_budget: StripeBudget::new(config.budget_bytes / 2, used.clone()),
                transfer_budget: Budget::new(transfer_bytes, used),
                spool: Spool::new(config.spool_directory.clone(), spooled),
                fallback_creation: crate::fallback::FallbackCreation::default(),
                rankings: Rankings::default(),
                trial_rankings: Rankings::default(),
                write_failed: tokio::sync::Notify::new(),
                meta,
                abandoned,
                read_latency: ReadLatency::new(config.hedge_after),
                hedge_budget: HedgeBudget::new(),
                reductions: Reductions::new(config.reduce, config.budget_timeout, metrics),
                config,
                counters,
            }),
        }
    }

    /// Returns this engine with a settings guard for its metadata requests: see `Buckets::guarded`. `get` and
    /// `copy_source` look up the parts of a multipart object without the guard, because the request was
    /// authorized when the object's record was read.
    #[must_use]
    pub fn guarded(&self, guard: SettingsGuard) -> Self {
        Self {
            shared: Arc::clone(&self.shared),
            objects: self.objects.guarded(guard),
            uploads: self.uploads.guarded(guard),
        }
    }

    /// Returns this engine with an origin for its mutations: see `Buckets::with_origin`.
    #[must_use]
    pub fn with_origin(&self, origin: Arc<ChangeOrigin>) -> Self {
        Self {
            shared: Arc::clone(&self.shared),
            objects: self.objects.with_origin(Arc::clone(&origin)),
            uploads: self.uploads.with_origin(origin),
        }
    }

    /// Returns the client of buckets and their settings.
    pub fn buckets(&self) -> &Buckets {
        self.objects.buckets()
    }

    /// Returns the client for object records, for requests that transfer no object data.
    pub fn objects(&self) -> &Objects {
        &self.objects
    }

    /// Returns the client for multipart uploads, for requests that transfer no object data.
    pub fn uploads(&self) -> &Uploads {
        &self.uploads
    }

    /// Returns the threads for CPU-bound work, which callers may also use.
    pub fn cpu(&self) -> &CpuPool {
        &self.shared.cpu
    }

    /// Returns the runner of background tasks, which callers may also use.
    pub fn tasks(&self) -> &Tasks {
        &self.shared.tasks
    }

    /// Returns whether a body of `len` bytes would now be stored in the metadata record.
    pub fn is_inline(&self, len: u64) -> bool {
        let shared = &self.shared;
        usize::try_from(len)
            .is_ok_and(|len| len <= shared.config.inline_len_max && !shared.prefers_blob(len))
    }

    /// Returns whether the cached topology maps a storage class to a cold tier.
    pub fn has_tier(&self, class: StorageClass) -> bool {
        self.shared.topology.current().tier_of(class).is_some()
    }

    /// Deletes 1 to 1,000 keys and versions independently of each other, and returns the result of each in
    /// order. Their shards are removed later.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn delete(
        &self,
        bucket: &Arc<BucketEntry>,
        targets: &[DeleteTarget],
    ) -> Result<Indexed<Vec<Deleted>>, MutateError> {
        self.objects.delete(bucket, targets).await
    }
}

impl SharedEngine {
    /// Raises the limits on data in flight if the cluster has gained disks.
    pub(crate) fn adapt_budgets(&self) {
        let disk_count = self.topology.current().topology().disks.len();
        if self.stripe_budget.reads().set_disk_count(disk_count) {
            let bytes = crate::budget::transfer_bytes(self.config.budget_bytes, disk_count);
            self.transfer_budget.grow_to(bytes);
        }
    }
}

impl std::fmt::Debug for Engine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Engine")
            .field("config", &self.shared.config)
            .finish_non_exhaustive()
    }
}
