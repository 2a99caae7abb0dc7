//! Recovery from a file system without any free space. Shards leave a reserve free, but another program may
//! take it. Then neither a tombstone nor the index can be written, and both are needed to remove shards.

use std::sync::Arc;

use cairn_types::id::BlobId;

use super::{Core, OutOfService, Shards, WriteError, collector};
use crate::index::IndexError;
use crate::index::rows::GarbageRow;

/// Free bytes that are needed to open the index again: its log of up to 4 MiB is written to a table.
const RESUME_LEN: u64 = 8 << 20;

/// Maximum number of garbage rows whose cells are freed while the index cannot record that.
const UNRECORDED_ROWS_MAX: usize = 4096;

impl Shards {
    /// Like `remove`, for blobs that will never be needed again. If there is no room for tombstones, frees the
    /// cells first, without a read grace; only pinned blobs are spared.
    ///
    /// # Errors
    /// Like `remove`. After `Full`, shards may be listed although their cells are gone, so the call must be
    /// repeated.
    pub async fn remove_for_good(&self, blobs: Vec<BlobId>) -> Result<(), WriteError> {
        match self.remove(blobs.clone()).await {
            Err(WriteError::Full) => {}
            removed => return removed,
        }
        let core = Arc::clone(&self.core);
        let erased = blobs.clone();
        let erasure = self.threads.run(move || erase(&core, &erased)).await;
        erasure.map_err(OutOfService::from)??;
        self.remove(blobs).await
    }
}

impl Core {
    /// Like `handle_index_error`, for a write or a removal.
    pub(crate) fn index_write_error(&self, error: &IndexError) -> WriteError {
        let failure = self.handle_index_error(error);
        if error.is_full() {
            WriteError::Full
        } else {
            failure.into()
        }
    }
}

/// Lets the index accept changes again if there is room, or if freeing garbage makes room. Blocks.
pub(super) fn resume(core: &Core) -> Result<(), OutOfService> {
    if !core.registry.is_stalled() {
        return Ok(());
    }
    if !has_room(core)? {
        // The rows stay. Processing them again is harmless, as after a crash.
        let rows = collector::collectable_rows(core, UNRECORDED_ROWS_MAX)?;
        collector::free_rows(core, rows)?;
        if !has_room(core)? {
            return Ok(());
        }
    }
    match core.registry.resume() {
        Ok(()) => tracing::info!(disk = %core.label.disk, "index has space again"),
        Err(error) if error.is_full() => {
            tracing::debug!(disk = %core.label.disk, %error, "failed to open the index again");
        }
        Err(error) => return Err(core.handle_index_error(&error)),
    }
    Ok(())
}

fn has_room(core: &Core) -> Result<bool, OutOfService> {
    let space = core.measure();
    let space = space.map_err(|error| core.take_out_of_service("measure disk space", &error))?;
    Ok(space.available_bytes >= RESUME_LEN)
}

/// Frees the cells of the live shards of these blobs, without changing the index.
fn erase(core: &Core, blobs: &[BlobId]) -> Result<(), OutOfService> {
    let mut rows = Vec::new();
    for blob in blobs {
        let shards = core.registry.index().shards_of(*blob);
        let shards = shards.map_err(|error| core.handle_index_error(&error))?;
        let live = shards
            .into_iter()
            .filter(|(_, row)| row.removed_at.is_none());
        rows.extend(live.map(|(shard, row)| GarbageRow {
            since: 0,
            sequence: row.sequence,
            blob: *blob,
            shard,
            tombstone_segment: None,
            cells: row.cells,
        }));
    }
    collector::free_rows(core, rows)?;
    resume(core)
}
