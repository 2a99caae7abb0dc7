//! Reading and verifying cells.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use cairn_cluster_client::shards::FrameCheck;
use cairn_erasure::frame::{FRAME_LEN, HASH_LEN, verify_frames};
use cairn_runtime::disk_sleep;
use cairn_runtime::metrics::Timer;
use cairn_runtime::pool::ThreadsClosed;
use cairn_types::id::BlobId;

use super::damage::CellId;
use super::recent_reads::CacheUse;
use super::{Core, OutOfService, scrub};
use crate::index::rows::{CellLocation, ShardRow};
use crate::record::{HEADER_LEN, Header};

/// Maximum number of unneeded bytes between a cell's header and the requested frames that are read to fetch
/// both at once. A larger gap takes two reads.
const SINGLE_READ_SKIP_MAX: usize = 128 * 1024;

/// Maximum number of times that a read is attempted if the shard keeps being replaced during the read.
const LOOKUP_ATTEMPTS: usize = 3;

/// Reason why a read failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The disk does not have the shard.
    #[error("the disk does not have this shard")]
    Missing,
    /// The cell is damaged or unreadable.
    #[error("the cell of stripe {stripe} is damaged")]
    Damaged {
        /// Stripe of the cell.
        stripe: u32,
    },
    /// The shard has no such cell, or the cell has no such frames.
    #[error("the shard does not have these frames")]
    OutOfRange,
    /// The disk is out of service. Contains the reason.
    #[error("the disk is out of service: {0}")]
    OutOfService(String),
}

/// Requested frames of one cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CellSlice {
    /// Stripe of the cell.
    pub stripe: u32,
    /// Index of the first frame in the cell.
    pub first_frame: u32,
    /// Number of frames; 0 means all up to the end of the cell.
    pub frame_count: u32,
}

/// Frames of one cell, verified unless the reader verifies tags.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CellFrames {
    /// Stripe of the cell.
    pub stripe: u32,
    /// Index of the first frame in the cell.
    pub first_frame: u32,
    /// Content of the frames. The last frame of a cell may be shorter than 64 KiB.
    pub data: Bytes,
    /// Hashes of the frames, 16 bytes each.
    pub hashes: Bytes,
    /// Length of the whole cell in bytes.
    pub cell_len: u32,
}

/// Shard that was looked up, with the locations of its cells.
#[derive(Debug, Clone)]
pub struct LocatedShard {
    blob: BlobId,
    shard: u8,
    row: Arc<ShardRow>,
}

/// Kind of read that may find damage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Finder {
    /// A request, which the page cache may serve.
    Read,
    /// The scrub, which reads the medium.
    Scrub,
}

impl Finder {
    /// All values with their names in metrics.
    pub(super) const NAMES: [(Self, &str); 2] = [(Self::Read, "read"), (Self::Scrub, "scrub")];
}

/// Kind of damage to a cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// A frame does not match its hash.
    Data,
    /// The header or the frame hashes are damaged, or belong to another record.
    Header,
    /// The segment does not exist, or ends before the cell does.
    Missing,
    /// The disk returns an error.
    Unreadable,
}

impl Cause {
    /// All values with their names in metrics.
    pub(super) const NAMES: [(Self, &str); 4] = [
        (Self::Data, "data"),
        (Self::Header, "header"),
        (Self::Missing, "missing"),
        (Self::Unreadable, "unreadable"),
    ];
}

impl CellSlice {
    pub(super) const fn whole(stripe: u32) -> Self {
        Self {
            stripe,
            first_frame: 0,
            frame_count: 0,
        }
    }

    /// Returns whether the slice has all frames of a cell of `cell_len` bytes.
    pub(super) fn is_whole(self, cell_len: u32) -> bool {
        DataRange::new(self, cell_len)
            .is_ok_and(|range| range.from == 0 && range.to == cell_len as usize)
    }
}

impl CellFrames {
    fn match_hashes(&self, cell: CellId) -> bool {
        let first = self.first_frame;
        let data = &self.data;
        let hashes = &self.hashes;
        verify_frames(cell.blob, cell.stripe, cell.shard, first, data, hashes).is_ok()
    }
}

impl LocatedShard {
    pub(super) fn new(blob: BlobId, shard: u8, row: ShardRow) -> Self {
        let row = Arc::new(row);
        Self { blob, shard, row }
    }

    pub(super) fn location(&self, stripe: u32) -> Result<CellLocation, ReadError> {
        let location = self.row.cells.get(stripe as usize);
        location.copied().ok_or(ReadError::OutOfRange)
    }

    /// Returns whether the shard can have this root hash. If cells were lost before the index was rebuilt, the root
    /// of the row lacks their hashes.
    pub(super) fn may_have_root(&self, root: [u8; HASH_LEN]) -> bool {
        self.row.root == root || self.row.cells.iter().any(|cell| cell.data_len == 0)
    }

    pub(super) fn cell(&self, stripe: u32) -> CellId {
        CellId {
            blob: self.blob,
            shard: self.shard,
            sequence: self.row.sequence,
            stripe,
        }
    }
}

impl From<ThreadsClosed> for ReadError {
    fn from(error: ThreadsClosed) -> Self {
        Self::OutOfService(OutOfService::from(error).0)
    }
}

impl From<OutOfService> for ReadError {
    fn from(error: OutOfService) -> Self {
        Self::OutOfService(error.0)
    }
}

/// Looks up a shard. A removed shard can still be found until its space is freed.
pub(super) fn locate(core: &Core, blob: BlobId, shard: u8) -> Result<LocatedShard, ReadError> {
    core.check_in_service()?;
    let row = core.registry.index().shard(blob, shard);
    let row = row.map_err(|error| core.handle_index_error(&error))?;
    let row = row.ok_or(ReadError::Missing)?;
    Ok(LocatedShard::new(blob, shard, row))
}

/// Reads and verifies frames of one cell.
pub(super) fn read(
    core: &Core,
    located: &LocatedShard,
    slice: CellSlice,
) -> Result<CellFrames, ReadError> {
    read_as(Finder::Read, FrameCheck::Hashes, core, located, slice)
}

/// Verifies a whole cell as it is on the medium, and leaves the page cache as it is. A removed shard counts as
/// missing.
pub(super) fn verify_on_medium(core: &Core, cell: CellId) -> Result<(), ReadError> {
    let located = locate(core, cell.blob, cell.shard)?;
    if located.row.removed_at.is_some() {
        return Err(ReadError::Missing);
    }
    let slice = CellSlice::whole(cell.stripe);
    read_as(Finder::Scrub, FrameCheck::Hashes, core, &located, slice).map(drop)
}

/// Returns the whole cell if `record` is its intact record. Records no damage.
pub(super) fn verify_record(
    core: &Core,
    cell: CellId,
    location: CellLocation,
    record: &Bytes,
) -> Option<CellFrames> {
    let hashes = ExpectedCell { cell, location }.table(core, record)?;
    let start = HEADER_LEN + hashes.len();
    let data = record.slice_ref(record.get(start..start + location.data_len as usize)?);
    verify_frames(cell.blob, cell.stripe, cell.shard, 0, &data, &hashes).ok()?;
    core.damaged.remove(cell);
    Some(CellFrames {
        stripe: cell.stripe,
        first_frame: 0,
        data,
        hashes,
        cell_len: location.data_len,
    })
}

/// Reads and verifies frames of one cell, and records damage. With `FrameCheck::Tags`, only the header is
/// verified, unless the cell is listed as damaged.
///
/// If the bytes do not match their hashes, the shard may have been removed or rewritten since it was looked
/// up. The shard is therefore looked up again. If it is unchanged, the bytes are damaged.
pub(super) fn read_as(
    finder: Finder,
    check: FrameCheck,
    core: &Core,
    located: &LocatedShard,
    slice: CellSlice,
) -> Result<CellFrames, ReadError> {
    core.check_in_service()?;
    let mut located = located.clone();
    for _ in 0..LOOKUP_ATTEMPTS {
        let location = located.location(slice.stripe)?;
        if location.data_len == 0 {
            // The cell was missing when the index was rebuilt.
            return Err(classify_mismatch(
                core,
                &located,
                slice.stripe,
                finder,
                Cause::Missing,
            ));
        }
        let range = DataRange::new(slice, location.data_len)?;
        let cell = located.cell(slice.stripe);
        let expected = ExpectedCell { cell, location };
        let read_at = |offset, len| expected.read_at(finder, core, offset, len);
        let cause = match range.read(core, &expected, read_at) {
            Ok(Ok(frames)) if check == FrameCheck::Tags && !core.damaged.contains(cell) => {
                return Ok(frames);
            }
            Ok(Ok(frames)) if !frames.match_hashes(cell) => Cause::Data,
            Ok(Ok(frames)) => {
                if to_u64(frames.data.len()) == u64::from(frames.cell_len) {
                    // The whole cell was read correctly, so it is not damaged. An earlier error may have been
                    // temporary, for example because of a loose cable.
                    core.damaged.remove(cell);
                }
                return Ok(frames);
            }
            Ok(Err(cause)) => cause,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Cause::Missing,
            Err(error) => {
                core.handle_read_error(location.segment, u64::from(location.offset), &error)?;
                Cause::Unreadable
            }
        };
        let current = locate(core, located.blob, located.shard)?;
        if current.row.sequence == located.row.sequence {
            if finder == Finder::Scrub {
                // A read of an intact copy in memory would take the cell off the list before its repair.
                core.disk.evict(location.segment);
            }
            return Err(classify_mismatch(
                core,
                &current,
                slice.stripe,
                finder,
                cause,
            ));
        }
        located = current;
    }
    Err(ReadError::Missing)
}

/// Reads and verifies frames of a cell that an earlier read has left in the page cache, without waiting for the device
/// or the index. Returns `None` for any obstacle, and leaves it to `read_as` to find the cause.
///
/// The cell may have moved since that read. Its header, and then its hashes or tags, show that.
pub(super) fn read_cached(
    check: FrameCheck,
    core: &Core,
    blob: BlobId,
    shard: u8,
    slice: CellSlice,
) -> Option<CellFrames> {
    let (cell, location) = core.recent_reads.find_cached(blob, shard, slice.stripe)?;
    if core.check_in_service().is_err() || core.damaged.contains(cell) {
        return None;
    }
    let read_at = |offset, len| {
        measure(core, || {
            let bytes = core.disk.read_cached(location.segment, offset, len);
            bytes.ok_or(io::ErrorKind::WouldBlock.into())
        })
    };
    let range = DataRange::new(slice, location.data_len).ok()?;
    let expected = ExpectedCell { cell, location };
    let frames = range.read(core, &expected, read_at).ok()?.ok()?;
    (check == FrameCheck::Tags || frames.match_hashes(cell)).then_some(frames)
}

/// Runs a read of the disk for a request, counts it in the metrics, and postpones the sleep of the disks.
pub(super) fn measure(core: &Core, read: impl FnOnce() -> io::Result<Bytes>) -> io::Result<Bytes> {
    let _timer = Timer::start(&core.metrics.read_seconds);
    let bytes = read()?;
    core.metrics.read_bytes.inc_by(to_u64(bytes.len()));
    disk_sleep::record_use();
    Ok(bytes)
}

/// Returns the error for a shard that was not replaced, but whose bytes failed the verification.
fn classify_mismatch(
    core: &Core,
    located: &LocatedShard,
    stripe: u32,
    finder: Finder,
    cause: Cause,
) -> ReadError {
    if let Some(removed_at) = located.row.removed_at
        && removed_at.saturating_add(core.grace_ms()) <= core.now()
    {
        // The space of the shard may just have been freed.
        return ReadError::Missing;
    }
    if finder == Finder::Read {
        core.metrics.damaged_reads.inc();
    }
    let cell = located.cell(stripe);
    let location = located.location(stripe).ok();
    if location.is_some_and(|location| core.losses.contain(location)) {
        return ReadError::Damaged { stripe };
    }
    if !core.damaged.contains(cell) {
        scrub::record_damage(core, cell, location);
    }
    if core.damaged.insert(cell) {
        core.metrics.count_damage(finder, cause, 1);
        tracing::warn!(
            disk = %core.label.disk,
            blob = %located.blob,
            shard = located.shard,
            stripe,
            ?cause,
            "cell is damaged"
        );
    }
    ReadError::Damaged { stripe }
}

/// Returns the requested frames of a cell in memory, without verifying them.
pub(super) fn select_frames(
    slice: CellSlice,
    data: &Bytes,
    table: &Bytes,
) -> Result<CellFrames, ReadError> {
    let cell_len = u32::try_from(data.len()).map_err(|_| ReadError::OutOfRange)?;
    let range = DataRange::new(slice, cell_len)?;
    Ok(CellFrames {
        stripe: slice.stripe,
        first_frame: slice.first_frame,
        data: subslice(data, range.from, range.to),
        hashes: range.hashes(table),
        cell_len,
    })
}

/// Requested byte range of a cell's data.
struct DataRange {
    slice: CellSlice,
    from: usize,
    to: usize,
}

impl DataRange {
    fn new(slice: CellSlice, cell_len: u32) -> Result<Self, ReadError> {
        let cell_len = usize::try_from(cell_len).map_err(|_| ReadError::OutOfRange)?;
        let frames = |count: u32| {
            usize::try_from(count)
                .ok()
                .and_then(|count| count.checked_mul(FRAME_LEN))
                .ok_or(ReadError::OutOfRange)
        };
        let from = frames(slice.first_frame)?;
        let to = if slice.frame_count == 0 {
            cell_len
        } else {
            cell_len.min(from.saturating_add(frames(slice.frame_count)?))
        };
        let is_inside = from < to
            && (slice.frame_count == 0
                || (to - from).div_ceil(FRAME_LEN) * FRAME_LEN == frames(slice.frame_count)?);
        if is_inside {
            Ok(Self { slice, from, to })
        } else {
            Err(ReadError::OutOfRange)
        }
    }

    /// Returns the hashes of the requested frames among those of the whole cell.
    fn hashes(&self, table: &Bytes) -> Bytes {
        subslice(
            table,
            self.from / FRAME_LEN * 16,
            self.to.div_ceil(FRAME_LEN) * 16,
        )
    }

    /// Reads the frames without verifying them. The inner result is an error if the location holds a different
    /// record, or if the record is cut off or has a damaged header.
    fn read(
        &self,
        core: &Core,
        expected: &ExpectedCell,
        read_at: impl Fn(u64, usize) -> io::Result<Bytes>,
    ) -> io::Result<Result<CellFrames, Cause>> {
        let location = expected.location;
        let data_start = HEADER_LEN + expected.table_len();
        let offset = u64::from(location.offset);
        let is_single_read = self.from <= SINGLE_READ_SKIP_MAX;
        let first_len = data_start + if is_single_read { self.to } else { 0 };
        let first = read_at(offset, first_len)?;
        if first.len() < first_len {
            return Ok(Err(Cause::Missing));
        }
        let Some(table) = expected.table(core, &first) else {
            return Ok(Err(Cause::Header));
        };
        let data = if is_single_read {
            subslice(&first, data_start + self.from, data_start + self.to)
        } else {
            let at = offset + to_u64(data_start + self.from);
            read_at(at, self.to - self.from)?
        };
        if data.len() != self.to - self.from {
            return Ok(Err(Cause::Missing));
        }
        Ok(Ok(CellFrames {
            stripe: self.slice.stripe,
            first_frame: self.slice.first_frame,
            data,
            hashes: self.hashes(&table),
            cell_len: location.data_len,
        }))
    }
}

/// Cell that the record at `location` must contain.
struct ExpectedCell {
    cell: CellId,
    location: CellLocation,
}

impl ExpectedCell {
    fn table_len(&self) -> usize {
        let cell_len = usize::try_from(self.location.data_len).expect("32 bits fit");
        cell_len.div_ceil(FRAME_LEN) * 16
    }

    /// Reads bytes of the record at an offset in its segment.
    fn read_at(&self, finder: Finder, core: &Core, offset: u64, len: usize) -> io::Result<Bytes> {
        let disk = &core.disk;
        let segment = self.location.segment;
        if finder == Finder::Scrub {
            return Ok(disk.read_medium(segment, offset, len)?.into());
        }
        match core.recent_reads.record(self.cell, self.location, len) {
            CacheUse::Bypass => measure(core, || disk.read_once(segment, offset, len)),
            CacheUse::Fill => measure(core, || Ok(disk.read(segment, offset, len)?.into())),
        }
    }

    /// Returns the frame hashes if the header is valid and belongs to this cell.
    fn table(&self, core: &Core, bytes: &Bytes) -> Option<Bytes> {
        let table = subslice(bytes, HEADER_LEN, HEADER_LEN + self.table_len());
        let header = Header::parse(bytes)?.verify(core.seed, self.location.segment, &table)?;
        let is_right = header.kind.is_cell()
            && header.blob == self.cell.blob
            && header.shard == self.cell.shard
            && header.stripe == self.cell.stripe
            && header.data_len == self.location.data_len
            && header.sequence == self.cell.sequence;
        is_right.then_some(table)
    }
}

/// Returns the bytes in the given range. The range is clamped to the length of `bytes`.
pub(super) fn subslice(bytes: &Bytes, from: usize, to: usize) -> Bytes {
    let to = to.min(bytes.len());
    bytes.slice(from.min(to)..to)
}

fn to_u64(len: usize) -> u64 {
    u64::try_from(len).expect("a length")
}
