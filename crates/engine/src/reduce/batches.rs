//! Division of the needed bytes of an array into batches of bounded size.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use cairn_cluster_client::shards::{CellRange, ShardAddress};
use cairn_crypto::body::PackageRun;
use cairn_erasure::{CellSlice, FRAME_LEN};

use crate::engine::SharedEngine;
use crate::get::blob::{BlobLocation, BlobRead, ReadSize};
use crate::get::plan::{ReadPlan, Section};

/// Bytes per data shard, and number of slices, after which a batch ends with its current stripe.
const SHARD_LEN_MAX: usize = 4 << 20;
const PIECES_MAX: usize = 1024;

/// Like `SHARD_LEN_MAX`, for `Batches::long`.
const LONG_SHARD_LEN_MAX: usize = 16 << 20;

/// Needed bytes of one data cell, or of one package that straddles cells.
#[derive(Debug, Clone)]
pub(super) struct Piece {
    /// Position of the first needed byte in the array.
    pub(super) offset: u64,
    /// Number of needed bytes.
    pub(super) len: u64,
    /// Stored bytes in the first cell.
    pub(super) slice: CellSlice,
    /// Stored bytes in further cells.
    pub(super) rest: Vec<CellSlice>,
    /// Packages that the stored bytes consist of, if they are encrypted.
    pub(super) run: Option<PackageRun>,
}

/// Pieces of one blob, in ascending order.
#[derive(Debug)]
pub(super) struct BlobPieces {
    pub(super) location: Arc<BlobLocation>,
    pub(super) pieces: Vec<Piece>,
}

/// Needed bytes that are stored in one place.
#[derive(Debug)]
pub(super) enum Batch {
    /// Bytes from the metadata record, with their position in the array.
    Inline(u64, Bytes),
    Blob(BlobPieces),
}

/// Iterator over the batches of an array, in ascending order.
pub(super) struct Batches {
    sections: Arc<[Section]>,
    /// Index of the current section, and the position of its first byte in the array.
    section: usize,
    section_start: u64,
    ranges: Box<dyn Iterator<Item = Range<u64>> + Send>,
    /// Part of the current range that is in no batch yet.
    rest: Range<u64>,
    shard_len_max: usize,
}

impl Piece {
    fn new(offset: u64, mut read: BlobRead) -> Self {
        Self {
            offset,
            len: read.requested_len(),
            slice: read.slices.remove(0),
            rest: read.slices,
            run: read.runs.pop(),
        }
    }

    pub(super) fn array_range(&self) -> Range<u64> {
        self.offset..self.offset + self.len
    }

    /// Returns all stored bytes in order.
    pub(super) fn slices(&self) -> impl Iterator<Item = &CellSlice> {
        std::iter::once(&self.slice).chain(&self.rest)
    }
}

impl BlobLocation {
    /// Returns the most likely location of the shard that has this data cell of each stripe.
    pub(super) fn address(&self, engine: &SharedEngine, cell: u8) -> ShardAddress {
        ShardAddress {
            disk: self.holders.best(engine, cell),
            blob: self.blob,
            shard: self.holders.shard(cell.into()),
        }
    }
}

pub(super) fn cell_range(slice: &CellSlice) -> CellRange {
    CellRange {
        stripe: slice.stripe,
        start: slice.first_frame as usize * FRAME_LEN + slice.skip,
        len: slice.take,
    }
}

impl Batches {
    /// Divides `ranges` of the array that `plan` locates. The ranges must ascend and must not overlap.
    pub(super) fn new(
        plan: &ReadPlan,
        ranges: impl Iterator<Item = Range<u64>> + Send + 'static,
    ) -> Self {
        Self {
            sections: plan.progress().0,
            section: 0,
            section_start: 0,
            ranges: Box::new(ranges),
            rest: 0..0,
            shard_len_max: SHARD_LEN_MAX,
        }
    }

    /// Makes the batches longer, so that the array needs fewer calls.
    pub(super) fn long(mut self) -> Self {
        self.shard_len_max = LONG_SHARD_LEN_MAX;
        self
    }

    /// Returns the next needed bytes that lie in the current section, relative to its start.
    fn peek_in_section(&mut self, section_len: u64) -> Option<Range<u64>> {
        while self.rest.is_empty() {
            self.rest = self.ranges.next()?;
        }
        let start = self.rest.start - self.section_start;
        let end = (self.rest.end - self.section_start).min(section_len);
        (start < end).then_some(start..end)
    }

    fn next_inline(&mut self, bytes: &Bytes) -> Option<Batch> {
        let needed = self.peek_in_section(bytes.len() as u64)?;
        let offset = self.rest.start;
        self.rest.start += needed.end - needed.start;
        let within = |at: u64| usize::try_from(at).expect("at most the length of the bytes");
        let needed = bytes.slice(within(needed.start)..within(needed.end));
        Some(Batch::Inline(offset, needed))
    }

    /// Returns the next batch of the current section, which is `range` of a blob.
    fn next_of_blob(&mut self, location: &Arc<BlobLocation>, range: &Range<u64>) -> Option<Batch> {
        let len_max = self.shard_len_max * location.geometry.profile().k();
        let mut pieces = Vec::<Piece>::new();
        let mut len = 0;
        let mut count = 0;
        while let Some(needed) = self.peek_in_section(range.end - range.start) {
            let needed = range.start + needed.start..range.start + needed.end;
            let piece = Piece::new(self.rest.start, location.first_read(needed, ReadSize::Cell));
            let is_full = len >= len_max || count >= PIECES_MAX;
            if is_full && pieces.last().map(|last| last.slice.stripe) != Some(piece.slice.stripe) {
                break;
            }
            len += piece.slices().map(|slice| slice.frames_len).sum::<usize>();
            count += piece.slices().count();
            self.rest.start += piece.len;
            pieces.push(piece);
        }
        let location = Arc::clone(location);
        (!pieces.is_empty()).then_some(Batch::Blob(BlobPieces { location, pieces }))
    }
}

impl Iterator for Batches {
    type Item = Batch;

    fn next(&mut self) -> Option<Batch> {
        let sections = Arc::clone(&self.sections);
        loop {
            let (batch, section_len) = match sections.get(self.section)? {
                Section::Inline(bytes) => (self.next_inline(bytes), bytes.len() as u64),
                Section::Blob { location, range } => {
                    (self.next_of_blob(location, range), range.end - range.start)
                }
            };
            if batch.is_some() || self.rest.is_empty() {
                return batch;
            }
            self.section += 1;
            self.section_start += section_len;
        }
    }
}
