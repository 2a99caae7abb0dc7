//! Operations of a disk for moves and rebuilds: fences, the drop of a placement group, and reads of sources.

use std::sync::Arc;

use cairn_erasure::HASH_LEN;
use cairn_runtime::Tasks;
use cairn_types::id::{BlobId, Epoch, PlacementGroupId};
use tokio::sync::oneshot;

use super::{
    CellFrames, CellSlice, Core, OutOfService, ReadError, ShardSummary, ShardWriter, Shards,
    WriteError, reader,
};
use crate::registry::WriteConflict;

/// Number of shards that a drop examines in one step. A fence waits for one step at most.
const DROP_STEP_SHARDS: usize = 1024;

/// Blob of a shard, and the epoch of its write unless it is removed.
type StepRow = (BlobId, Option<Epoch>);

/// Blobs that one step of a drop removes.
#[derive(Default)]
struct DropStep {
    blobs: Vec<BlobId>,
    shard_count: u64,
    /// First blob of the next step; `None` after the last step.
    next: Option<BlobId>,
}

impl Shards {
    /// Raises the epoch of a placement group like `advance_epoch`. When this returns, no drop with an older
    /// epoch removes anything more. Returns the number of unfinished writes with an older epoch.
    pub(crate) async fn fence(
        &self,
        group: PlacementGroupId,
        epoch: Epoch,
    ) -> Result<u32, WriteError> {
        self.advance_epoch(group, epoch).await?;
        drop(self.drop_step.lock().await);
        let core = Arc::clone(&self.core);
        let count = move || core.registry.open_writes_before(group, epoch);
        Ok(self.threads.run(count).await.map_err(OutOfService::from)?)
    }

    /// Removes the blobs of a placement group, except those with a shard that was written after `epoch`.
    /// With `own_shard`, removes single shards instead: those with other numbers that were not written after `epoch`.
    /// Returns the number of removed shards. Fails with `StaleEpoch` once the disk is fenced at a later epoch.
    pub(crate) async fn drop_group(
        self: &Arc<Self>,
        group: PlacementGroupId,
        epoch: Epoch,
        own_shard: Option<u8>,
        tasks: &Tasks,
    ) -> Result<u64, WriteError> {
        let mut next = Some(BlobId::from_bits(u128::from(group.get()) << 96));
        let mut shard_count = 0;
        while let Some(first) = next {
            // A step has a task of its own. If it were cancelled, its queued removal could follow a fence.
            let shards = Arc::clone(self);
            let (reply, result) = oneshot::channel();
            tasks.spawn_until_done("drop placement group", async move {
                // Sending fails if the caller was cancelled.
                drop(reply.send(shards.drop_from(first, epoch, own_shard).await));
            });
            let stopped = |_| WriteError::OutOfService("the node is stopping".to_owned());
            let step = result.await.map_err(stopped)??;
            shard_count += step.shard_count;
            next = step.next;
        }
        Ok(shard_count)
    }

    /// Returns the entry that a list has for this shard, which may be removed.
    pub(crate) async fn summary(
        &self,
        blob: BlobId,
        shard: u8,
    ) -> Result<Option<ShardSummary>, OutOfService> {
        let before = match shard.checked_sub(1) {
            Some(shard) => Some((blob, shard)),
            None => (blob.get().checked_sub(1)).map(|bits| (BlobId::from_bits(bits), u8::MAX)),
        };
        let next = self.list(before, None, 1).await?.pop();
        Ok(next.filter(|next| (next.blob, next.shard) == (blob, shard)))
    }

    /// Reads a whole cell. A shard with another root than `root` counts as missing.
    pub(crate) async fn read_source(
        &self,
        blob: BlobId,
        shard: u8,
        root: [u8; HASH_LEN],
        stripe: u32,
    ) -> Result<CellFrames, ReadError> {
        let core = Arc::clone(&self.core);
        let read = move || {
            let located = reader::locate(&core, blob, shard)?;
            if !located.may_have_root(root) {
                return Err(ReadError::Missing);
            }
            reader::read(&core, &located, CellSlice::whole(stripe))
        };
        self.threads.run(read).await?
    }

    /// Runs the step of a drop that begins with blob `first`.
    async fn drop_from(
        &self,
        first: BlobId,
        epoch: Epoch,
        own_shard: Option<u8>,
    ) -> Result<DropStep, WriteError> {
        // Held from the check of the fence until the removal is done: see `fence`.
        let _step = self.drop_step.lock().await;
        let core = Arc::clone(&self.core);
        if let Some(own_shard) = own_shard {
            let dropping = self
                .threads
                .run(move || drop_misplaced(&core, first, epoch, own_shard));
            return dropping.await.map_err(OutOfService::from)?;
        }
        let planning = self.threads.run(move || plan_drop(&core, first, epoch));
        let mut step = planning.await.map_err(OutOfService::from)??;
        self.remove(std::mem::take(&mut step.blobs)).await?;
        Ok(step)
    }
}

impl ShardWriter {
    /// Waits until the queued cells are durable.
    pub(crate) async fn sync(&self) -> Result<(), WriteError> {
        // The writer syncs before it confirms a removal, also an empty one.
        self.segment_writer().remove(Vec::new()).await
    }
}

fn drop_misplaced(
    core: &Core,
    first: BlobId,
    epoch: Epoch,
    own_shard: u8,
) -> Result<DropStep, WriteError> {
    core.check_writable()?;
    let (rows, next) = read_step(core, first, epoch)?;
    let blobs = rows.into_iter().map(|(blob, _)| blob).collect();
    let removed = core
        .registry
        .remove_misplaced(&blobs, own_shard, epoch, core.now());
    Ok(DropStep {
        blobs: Vec::new(),
        shard_count: removed.map_err(|error| core.index_write_error(&error))?,
        next,
    })
}

/// Checks the fence. Returns the rows of one step, and the first blob of the next one.
fn read_step(
    core: &Core,
    first: BlobId,
    epoch: Epoch,
) -> Result<(Vec<StepRow>, Option<BlobId>), WriteError> {
    core.check_in_service()?;
    let group = first.placement_group();
    let known = core.registry.fence(group);
    if known > epoch {
        let writer = epoch;
        return Err(WriteConflict::StaleEpoch { writer, known }.into());
    }
    let mut rows = Vec::<StepRow>::new();
    let mut next = None;
    let index = core.registry.index();
    let visited = index.visit_shards(first, 0, |blob, _, row| {
        if blob.placement_group() != group {
            return false;
        }
        if rows.len() >= DROP_STEP_SHARDS && rows.last().is_some_and(|(last, _)| *last != blob) {
            next = Some(blob);
            return false;
        }
        rows.push((blob, row.removed_at.is_none().then_some(row.epoch)));
        true
    });
    visited.map_err(|error| core.handle_index_error(&error))?;
    Ok((rows, next))
}

fn plan_drop(core: &Core, first: BlobId, epoch: Epoch) -> Result<DropStep, WriteError> {
    let (rows, next) = read_step(core, first, epoch)?;
    let mut step = DropStep {
        next,
        ..DropStep::default()
    };
    // A removal takes all shards of a blob, so one later shard keeps the others.
    for shards in rows.chunk_by(|one, other| one.0 == other.0) {
        let live = || shards.iter().filter_map(|(_, written)| *written);
        if live().max().is_some_and(|latest| latest <= epoch) {
            step.blobs.extend(shards.first().map(|(blob, _)| *blob));
            step.shard_count += live().count() as u64;
        }
    }
    Ok(step)
}
