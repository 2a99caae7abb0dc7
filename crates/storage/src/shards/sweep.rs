//! Reading of many records in the order of the disk, with few seeks.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use cairn_erasure::HASH_LEN;
use cairn_types::id::BlobId;

use super::collector::RecordRun;
use super::{CellFrames, CellSlice, Core, ReadError, Shards, reader};

/// Longest gap in bytes between two cells that is read instead of skipped. That takes a hard disk as long as a seek.
pub(super) const GAP_LEN_MAX: u64 = 1 << 20;

/// Length in bytes from which a read takes in no further range. A hard disk spends a fifth of such a read on the
/// seek, and delays a client by less than 50 ms, from which gateways count a read as late.
pub(super) const READ_LEN: u64 = 4 << 20;

/// Cell that a rebuild reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SourceCell {
    /// Blob that the cell belongs to.
    pub blob: BlobId,
    /// Shard that the cell belongs to.
    pub shard: u8,
    /// Root hash of the shard. A shard with another one counts as missing.
    pub root: [u8; HASH_LEN],
    /// Stripe of the cell.
    pub stripe: u32,
}

impl Shards {
    /// Reads and verifies whole cells in the order of the disk. Returns one result for each, in the order of
    /// `cells`. The caller limits their total length, because all are in memory at once.
    pub async fn read_sources(&self, cells: Vec<SourceCell>) -> Vec<Result<CellFrames, ReadError>> {
        let core = Arc::clone(&self.core);
        let count = cells.len();
        let results = self.threads.run(move || read_sources(&core, &cells)).await;
        results.unwrap_or_else(|closed| vec![Err(closed.into()); count])
    }
}

/// Reads ranges that are in the order of the disk, with one call of `read` for those that are at most `gap_len`
/// bytes apart. Yields the bytes of each range.
///
/// After a failed or short read, the bytes are incomplete. The caller then reads that range alone, so that an error
/// counts only against the record that has it.
pub(super) fn read_joined<'a>(
    ranges: &'a [RecordRun],
    gap_len: u64,
    read: &'a dyn Fn(u32, u64, usize) -> io::Result<Bytes>,
) -> impl Iterator<Item = Bytes> + 'a {
    let mut bytes = Bytes::new();
    let mut start = 0;
    let mut read_count = 0;
    let to_usize = |len: u64| usize::try_from(len).expect("a few MiB");
    ranges.iter().enumerate().map(move |(index, range)| {
        if index == read_count {
            let mut joined = *range;
            let later = ranges.iter().skip(index + 1);
            read_count += 1 + later
                .take_while(|next| joined.join(**next, gap_len))
                .count();
            start = joined.start;
            bytes = read(joined.segment, start, to_usize(joined.end - start)).unwrap_or_default();
        }
        reader::subslice(
            &bytes,
            to_usize(range.start - start),
            to_usize(range.end - start),
        )
    })
}

impl RecordRun {
    /// Extends the range to the end of `next`, if one read is to fetch both. Returns whether it did.
    pub(super) fn join(&mut self, next: Self, gap_len: u64) -> bool {
        let is_near = next.segment == self.segment
            && next.start <= self.end + gap_len
            && self.end - self.start < READ_LEN;
        if is_near {
            self.end = self.end.max(next.end);
        }
        is_near
    }
}

fn read_sources(core: &Core, cells: &[SourceCell]) -> Vec<Result<CellFrames, ReadError>> {
    let mut results = vec![Err(ReadError::Missing); cells.len()];
    let mut found = Vec::new();
    for (cell, result) in cells.iter().zip(&mut results) {
        let located = reader::locate(core, cell.blob, cell.shard).and_then(|located| {
            if !located.may_have_root(cell.root) {
                return Err(ReadError::Missing);
            }
            Ok((located.location(cell.stripe)?, located))
        });
        match located {
            Ok((location, located)) => found.push((location, located, cell.stripe, result)),
            Err(error) => *result = Err(error),
        }
    }
    found.sort_unstable_by_key(|(location, ..)| *location);
    let ranges: Vec<RecordRun> = found
        .iter()
        .map(|(location, ..)| (*location).into())
        .collect();
    let read = |segment, offset, len| core.disk.read_once(segment, offset, len);
    let records = read_joined(&ranges, GAP_LEN_MAX, &read);
    for ((location, located, stripe, result), record) in found.into_iter().zip(records) {
        core.metrics.read_bytes.inc_by(record.len() as u64);
        // Without the copy, each cell would keep the whole read with its gaps in memory.
        let record = Bytes::copy_from_slice(&record);
        *result = match reader::verify_record(core, located.cell(stripe), location, &record) {
            Some(frames) => Ok(frames),
            None => reader::read(core, &located, CellSlice::whole(stripe)),
        };
    }
    results
}
