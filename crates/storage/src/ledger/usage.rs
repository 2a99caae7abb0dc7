//! Space usage by segment: bytes of live cells and of garbage, and cells of uncommitted attempts.

use std::collections::BTreeMap;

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
    /// Whether a tombstone in the segment is still needed. Once this is false, it stays false.
    pub has_tombstones: bool,
}

/// Space usage of all segments of a disk.
#[derive(Debug, Default)]
pub struct SpaceUsage {
    segments: BTreeMap<u32, SegmentUsage>,
    totals: SpaceTotals,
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
            has_tombstones: self.tombstones > 0,
        })
    }
}

impl SpaceUsage {
    /// Adds an empty segment.
    pub fn add_segment(&mut self, segment: u32) {
        self.segments.entry(segment).or_default();
    }

    /// Removes a segment that was deleted.
    pub fn remove_segment(&mut self, segment: u32) {
        self.segments.remove(&segment);
    }

    /// Records that the segment is durable up to `end`.
    pub fn set_synced(&mut self, segment: u32, end: u64) {
        if let Some(segment) = self.segments.get_mut(&segment) {
            segment.synced = segment.synced.max(end);
        }
    }

    /// Marks a segment as closed for writing.
    pub fn seal(&mut self, segment: u32) {
        if let Some(segment) = self.segments.get_mut(&segment) {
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
            if let Some(segment) = self.segments.get_mut(&cell.segment) {
                segment.pending.remove(&sequence);
            }
        }
    }

    /// Counts cells as live.
    pub fn add_live(&mut self, cells: &[CellLocation]) {
        for cell in cells {
            if let Some(segment) = self.segments.get_mut(&cell.segment) {
                segment.live_bytes += cell.record_len();
                self.totals.live_bytes += cell.record_len();
            }
        }
    }

    /// Counts these cells as garbage instead of live.
    pub fn move_to_garbage(&mut self, row: &GarbageRow) {
        for cell in &row.cells {
            if let Some(segment) = self.segments.get_mut(&cell.segment) {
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
        for cell in &row.cells {
            if let Some(segment) = self.segments.get_mut(&cell.segment) {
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
    pub fn empty_segments(&self) -> Vec<u32> {
        let sealed = self.sealed_segments().into_iter();
        let empty = sealed.filter(|sealed| sealed.stored_bytes == 0 && !sealed.has_tombstones);
        empty.map(|sealed| sealed.segment).collect()
    }

    /// Returns the sealed segments that have no uncommitted cells, in ascending order.
    pub fn sealed_segments(&self) -> Vec<SealedSegment> {
        let segments = self.segments.iter();
        let sealed = segments.filter_map(|(segment, usage)| usage.as_sealed(*segment));
        sealed.collect()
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
        })
    }

    /// Total usage of the disk.
    pub fn totals(&self) -> SpaceTotals {
        self.totals
    }

    fn tombstone(&mut self, row: &GarbageRow) -> Option<&mut SegmentUsage> {
        self.segments.get_mut(&row.tombstone_segment?)
    }
}
