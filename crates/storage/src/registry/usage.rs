//! Space usage by segment: bytes of live cells and of garbage, and cells of uncommitted attempts.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use crate::index::rows::{CellLocation, GarbageRow, SegmentRow};

/// Total size of the cell records on a disk, split into live data and garbage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SpaceTotals {
    /// Bytes of shards that have not been removed.
    pub live_bytes: u64,
    /// Bytes of cells whose space will be freed.
    pub garbage_bytes: u64,
}

/// Content of a segment that is closed for writing, and has no cells of uncommitted write attempts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SealedSegment {
    /// Number of the segment.
    pub segment: u32,
    /// Bytes of live cells and of garbage.
    pub stored_bytes: u64,
    /// Length of the segment in bytes, with its holes.
    pub len: u64,
    /// Whether a tombstone in the segment is still needed. Once this is false, it stays false.
    pub has_tombstones: bool,
}

/// Space usage of all segments of a disk. Periodic work looks only at the segments that have changed.
#[derive(Debug, Default)]
pub struct SpaceUsage {
    segments: BTreeMap<u32, SegmentUsage>,
    totals: SpaceTotals,
    /// Segments that are not sealed.
    open: BTreeSet<u32>,
    /// Segments that have changed since `take_changed`.
    changed: BTreeSet<u32>,
    /// Segments that have changed since `empty_segments`, or were empty then.
    maybe_empty: BTreeSet<u32>,
    /// Number of garbage rows by their time.
    garbage_times: BTreeMap<u64, u64>,
}

#[derive(Debug, Default)]
struct SegmentUsage {
    live_bytes: u64,
    garbage_bytes: u64,
    /// Number of garbage rows that need a tombstone in this segment.
    tombstones: u64,
    synced: u64,
    sealed: bool,
    /// Offset of the first cell that each uncommitted write attempt has in this segment, keyed by the
    /// attempt's sequence number.
    pending: BTreeMap<u64, u32>,
}

impl SegmentUsage {
    fn as_sealed(&self, segment: u32) -> Option<SealedSegment> {
        (self.sealed && self.pending.is_empty()).then_some(SealedSegment {
            segment,
            stored_bytes: self.live_bytes + self.garbage_bytes,
            len: self.synced,
            has_tombstones: self.tombstones > 0,
        })
    }
}

impl SpaceUsage {
    /// Adds an empty segment.
    pub fn add_segment(&mut self, segment: u32) {
        self.segments.entry(segment).or_default();
        self.open.insert(segment);
    }

    /// Removes a segment that was deleted.
    pub fn remove_segment(&mut self, segment: u32) {
        self.segments.remove(&segment);
        self.open.remove(&segment);
        self.changed.insert(segment);
    }

    /// Records that the segment is durable up to `end`.
    pub fn set_synced(&mut self, segment: u32, end: u64) {
        if let Some(segment) = self.segments.get_mut(&segment) {
            segment.synced = segment.synced.max(end);
        }
    }

    /// Records that a sealed segment has lost its bytes from `len` on.
    pub fn shorten(&mut self, segment: u32, len: u64) {
        if let Some(segment) = self.change(segment) {
            segment.synced = segment.synced.min(len);
        }
    }

    /// Returns the durable length of a segment; `None` if it is sealed, and has no cell that is or may become live.
    pub fn needed_len(&self, segment: u32) -> Option<u64> {
        let usage = self.segments.get(&segment)?;
        let is_needed = usage.live_bytes > 0 || usage.as_sealed(segment).is_none();
        is_needed.then_some(usage.synced)
    }

    /// Returns the number of segments.
    pub fn segment_count(&self) -> usize {
        self.segments.len()
    }

    /// Marks a segment as closed for writing.
    pub fn seal(&mut self, segment: u32) {
        self.open.remove(&segment);
        if let Some(segment) = self.change(segment) {
            segment.sealed = true;
        }
    }

    /// Records that an uncommitted write attempt has written a cell at `location`.
    pub fn add_uncommitted(&mut self, sequence: u64, location: CellLocation) {
        if let Some(segment) = self.segments.get_mut(&location.segment) {
            segment.pending.entry(sequence).or_insert(location.offset);
        }
    }

    /// Stops tracking the cells of a write attempt that was committed or discarded.
    pub fn remove_uncommitted(&mut self, sequence: u64, cells: &[CellLocation]) {
        for cell in cells {
            if let Some(segment) = self.change(cell.segment) {
                segment.pending.remove(&sequence);
            }
        }
    }

    /// Counts cells as live.
    pub fn add_live(&mut self, cells: &[CellLocation]) {
        for cell in cells {
            self.add_live_bytes(cell.segment, cell.record_len());
        }
    }

    /// Counts bytes of a segment as live.
    pub fn add_live_bytes(&mut self, segment: u32, len: u64) {
        if let Some(segment) = self.change(segment) {
            segment.live_bytes += len;
            self.totals.live_bytes += len;
        }
    }

    /// Counts these cells as garbage instead of live.
    pub fn move_to_garbage(&mut self, row: &GarbageRow) {
        *self.garbage_times.entry(row.since).or_default() += 1;
        for cell in &row.cells {
            if let Some(segment) = self.change(cell.segment) {
                let len = cell.record_len();
                segment.live_bytes = segment.live_bytes.saturating_sub(len);
                segment.garbage_bytes += len;
                self.totals.live_bytes = self.totals.live_bytes.saturating_sub(len);
                self.totals.garbage_bytes += len;
            }
        }
        if let Some(segment) = self.tombstone(row) {
            segment.tombstones += 1;
        }
    }

    /// Removes cells whose space was freed.
    pub fn remove_garbage(&mut self, row: &GarbageRow) {
        if let Some(count @ 2..) = self.garbage_times.remove(&row.since) {
            self.garbage_times.insert(row.since, count - 1);
        }
        for cell in &row.cells {
            if let Some(segment) = self.change(cell.segment) {
                let len = cell.record_len();
                segment.garbage_bytes = segment.garbage_bytes.saturating_sub(len);
                self.totals.garbage_bytes = self.totals.garbage_bytes.saturating_sub(len);
            }
        }
        if let Some(segment) = self.tombstone(row) {
            segment.tombstones = segment.tombstones.saturating_sub(1);
        }
    }

    /// Returns the sealed segments that can be deleted, because none of their cells or tombstones is needed
    /// any more.
    pub fn empty_segments(&mut self) -> Vec<u32> {
        self.maybe_empty.retain(|segment| {
            let sealed = self
                .segments
                .get(segment)
                .and_then(|usage| usage.as_sealed(*segment));
            sealed.is_some_and(|sealed| sealed.stored_bytes == 0 && !sealed.has_tombstones)
        });
        self.maybe_empty.iter().copied().collect()
    }

    /// Returns up to `limit` segments that have changed or were removed since they were last returned.
    pub fn take_changed(&mut self, limit: usize) -> Vec<u32> {
        std::iter::from_fn(|| self.changed.pop_first())
            .take(limit)
            .collect()
    }

    /// Returns the open segments, and then `count` segments from `first` on, continuing with the lowest.
    pub fn sample(&self, first: u32, count: usize) -> Vec<u32> {
        let rotated = self
            .segments
            .range(first..)
            .chain(self.segments.range(..first));
        let rotated = rotated.map(|(segment, _)| segment).take(count);
        self.open.iter().chain(rotated).copied().collect()
    }

    /// Returns the earliest of these times that a garbage row has.
    pub fn first_garbage_time(&self, times: RangeInclusive<u64>) -> Option<u64> {
        self.garbage_times
            .range(times)
            .next()
            .map(|(time, _)| *time)
    }

    /// Returns a segment if it is sealed and has no uncommitted cells.
    pub fn sealed_segment(&self, segment: u32) -> Option<SealedSegment> {
        self.segments.get(&segment)?.as_sealed(segment)
    }

    /// Returns whether the cell is in a part of its segment that recovery never cuts off and writes again.
    pub fn is_settled(&self, cell: CellLocation) -> bool {
        let end = u64::from(cell.offset) + cell.record_len();
        self.segments
            .get(&cell.segment)
            .is_none_or(|segment| segment.sealed || end <= segment.synced)
    }

    /// Returns the index row of a segment. The segment is indexed up to its synced end, or up to its first
    /// uncommitted cell if that is earlier.
    pub fn segment_row(&self, segment: u32) -> Option<SegmentRow> {
        let segment = self.segments.get(&segment)?;
        let pending = segment.pending.values().min().copied().unwrap_or(u32::MAX);
        let synced = u32::try_from(segment.synced).expect("segments are at most 1 GiB");
        Some(SegmentRow {
            indexed_up_to: pending.min(synced),
            sealed: segment.sealed,
            is_final: segment.sealed && segment.pending.is_empty(),
            synced_len: synced,
        })
    }

    /// Total usage of the disk.
    pub fn totals(&self) -> SpaceTotals {
        self.totals
    }

    fn tombstone(&mut self, row: &GarbageRow) -> Option<&mut SegmentUsage> {
        self.change(row.tombstone_segment?)
    }

    fn change(&mut self, segment: u32) -> Option<&mut SegmentUsage> {
        self.changed.insert(segment);
        self.maybe_empty.insert(segment);
        self.segments.get_mut(&segment)
    }
}
