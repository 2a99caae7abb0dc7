//! Recovery of the index when a disk is opened.
//!
//! Normally, recovery scans only the ends of the open segments, which hold the records that the index does not
//! cover yet. If the index is missing or incomplete, all segments are scanned from the start. The same rules
//! apply in both cases:
//!
//! - A write attempt is complete if all its cells exist. It then becomes a shard, unless its blob has a
//!   tombstone with a higher sequence number.
//! - If a shard has several complete attempts, the one with the highest sequence number is used.
//! - An incomplete attempt was never acknowledged, and its cells are garbage.
//! - Bytes after the last record of a segment were never acknowledged and are cut off.
//! - A segment with an unreadable block is neither cut off nor continued, because a write would have to read the block.
//!
//! There is one exception for incomplete attempts. If the index was lost, an attempt may look incomplete only
//! because one of its cells is damaged. Such an attempt becomes a shard with a missing cell if two conditions
//! hold: its last cell lies in a part of the segment that was certainly synced, and no other attempt has
//! produced the shard. Otherwise its cells are neither used nor freed.
//!
//! A segment whose file is missing or too short stays in the registry with its old length, and is never written again.
//! `shards::losses` then finds its lost cells.
//!
//! If the index has no room, it is only read. All changes then wait in one batch, with which the registry is stalled.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;

use cairn_erasure::ShardRoot;
use cairn_runtime::io_fault::is_full;
use cairn_types::id::{BlobId, Epoch};

use crate::disk::Disk;
use crate::epochs::{self, EpochTable, EpochTableError};
use crate::index::rows::{CellLocation, CounterRow, GarbageRow, SegmentRow, ShardRow};
use crate::index::{Batch, Index, IndexError, LiveBytes};
use crate::record::{HEADER_LEN, Header, RECORD_LEN_MAX, RecordKind, Seed};
use crate::registry::{RegistryState, ShardRegistry, SpaceUsage};
use crate::resources::DiskResources;
use crate::scan::{ScanRange, ScanSummary, ScannedRecord, is_sealed, scan};

/// Maximum length in bytes of the unsynced end of a segment. Everything before this end is durable.
const UNSYNCED_LEN_MAX: u64 = 64 << 20;

/// Number of rows per write while the index is rebuilt.
const BATCH_LEN: usize = 4096;

/// Number of shards that are read in any case. So a small index is verified, and rebuilt at once if it is damaged.
const VERIFIED_ROWS: usize = 16_384;

/// Reason why a disk cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The disk cannot be read or written, or a thread cannot be started.
    #[error("open the disk: {0}")]
    Io(#[from] io::Error),
    /// The index cannot be read, written or rebuilt.
    #[error(transparent)]
    Index(#[from] IndexError),
    /// The file of epochs is damaged.
    #[error(transparent)]
    Epochs(#[from] EpochTableError),
}

/// Recovered state of a disk.
#[derive(Debug)]
pub struct RecoveredDisk {
    /// Index and the matching in-memory state.
    pub registry: ShardRegistry,
    /// Number and end offset of each segment that the writers will continue to append to. There is at most
    /// one segment per writer.
    pub open: Vec<(u32, u64)>,
    /// Statistics for the log.
    pub report: RecoveryReport,
}

/// Statistics of a recovery.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    /// Whether the index was rebuilt from the segments.
    pub rebuilt: bool,
    /// Whether all rows were read, because the index had no valid sums of live bytes.
    pub recounted: bool,
    /// Whether sums of live bytes counted as valid, but were wrong. That is a bug.
    pub miscounted: bool,
    /// Number of records that were read.
    pub records: u64,
    /// Number of shards that were added to the index.
    pub shards: u64,
    /// Number of scanned bytes that belong to no valid record. They come from damage, or from writes that a
    /// crash cut short.
    pub skipped_bytes: u64,
    /// Number of blocks and cells that were skipped because they cannot be read.
    pub unreadable: u32,
}

/// Opens the index of a disk and brings it up to date. Blocks.
///
/// A missing, incomplete or damaged index is rebuilt; other errors are returned.
/// `segment_len_bytes` and `writers` determine which segments will be appended to.
///
/// Cost: the names and rows of the segments, the garbage rows, and a scan of the unindexed ends of open segments.
/// After an earlier release or an interrupted recovery, also one pass over the index.
///
/// # Errors
/// See [`RecoveryError`].
pub(crate) fn recover(
    disk: &dyn Disk,
    resources: &DiskResources,
    seed: Seed,
    segment_len_bytes: u64,
    writers: usize,
) -> Result<RecoveredDisk, RecoveryError> {
    let advanced = match disk.read_file(epochs::FILE_NAME)? {
        None => EpochTable::default(),
        Some(content) => EpochTable::decode(&content)?,
    };
    let catch_up = |(index, indexed): (Index, IndexedState)| {
        let mut recovery = Recovery::new(disk, seed, index, indexed)?;
        if recovery.indexed.is_read_only {
            // The rows will not show the results of the scan.
            recovery.check_live_bytes()?;
        }
        recovery.scan_all()?;
        recovery.resolve()?;
        recovery.finish(advanced.clone(), segment_len_bytes, writers)
    };
    let use_existing = |is_read_only| -> Result<Option<RecoveredDisk>, RecoveryError> {
        let opened = open_complete(disk, resources, is_read_only)?;
        opened.map(catch_up).transpose()
    };
    let mut recovered = use_existing(false);
    if let Err(RecoveryError::Index(error)) = &recovered
        && error.is_full()
    {
        tracing::warn!(%error, "disk rejects writes until its index has space");
        recovered = use_existing(true);
    }
    match recovered {
        Ok(Some(recovered)) => return Ok(recovered),
        Ok(None) => {}
        Err(RecoveryError::Index(error)) if error.is_damage() => {
            tracing::warn!(%error, "rebuilding the damaged index of a disk");
        }
        // Do not rebuild the index after other errors. It may be intact, and scanning all segments may take
        // hours.
        Err(error) => return Err(error),
    }
    catch_up(create_index(disk, resources)?)
}

/// Everything that was read from the index except the shard rows. It is empty if the index is being rebuilt.
/// The scan of the segments then raises the counters to the values that it finds.
#[derive(Default)]
struct IndexedState {
    complete: bool,
    segments: BTreeMap<u32, SegmentRow>,
    counters: CounterRow,
    garbage: Vec<GarbageRow>,
    live_bytes: LiveBytes,
    /// Whether `live_bytes` is valid.
    is_stamped: bool,
    /// Whether the index was opened only for reading, because it has no room.
    is_read_only: bool,
}

/// Opens the index; returns `None` if it does not exist or was never completed.
fn open_complete(
    disk: &dyn Disk,
    resources: &DiskResources,
    is_read_only: bool,
) -> Result<Option<(Index, IndexedState)>, IndexError> {
    // Opening a missing index would create an empty one, which takes several syncs and is then replaced.
    if disk.is_in_memory() || matches!(disk.index_dir().try_exists(), Ok(false)) {
        return Ok(None);
    }
    let index = if is_read_only {
        Index::open_for_reading(disk.index_dir(), resources)?
    } else {
        Index::open_with(disk.index_dir(), resources)?
    };
    if !index.is_complete()? {
        return Ok(None);
    }
    let indexed = IndexedState {
        complete: true,
        is_read_only,
        live_bytes: LiveBytes::load(&index)?,
        is_stamped: index.is_stamped()?,
        segments: index.segments()?,
        counters: index.counters()?,
        garbage: index.garbage(0..=u64::MAX, usize::MAX)?,
    };
    Ok(Some((index, indexed)))
}

fn create_index(
    disk: &dyn Disk,
    resources: &DiskResources,
) -> Result<(Index, IndexedState), RecoveryError> {
    if disk.is_in_memory() {
        return Ok((Index::in_memory(disk.index_dir())?, IndexedState::default()));
    }
    match std::fs::remove_dir_all(disk.index_dir()) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
        _ => {}
    }
    Ok((
        Index::open_with(disk.index_dir(), resources)?,
        IndexedState::default(),
    ))
}

struct Recovery<'a> {
    disk: &'a dyn Disk,
    seed: Seed,
    index: Index,
    indexed: IndexedState,
    segments: BTreeMap<u32, SegmentTail>,
    attempts: HashMap<(BlobId, u8, u64), Attempt>,
    /// Sequence number, time and segment of each blob's newest tombstone.
    tombstones: HashMap<BlobId, (u64, u64, u32)>,
    /// Sequence numbers of the write attempts whose cells are already marked as garbage.
    garbage: BTreeSet<u64>,
    batch: Batch,
    /// Shards that `batch` adds.
    pending: BTreeMap<(BlobId, u8), ShardRow>,
    /// Garbage rows that `batch` adds.
    pending_garbage: Vec<GarbageRow>,
    report: RecoveryReport,
}

/// Scanned part of a segment.
struct SegmentTail {
    from: u64,
    len: u64,
    end: u64,
    sealed: bool,
}

/// Cells that the scan has found for one write attempt.
#[derive(Default)]
struct Attempt {
    epoch: u64,
    cells: BTreeMap<u32, (CellLocation, Box<[u8]>)>,
    last: Option<u32>,
    /// Whether the last cell lies in the part of its segment that was certainly durable. If it does, the
    /// other cells were durable too.
    was_complete: bool,
}

impl Attempt {
    fn is_complete(&self) -> bool {
        self.last
            .and_then(|last| usize::try_from(last).ok())
            .is_some_and(|last| self.cells.len() == last + 1)
    }

    /// Converts the write attempt to a shard row. Missing cells get a location of length 0. They are also
    /// left out of the root hash, so comparing that hash with the metadata reveals the damage.
    fn into_row(self, sequence: u64) -> ShardRow {
        let mut root = ShardRoot::new();
        let mut cells = Vec::with_capacity(self.cells.len());
        for (stripe, (location, table)) in self.cells {
            while u32::try_from(cells.len()).is_ok_and(|next| next < stripe) {
                cells.push(CellLocation {
                    segment: location.segment,
                    offset: location.offset,
                    data_len: 0,
                });
            }
            root.update(&table);
            cells.push(location);
        }
        ShardRow {
            removed_at: None,
            epoch: Epoch::new(self.epoch),
            sequence,
            root: root.finish(),
            cells,
        }
    }
}

impl<'a> Recovery<'a> {
    fn new(
        disk: &'a dyn Disk,
        seed: Seed,
        index: Index,
        indexed: IndexedState,
    ) -> Result<Self, RecoveryError> {
        let mut segments = BTreeMap::new();
        for segment in disk.segments()? {
            let row = indexed.segments.get(&segment);
            let len = match row {
                Some(row) if row.is_final => u64::from(row.indexed_up_to),
                _ => disk.segment_len(segment)?,
            };
            let from = row.map_or(0, |row| u64::from(row.indexed_up_to)).min(len);
            let sealed = match row {
                Some(row) => row.sealed,
                None => is_sealed(disk, seed, segment)?,
            };
            segments.insert(
                segment,
                SegmentTail {
                    from,
                    len,
                    end: from,
                    sealed,
                },
            );
        }
        let garbage = indexed.garbage.iter().map(|row| row.sequence).collect();
        Ok(Self {
            disk,
            seed,
            index,
            indexed,
            segments,
            attempts: HashMap::new(),
            tombstones: HashMap::new(),
            garbage,
            batch: Batch::default(),
            pending: BTreeMap::new(),
            pending_garbage: Vec::new(),
            report: RecoveryReport::default(),
        })
    }

    fn scan_all(&mut self) -> Result<(), RecoveryError> {
        self.report.rebuilt = !self.indexed.complete && !self.segments.is_empty();
        let numbers: Vec<u32> = self.segments.keys().copied().collect();
        for number in numbers {
            self.indexed.counters.segment = self.indexed.counters.segment.max(number);
            let Some(tail) = self.segments.get(&number) else {
                continue;
            };
            let from = tail.from;
            let len = tail.len;
            if from == len {
                continue;
            }
            // Sync the segment, because the index must only refer to durable data. If the process was killed,
            // some data may exist only in the page cache.
            self.disk.sync(number)?;
            // After a failed sync, the cache has bytes that the medium lacks. This matters for the scan only on
            // a file system without direct reads.
            self.disk.evict(number);
            let verify_from = match (tail.sealed, self.indexed.complete) {
                (true, _) => u64::MAX,
                (false, true) => from,
                (false, false) => len.saturating_sub(UNSYNCED_LEN_MAX + RECORD_LEN_MAX),
            };
            let range = ScanRange {
                segment: number,
                from,
                verify_from,
            };
            let disk = self.disk;
            let seed = self.seed;
            let mut completed = Vec::new();
            let summary = scan(disk, seed, range, |record| {
                completed.extend(self.add_record(range, record));
            })?;
            self.report.unreadable += summary.unreadable;
            let is_readable = summary.unreadable == 0;
            if is_readable {
                self.erase_torn_cells(number, &summary)?;
            }
            self.report.skipped_bytes += summary.skipped_bytes + (len - summary.end);
            if let Some(tail) = self.segments.get_mut(&number) {
                tail.end = if is_readable { summary.end } else { len };
                tail.sealed |= summary.sealed || !is_readable;
            }
            for key in completed {
                self.add_shard(key)?;
            }
        }
        Ok(())
    }

    /// Overwrites the headers of torn cells. A later rebuild trusts the headers in the synced part of a segment,
    /// and would prefer a torn copy of a shard to its intact original.
    fn erase_torn_cells(&self, segment: u32, summary: &ScanSummary) -> io::Result<()> {
        let dead = Header::dead(segment, HEADER_LEN as u64).encode(self.seed, &[]);
        // Cells after the end are cut off.
        let count = summary.torn_cells.partition_point(|at| *at < summary.end);
        for at in summary.torn_cells.iter().take(count) {
            self.disk.write(segment, *at, &[&dead])?;
        }
        if count > 0 {
            self.disk.sync(segment)?;
        }
        Ok(())
    }

    /// Processes a scanned record. If it completes a write attempt, returns the attempt's blob, shard and
    /// sequence number.
    fn add_record(
        &mut self,
        range: ScanRange,
        record: ScannedRecord<'_>,
    ) -> Option<(BlobId, u8, u64)> {
        let Header {
            kind,
            blob,
            shard,
            sequence,
            ..
        } = record.header;
        let segment = range.segment;
        self.report.records += 1;
        let counters = &mut self.indexed.counters;
        counters.sequence = counters.sequence.max(sequence);
        match kind {
            RecordKind::Dead | RecordKind::Seal => None,
            RecordKind::Tombstone => {
                let tombstone = (sequence, record.header.epoch, segment);
                let newest = self.tombstones.entry(blob).or_insert(tombstone);
                *newest = tombstone.max(*newest);
                None
            }
            RecordKind::Cell | RecordKind::LastCell => {
                let location = CellLocation {
                    segment,
                    offset: u32::try_from(record.offset).expect("segments are at most 1 GiB"),
                    data_len: record.header.data_len,
                };
                let key = (blob, shard, sequence);
                let attempt = self.attempts.entry(key).or_default();
                attempt.epoch = record.header.epoch;
                attempt
                    .cells
                    .insert(record.header.stripe, (location, record.table.into()));
                if kind == RecordKind::LastCell {
                    attempt.last = Some(record.header.stripe);
                    attempt.was_complete = record.offset < range.verify_from;
                }
                attempt.is_complete().then_some(key)
            }
        }
    }

    /// Indexes the shard that a write attempt produced. If a newer attempt at the same shard is already
    /// indexed, marks this attempt's cells as garbage instead.
    fn add_shard(&mut self, key: (BlobId, u8, u64)) -> Result<(), RecoveryError> {
        let Some(attempt) = self.attempts.remove(&key) else {
            return Ok(());
        };
        let (blob, shard, sequence) = key;
        let existing = match self.pending.get(&(blob, shard)) {
            Some(row) => Some(row.clone()),
            None => self.index.shard(blob, shard)?,
        };
        let existing_sequence = existing.as_ref().map(|row| row.sequence);
        if existing_sequence == Some(sequence) || self.garbage.contains(&sequence) {
            return Ok(());
        }
        let row = attempt.into_row(sequence);
        if existing_sequence.is_some_and(|existing| existing > sequence) {
            self.mark_garbage(blob, shard, &row, 0, None);
            return Ok(());
        }
        self.indexed
            .live_bytes
            .replace(existing.as_ref(), Some(&row));
        if let Some(old) = existing.filter(|old| old.removed_at.is_none()) {
            self.mark_garbage(blob, shard, &old, 0, None);
        }
        self.batch.put_shard(blob, shard, &row);
        self.pending.insert((blob, shard), row);
        self.report.shards += 1;
        self.flush_batch(BATCH_LEN)
    }

    fn mark_garbage(
        &mut self,
        blob: BlobId,
        shard: u8,
        row: &ShardRow,
        since: u64,
        tombstone_segment: Option<u32>,
    ) {
        if self.garbage.insert(row.sequence) {
            let garbage = GarbageRow {
                since,
                sequence: row.sequence,
                blob,
                shard,
                tombstone_segment,
                cells: row.cells.clone(),
            };
            self.batch.put_garbage(&garbage);
            self.pending_garbage.push(garbage);
        }
    }

    fn flush_batch(&mut self, limit: usize) -> Result<(), RecoveryError> {
        if self.batch.len() >= limit && !self.indexed.is_read_only {
            self.index.write(std::mem::take(&mut self.batch))?;
            self.pending.clear();
            self.pending_garbage.clear();
        }
        Ok(())
    }

    /// Decides for each incomplete attempt whether it becomes a shard, and then applies the tombstones.
    fn resolve(&mut self) -> Result<(), RecoveryError> {
        // Write the complete shards first, because incomplete attempts are compared with them.
        self.flush_batch(1)?;
        let mut incomplete: Vec<_> = std::mem::take(&mut self.attempts).into_iter().collect();
        incomplete.sort_by_key(|((_, _, sequence), _)| *sequence);
        for (key, attempt) in incomplete {
            self.resolve_attempt(key, attempt)?;
        }
        self.flush_batch(1)?;
        let mut tombstones: Vec<_> = std::mem::take(&mut self.tombstones).into_iter().collect();
        tombstones.sort_by_key(|(_, (sequence, _, _))| *sequence);
        for (blob, (sequence, removed_at, segment)) in tombstones {
            let mut shards = BTreeMap::from_iter(self.index.shards_of(blob)?);
            let pending = self.pending.range((blob, 0)..=(blob, u8::MAX));
            shards.extend(pending.map(|((_, shard), row)| (*shard, row.clone())));
            for (shard, mut row) in shards {
                if row.removed_at.is_none() && row.sequence < sequence {
                    self.mark_garbage(blob, shard, &row, removed_at, Some(segment));
                    self.indexed.live_bytes.replace(Some(&row), None);
                    row.removed_at = Some(removed_at);
                    self.batch.put_shard(blob, shard, &row);
                }
            }
            self.flush_batch(BATCH_LEN)?;
        }
        self.flush_batch(1)
    }

    fn resolve_attempt(
        &mut self,
        key: (BlobId, u8, u64),
        attempt: Attempt,
    ) -> Result<(), RecoveryError> {
        let (blob, shard, sequence) = key;
        let existing = self.index.shard(blob, shard)?;
        if self.garbage.contains(&sequence)
            || existing
                .as_ref()
                .is_some_and(|row| row.sequence == sequence)
        {
            // The attempt was already committed or discarded. It only looks incomplete, because its other
            // cells lie before the indexed offset.
            return Ok(());
        }
        if self.indexed.complete {
            self.mark_garbage(blob, shard, &attempt.into_row(sequence), 0, None);
        } else if attempt.was_complete && existing.is_none() {
            tracing::warn!(%blob, shard, "recovered a shard with missing cells");
            self.attempts.insert(key, attempt);
            self.add_shard(key)?;
        }
        Ok(())
    }

    /// Truncates unacknowledged data, seals the segments that will not be appended to, and computes the space
    /// usage.
    fn finish(
        mut self,
        advanced: EpochTable,
        segment_len_bytes: u64,
        writers: usize,
    ) -> Result<RecoveredDisk, RecoveryError> {
        let is_read_only = self.indexed.is_read_only;
        if !is_read_only {
            self.check_live_bytes()?;
        }
        self.seal_lost_segments();
        let mut open = Vec::new();
        let mut usage = SpaceUsage::default();
        let numbers: Vec<u32> = self.segments.keys().rev().copied().collect();
        for number in numbers {
            let Some(tail) = self.segments.get_mut(&number) else {
                continue;
            };
            if !tail.sealed && tail.len > tail.end {
                self.disk.truncate(number, tail.end)?;
                self.disk.sync(number)?;
            }
            let has_room = tail.end + 2 * RECORD_LEN_MAX <= segment_len_bytes;
            if !tail.sealed && has_room && open.len() < writers {
                open.push((number, tail.end));
            } else if !tail.sealed {
                write_seal(self.disk, self.seed, number, tail.end)?;
                tail.sealed = true;
            }
            usage.add_segment(number);
            usage.add_live_bytes(number, self.indexed.live_bytes.get(number));
            usage.set_synced(number, tail.end);
            if tail.sealed {
                usage.seal(number);
            }
            if let Some(row) = usage.segment_row(number)
                && self.indexed.segments.get(&number) != Some(&row)
            {
                self.batch.put_segment(number, row);
            }
        }
        let gone = self.indexed.segments.keys();
        for number in gone.filter(|number| !self.segments.contains_key(number)) {
            self.batch.delete_segment(*number);
        }
        self.indexed.live_bytes.store(&mut self.batch);
        let is_changed =
            !self.batch.is_empty() || self.report.records > 0 || !self.index.is_stamped()?;
        self.batch.put_counters(self.indexed.counters);
        self.batch.mark_complete();
        let mut garbage = self.index.garbage(0..=u64::MAX, usize::MAX)?;
        garbage.append(&mut self.pending_garbage);
        for row in garbage {
            usage.add_live(&row.cells);
            usage.move_to_garbage(&row);
        }
        let mut state = RegistryState::new(usage, advanced, self.indexed.counters);
        state.live_bytes = self.indexed.live_bytes;
        let registry = ShardRegistry::new(self.index, state);
        if is_read_only {
            registry.stall_with(self.batch);
        } else if is_changed {
            // An unchanged index is not written, because each restart would add a table, and cause compactions.
            registry.index().write_stamped(self.batch)?;
        }
        Ok(RecoveredDisk {
            registry,
            open,
            report: self.report,
        })
    }

    /// Gives the segments that have lost durable bytes their old lengths, and closes them for writing. A missing file
    /// without live cells is no loss, because the collector deletes a file before its row.
    fn seal_lost_segments(&mut self) {
        let indexed = &self.indexed;
        for number in indexed.live_bytes.segments() {
            // Earlier releases have deleted the rows of missing files.
            let live_bytes = indexed.live_bytes.get(number);
            self.segments.entry(number).or_insert(SegmentTail {
                from: 0,
                len: 0,
                end: live_bytes,
                sealed: true,
            });
        }
        for (number, row) in &indexed.segments {
            let synced_len = u64::from(row.synced_len);
            if let Some(tail) = self.segments.get_mut(number)
                && tail.len < synced_len
            {
                tail.end = synced_len;
                tail.sealed = true;
            }
        }
    }

    /// Counts the live bytes anew if the stored sums are not valid, or the index is small.
    fn check_live_bytes(&mut self) -> Result<(), IndexError> {
        let report = &mut self.report;
        report.recounted = self.indexed.complete && !self.indexed.is_stamped;
        let limit = if report.recounted {
            usize::MAX
        } else {
            VERIFIED_ROWS
        };
        report.miscounted =
            self.indexed.live_bytes.recount(&self.index, limit)? && !report.recounted;
        if report.miscounted {
            tracing::error!("corrected the live bytes in the index of a disk");
        }
        Ok(())
    }
}

/// Ends a segment with a seal, if the disk has room for it. A missing seal only makes a rebuild of the index slower.
fn write_seal(disk: &dyn Disk, seed: Seed, segment: u32, end: u64) -> io::Result<()> {
    // Sync first: a seal states that everything before it is durable.
    disk.sync(segment)?;
    let seal = Header::seal(segment).encode(seed, &[]);
    match disk.write(segment, end, &[&seal]) {
        Err(error) if is_full(&error) => Ok(()),
        written => written.and_then(|()| disk.sync(segment)),
    }
}
