//! Sequential scan of the records of a segment.

use std::io;

use cairn_erasure::frame::verify_frames;
use cairn_runtime::io_fault::is_bad_block;
use rustix::io::Errno;

use crate::disk::Disk;
use crate::record::{HEADER_LEN, Header, RecordKind, Seed, TABLE_LEN_MAX};

/// Minimum length of a read in bytes. It is large enough to cover several small records, and small enough not
/// to waste much when only the header of a large record is needed.
const WINDOW_LEN: usize = 64 * 1024;

/// Like `WINDOW_LEN`, after a cell of less than an eighth of this length, because more of them probably follow.
const LONG_WINDOW_LEN: usize = 2 << 20;

const ALIGN: u64 = 64;

/// Length in bytes of the blocks that are skipped if they cannot be read.
const BLOCK_LEN: u64 = 4096;

/// Maximum number of unreadable blocks of a segment that are skipped. If there are more, the disk is failing.
/// Continuing the scan would then miss shards that the disk still has.
const UNREADABLE_MAX: u32 = 16;

/// Part of a segment to scan.
#[derive(Debug, Clone, Copy)]
pub struct ScanRange {
    /// Number of the segment.
    pub segment: u32,
    /// Start offset: 0 or the end of a record.
    pub from: u64,
    /// Offset from which the data may not have been synced. A cell at or after this offset is valid only if
    /// its data matches its hashes. Records from there on are read from the medium, because after a failed sync
    /// the page cache may keep bytes that never reached it, and later syncs succeed.
    pub verify_from: u64,
}

/// Result of a scan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScanSummary {
    /// End of the last valid record. Anything after it was never acknowledged, unless it is unreadable.
    pub end: u64,
    /// Whether the segment ends with a seal.
    pub sealed: bool,
    /// Number of bytes between valid records. They come from damage, or from writes that a crash cut short.
    pub skipped_bytes: u64,
    /// Offsets of the skipped cells that have a valid header, but data that does not match it.
    pub torn_cells: Vec<u64>,
    /// Number of blocks and cells that were skipped because they cannot be read.
    pub unreadable: u32,
}

/// Valid record that the scan found.
#[derive(Debug, Clone, Copy)]
pub struct ScannedRecord<'a> {
    /// Offset of the header.
    pub offset: u64,
    /// Verified header.
    pub header: Header,
    /// Frame hashes; empty unless the record is a cell.
    pub table: &'a [u8],
}

/// Visits the valid records of a segment in order.
///
/// After invalid bytes, the scan continues in steps of 64 bytes until it finds a record again. User data is
/// never mistaken for a record, because a secret binds records to disk and segment.
///
/// A limited number of unreadable blocks is skipped too. After `verify_from`, the disk must name the medium as the
/// cause: a mere `EIO` may pass, and no index has the acknowledged cells there.
///
/// Cost: one read of 64 KiB per large record, and one pass over the data after `verify_from`.
///
/// # Errors
/// The disk failed.
pub fn scan(
    disk: &dyn Disk,
    seed: Seed,
    range: ScanRange,
    visit: impl FnMut(ScannedRecord<'_>),
) -> io::Result<ScanSummary> {
    scan_before(disk, seed, range, u64::MAX, visit)
}

/// Like [`scan`], but visits only the records that start before the offset `limit`.
///
/// # Errors
/// The disk failed.
pub fn scan_before(
    disk: &dyn Disk,
    seed: Seed,
    range: ScanRange,
    limit: u64,
    mut visit: impl FnMut(ScannedRecord<'_>),
) -> io::Result<ScanSummary> {
    let len = disk.segment_len(range.segment)?;
    let mut window = Window {
        disk,
        segment: range.segment,
        segment_len: len,
        reads_medium: false,
        read_len: WINDOW_LEN,
        has_failed: false,
        unreadable_cell_end: None,
        start: 0,
        bytes: Vec::new(),
        torn_cells: Vec::new(),
    };
    let mut summary = ScanSummary {
        end: range.from,
        sealed: false,
        skipped_bytes: 0,
        torn_cells: Vec::new(),
        unreadable: 0,
    };
    let mut at = range.from;
    while at + ALIGN <= len && at < limit {
        let (header, table) = match window.record_at(seed, range, at) {
            Ok(Some(found)) => found,
            Ok(None) => {
                at += ALIGN;
                continue;
            }
            Err(error) => {
                summary.unreadable += 1;
                let may_pass =
                    at >= range.verify_from && Errno::from_io_error(&error) == Some(Errno::IO);
                if !is_bad_block(&error) || may_pass || summary.unreadable > UNREADABLE_MAX {
                    return Err(error);
                }
                tracing::warn!(segment = range.segment, offset = at, %error, "skipped an unreadable block of a segment");
                let next_block = (at + 1).next_multiple_of(BLOCK_LEN);
                at = window.unreadable_cell_end.take().unwrap_or(next_block);
                continue;
            }
        };
        visit(ScannedRecord {
            offset: at,
            header,
            table: &table,
        });
        summary.skipped_bytes += at - summary.end;
        summary.sealed = header.kind == RecordKind::Seal;
        at += header.record_len();
        summary.end = at;
    }
    summary.torn_cells = window.torn_cells;
    Ok(summary)
}

/// Returns whether the segment ends with a seal, which means that all of it was synced. An unreadable seal counts
/// as none.
///
/// # Errors
/// The disk failed.
pub fn is_sealed(disk: &dyn Disk, seed: Seed, segment: u32) -> io::Result<bool> {
    let len = disk.segment_len(segment)?;
    let Some(at) = len.checked_sub(ALIGN) else {
        return Ok(false);
    };
    let bytes = match disk.read(segment, at, HEADER_LEN) {
        // The unreadable block may be another one in the same page of the cache.
        Err(error) if is_bad_block(&error) => disk.read_medium(segment, at, HEADER_LEN),
        read => read,
    };
    let bytes = match bytes {
        Err(error) if is_bad_block(&error) => return Ok(false),
        read => read?,
    };
    let header = Header::parse(&bytes).and_then(|parsed| parsed.verify(seed, segment, &[]));
    Ok(header.is_some_and(|header| header.kind == RecordKind::Seal))
}

/// Part of the segment that is held in memory.
struct Window<'a> {
    disk: &'a dyn Disk,
    segment: u32,
    segment_len: u64,
    /// Whether `bytes` and further reads bypass the page cache.
    reads_medium: bool,
    /// Minimum length of the next read.
    read_len: usize,
    /// Whether a read has met an unreadable block, which long reads would meet again and again.
    has_failed: bool,
    /// End of the cell whose data has caused the last error. A search for records in it would meet the block again.
    unreadable_cell_end: Option<u64>,
    start: u64,
    bytes: Vec<u8>,
    torn_cells: Vec<u64>,
}

impl Window<'_> {
    fn record_at(
        &mut self,
        seed: Seed,
        range: ScanRange,
        at: u64,
    ) -> io::Result<Option<(Header, Vec<u8>)>> {
        if at >= range.verify_from && !self.reads_medium {
            self.bypass_cache();
        }
        let head = self.get(at, HEADER_LEN + TABLE_LEN_MAX)?;
        let Some((parsed, table)) = Header::parse(head).and_then(|parsed| {
            let table = head.get(HEADER_LEN..HEADER_LEN + parsed.table_len())?;
            Some((parsed, table.to_vec()))
        }) else {
            return Ok(None);
        };
        let Some(header) = parsed.verify(seed, self.segment, &table) else {
            return Ok(None);
        };
        if at + header.record_len() > self.segment_len {
            return Ok(None);
        }
        if header.kind.is_cell() && at >= range.verify_from && !self.verify(&header, &table, at)? {
            self.torn_cells.push(at);
            return Ok(None);
        }
        if header.kind.is_cell() {
            let is_long = header.data_len() < LONG_WINDOW_LEN / 8 && !self.has_failed;
            self.read_len = if is_long { LONG_WINDOW_LEN } else { WINDOW_LEN };
        }
        Ok(Some((header, table)))
    }

    fn verify(&mut self, header: &Header, table: &[u8], at: u64) -> io::Result<bool> {
        let skip = header.data_start();
        self.unreadable_cell_end = Some(at + header.record_len());
        let bytes = self.get(at, skip + header.data_len())?;
        let data = bytes.get(skip..).unwrap_or_default();
        let checked = verify_frames(header.blob, header.stripe, header.shard, 0, data, table);
        let is_intact = data.len() == header.data_len() && checked.is_ok();
        self.unreadable_cell_end = None;
        Ok(is_intact)
    }

    /// Returns `len` bytes at `at`, or fewer at the end of the segment.
    fn get(&mut self, at: u64, len: usize) -> io::Result<&[u8]> {
        let is_inside = |window: &Self| {
            let skip = usize::try_from(at.checked_sub(window.start)?).ok()?;
            (skip + len <= window.bytes.len()).then_some(skip)
        };
        let skip = if let Some(skip) = is_inside(self) {
            skip
        } else {
            self.bytes = match self.read(at, len.max(self.read_len)) {
                // The unreadable block may lie in data that is not needed, so read only the needed bytes.
                // The page cache would fail for the whole page, which has up to 16 blocks on arm64.
                Err(error) if is_bad_block(&error) => {
                    self.has_failed = true;
                    self.read_len = WINDOW_LEN;
                    self.bypass_cache();
                    self.read(at, len)?
                }
                read => read?,
            };
            self.start = at;
            0
        };
        let end = self.bytes.len().min(skip + len);
        Ok(self.bytes.get(skip..end).unwrap_or_default())
    }

    fn bypass_cache(&mut self) {
        self.reads_medium = true;
        self.bytes.clear();
    }

    fn read(&self, at: u64, len: usize) -> io::Result<Vec<u8>> {
        if !self.reads_medium {
            return self.disk.read(self.segment, at, len);
        }
        // A read beyond the end would be repeated through the page cache.
        let rest = usize::try_from(self.segment_len.saturating_sub(at)).unwrap_or(len);
        self.disk.read_medium(self.segment, at, len.min(rest))
    }
}
