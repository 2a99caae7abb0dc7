//! Tracks the cells on a disk that reads or the scrub have found to be damaged.

use std::collections::BTreeSet;
use std::io;
use std::ops::Bound;
use std::sync::MutexGuard;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::{Buf, BufMut};
use cairn_runtime::metrics::{Gauge, gauge_value};
use cairn_runtime::{Metrics, Mutex};
use cairn_types::id::{BlobId, DiskId};

use super::Core;
use crate::disk::Disk;

/// Name of the file in the directory of the disk.
const FILE_NAME: &str = "damaged";

const MAGIC: &[u8; 8] = b"CDamage1";

/// Length of one cell in the file, in bytes.
const ROW_LEN: usize = 16 + 1 + 8 + 4;

/// Maximum number of listed cells. Further damage is found again once repair has made room.
const CELLS_MAX: usize = 10_000;

/// Identity of a stored cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CellId {
    pub(super) blob: BlobId,
    pub(super) shard: u8,
    /// Sequence number of the write. A shard that is written again has new cells.
    pub(super) sequence: u64,
    pub(super) stripe: u32,
}

/// Damaged cells of a disk. A cell stays in the list until its shard is written again or its space is freed,
/// or until a read of the whole cell succeeds.
///
/// The garbage collector saves the list, so that reads never wait for a sync. Numbers are little endian:
///
/// ```text
/// CDamage1 | blob (u128), shard (u8), sequence (u64), stripe (u32) of each cell | CRC-32C of everything before
/// ```
pub(super) struct DamagedCells {
    cells: Mutex<BTreeSet<CellId>>,
    /// Number of the further cells that were lost with their files; see `losses`.
    lost_count: AtomicU64,
    /// Whether the list may differ from the file, or contain cells that no longer exist.
    is_changed: AtomicBool,
    /// Locked while the file is replaced.
    file: Mutex<()>,
    gauge: Gauge,
}

impl DamagedCells {
    /// Reads the list of a disk. Also returns whether the list is lost: unreadable, or missing although it
    /// `is_expected`. It then counts as empty. Blocks.
    pub(super) fn load(
        disk: &dyn Disk,
        id: DiskId,
        is_expected: bool,
        metrics: &Metrics,
    ) -> (Self, bool) {
        let read = read(disk, is_expected).inspect_err(|error| {
            tracing::warn!(disk = %id, %error, "failed to read the list of damaged cells, so the scrub looks for them again");
        });
        let is_lost = read.is_err();
        let cells = read.unwrap_or_default();
        let gauge = metrics.gauge(
            "cairn_disk_known_damaged_cells",
            &[("disk", &id.to_string())],
        );
        gauge.set(gauge_value(cells.len()));
        let list = Self {
            is_changed: AtomicBool::new(is_lost || !cells.is_empty()),
            cells: Mutex::new(cells),
            lost_count: AtomicU64::new(0),
            file: Mutex::new(()),
            gauge,
        };
        (list, is_lost)
    }

    /// Returns the number of listed and of lost cells.
    pub(super) fn count(&self) -> u64 {
        self.cells().len() as u64 + self.lost_count.load(Ordering::SeqCst)
    }

    pub(super) fn set_lost_count(&self, count: u64) {
        let cells = self.cells();
        self.lost_count.store(count, Ordering::SeqCst);
        self.update_gauge(&cells);
    }

    pub(super) fn contains(&self, cell: CellId) -> bool {
        self.cells().contains(&cell)
    }

    /// Returns the listed cell that follows `cell`, or the first one.
    pub(super) fn next_after(&self, cell: Option<CellId>) -> Option<CellId> {
        let start = cell.map_or(Bound::Unbounded, Bound::Excluded);
        self.cells()
            .range((start, Bound::Unbounded))
            .next()
            .copied()
    }

    /// Returns whether `count` more cells can be listed.
    pub(super) fn has_room(&self, count: usize) -> bool {
        self.cells().len() + count <= CELLS_MAX
    }

    /// Returns the listed stripes of one write of a shard.
    pub(super) fn stripes(&self, blob: BlobId, shard: u8, sequence: u64) -> BTreeSet<u32> {
        let cell = |stripe| CellId {
            blob,
            shard,
            sequence,
            stripe,
        };
        let cells = self.cells();
        let listed = cells.range(cell(0)..=cell(u32::MAX));
        listed.map(|cell| cell.stripe).collect()
    }

    /// Adds a cell, unless the list is full. Returns `false` if the cell was listed before.
    pub(super) fn insert(&self, cell: CellId) -> bool {
        self.change(|cells| {
            if cells.len() < CELLS_MAX {
                cells.insert(cell)
            } else {
                !cells.contains(&cell)
            }
        })
    }

    pub(super) fn remove(&self, cell: CellId) {
        self.change(|cells| cells.remove(&cell));
    }

    /// Removes the cells of the writes with these sequence numbers.
    pub(super) fn remove_writes(&self, sequences: &BTreeSet<u64>) {
        self.change(|cells| cells.retain(|cell| !sequences.contains(&cell.sequence)));
    }

    fn change<T>(&self, edit: impl FnOnce(&mut BTreeSet<CellId>) -> T) -> T {
        let mut cells = self.cells();
        let len_before = cells.len();
        let result = edit(&mut cells);
        if cells.len() != len_before {
            self.is_changed.store(true, Ordering::SeqCst);
            self.update_gauge(&cells);
        }
        result
    }

    fn update_gauge(&self, cells: &BTreeSet<CellId>) {
        let count = cells.len() as u64 + self.lost_count.load(Ordering::SeqCst);
        self.gauge.set(gauge_value(count));
    }

    fn cells(&self) -> MutexGuard<'_, BTreeSet<CellId>> {
        self.cells.lock()
    }
}

/// Drops the entries of cells that were replaced or no longer exist. Returns the live shards that remain in
/// the list. Blocks.
pub(super) fn forget_superseded(core: &Core) -> Vec<(BlobId, u8)> {
    let mut writes: Vec<CellId> = core.damaged.cells().iter().copied().collect();
    writes.dedup_by_key(|cell| cell.sequence);
    let mut live = Vec::new();
    let mut superseded = BTreeSet::new();
    for cell in writes {
        match core.registry.index().shard(cell.blob, cell.shard) {
            Ok(Some(row)) if row.sequence == cell.sequence => {
                live.extend(row.removed_at.is_none().then_some((cell.blob, cell.shard)));
            }
            Ok(_) => {
                superseded.insert(cell.sequence);
            }
            Err(error) => {
                core.handle_index_error(&error);
            }
        }
    }
    core.damaged.remove_writes(&superseded);
    live
}

/// Makes the next `save` write the list, so that its file exists even if it is empty.
pub(super) fn keep_file(core: &Core) {
    core.damaged.is_changed.store(true, Ordering::SeqCst);
}

/// Writes the list if it has changed. After a failure, the next call tries again. Blocks.
pub(super) fn save(core: &Core) {
    let damaged = &core.damaged;
    let _file = damaged.file.lock();
    if core.check_not_read_only().is_err() || !damaged.is_changed.swap(false, Ordering::SeqCst) {
        return;
    }
    forget_superseded(core);
    let content = encode(&damaged.cells());
    if let Err(error) = core.disk.replace_file(FILE_NAME, &content) {
        tracing::debug!(disk = %core.label.disk, %error, "failed to save the list of damaged cells");
        damaged.is_changed.store(true, Ordering::SeqCst);
    }
}

fn read(disk: &dyn Disk, is_expected: bool) -> io::Result<BTreeSet<CellId>> {
    match disk.read_file(FILE_NAME)? {
        None if is_expected => Err(io::ErrorKind::NotFound.into()),
        None => Ok(BTreeSet::new()),
        Some(content) => decode(&content).ok_or_else(|| io::ErrorKind::InvalidData.into()),
    }
}

fn encode(cells: &BTreeSet<CellId>) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    for cell in cells {
        bytes.put_u128_le(cell.blob.get());
        bytes.put_u8(cell.shard);
        bytes.put_u64_le(cell.sequence);
        bytes.put_u32_le(cell.stripe);
    }
    let crc = crc32c::crc32c(&bytes);
    bytes.put_u32_le(crc);
    bytes
}

fn decode(content: &[u8]) -> Option<BTreeSet<CellId>> {
    let (body, crc) = content.split_last_chunk::<4>()?;
    let rows = body.strip_prefix(MAGIC)?;
    if u32::from_le_bytes(*crc) != crc32c::crc32c(body) || !rows.len().is_multiple_of(ROW_LEN) {
        return None;
    }
    let cells = rows.chunks(ROW_LEN).map(|mut row| CellId {
        blob: BlobId::from_bits(row.get_u128_le()),
        shard: row.get_u8(),
        sequence: row.get_u64_le(),
        stripe: row.get_u32_le(),
    });
    Some(cells.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_keeps_its_format_and_damage_is_detected() {
        let cells = BTreeSet::from([CellId {
            blob: BlobId::from_bits(1),
            shard: 2,
            sequence: 3,
            stripe: 4,
        }]);
        let content = encode(&cells);
        let body = [
            &b"CDamage1\x01"[..],
            &[0; 15],
            &[2, 3],
            &[0; 7],
            &[4, 0, 0, 0],
        ];
        assert_eq!(content[..content.len() - 4], body.concat());
        assert_eq!(decode(&content), Some(cells));
        for at in 0..content.len() {
            let mut damaged = content.clone();
            damaged[at] ^= 1;
            assert_eq!((decode(&damaged), decode(&content[..at])), (None, None));
        }
    }
}
