//! State of a disk: the index, and everything in memory that must change together with it.
//!
//! There are two locks. If both are needed, `changes` is taken first.
//!
//! - `changes` is held during a whole change of the index, which may wait for the disk. Only the disk's
//!   blocking threads may take it.
//! - `state` is never held while waiting for the disk, so async tasks may take it too.
//!
//! Each try to write a shard is called a write attempt. It goes through these steps:
//!
//! 1. The record of a cell is written, and its location is noted (`add_cell`).
//! 2. `prepare` checks for conflicts before the last cell is written. Once that cell is written, the attempt
//!    is complete, and a rebuilt index would contain it as a shard. `prepare` ensures that all complete
//!    attempts since the last removal of the shard have the same root hash.
//! 3. The segment is synced.
//! 4. The rows are written (`commit`), and only then is the write acknowledged.
//!
//! A removal takes a sequence number, writes tombstones, syncs, and changes the rows. It also cancels
//! unfinished attempts to write the same blobs.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};

use cairn_erasure::HASH_LEN;
use cairn_types::id::{BlobId, Epoch, PlacementGroupId};

use crate::epochs::EpochTable;
use crate::index::rows::{CellLocation, CounterRow, GarbageRow, ShardRow};
use crate::index::{Index, IndexError};

mod change;
mod usage;

pub use usage::{SpaceTotals, SpaceUsage};

use change::Change;

/// Reason why a write attempt is rejected instead of being committed as a shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum WriteConflict {
    /// The epoch of the placement group has advanced.
    #[error("epoch {writer} of the placement group is stale, the disk requires at least {known}")]
    StaleEpoch {
        /// Epoch that the writer sent.
        writer: Epoch,
        /// Newest epoch that the disk has seen.
        known: Epoch,
    },
    /// The shard already exists with different content, or another attempt is writing different content to
    /// it.
    #[error("the shard exists or is being written with different content")]
    DifferentContent,
    /// The blob was removed during the write.
    #[error("the blob was removed during the write")]
    BlobRemoved,
    /// The write attempt is unknown, because it has already failed and was discarded.
    #[error("the attempt to write the shard has already failed")]
    UnknownAttempt,
}

/// Index of a disk, together with the in-memory state that must stay consistent with it. The module
/// documentation describes the order of the steps in a write.
#[derive(Debug)]
pub struct Ledger {
    index: Index,
    changes: Mutex<()>,
    state: Mutex<LedgerState>,
}

/// State in memory that changes together with the index.
#[derive(Debug)]
pub struct LedgerState {
    /// Space usage by segment.
    pub usage: SpaceUsage,
    /// Epochs that were set by `AdvanceEpoch`.
    pub advanced_epochs: EpochTable,
    /// Highest epoch that writes to each placement group have used.
    pub written_epochs: BTreeMap<PlacementGroupId, Epoch>,
    /// Sequence number and segment number that were assigned last.
    pub counters: CounterRow,
    /// Write attempts that are not committed yet, by sequence number.
    attempts: BTreeMap<u64, Attempt>,
    /// Expiry time of each blob's pin, in milliseconds of the monotonic clock. The space of a pinned blob is
    /// not freed.
    pins: HashMap<BlobId, u64>,
}

#[derive(Debug)]
struct Attempt {
    blob: BlobId,
    shard: u8,
    epoch: Epoch,
    cells: Vec<CellLocation>,
    /// Root hash of the new shard. It is set once `prepare` has checked that there is no conflict.
    prepared_root: Option<[u8; HASH_LEN]>,
    /// Whether the blob was removed since the attempt started.
    removed: bool,
}

/// Removal of blobs whose tombstones are written, but which is not applied to the index yet.
#[derive(Debug, Clone)]
pub struct BlobRemoval {
    /// Removed blobs.
    pub blobs: Vec<BlobId>,
    /// Sequence number that orders this removal among all write attempts and removals on the disk.
    pub sequence: u64,
    /// Time of the removal in milliseconds since 1970.
    pub removed_at: u64,
    /// Segment that contains the tombstones.
    pub segment: u32,
}

impl LedgerState {
    /// Creates the in-memory state of a disk. It starts with no write attempts and no pins.
    pub fn new(
        usage: SpaceUsage,
        advanced_epochs: EpochTable,
        written_epochs: BTreeMap<PlacementGroupId, Epoch>,
        counters: CounterRow,
    ) -> Self {
        Self {
            usage,
            advanced_epochs,
            written_epochs,
            counters,
            attempts: BTreeMap::new(),
            pins: HashMap::new(),
        }
    }

    fn epoch(&self, group: PlacementGroupId) -> Epoch {
        let written = self.written_epochs.get(&group).copied();
        let written = written.unwrap_or(Epoch::new(0));
        written.max(self.advanced_epochs.get(group))
    }

    fn check_epoch(&self, blob: BlobId, writer: Epoch) -> Result<(), WriteConflict> {
        let known = self.epoch(blob.placement_group());
        if writer < known {
            Err(WriteConflict::StaleEpoch { writer, known })
        } else {
            Ok(())
        }
    }

    fn shard_of(&self, sequence: u64) -> Option<(BlobId, u8)> {
        let attempt = self.attempts.get(&sequence)?;
        Some((attempt.blob, attempt.shard))
    }

    fn prepare(
        &mut self,
        sequence: u64,
        root: [u8; HASH_LEN],
        existing: Option<&ShardRow>,
    ) -> Result<(), WriteConflict> {
        let attempt = self
            .attempts
            .get(&sequence)
            .ok_or(WriteConflict::UnknownAttempt)?;
        if attempt.removed {
            return Err(WriteConflict::BlobRemoved);
        }
        self.check_epoch(attempt.blob, attempt.epoch)?;
        let is_rival = |other: &Attempt| {
            let is_same = other.blob == attempt.blob && other.shard == attempt.shard;
            is_same && !other.removed && other.prepared_root.is_some_and(|other| other != root)
        };
        let differs = existing.is_some_and(|row| row.removed_at.is_none() && row.root != root);
        if differs || self.attempts.values().any(is_rival) {
            return Err(WriteConflict::DifferentContent);
        }
        if let Some(attempt) = self.attempts.get_mut(&sequence) {
            attempt.prepared_root = Some(root);
        }
        Ok(())
    }

    fn begin_removal(&mut self, blobs: &[BlobId]) -> (u64, BTreeSet<BlobId>) {
        self.counters.sequence += 1;
        let requested: BTreeSet<&BlobId> = blobs.iter().collect();
        let mut attempted = BTreeSet::new();
        for attempt in self.attempts.values_mut() {
            if requested.contains(&attempt.blob) {
                attempt.removed = true;
                attempted.insert(attempt.blob);
            }
        }
        (self.counters.sequence, attempted)
    }
}

impl Ledger {
    /// Creates a ledger from an index and the matching state.
    pub fn new(index: Index, state: LedgerState) -> Self {
        Self {
            index,
            changes: Mutex::new(()),
            state: Mutex::new(state),
        }
    }

    /// Returns the index, for reading only. All changes must go through the ledger.
    pub fn index(&self) -> &Index {
        &self.index
    }

    /// Starts an attempt to write a shard and returns the attempt's sequence number.
    ///
    /// # Errors
    /// `StaleEpoch`.
    pub fn begin(&self, blob: BlobId, shard: u8, epoch: Epoch) -> Result<u64, WriteConflict> {
        let mut state = self.lock_state();
        state.check_epoch(blob, epoch)?;
        state.counters.sequence += 1;
        let sequence = state.counters.sequence;
        state.attempts.insert(
            sequence,
            Attempt {
                blob,
                shard,
                epoch,
                cells: Vec::new(),
                prepared_root: None,
                removed: false,
            },
        );
        Ok(sequence)
    }

    /// Records that a cell of a write attempt was written at `location`. The cell does not have to be synced
    /// yet.
    pub fn add_cell(&self, sequence: u64, location: CellLocation) {
        let mut state = self.lock_state();
        state.usage.add_uncommitted(sequence, location);
        if let Some(attempt) = state.attempts.get_mut(&sequence) {
            attempt.cells.push(location);
        }
    }

    /// Checks that a write attempt may complete with this root hash, and records the hash. Call this before
    /// the attempt's last cell is written. If the inner result is a conflict, the last cell must not be
    /// written.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn prepare(
        &self,
        sequence: u64,
        root: [u8; HASH_LEN],
    ) -> Result<Result<(), WriteConflict>, IndexError> {
        let _changes = self.lock_changes();
        let Some((blob, shard)) = self.lock_state().shard_of(sequence) else {
            return Ok(Err(WriteConflict::UnknownAttempt));
        };
        let existing = self.index.shard(blob, shard)?;
        Ok(self.lock_state().prepare(sequence, root, existing.as_ref()))
    }

    /// Discards a write attempt, and turns its cells into garbage immediately. If the attempt has no cells,
    /// the index is not written, because a full disk produces many such attempts.
    ///
    /// # Errors
    /// The index cannot be written.
    pub fn abandon(&self, sequence: u64) -> Result<(), IndexError> {
        let _changes = self.lock_changes();
        let mut change = Change::default();
        {
            let mut state = self.lock_state();
            let Some(attempt) = state.attempts.remove(&sequence) else {
                return Ok(());
            };
            if attempt.cells.is_empty() {
                return Ok(());
            }
            change.discard_attempt(&mut state, sequence, attempt);
            change.finish(&state);
        }
        change.write(&self.index)
    }

    /// Updates the index after a segment was synced: commits the write attempts as shards and applies the
    /// removals. Their cells and tombstones must be durable.
    ///
    /// `synced` is the number of the synced segment and the offset up to which it is durable. Returns one
    /// result per attempt, in order.
    ///
    /// # Errors
    /// The index cannot be read or written; any of the changes may have been made.
    pub fn commit(
        &self,
        attempts: &[u64],
        removals: &[BlobRemoval],
        synced: (u32, u64),
        now: u64,
    ) -> Result<Vec<Result<(), WriteConflict>>, IndexError> {
        let _changes = self.lock_changes();
        let mut change = Change::default();
        let shards: Vec<(BlobId, u8)> = {
            let state = self.lock_state();
            let shards = attempts.iter().map(|sequence| state.shard_of(*sequence));
            shards.flatten().collect()
        };
        for (blob, shard) in shards {
            change.load(&self.index, blob, shard)?;
        }
        for blob in removals.iter().flat_map(|removal| &removal.blobs) {
            change.load_all(&self.index, *blob)?;
        }
        let answers = {
            let mut state = self.lock_state();
            change.set_synced(&mut state, synced.0, synced.1);
            for removal in removals {
                change.remove(&mut state, removal);
            }
            let answers = attempts
                .iter()
                .map(|sequence| change.commit_attempt(&mut state, *sequence, now))
                .collect();
            change.finish(&state);
            answers
        };
        change.write(&self.index)?;
        Ok(answers)
    }

    /// Starts removing blobs. Returns the sequence number of the removal, and those blobs that have a live
    /// shard or a write in progress. Writes of these blobs that are in progress will fail.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn begin_removal(&self, blobs: &[BlobId]) -> Result<(u64, Vec<BlobId>), IndexError> {
        let _changes = self.lock_changes();
        let (sequence, attempted) = self.lock_state().begin_removal(blobs);
        let mut found = Vec::new();
        for blob in blobs {
            let shards = self.index.shards_of(*blob)?;
            if attempted.contains(blob) || shards.iter().any(|(_, row)| row.removed_at.is_none()) {
                found.push(*blob);
            }
        }
        Ok((sequence, found))
    }

    /// Deletes garbage rows. Call this only after the space of their cells was freed durably.
    ///
    /// # Errors
    /// The index cannot be written.
    pub fn forget(&self, rows: &[GarbageRow]) -> Result<(), IndexError> {
        let _changes = self.lock_changes();
        let mut change = Change::default();
        for row in rows {
            change.load(&self.index, row.blob, row.shard)?;
        }
        {
            let mut state = self.lock_state();
            for row in rows {
                change.forget(&mut state, row);
            }
            change.finish(&state);
        }
        change.write(&self.index)
    }

    /// Assigns the number of a new segment.
    pub fn new_segment(&self) -> u32 {
        let mut state = self.lock_state();
        state.counters.segment += 1;
        let segment = state.counters.segment;
        state.usage.add_segment(segment);
        segment
    }

    /// Forgets a new segment that could not be created. Its number is not used again.
    pub fn cancel_segment(&self, segment: u32) {
        self.lock_state().usage.remove_segment(segment);
    }

    /// Records that the segment is synced up to its end and closed for writing.
    ///
    /// # Errors
    /// The index cannot be written.
    pub fn seal_segment(&self, segment: u32, end: u64) -> Result<(), IndexError> {
        let _changes = self.lock_changes();
        let mut change = Change::default();
        {
            let mut state = self.lock_state();
            change.set_synced(&mut state, segment, end);
            state.usage.seal(segment);
            change.finish(&state);
        }
        change.write(&self.index)
    }

    /// Returns the sealed segments that can be deleted, because none of their cells or tombstones is needed
    /// any more.
    pub fn empty_segments(&self) -> Vec<u32> {
        self.lock_state().usage.empty_segments()
    }

    /// Deletes the row of a segment whose file was deleted.
    ///
    /// # Errors
    /// The index cannot be written.
    pub fn forget_segment(&self, segment: u32) -> Result<(), IndexError> {
        let _changes = self.lock_changes();
        let mut change = Change::default();
        {
            let mut state = self.lock_state();
            change.forget_segment(&mut state, segment);
            change.finish(&state);
        }
        change.write(&self.index)
    }

    /// Bytes of live cells and of garbage.
    pub fn totals(&self) -> SpaceTotals {
        self.lock_state().usage.totals()
    }

    /// Returns a copy of the epoch table with this group raised to `epoch`, so that the caller can write it
    /// to the disk. Returns `None` if the group's epoch is already at least `epoch`.
    pub fn raised_epochs(&self, group: PlacementGroupId, epoch: Epoch) -> Option<EpochTable> {
        let mut table = self.lock_state().advanced_epochs.clone();
        table.raise(group, epoch).then_some(table)
    }

    /// Raises the epoch of a group after the table was written durably.
    pub fn set_epoch(&self, group: PlacementGroupId, epoch: Epoch) {
        self.lock_state().advanced_epochs.raise(group, epoch);
    }

    /// Pins blobs until `until` (milliseconds of the monotonic clock), so that their space is not freed.
    /// Returns false if there would be more than `limit` pinned blobs. Some of `blobs` may then be pinned,
    /// but not all.
    pub fn pin(&self, blobs: &[BlobId], now: u64, until: u64, limit: usize) -> bool {
        let mut state = self.lock_state();
        state.pins.retain(|_, until| *until > now);
        for blob in blobs {
            if state.pins.len() >= limit && !state.pins.contains_key(blob) {
                return false;
            }
            let lease = state.pins.entry(*blob).or_default();
            *lease = until.max(*lease);
        }
        true
    }

    /// Returns whether the blob is pinned.
    pub fn is_pinned(&self, blob: BlobId, now: u64) -> bool {
        self.lock_state()
            .pins
            .get(&blob)
            .is_some_and(|until| *until > now)
    }

    fn lock_changes(&self) -> MutexGuard<'_, ()> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_state(&self) -> MutexGuard<'_, LedgerState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cancelled_segment_is_forgotten() {
        let dir = tempfile::tempdir().unwrap();
        let state = LedgerState::new(
            SpaceUsage::default(),
            EpochTable::default(),
            BTreeMap::new(),
            CounterRow::default(),
        );
        let ledger = Ledger::new(Index::open(dir.path()).unwrap(), state);
        let first = ledger.new_segment();
        assert!(ledger.lock_state().usage.segment_row(first).is_some());
        ledger.cancel_segment(first);
        assert_eq!(ledger.lock_state().usage.segment_row(first), None);
        assert_ne!(ledger.new_segment(), first);
    }
}
