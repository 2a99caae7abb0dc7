//! Changes the index and the in-memory state in one step.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use cairn_types::id::BlobId;

use super::{Attempt, BlobRemoval, RegistryState, WriteConflict};
use crate::index::rows::{CellLocation, GarbageRow, ShardRow};
use crate::index::{Batch, Index, IndexError};

/// Pending change to the index: the affected rows with their new values.
///
/// Rows are loaded before the state is locked, because reading them may wait for the disk. Then the state and
/// the rows are changed together, and finally the batch is written.
#[derive(Default)]
pub(super) struct Change {
    batch: Batch,
    shards: BTreeMap<(BlobId, u8), Option<ShardRow>>,
    changed: BTreeSet<(BlobId, u8)>,
    segments: BTreeSet<u32>,
}

impl Change {
    pub(super) fn load(
        &mut self,
        index: &Index,
        blob: BlobId,
        shard: u8,
    ) -> Result<(), IndexError> {
        if let Entry::Vacant(entry) = self.shards.entry((blob, shard)) {
            entry.insert(index.shard(blob, shard)?);
        }
        Ok(())
    }

    pub(super) fn load_all(&mut self, index: &Index, blob: BlobId) -> Result<(), IndexError> {
        for (shard, row) in index.shards_of(blob)? {
            self.shards.insert((blob, shard), Some(row));
        }
        Ok(())
    }

    /// Records that the segment is durable up to `end`.
    pub(super) fn set_synced(&mut self, state: &mut RegistryState, segment: u32, end: u64) {
        state.usage.set_synced(segment, end);
        self.segments.insert(segment);
    }

    /// Marks the shards of the removed blobs as removed. Shards that were written after the removal began are
    /// kept.
    pub(super) fn remove(&mut self, state: &mut RegistryState, removal: &BlobRemoval) {
        for blob in removal.blobs.iter() {
            let live: Vec<(u8, ShardRow)> = self
                .shards
                .range((*blob, u8::MIN)..=(*blob, u8::MAX))
                .filter_map(|((_, shard), row)| Some((*shard, row.clone()?)))
                .filter(|(_, row)| row.removed_at.is_none() && row.sequence < removal.sequence)
                .collect();
            for (shard, row) in live {
                self.remove_shard(
                    state,
                    (*blob, shard),
                    row,
                    removal.removed_at,
                    Some(removal.segment),
                );
            }
        }
    }

    /// Marks a live shard as removed, and its cells as garbage.
    pub(super) fn remove_shard(
        &mut self,
        state: &mut RegistryState,
        (blob, shard): (BlobId, u8),
        mut row: ShardRow,
        removed_at: u64,
        tombstone_segment: Option<u32>,
    ) {
        row.removed_at = Some(removed_at);
        let garbage = GarbageRow {
            since: removed_at,
            sequence: row.sequence,
            blob,
            shard,
            tombstone_segment,
            cells: row.cells.clone(),
        };
        self.mark_garbage(state, &garbage);
        self.put(state, blob, shard, Some(row));
    }

    /// Commits a write attempt as a shard. Its cells must be durable.
    pub(super) fn commit_attempt(
        &mut self,
        state: &mut RegistryState,
        sequence: u64,
    ) -> Result<(), WriteConflict> {
        let attempt = state
            .attempts
            .remove(&sequence)
            .ok_or(WriteConflict::UnknownAttempt)?;
        let (false, Some(root)) = (attempt.removed, attempt.prepared_root) else {
            let conflict = if attempt.removed {
                WriteConflict::BlobRemoved
            } else {
                WriteConflict::UnknownAttempt
            };
            self.discard_attempt(state, sequence, attempt);
            return Err(conflict);
        };
        let blob = attempt.blob;
        let shard = attempt.shard;
        let old = self.shards.get(&(blob, shard)).cloned().flatten();
        if let Some(old) = old.filter(|old| old.removed_at.is_none()) {
            if old.sequence > sequence {
                // An attempt that began later has finished first; `prepare` has ensured that its content is
                // the same. Keep that one, as recovery would.
                self.discard_attempt(state, sequence, attempt);
                return Ok(());
            }
            // The old cells get no read grace: a reader that misses them looks the shard up again. So they are
            // also freed before the new cells, whose tombstone must outlive them.
            self.mark_garbage(
                state,
                &GarbageRow {
                    since: 0,
                    sequence: old.sequence,
                    blob,
                    shard,
                    tombstone_segment: None,
                    cells: old.cells,
                },
            );
        }
        self.end_attempt(state, sequence, &attempt.cells);
        state.usage.add_live(&attempt.cells);
        let row = ShardRow {
            removed_at: None,
            epoch: attempt.epoch,
            sequence,
            root,
            cells: attempt.cells,
        };
        self.put(state, blob, shard, Some(row));
        Ok(())
    }

    /// Discards a write attempt and turns its cells into garbage.
    pub(super) fn discard_attempt(
        &mut self,
        state: &mut RegistryState,
        sequence: u64,
        attempt: Attempt,
    ) {
        self.end_attempt(state, sequence, &attempt.cells);
        if attempt.cells.is_empty() {
            return;
        }
        state.usage.add_live(&attempt.cells);
        self.mark_garbage(
            state,
            &GarbageRow {
                since: 0,
                sequence,
                blob: attempt.blob,
                shard: attempt.shard,
                tombstone_segment: None,
                cells: attempt.cells,
            },
        );
    }

    /// Deletes a garbage row after the space of its cells was freed.
    pub(super) fn forget(&mut self, state: &mut RegistryState, row: &GarbageRow) {
        let existing = self.shards.get(&(row.blob, row.shard));
        let existing = existing.and_then(Option::as_ref);
        if existing.is_some_and(|existing| existing.sequence == row.sequence) {
            self.put(state, row.blob, row.shard, None);
        }
        self.batch.delete_garbage(row);
        state.usage.remove_garbage(row);
    }

    /// Deletes the row of a segment whose file was deleted.
    pub(super) fn forget_segment(&mut self, state: &mut RegistryState, segment: u32) {
        state.usage.remove_segment(segment);
        self.batch.delete_segment(segment);
    }

    /// Adds all changed rows to the batch.
    pub(super) fn finish(&mut self, state: &mut RegistryState) {
        state.live_bytes.store(&mut self.batch);
        for key in &self.changed {
            match self.shards.get(key).and_then(Option::as_ref) {
                Some(row) => self.batch.put_shard(key.0, key.1, row),
                None => self.batch.delete_shard(key.0, key.1),
            }
        }
        for segment in &self.segments {
            if let Some(row) = state.usage.segment_row(*segment) {
                self.batch.put_segment(*segment, row);
            }
        }
        self.batch.put_counters(state.counters);
    }

    /// Returns the batch that `finish` has completed.
    pub(super) fn into_batch(self) -> Batch {
        self.batch
    }

    fn put(&mut self, state: &mut RegistryState, blob: BlobId, shard: u8, row: Option<ShardRow>) {
        let old = self
            .shards
            .get(&(blob, shard))
            .expect("rows are loaded before they are changed");
        state.live_bytes.replace(old.as_ref(), row.as_ref());
        self.shards.insert((blob, shard), row);
        self.changed.insert((blob, shard));
    }

    fn mark_garbage(&mut self, state: &mut RegistryState, row: &GarbageRow) {
        state.usage.move_to_garbage(row);
        self.batch.put_garbage(row);
    }

    /// Stops tracking the cells of a write attempt as uncommitted, so that the indexed offset of their
    /// segments can advance past them.
    fn end_attempt(&mut self, state: &mut RegistryState, sequence: u64, cells: &[CellLocation]) {
        state.usage.remove_uncommitted(sequence, cells);
        self.segments.extend(cells.iter().map(|cell| cell.segment));
    }
}
