//! Rebuilds a shard on a disk of this node, one stripe at a time. `batch` rebuilds many small ones.
//!
//! Every cell that is read is verified by its frame hashes. The new shard replaces the old one only if its
//! root is the expected one, so a rebuild never makes a shard worse. If the blob is removed meanwhile, the
//! rebuild fails or leaves an orphan.

mod batch;
mod sources;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::ShardClient;
use cairn_cluster_client::shards::{BATCH_LEN_MAX, Rebuilt, RootedShard};
use cairn_erasure::ShardRoot;
use cairn_runtime::metrics::Counter;
use cairn_runtime::{Metrics, timer_now};
use cairn_types::cluster::Profile;
use cairn_types::id::{BlobId, Epoch};
use tokio::sync::Semaphore;

use crate::shards::{FULL_SHARE, OutOfService, ShardSummary, ShardWriter, Shards, WriteError};
use sources::Sources;
pub(crate) use sources::{DiskAccess, Source};

/// Limits of the bytes that all rebuilds of a node hold in cells that are being read and decoded. Between them,
/// rebuilds get a 128th of the machine's memory, and up to a tenth of it to have room for two batches.
const MEMORY_LEN_MIN: usize = BATCH_LEN_MAX;
const MEMORY_LEN_MAX: usize = 1 << 30;

/// Least memory that a stripe outside a batch counts for. It bounds the number of small reads.
const STRIPE_LEN_MIN: usize = 256 << 10;

/// Time after which a single step on the target disk ends the rebuild.
const STEP_TIMEOUT: Duration = Duration::from_mins(1);

/// Bytes after which a throttled rebuild waits for a sync. Only then does the time of its writes show, and the
/// syncs of clients stay short.
const THROTTLED_SYNC_LEN: u64 = 4 << 20;

/// Resources for the rebuilds of a storage node.
pub struct Repair {
    peers: Option<ShardClient>,
    share_percent: Box<dyn Fn() -> u8 + Send + Sync>,
    /// One permit for each byte of memory. A rebuild holds none while it pauses.
    memory: Semaphore,
    read_bytes: Counter,
    written_bytes: Counter,
    metrics: Metrics,
}

/// Order to make a disk of this node hold a shard.
pub(crate) struct Order {
    pub(crate) disk: Arc<Shards>,
    pub(crate) blob: BlobId,
    pub(crate) target: RootedShard,
    pub(crate) epoch: Epoch,
    pub(crate) stripe_count: u32,
    /// Upper limit of the length of each cell in bytes.
    pub(crate) cell_len: usize,
    /// Erasure profile; `None` if the blob is not committed.
    pub(crate) profile: Option<Profile>,
    /// Shard number of each cell of a stripe; empty if the blob is not committed.
    pub(crate) shards: Vec<u8>,
    pub(crate) is_urgent: bool,
}

/// Rebuild that has turned out to be necessary.
struct Attempt<'a> {
    order: &'a Order,
    cause: Cause,
    sources: Sources<'a>,
    writer: ShardWriter,
}

/// Reason why a shard was not rebuilt.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RebuildError {
    #[error("too few cells of stripe {0} are intact")]
    TooFewCells(u32),
    #[error("read a cell of stripe {stripe}: {reason}")]
    Unreachable { stripe: u32, reason: String },
    #[error("the cells of the sources do not give the expected root")]
    WrongRoot,
    #[error("the disk does not respond")]
    Stalled,
    #[error(transparent)]
    Write(#[from] WriteError),
}

/// State of the target before a rebuild; the label of `cairn_repair_rebuilt_shards_total`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    Missing,
    Damaged,
    Different,
    /// The shard was missing, and another disk had it.
    Moved,
}

impl Repair {
    /// Creates the resources. `peers` reads from other storage nodes; it is `None` if this node is the only
    /// one. `share_percent` returns the current share of a disk's time, from 1 to 100, that repair may take
    /// while clients use the disk.
    pub fn new(
        peers: Option<ShardClient>,
        share_percent: impl Fn() -> u8 + Send + Sync + 'static,
        metrics: &Metrics,
    ) -> Self {
        for cause in Cause::ALL {
            cause.counter(metrics);
        }
        let machine_len = usize::try_from(cairn_runtime::process::memory_bytes());
        let machine_len = machine_len.unwrap_or(usize::MAX);
        let memory_len = (machine_len / 128).max((machine_len / 10).min(2 * BATCH_LEN_MAX));
        Self {
            peers,
            share_percent: Box::new(share_percent),
            memory: Semaphore::new(memory_len.clamp(MEMORY_LEN_MIN, MEMORY_LEN_MAX)),
            read_bytes: metrics.counter("cairn_repair_read_bytes_total", &[]),
            written_bytes: metrics.counter("cairn_repair_written_bytes_total", &[]),
            metrics: metrics.clone(),
        }
    }

    /// Makes the target durable with the expected root. Dropping the future discards what was written.
    pub(crate) async fn rebuild(
        &self,
        order: &Order,
        sources: Vec<Source>,
    ) -> Result<Rebuilt, RebuildError> {
        let Some(mut attempt) = self.begin(order, sources).await? else {
            return Ok(Rebuilt::default());
        };
        let sources = &mut attempt.sources;
        let (written_bytes, pause) = self.write_shard(order, sources, attempt.writer).await?;
        attempt.cause.given(sources).counter(&self.metrics).inc();
        // A small shard has no other pause, and the caller would send the next order at once.
        take_pause(pause).await;
        Ok(Rebuilt {
            read_bytes: sources.read_bytes(),
            written_bytes,
        })
    }

    /// Starts to write the target; `None` if the disk's own shard stays as it is.
    async fn begin<'a>(
        &'a self,
        order: &'a Order,
        sources: Vec<Source>,
    ) -> Result<Option<Attempt<'a>>, RebuildError> {
        let RootedShard { shard, root, .. } = order.target;
        let own = in_time(order.disk.summary(order.blob, shard)).await??;
        let Some(cause) = Cause::of(order, own.as_ref()) else {
            return Ok(None);
        };
        // Without a commit, nothing shows that this root is the right one, so no other shard is replaced.
        let writer = match order.profile {
            Some(_) => (order.disk).begin_replacement(order.blob, shard, order.epoch, root)?,
            None => order.disk.begin(order.blob, shard, order.epoch)?,
        };
        let sources = Sources::new(self, order, own, sources);
        Ok(Some(Attempt {
            order,
            cause,
            sources,
            writer,
        }))
    }

    /// Writes all cells and finishes the shard. Returns their length, and the pause that is still due.
    async fn write_shard(
        &self,
        order: &Order,
        sources: &mut Sources<'_>,
        mut writer: ShardWriter,
    ) -> Result<(u64, Duration), RebuildError> {
        let disk = &order.disk;
        let mut root = ShardRoot::new();
        let mut len = 0;
        let mut synced_len = 0;
        for stripe in 0..order.stripe_count {
            let due = sources.resume_at().saturating_duration_since(timer_now());
            take_pause(due).await;
            // A disk that hangs must not take the memory that rebuilds on other disks need.
            in_time(writer.await_room()).await??;
            let memory = self.memory.acquire_many(memory_len(order)).await;
            let mut memory = memory.expect("the semaphore is never closed");
            let (data, hashes) = self.fetch_cell(order, sources, stripe).await?;
            drop(memory.split(memory.num_permits().saturating_sub(data.len())));
            root.update(&hashes);
            let cell_len = data.len() as u64;
            len += cell_len;
            let is_last = stripe + 1 == order.stripe_count;
            if is_last && root.finish() != order.target.root {
                return Err(RebuildError::WrongRoot);
            }
            let share_percent = self.share_for(order);
            let is_throttled = share_percent < FULL_SHARE && disk.is_used_by_clients();
            let is_sync_due = is_throttled && !is_last && len - synced_len >= THROTTLED_SYNC_LEN;
            let writing = async {
                queue(&mut writer, stripe, (data, hashes), is_last).await?;
                drop(memory);
                if is_sync_due {
                    writer.sync().await?;
                    synced_len = len;
                }
                Ok::<_, WriteError>(())
            };
            let (written, pause) = in_time(disk.paced(share_percent, writing)).await?;
            written?;
            self.written_bytes.inc_by(cell_len);
            sources.delay(pause);
        }
        let (finished, pause) = in_time(disk.paced(self.share_for(order), writer.finish())).await?;
        finished?;
        let due = sources.resume_at().saturating_duration_since(timer_now());
        Ok((len, pause.max(due)))
    }

    /// Obtains the cell of a stripe. If the shard is only being moved, nothing is at risk, so the transfer counts
    /// as time of the target disk. Otherwise cached cells would move at the full speed of the processors and the
    /// network, which clients need too.
    async fn fetch_cell(
        &self,
        order: &Order,
        sources: &mut Sources<'_>,
        stripe: u32,
    ) -> Result<(Bytes, Bytes), RebuildError> {
        if !sources.has_copy_elsewhere() {
            return sources.cell(stripe).await;
        }
        let fetching = sources.cell(stripe);
        let (cell, pause) = order.disk.paced(self.share_for(order), fetching).await;
        sources.delay(pause);
        cell
    }

    /// Returns the share of each disk's time that applies to an order now.
    fn share_for(&self, order: &Order) -> u8 {
        if order.is_urgent {
            FULL_SHARE
        } else {
            (self.share_percent)().clamp(1, FULL_SHARE)
        }
    }
}

impl std::fmt::Debug for Repair {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Repair").finish_non_exhaustive()
    }
}

impl Order {
    /// Returns the position of a shard's cell in a stripe; `None` if the blob has no such shard.
    pub(crate) fn cell_of(&self, shard: u8) -> Option<usize> {
        self.shards.iter().position(|other| *other == shard)
    }

    /// Returns the memory for one stripe: the `k` cells that are read, and the one that is decoded.
    pub(crate) fn stripe_len(&self) -> usize {
        self.profile.map_or(1, |coded| coded.k() + 1) * self.cell_len
    }
}

impl Cause {
    const ALL: [Self; 4] = [Self::Missing, Self::Damaged, Self::Different, Self::Moved];

    /// Returns why the disk's own shard must be rebuilt, or `None` if it stays as it is.
    fn of(order: &Order, own: Option<&ShardSummary>) -> Option<Self> {
        let Some(own) = own.filter(|own| !own.removed) else {
            return Some(Self::Missing);
        };
        match (
            own.root == order.target.root,
            own.damaged_stripes.is_empty(),
        ) {
            (true, true) => None,
            (false, _) if order.profile.is_none() => None,
            (false, true) => Some(Self::Different),
            (_, false) => Some(Self::Damaged),
        }
    }

    /// Returns the cause once the origin of the cells is known.
    fn given(self, sources: &Sources<'_>) -> Self {
        match self {
            Self::Missing if sources.has_copied() => Self::Moved,
            other => other,
        }
    }

    fn counter(self, metrics: &Metrics) -> Counter {
        let name = match self {
            Self::Missing => "missing",
            Self::Damaged => "damaged",
            Self::Different => "different",
            Self::Moved => "moved",
        };
        metrics.counter("cairn_repair_rebuilt_shards_total", &[("cause", name)])
    }
}

impl From<OutOfService> for RebuildError {
    fn from(error: OutOfService) -> Self {
        Self::Write(error.into())
    }
}

/// Passes a cell with its frame hashes to the disk's writer. Only the last cell stays in `writer`.
async fn queue(
    writer: &mut ShardWriter,
    stripe: u32,
    (data, hashes): (Bytes, Bytes),
    is_last: bool,
) -> Result<(), WriteError> {
    writer.write_cell(stripe, data, hashes).await?;
    if !is_last {
        writer.send_held_cell().await?;
    }
    Ok(())
}

fn memory_len(order: &Order) -> u32 {
    let len = order.stripe_len().clamp(STRIPE_LEN_MIN, MEMORY_LEN_MIN);
    u32::try_from(len).expect("at most MEMORY_LEN_MIN")
}

async fn take_pause(pause: Duration) {
    // Even a pause of zero length takes a tick of the timer.
    if !pause.is_zero() {
        tokio::time::sleep(pause).await;
    }
}

async fn in_time<T>(step: impl Future<Output = T>) -> Result<T, RebuildError> {
    let step = tokio::time::timeout(STEP_TIMEOUT, step).await;
    step.map_err(|_| RebuildError::Stalled)
}
