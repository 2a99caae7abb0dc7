//! Shards of one disk: writing, reading, removing and listing.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::shards::FrameCheck;
use cairn_erasure::frame::{FrameError, HASH_LEN, ShardRoot, verify_frames};
use cairn_erasure::geometry::STRIPES_MAX;
use cairn_runtime::illness::Operations;
use cairn_runtime::pool::{ThreadPool, ThreadsClosed};
use cairn_runtime::{Metrics, Mutex, SharedClock, disk_sleep, millis};
use cairn_types::id::{BlobId, Epoch, PlacementGroupId};

use crate::disk::{Disk, Space};
use crate::epochs;
use crate::index::IndexError;
use crate::label::Label;
use crate::record::{CELL_LEN_MAX, Seed};
use crate::recovery::{RecoveryError, RecoveryReport, recover};
use crate::registry::{Purpose, ShardRegistry, SpaceTotals, WriteConflict};
use crate::resources::DiskResources;

mod adjacent;
mod batches;
mod cached;
mod collector;
mod compaction;
mod damage;
mod exhaustion;
mod grace;
mod health;
mod listing;
mod losses;
mod metrics;
mod moves;
mod pacing;
mod probe;
mod ranges;
mod reader;
mod recent_reads;
mod scrub;
mod sweep;
mod watched;
mod write_probe;
mod writer;

pub(crate) use health::CHECK_INTERVAL;
pub use listing::ShardSummary;
pub(crate) use metrics::remove_disk_gauges;
pub(crate) use pacing::{FULL_SHARE, PAUSE_MAX};
pub(crate) use ranges::{RangeBytes, frames_of};
pub use reader::{CellFrames, CellSlice, LocatedShard, ReadError};
pub(crate) use scrub::IDLE_INTERVAL as SCRUB_IDLE_INTERVAL;
pub use scrub::ScrubSettings;
pub use sweep::SourceCell;

use collector::GarbageQueue;
use compaction::Compaction;
use damage::DamagedCells;
use grace::WriteSamples;
use health::Faults;
use losses::Losses;
use metrics::DiskMetrics;
use pacing::Pacing;
use probe::Probes;
use ranges::RangeReaders;
use recent_reads::RecentReads;
use scrub::Scrub;
use watched::Watched;
use write_probe::{ProbeShard, ProbeShards};
use writer::{CellRecord, Command, Failure, SegmentWriter};

/// Maximum number of blocking calls that are queued or running; further callers wait.
const JOBS_MAX: usize = 256;

/// Number of segment writers per disk. Each has its own segment and thread, so that one can accept cells
/// while the other syncs.
pub(crate) const WRITERS: usize = 2;

/// Maximum number of blobs that a writer removes in one step. All tombstones of a step must fit into one
/// segment. These take 1 MiB, and the smallest segment has 4 MiB.
const REMOVAL_BLOBS_MAX: usize = 16_384;

/// Number of blobs from which a removal reads their rows before it occupies a writer.
const PREFETCH_BLOBS_MIN: usize = 16;

/// Maximum number of blobs that are pinned at the same time.
const PINS_MAX: usize = 100_000;

/// Maximum lifetime of a pin. A reader that needs a blob for longer must renew its pin.
const MAX_PIN_TIMEOUT: Duration = Duration::from_mins(10);

/// Reason why a write failed. After `Full` or `OutOfService`, the shard may have been stored despite the
/// error. It is never stored partially.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WriteError {
    /// The write conflicts with a newer epoch, a removal or different content, or it has already failed.
    #[error(transparent)]
    Conflict(#[from] WriteConflict),
    /// A cell or its hashes were damaged in transit.
    #[error("the cell of stripe {stripe} was damaged in transit: {source}")]
    Damaged {
        /// Stripe of the cell.
        stripe: u32,
        /// Mismatch between data and hashes.
        source: FrameError,
    },
    /// The request violates the protocol or a limit.
    #[error("{0}")]
    Invalid(&'static str),
    /// The disk has no space left.
    #[error("the disk is full")]
    Full,
    /// The disk is out of service. Contains the reason.
    #[error("the disk is out of service: {0}")]
    OutOfService(String),
}

/// The disk is out of service. Contains the reason.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the disk is out of service: {0}")]
pub struct OutOfService(pub String);

/// Space usage of a disk, and the number of its damaged cells.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskStatus {
    /// Capacity and free space of the file system.
    pub space: Space,
    /// Bytes of live shards and of garbage.
    pub totals: SpaceTotals,
    /// Number of stored cells that are known to be damaged or lost.
    pub damaged_cells: u64,
}

/// Shards of one disk. All methods may be called concurrently. Only `open` and `close` block.
#[derive(Debug)]
pub struct Shards {
    core: Arc<Core>,
    writers: Vec<SegmentWriter>,
    /// Threads for blocking calls. Each disk has its own, so that a slow disk does not delay the others.
    threads: ThreadPool,
    /// Number to which `threads` grow once a probe shows that the disk does not seek.
    solid_state_threads: usize,
    range_readers: RangeReaders,
    compaction: Arc<tokio::sync::Mutex<Compaction>>,
    batch_reads: batches::BatchReads,
    /// Locked while a step of the drop of a placement group runs.
    drop_step: tokio::sync::Mutex<()>,
}

/// State that the threads of a disk share.
pub(crate) struct Core {
    disk: Arc<dyn Disk>,
    label: Label,
    seed: Seed,
    registry: ShardRegistry,
    clock: SharedClock,
    read_grace: Duration,
    write_samples: WriteSamples,
    metrics: DiskMetrics,
    damaged: DamagedCells,
    losses: Losses,
    faults: Faults,
    /// Running calls to `disk` and to the index.
    operations: Operations,
    probes: Probes,
    probe_shards: ProbeShards,
    recent_reads: RecentReads,
    scrub: Scrub,
    pacing: Pacing,
    /// Locked during a round of the collector.
    garbage: Mutex<GarbageQueue>,
    /// Time when the disk was opened, in milliseconds of the monotonic clock.
    opened_at: u64,
    space: Mutex<Space>,
    /// Minimum size of the reserve in bytes. It is set if the disk shares its file system with other data.
    min_reserve_bytes: OnceLock<u64>,
    /// Locked while the file of epochs is replaced.
    epochs_file: Mutex<()>,
    /// Set once the file system has refused to punch a hole.
    lacks_holes: OnceLock<()>,
}

impl Shards {
    /// Opens a labelled disk: brings its index up to date, looks for lost segments, and starts its threads. Blocks.
    ///
    /// # Errors
    /// See [`RecoveryError`].
    pub fn open(
        disk: Arc<dyn Disk>,
        label: Label,
        read_grace: Duration,
        clock: SharedClock,
        metrics: &Metrics,
    ) -> Result<(Self, RecoveryReport), RecoveryError> {
        Self::open_with(
            disk,
            label,
            read_grace,
            clock,
            metrics,
            &DiskResources::default(),
        )
    }

    pub(crate) fn open_with(
        disk: Arc<dyn Disk>,
        label: Label,
        read_grace: Duration,
        clock: SharedClock,
        metrics: &Metrics,
        resources: &DiskResources,
    ) -> Result<(Self, RecoveryReport), RecoveryError> {
        let seed = label.seed;
        let recovered = recover(&*disk, resources, seed, label.segment_len_bytes, WRITERS)?;
        let space = disk.space()?;
        let opened_at = millis(clock.monotonic());
        let disk_metrics = DiskMetrics::new(metrics, &label);
        let scrub = Scrub::load(&*disk, opened_at, resources.scrub_bytes);
        let (damaged, is_list_lost) =
            DamagedCells::load(&*disk, label.disk, scrub.has_found_damage(), metrics);
        let operations = Operations::new(&clock);
        recovered.registry.index().watch(&operations);
        let core = Arc::new(Core {
            damaged,
            losses: Losses::default(),
            scrub,
            pacing: Pacing::default(),
            garbage: Mutex::default(),
            disk: Arc::new(Watched {
                medium: disk,
                operations: operations.clone(),
            }),
            operations,
            label,
            seed,
            registry: recovered.registry,
            clock,
            read_grace,
            write_samples: WriteSamples::new(opened_at, disk_metrics.written_bytes.get()),
            metrics: disk_metrics,
            faults: Faults::default(),
            probes: Probes::default(),
            probe_shards: ProbeShards::default(),
            recent_reads: RecentReads::default(),
            opened_at,
            space: Mutex::new(space),
            min_reserve_bytes: OnceLock::new(),
            epochs_file: Mutex::new(()),
            lacks_holes: OnceLock::new(),
        });
        core.update_gauges(space);
        if is_list_lost || recovered.report.unreadable > 0 {
            scrub::record_unlisted_damage(&core);
        }
        // An error has taken the disk out of service, or has stalled its index.
        let _ = losses::check_all(&core);
        let mut open = recovered.open.into_iter();
        let writers = (0..WRITERS)
            .map(|_| SegmentWriter::start(Arc::clone(&core), open.next()))
            .collect::<Result<_, _>>()?;
        let threads = ThreadPool::new("disk-read", resources.threads, JOBS_MAX)?;
        Ok((
            Self {
                core,
                writers,
                threads,
                solid_state_threads: resources.solid_state_threads,
                range_readers: RangeReaders::new(resources.threads),
                compaction: Arc::default(),
                batch_reads: batches::BatchReads::default(),
                drop_step: tokio::sync::Mutex::default(),
            },
            recovered.report,
        ))
    }

    /// Starts an attempt to write a shard.
    ///
    /// # Errors
    /// The epoch is stale, or the disk is full or out of service.
    pub fn begin(
        self: &Arc<Self>,
        blob: BlobId,
        shard: u8,
        epoch: Epoch,
    ) -> Result<ShardWriter, WriteError> {
        self.begin_attempt(blob, shard, epoch, Purpose::Store)
    }

    /// Like `begin`, but the new shard supersedes a damaged, different or removed one. `finish` commits it
    /// only if it has the root hash `root`; until then, and after any failure, the old shard stays.
    ///
    /// # Errors
    /// The epoch is stale, or the disk is full or out of service.
    pub fn begin_replacement(
        self: &Arc<Self>,
        blob: BlobId,
        shard: u8,
        epoch: Epoch,
        root: [u8; HASH_LEN],
    ) -> Result<ShardWriter, WriteError> {
        self.begin_attempt(blob, shard, epoch, Purpose::Replace { root })
    }

    fn begin_attempt(
        self: &Arc<Self>,
        blob: BlobId,
        shard: u8,
        epoch: Epoch,
        purpose: Purpose,
    ) -> Result<ShardWriter, WriteError> {
        self.core.check_writable()?;
        let is_full = self.core.last_space().available_bytes < self.core.reserve_bytes();
        if is_full && !matches!(purpose, Purpose::Move { .. }) {
            return Err(WriteError::Full);
        }
        let sequence = self.core.registry.begin(blob, shard, epoch, purpose)?;
        let writer = (0..self.writers.len())
            .min_by_key(|writer| self.writers.get(*writer).map(SegmentWriter::load))
            .unwrap_or(0);
        Ok(ShardWriter {
            shards: Arc::clone(self),
            writer,
            sequence,
            blob,
            shard,
            epoch,
            next_stripe: 0,
            root: ShardRoot::new(),
            held: None,
            probe: None,
            failure: Failure::default(),
            is_open: true,
        })
    }

    /// Looks up a shard for reading. A removed shard can still be found until its space is freed.
    ///
    /// # Errors
    /// The disk does not have the shard, or is out of service.
    pub async fn locate(&self, blob: BlobId, shard: u8) -> Result<LocatedShard, ReadError> {
        let core = Arc::clone(&self.core);
        self.threads
            .run(move || reader::locate(&core, blob, shard))
            .await?
    }

    /// Reads frames of one cell of a shard.
    ///
    /// # Errors
    /// The cell is damaged, the shard or the frames do not exist, or the disk is out of service.
    pub async fn read(
        &self,
        located: LocatedShard,
        slice: CellSlice,
    ) -> Result<CellFrames, ReadError> {
        let core = Arc::clone(&self.core);
        self.threads
            .run(move || reader::read(&core, &located, slice))
            .await?
    }

    /// Does `locate` and `read` in one job, which saves two switches between threads. The outer error is that
    /// of the lookup. With `FrameCheck::Tags`, the frames may be unverified.
    pub(crate) async fn locate_and_read(
        &self,
        blob: BlobId,
        shard: u8,
        slice: CellSlice,
        check: FrameCheck,
    ) -> Result<Result<CellFrames, ReadError>, ReadError> {
        let core = Arc::clone(&self.core);
        let job = move || {
            reader::locate(&core, blob, shard)
                .map(|located| reader::read_as(reader::Finder::Read, check, &core, &located, slice))
        };
        self.threads.run(job).await?
    }

    /// Removes all shards of these blobs. The removal is durable when this method returns. The shards stay
    /// readable for the grace period `read_grace`.
    ///
    /// # Errors
    /// The disk is out of service, or too full to write a tombstone. Some of the blobs may have been removed.
    pub async fn remove(&self, blobs: Vec<BlobId>) -> Result<(), WriteError> {
        self.core.check_writable()?;
        let writer = self
            .writers
            .iter()
            .min_by_key(|writer| writer.load())
            .expect("there is at least one writer");
        for batch in blobs.chunks(REMOVAL_BLOBS_MAX) {
            if batch.len() >= PREFETCH_BLOBS_MIN {
                let core = Arc::clone(&self.core);
                let blobs = batch.to_vec();
                let prefetching = self.threads.run(move || core.prefetch_rows(blobs));
                prefetching.await.map_err(OutOfService::from)?;
            }
            writer.remove(batch.to_vec()).await?;
        }
        Ok(())
    }

    /// Pins these blobs for the duration `lease`, which is capped at ten minutes. The space of a pinned blob
    /// is not freed, even if the blob is removed.
    ///
    /// # Errors
    /// The disk is out of service, or too many blobs are pinned.
    pub fn pin(&self, blobs: &[BlobId], lease: Duration) -> Result<(), WriteError> {
        self.core.check_in_service()?;
        let now = self.core.monotonic();
        let until = now + millis(lease.min(MAX_PIN_TIMEOUT));
        if self.core.registry.pin(blobs, now, until, PINS_MAX) {
            Ok(())
        } else {
            Err(WriteError::Invalid("too many blobs are pinned"))
        }
    }

    /// Raises the epoch of a placement group, so that writes with an older epoch are rejected. The new epoch
    /// is durable when this method returns.
    ///
    /// # Errors
    /// The disk is full or out of service. The epoch may have been raised nevertheless.
    pub async fn advance_epoch(
        &self,
        group: PlacementGroupId,
        epoch: Epoch,
    ) -> Result<(), WriteError> {
        let core = Arc::clone(&self.core);
        self.threads
            .run(move || core.advance_epoch(group, epoch))
            .await
            .map_err(OutOfService::from)?
    }

    /// Runs one round of garbage collection, which frees the space of removed cells whose grace period has
    /// ended. Returns the number of write attempts whose cells were freed. Call it repeatedly until it
    /// returns 0.
    ///
    /// # Errors
    /// The disk is out of service.
    pub async fn collect(&self) -> Result<usize, OutOfService> {
        let core = Arc::clone(&self.core);
        self.threads
            .run(move || collector::collect(&core).map(|round| round.freed_rows))
            .await?
    }

    /// Measures the disk and returns its current status.
    ///
    /// # Errors
    /// The disk is out of service.
    pub async fn status(&self) -> Result<DiskStatus, OutOfService> {
        let core = Arc::clone(&self.core);
        self.threads.run(move || core.status()).await?
    }

    /// Like `status`, but returns the last known status if the measurement takes longer than `limit`. A disk that
    /// sleeps, or whose delay is that long already, is not measured.
    ///
    /// # Errors
    /// The disk is out of service.
    pub async fn status_within(&self, limit: Duration) -> Result<DiskStatus, OutOfService> {
        if disk_sleep::is_asleep() || self.delay() >= limit {
            return self.core.cached_status();
        }
        let measured = tokio::time::timeout(limit, self.status()).await;
        measured.unwrap_or_else(|_| self.core.cached_status())
    }

    /// Returns the size of the reserve: the number of free bytes that shards may not use. Does not block.
    pub fn reserve_bytes(&self) -> u64 {
        self.core.reserve_bytes()
    }

    /// Returns the number of bytes that a piece of the metadata's backup must leave free.
    ///
    /// A piece may use an eighth of the reserve, so that the backup records the deletions on a full disk. But
    /// beside the metadata, large pieces would take all the space that deleting inline objects frees.
    pub(crate) fn backup_reserve_bytes(&self, piece_len: usize) -> u64 {
        const SMALL_PIECE_LEN: usize = 256 * 1024;
        match self.core.min_reserve_bytes.get() {
            Some(_) if piece_len > SMALL_PIECE_LEN => 2 * self.reserve_bytes(),
            _ => self.reserve_bytes() / 8 * 7,
        }
    }

    /// Raises the reserve to at least `bytes`. Only the first call has an effect.
    pub(crate) fn leave_free(&self, bytes: u64) {
        self.core.min_reserve_bytes.get_or_init(|| bytes);
    }

    /// Replaces a small file in the directory of the disk.
    pub(crate) async fn replace_file(
        &self,
        name: &'static str,
        content: Vec<u8>,
    ) -> Result<(), WriteError> {
        let core = Arc::clone(&self.core);
        let writing = self.threads.run(move || {
            core.check_not_read_only()?;
            let written = core.disk.replace_file(name, &content);
            written.map_err(|error| core.handle_write_error("write a file", &error))
        });
        writing.await.map_err(OutOfService::from)?
    }

    /// Returns a reference that is alive until the disk has been dropped and its index is closed.
    pub(crate) fn open_marker(&self) -> Weak<()> {
        self.core.registry.index().open_marker()
    }

    /// Closes the disk: completes accepted writes, frees preallocated space and flushes the index. Blocks.
    pub fn close(&self) {
        for writer in &self.writers {
            writer.close();
        }
        self.threads.close();
        damage::save(&self.core);
        scrub::save_progress(&self.core);
        if self.core.check_writable().is_ok()
            && let Err(error) = self.core.registry.index().flush()
        {
            tracing::warn!(%error, "failed to flush the index of a disk");
        }
        self.core.metrics.in_service.set(0);
    }
}

impl std::fmt::Debug for Core {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Core")
            .field("disk", &self.label.disk)
            .field("faults", &self.faults)
            .finish_non_exhaustive()
    }
}

impl Core {
    /// Like `check_in_service`, but also fails if the disk accepts no more writes. Call this before
    /// operations that change the index.
    pub(crate) fn check_writable(&self) -> Result<(), WriteError> {
        self.check_not_read_only()?;
        if self.registry.is_stalled() {
            return Err(WriteError::Full);
        }
        Ok(())
    }

    pub(crate) fn now(&self) -> u64 {
        self.clock.now().as_millis()
    }

    pub(crate) fn monotonic(&self) -> u64 {
        millis(self.clock.monotonic())
    }

    /// Returns the number of bytes that cell writes must leave free, so that tombstones and the index can
    /// still be written to a full disk.
    pub(crate) fn reserve_bytes(&self) -> u64 {
        let capacity = self.last_space().capacity_bytes;
        let min = self.min_reserve_bytes.get().copied().unwrap_or(0);
        (capacity / 32).clamp(16 << 20, 256 << 20).max(min)
    }

    pub(crate) fn last_space(&self) -> Space {
        *self.space.lock()
    }

    /// Measures the capacity and free space of the disk.
    pub(crate) fn measure(&self) -> std::io::Result<Space> {
        let space = self.disk.space().inspect_err(|error| {
            if error.kind() == std::io::ErrorKind::NotFound {
                self.mark_gone();
            }
        })?;
        *self.space.lock() = space;
        Ok(space)
    }

    fn status(&self) -> Result<DiskStatus, OutOfService> {
        self.check_in_service()?;
        let space = self
            .measure()
            .map_err(|error| self.take_out_of_service("measure disk space", &error))?;
        self.update_gauges(space);
        self.cached_status()
    }

    /// Like `status`, but with the last measured space instead of a new measurement.
    fn cached_status(&self) -> Result<DiskStatus, OutOfService> {
        self.check_in_service()?;
        let mut space = self.last_space();
        if self.registry.is_stalled() {
            // Report no free space, so that writers choose other disks.
            space.available_bytes = 0;
        }
        Ok(DiskStatus {
            space,
            totals: self.registry.totals(),
            damaged_cells: self.damaged.count(),
        })
    }

    /// Brings the rows of blobs into the cache, so that no write waits while a removal seeks them.
    fn prefetch_rows(&self, mut blobs: Vec<BlobId>) {
        blobs.sort_unstable();
        // The removal meets and reports the same error.
        let _ = blobs
            .iter()
            .try_for_each(|blob| self.registry.index().shards_of(*blob).map(drop));
    }

    fn update_gauges(&self, space: Space) {
        self.metrics.set_space(space, self.registry.totals());
    }

    fn advance_epoch(&self, group: PlacementGroupId, epoch: Epoch) -> Result<(), WriteError> {
        self.check_in_service()?;
        let _lock = self.epochs_file.lock();
        let Some(table) = self.registry.raised_epochs(group, epoch) else {
            return Ok(());
        };
        // First make the epoch durable, then apply it, and only then acknowledge it. A read-only disk rejects
        // all writes anyway.
        if !self.is_read_only() {
            self.disk
                .replace_file(epochs::FILE_NAME, &table.encode())
                .map_err(|error| self.handle_write_error("write epochs", &error))?;
        }
        self.registry.set_epoch(group, epoch);
        Ok(())
    }

    /// Handles a failed access to the index. Most errors take the disk out of service.
    ///
    /// If the index only ran out of space, reads continue, but writes stop until there is space again.
    pub(crate) fn handle_index_error(&self, error: &IndexError) -> OutOfService {
        if !error.is_full() {
            return self.take_out_of_service("access the index", error);
        }
        if !matches!(error, IndexError::Stalled) {
            tracing::warn!(disk = %self.label.disk, %error, "disk rejects writes until its index has space");
            self.registry.stall();
        }
        OutOfService(error.to_string())
    }
}

impl From<OutOfService> for WriteError {
    fn from(error: OutOfService) -> Self {
        Self::OutOfService(error.0)
    }
}

impl From<ThreadsClosed> for OutOfService {
    fn from(_: ThreadsClosed) -> Self {
        Self("the disk was closed, or the operation panicked".to_owned())
    }
}

/// Handle for writing one shard. If it is dropped before `finish` is called, the cells written so far never
/// become readable.
#[derive(Debug)]
pub struct ShardWriter {
    shards: Arc<Shards>,
    writer: usize,
    sequence: u64,
    blob: BlobId,
    shard: u8,
    epoch: Epoch,
    next_stripe: u32,
    root: ShardRoot,
    /// Most recently received cell. It is not written yet, because its record must state whether it is the
    /// shard's last cell.
    held: Option<CellRecord>,
    /// All cells so far, if the blob belongs to the write probe.
    probe: Option<ProbeShard>,
    failure: Failure,
    is_open: bool,
}

impl ShardWriter {
    /// Waits until the writer's queue has room. This is called before a cell is received, so that a busy disk
    /// slows down the senders. Otherwise every open write would keep a cell in memory.
    pub(crate) async fn await_room(&self) -> Result<(), WriteError> {
        self.segment_writer().permit(0).await.map(drop)
    }

    /// Accepts the next cell in stripe order, verifies it against its frame hashes, and queues the previous
    /// cell for writing. Waits while the queue is full.
    ///
    /// # Errors
    /// The cell is damaged or not the next one, or an earlier cell could not be written.
    pub async fn write_cell(
        &mut self,
        stripe: u32,
        data: Bytes,
        hashes: Bytes,
    ) -> Result<(), WriteError> {
        if let Some(error) = self.failure.get() {
            return Err(error.clone());
        }
        if stripe != self.next_stripe || stripe >= STRIPES_MAX {
            return Err(WriteError::Invalid(
                "cells must arrive in stripe order, and a shard may have at most 16384 cells",
            ));
        }
        if data.is_empty() || data.len() > CELL_LEN_MAX {
            return Err(WriteError::Invalid("a cell must be 1 byte to 1 MiB long"));
        }
        verify_frames(self.blob, stripe, self.shard, 0, &data, &hashes)
            .map_err(|source| WriteError::Damaged { stripe, source })?;
        self.root.update(&hashes);
        self.next_stripe += 1;
        if self.blob.is_probe() {
            return self.probe.get_or_insert_default().push(&data, &hashes);
        }
        let cell = CellRecord {
            blob: self.blob,
            shard: self.shard,
            stripe,
            epoch: self.epoch,
            data,
            table: hashes,
            failure: Arc::clone(&self.failure),
        };
        if let Some(earlier) = self.held.replace(cell) {
            self.segment_writer()
                .write_cell(self.sequence, earlier)
                .await?;
        }
        Ok(())
    }

    /// Queues the most recently received cell for writing now, instead of holding it in memory until the next
    /// cell arrives. Another cell must follow, or `finish` fails. Waits while the queue is full.
    ///
    /// # Errors
    /// The disk was closed.
    pub async fn send_held_cell(&mut self) -> Result<(), WriteError> {
        match self.held.take() {
            Some(cell) => self.segment_writer().write_cell(self.sequence, cell).await,
            None => Ok(()),
        }
    }

    /// Completes the shard and returns its root hash. On success, the whole shard is durable and readable.
    ///
    /// # Errors
    /// No cell was written, the last cell was already queued by `send_held_cell`, or the write failed.
    pub async fn finish(mut self) -> Result<[u8; HASH_LEN], WriteError> {
        if let Some(probe) = self.probe.take() {
            // `drop` abandons the attempt, which has no cells in any segment.
            self.shards
                .write_probe((self.blob, self.shard), probe)
                .await?;
            return Ok(self.root.finish());
        }
        let Some(last) = self.held.take() else {
            return Err(WriteError::Invalid(
                "the write has no cells, or ended although another cell was announced",
            ));
        };
        let root = self.root.finish();
        let answer = self
            .segment_writer()
            .finish(self.sequence, last, root)
            .await;
        // On success the attempt is committed; otherwise `drop` abandons it.
        self.is_open = answer.is_err();
        answer?;
        Ok(root)
    }

    fn segment_writer(&self) -> &SegmentWriter {
        self.shards
            .writers
            .get(self.writer)
            .expect("`writer` was chosen among the writers")
    }
}

impl Drop for ShardWriter {
    fn drop(&mut self) {
        if self.is_open {
            self.segment_writer().send(Command::Abandon {
                sequence: self.sequence,
            });
        }
    }
}

#[cfg(test)]
mod tests;
