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
//!    is complete, and a rebuilt index would contain it as a shard, unless an attempt with a higher sequence
//!    number is complete too. `prepare` ensures that only a replacement changes the content of a live shard.
//! 3. The segment is synced.
//! 4. The rows are written (`commit`), and only then is the write acknowledged.
//!
//! A removal takes a sequence number, writes tombstones, syncs, and changes the rows. It also cancels
//! unfinished attempts to write the same blobs.
//!
//! The fence of a placement group is checked only when an attempt begins, and only `set_epoch` raises it.
//!
//! If the index runs out of space, the registry is stalled until `resume`: it keeps the batch that failed, and
//! rejects all further changes, because they would be computed from rows that lack that batch.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, MutexGuard, Weak};

use cairn_erasure::HASH_LEN;
use cairn_runtime::Mutex;
use cairn_types::id::{BlobId, Epoch, PlacementGroupId};

use crate::epochs::EpochTable;
use crate::index::rows::{CellLocation, CounterRow, GarbageRow, ShardRow};
use crate::index::{Batch, Index, IndexError, LiveBytes};

mod change;
mod usage;

pub use usage::{SealedSegment, SpaceTotals, SpaceUsage};

use change::Change;

/// Reason why a write attempt is rejected instead of being committed as a shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum WriteConflict {
    /// The epoch of the placement group has advanced.
    #[error("epoch {writer} of the placement group is stale, the disk requires at least {known}")]
    StaleEpoch {
        /// Epoch that the writer sent.
        writer: Epoch,
        /// Epoch at which the disk was fenced.
        known: Epoch,
    },
    /// The shard already exists with different content, or another attempt is writing different content to
    /// it.
    #[error("the shard exists or is being written with different content")]
    DifferentContent,
    /// The cells of a replacement do not have the announced root hash.
    #[error("the cells do not have the expected root hash")]
    WrongRoot,
    /// The blob was removed during the write.
    #[error("the blob was removed during the write")]
    BlobRemoved,
    /// The write attempt is unknown, because it has already failed and was discarded.
    #[error("the attempt to write the shard has already failed")]
    UnknownAttempt,
}

/// Reason for a write attempt. It decides what may happen to an existing shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Write of a client. An existing live shard must have the same content.
    Store,
    /// Repair. Any existing shard is superseded.
    Replace {
        /// Root hash that the new cells must have.
        root: [u8; HASH_LEN],
    },
    /// Compaction. The existing shard must be live and have the same content. Fences do not apply.
    Move {
        /// Sequence number that the existing shard must have.
        original: u64,
    },
}

/// Index of a disk, together with the in-memory state that must stay consistent with it. The module
/// documentation describes the order of the steps in a write.
#[derive(Debug)]
pub struct ShardRegistry {
    index: Index,
    changes: Mutex<Backlog>,
    state: Mutex<RegistryState>,
    is_stalled: AtomicBool,
}

/// Changes that wait until a stalled registry resumes.
#[derive(Debug, Default)]
struct Backlog {
    /// Batch whose write has failed. The state in memory already contains its changes.
    unwritten: Option<Batch>,
    /// Abandoned write attempts with their sequence numbers.
    abandoned: Vec<(u64, Attempt)>,
    /// Whether a batch has failed for good, so that the live bytes in memory no longer match the rows.
    has_lost_batch: bool,
}

/// State in memory that changes together with the index.
#[derive(Debug)]
pub struct RegistryState {
    /// Space usage by segment.
    pub usage: SpaceUsage,
    /// Stored form of the live bytes in `usage`. It also covers segments whose files are missing.
    pub(crate) live_bytes: LiveBytes,
    /// Epochs that were set by `AdvanceEpoch`.
    pub advanced_epochs: EpochTable,
    /// Sequence number and segment number that were assigned last.
    pub counters: CounterRow,
    /// Write attempts that are not committed yet, by sequence number.
    attempts: BTreeMap<u64, Attempt>,
    /// Blobs of the removals that have begun. An entry expires when its removal is committed or has failed.
    removals: Vec<Weak<[BlobId]>>,
    /// Expiry time of each blob's pin, in milliseconds of the monotonic clock. The space of a pinned blob is
    /// not freed.
    pins: HashMap<BlobId, u64>,
}

#[derive(Debug)]
struct Attempt {
    blob: BlobId,
    shard: u8,
    epoch: Epoch,
    purpose: Purpose,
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
    pub blobs: Arc<[BlobId]>,
    /// Sequence number that orders this removal among all write attempts and removals on the disk.
    pub sequence: u64,
    /// Time of the removal in milliseconds since 1970.
    pub removed_at: u64,
    /// Segment that contains the tombstones.
    pub segment: u32,
}

impl Attempt {
    fn is_move(&self) -> bool {
        matches!(self.purpose, Purpose::Move { .. })
    }
}

impl RegistryState {
    /// Creates the in-memory state of a disk. It starts with no write attempts and no pins.
    pub fn new(usage: SpaceUsage, advanced_epochs: EpochTable, counters: CounterRow) -> Self {
        Self {
            usage,
            live_bytes: LiveBytes::default(),
            advanced_epochs,
            counters,
            attempts: BTreeMap::new(),
            removals: Vec::new(),
            pins: HashMap::new(),
        }
    }

    fn is_being_removed(&self, blob: BlobId) -> bool {
        let mut removals = self.removals.iter().filter_map(Weak::upgrade);
        removals.any(|blobs| blobs.contains(&blob))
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
        let is_rival = |other: &Attempt| {
            let is_same = other.blob == attempt.blob && other.shard == attempt.shard;
            is_same && !other.removed && other.prepared_root.is_some_and(|other| other != root)
        };
        let live = existing.filter(|row| row.removed_at.is_none());
        let differs = match attempt.purpose {
            Purpose::Store => live.is_some_and(|row| row.root != root),
            Purpose::Replace { root: expected } if expected != root => {
                return Err(WriteConflict::WrongRoot);
            }
            // A shard with a higher sequence number would win in recovery.
            Purpose::Replace { .. } => {
                live.is_some_and(|row| row.root != root && row.sequence > sequence)
            }
            // The copy must not outlive a tombstone that has a lower sequence number and is not committed yet.
            Purpose::Move { .. } if live.is_none() || self.is_being_removed(attempt.blob) => {
                return Err(WriteConflict::BlobRemoved);
            }
            Purpose::Move { original } => {
                live.is_some_and(|row| row.root != root || row.sequence != original)
            }
        };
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

impl ShardRegistry {
    /// Creates a registry from an index and the matching state.
    pub fn new(index: Index, state: RegistryState) -> Self {
        Self {
            index,
            changes: Mutex::default(),
            state: Mutex::new(state),
            is_stalled: AtomicBool::new(false),
        }
    }

    /// Returns the index, for reading only. All changes must go through the registry.
    pub fn index(&self) -> &Index {
        &self.index
    }

    /// Starts an attempt to write a shard and returns the attempt's sequence number.
    ///
    /// # Errors
    /// `StaleEpoch`.
    pub fn begin(
        &self,
        blob: BlobId,
        shard: u8,
        epoch: Epoch,
        purpose: Purpose,
    ) -> Result<u64, WriteConflict> {
        let mut state = self.lock_state();
        let known = state.advanced_epochs.get(blob.placement_group());
        if epoch < known && !matches!(purpose, Purpose::Move { .. }) {
            return Err(WriteConflict::StaleEpoch {
                writer: epoch,
                known,
            });
        }
        state.counters.sequence += 1;
        let sequence = state.counters.sequence;
        state.attempts.insert(
            sequence,
            Attempt {
                blob,
                shard,
                epoch,
                purpose,
                cells: Vec::new(),
                prepared_root: None,
                removed: false,
            },
        );
        Ok(sequence)
    }

    /// Returns whether a write attempt belongs to compaction.
    pub fn is_move(&self, sequence: u64) -> bool {
        let state = self.lock_state();
        state.attempts.get(&sequence).is_some_and(Attempt::is_move)
    }

    /// Returns the number of write attempts to this group that began with an older epoch and can still become
    /// shards. All other such attempts are in the index or have failed. Blocks.
    pub fn open_writes_before(&self, group: PlacementGroupId, epoch: Epoch) -> u32 {
        // A commit removes its attempts from the state before it writes their rows.
        let _changes = self.changes.lock();
        let state = self.lock_state();
        let open = state.attempts.values().filter(|attempt| {
            let is_older = attempt.blob.placement_group() == group && attempt.epoch < epoch;
            is_older && !attempt.removed && !attempt.is_move()
        });
        u32::try_from(open.count()).unwrap_or(u32::MAX)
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
        let _changes = self.begin_change()?;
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
        let mut backlog = self.changes.lock();
        let mut change = Change::default();
        {
            let mut state = self.lock_state();
            let Some(attempt) = state.attempts.remove(&sequence) else {
                return Ok(());
            };
            if attempt.cells.is_empty() {
                return Ok(());
            }
            if self.is_stalled() {
                backlog.abandoned.push((sequence, attempt));
                return Ok(());
            }
            change.discard_attempt(&mut state, sequence, attempt);
            change.finish(&mut state);
        }
        self.write(&mut backlog, change.into_batch())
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
    ) -> Result<Vec<Result<(), WriteConflict>>, IndexError> {
        let mut backlog = self.begin_change()?;
        let mut change = Change::default();
        let shards: Vec<(BlobId, u8)> = {
            let state = self.lock_state();
            let shards = attempts.iter().map(|sequence| state.shard_of(*sequence));
            shards.flatten().collect()
        };
        for (blob, shard) in shards {
            change.load(&self.index, blob, shard)?;
        }
        for blob in removals.iter().flat_map(|removal| removal.blobs.iter()) {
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
                .map(|sequence| change.commit_attempt(&mut state, *sequence))
                .collect();
            change.finish(&mut state);
            answers
        };
        self.write(&mut backlog, change.into_batch())?;
        Ok(answers)
    }

    /// Starts removing blobs. Returns the sequence number of the removal, and those blobs that have a live
    /// shard or a write in progress. Writes of these blobs that are in progress will fail. The caller keeps
    /// the returned blobs until the removal is committed, so that compaction does not move them.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn begin_removal(&self, blobs: &[BlobId]) -> Result<(u64, Arc<[BlobId]>), IndexError> {
        let _changes = self.begin_change()?;
        let (sequence, attempted) = self.lock_state().begin_removal(blobs);
        let mut found = Vec::new();
        for blob in blobs {
            let shards = self.index.shards_of(*blob)?;
            if attempted.contains(blob) || shards.iter().any(|(_, row)| row.removed_at.is_none()) {
                found.push(*blob);
            }
        }
        let found: Arc<[BlobId]> = found.into();
        let removals = &mut self.lock_state().removals;
        removals.retain(|removal| removal.strong_count() > 0);
        removals.push(Arc::downgrade(&found));
        Ok((sequence, found))
    }

    /// Removes the shards of these blobs that have another number than `own_shard` and were not written after
    /// `epoch`. Returns their number.
    ///
    /// No tombstone is written, because it would cover all shards of a blob. So a crash or a rebuild of the index may
    /// bring a shard back until its space is freed. The census then finds it again.
    pub(crate) fn remove_misplaced(
        &self,
        blobs: &BTreeSet<BlobId>,
        own_shard: u8,
        epoch: Epoch,
        now_ms: u64,
    ) -> Result<u64, IndexError> {
        let mut backlog = self.begin_change()?;
        let mut change = Change::default();
        let mut misplaced = Vec::new();
        for &blob in blobs {
            for (shard, row) in self.index.shards_of(blob)? {
                if shard != own_shard && row.removed_at.is_none() && row.epoch <= epoch {
                    change.load(&self.index, blob, shard)?;
                    misplaced.push(((blob, shard), row));
                }
            }
        }
        let count = misplaced.len() as u64;
        {
            let mut state = self.lock_state();
            for (id, row) in misplaced {
                change.remove_shard(&mut state, id, row, now_ms, None);
            }
            change.finish(&mut state);
        }
        self.write(&mut backlog, change.into_batch())?;
        Ok(count)
    }

    /// Deletes garbage rows. Call this only after the space of their cells was freed durably.
    ///
    /// # Errors
    /// The index cannot be written.
    pub fn forget(&self, rows: &[GarbageRow]) -> Result<(), IndexError> {
        let mut backlog = self.begin_change()?;
        let mut change = Change::default();
        for row in rows {
            change.load(&self.index, row.blob, row.shard)?;
        }
        {
            let mut state = self.lock_state();
            for row in rows {
                change.forget(&mut state, row);
            }
            change.finish(&mut state);
        }
        self.write(&mut backlog, change.into_batch())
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
        let mut backlog = self.changes.lock();
        let mut change = Change::default();
        {
            let mut state = self.lock_state();
            change.set_synced(&mut state, segment, end);
            state.usage.seal(segment);
            if self.is_stalled() {
                // Without the row, recovery finds the seal in the segment.
                return Ok(());
            }
            change.finish(&mut state);
        }
        self.write(&mut backlog, change.into_batch())
    }

    /// Records that a sealed segment has lost its bytes from `len` on, and that no live cell is among them.
    pub(crate) fn shorten_segment(&self, segment: u32, len: u64) -> Result<(), IndexError> {
        let mut backlog = self.begin_change()?;
        let mut change = Change::default();
        {
            let mut state = self.lock_state();
            state.usage.shorten(segment, len);
            change.set_synced(&mut state, segment, 0);
            change.finish(&mut state);
        }
        self.write(&mut backlog, change.into_batch())
    }

    /// See [`SpaceUsage::needed_len`].
    pub(crate) fn needed_len(&self, segment: u32) -> Option<u64> {
        self.lock_state().usage.needed_len(segment)
    }

    pub(crate) fn segment_count(&self) -> usize {
        self.lock_state().usage.segment_count()
    }

    /// Returns the sealed segments that can be deleted, because none of their cells or tombstones is needed
    /// any more.
    pub fn empty_segments(&self) -> Vec<u32> {
        self.lock_state().usage.empty_segments()
    }

    /// See [`SpaceUsage::take_changed`].
    pub fn take_changed_segments(&self, limit: usize) -> Vec<u32> {
        self.lock_state().usage.take_changed(limit)
    }

    /// See [`SpaceUsage::sample`].
    pub fn sample_segments(&self, first: u32, count: usize) -> Vec<u32> {
        self.lock_state().usage.sample(first, count)
    }

    /// Returns the sequence number that was assigned last.
    pub fn last_sequence(&self) -> u64 {
        self.lock_state().counters.sequence
    }

    /// Like [`Index::garbage`], but does not step over the deleted rows of earlier times.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn garbage(
        &self,
        times: &RangeInclusive<u64>,
        limit: usize,
    ) -> Result<Vec<GarbageRow>, IndexError> {
        let first = self.lock_state().usage.first_garbage_time(times.clone());
        first.map_or(Ok(Vec::new()), |first| {
            self.index.garbage(first..=*times.end(), limit)
        })
    }

    /// Returns a segment if it is sealed and has no uncommitted cells.
    pub fn sealed_segment(&self, segment: u32) -> Option<SealedSegment> {
        self.lock_state().usage.sealed_segment(segment)
    }

    /// Keeps only the rows whose cells the index covers as synced.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn retain_settled(&self, rows: &mut Vec<GarbageRow>) -> Result<(), IndexError> {
        // Waits until a change of the state has reached the index.
        let _changes = self.changes.lock();
        if self.is_stalled() {
            // The state in memory is ahead of the index.
            let segments = self.index.segments()?;
            let is_indexed = |cell: &CellLocation| {
                let end = u64::from(cell.offset) + cell.record_len();
                let row = segments.get(&cell.segment);
                row.is_none_or(|row| row.sealed || end <= u64::from(row.indexed_up_to))
            };
            // The cells of a removed shard were synced when it was committed.
            rows.retain(|row| row.tombstone_segment.is_some() || row.cells.iter().all(is_indexed));
        } else {
            let state = self.lock_state();
            rows.retain(|row| row.cells.iter().all(|cell| state.usage.is_settled(*cell)));
        }
        Ok(())
    }

    /// Deletes the row of a segment whose file was deleted.
    ///
    /// # Errors
    /// The index cannot be written.
    pub fn forget_segment(&self, segment: u32) -> Result<(), IndexError> {
        let mut backlog = self.begin_change()?;
        let mut change = Change::default();
        {
            let mut state = self.lock_state();
            change.forget_segment(&mut state, segment);
            change.finish(&mut state);
        }
        self.write(&mut backlog, change.into_batch())
    }

    /// Bytes of live cells and of garbage.
    pub fn totals(&self) -> SpaceTotals {
        self.lock_state().usage.totals()
    }

    /// Returns the epoch at which a group was fenced; 0 if it never was.
    pub fn fence(&self, group: PlacementGroupId) -> Epoch {
        self.lock_state().advanced_epochs.get(group)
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

    /// Returns whether changes are rejected, because the index has run out of space.
    pub fn is_stalled(&self) -> bool {
        self.is_stalled.load(Ordering::SeqCst)
    }

    /// Rejects changes until `resume` succeeds.
    pub fn stall(&self) {
        self.is_stalled.store(true, Ordering::SeqCst);
    }

    /// Like `stall`, with a batch that `resume` writes first. The state must contain its changes.
    pub(crate) fn stall_with(&self, unwritten: Batch) {
        self.changes.lock().unwritten = Some(unwritten);
        self.stall();
    }

    /// Ends a stall: opens the index again and writes the changes that have waited.
    ///
    /// # Errors
    /// The index cannot be written. If the error `is_full`, the call can be repeated.
    pub fn resume(&self) -> Result<(), IndexError> {
        let mut backlog = self.changes.lock();
        if !self.is_stalled() {
            return Ok(());
        }
        self.index.reopen()?;
        if let Some(batch) = backlog.unwritten.take() {
            self.write(&mut backlog, batch)?;
        }
        let mut change = Change::default();
        {
            let mut state = self.lock_state();
            for (sequence, attempt) in backlog.abandoned.drain(..) {
                change.discard_attempt(&mut state, sequence, attempt);
            }
            change.finish(&mut state);
        }
        self.write(&mut backlog, change.into_batch())?;
        self.is_stalled.store(false, Ordering::SeqCst);
        Ok(())
    }

    /// Writes a batch. If there is no space for it, keeps the batch and stalls.
    fn write(&self, backlog: &mut Backlog, batch: Batch) -> Result<(), IndexError> {
        if backlog.has_lost_batch {
            return self.index.write(batch);
        }
        self.index
            .write_stamped(batch.clone())
            .inspect_err(|error| {
                if error.is_full() {
                    backlog.unwritten = Some(batch);
                    self.stall();
                } else {
                    backlog.has_lost_batch = true;
                }
            })
    }

    /// Takes the lock for a change, unless the registry is stalled.
    fn begin_change(&self) -> Result<MutexGuard<'_, Backlog>, IndexError> {
        let backlog = self.changes.lock();
        if self.is_stalled() {
            return Err(IndexError::Stalled);
        }
        Ok(backlog)
    }

    fn lock_state(&self) -> MutexGuard<'_, RegistryState> {
        self.state.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn empty_registry(dir: &std::path::Path) -> ShardRegistry {
        let state = RegistryState::new(
            SpaceUsage::default(),
            EpochTable::default(),
            CounterRow::default(),
        );
        ShardRegistry::new(Index::open(dir).unwrap(), state)
    }

    #[test]
    fn cancelled_segment_is_forgotten() {
        let dir = tempfile::tempdir().unwrap();
        let registry = empty_registry(dir.path());
        let first = registry.new_segment();
        assert!(registry.lock_state().usage.segment_row(first).is_some());
        registry.cancel_segment(first);
        assert_eq!(registry.lock_state().usage.segment_row(first), None);
        assert_ne!(registry.new_segment(), first);
    }

    #[test]
    fn move_cannot_overtake_a_removal_that_is_not_committed_yet() {
        let dir = tempfile::tempdir().unwrap();
        let registry = empty_registry(dir.path());
        let blob = BlobId::from_bits(1);
        let root = [7; HASH_LEN];
        let begin = |purpose| registry.begin(blob, 0, Epoch::new(1), purpose).unwrap();
        let prepare = |sequence| registry.prepare(sequence, root).unwrap();
        let original = begin(Purpose::Store);
        prepare(original).unwrap();
        registry.commit(&[original], &[], (1, 0)).unwrap();
        let purpose = Purpose::Move { original };

        let earlier = begin(purpose);
        let removal = registry.begin_removal(&[blob]).unwrap();
        for sequence in [earlier, begin(purpose)] {
            assert_eq!(prepare(sequence), Err(WriteConflict::BlobRemoved));
        }

        // The removal has failed.
        drop(removal);
        assert_eq!(prepare(begin(purpose)), Ok(()));
    }
}
