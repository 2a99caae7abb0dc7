//! Cells that are lost because the file of their segment is missing, or shorter than its synced length.
//!
//! All files are compared with the registry when a disk is opened, and again in turn within a minute. Nothing of a loss
//! is stored, and no row is changed for it, so the cells count again if their file is put back.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;

use cairn_runtime::Mutex;
use cairn_runtime::io_fault::is_bad_block;
use cairn_types::id::BlobId;

use super::damage::CellId;
use super::reader::{Cause, Finder};
use super::{Core, OutOfService, scrub};
use crate::index::rows::CellLocation;

/// Number of checks in which every segment has its turn.
const CHECKS_PER_ROUND: usize = 20;

/// Limits of the segments in one check, beside the open ones. The upper one suffices for a disk of 20 TB.
const CHECKED_SEGMENTS_MIN: usize = 64;
const CHECKED_SEGMENTS_MAX: usize = 1024;

/// Maximum number of shards that are listed for repair. The next search lists further ones.
const LISTED_SHARDS_MAX: usize = 10_000;

/// Factor between the time of a search and the pause before it is repeated for the same files.
const PAUSE_PER_SEARCH_TIME: u64 = 10;

/// Number of bytes that are left of each segment that has lost some; 0 for a missing file.
type Remains = BTreeMap<u32, u64>;

/// Losses of a disk. The fields are locked in this order.
#[derive(Debug, Default)]
pub(super) struct Losses {
    /// Locked during a whole check.
    schedule: Mutex<Schedule>,
    shards: Mutex<LostShards>,
    remains: Mutex<Remains>,
}

#[derive(Debug, Default)]
struct Schedule {
    /// First segment of the next check.
    next_segment: u32,
    /// Whether the last check has seen a change. Only the next one counts it, because a disk that is being unmounted
    /// or emptied has lost its label by then.
    has_seen_change: bool,
    /// Earliest time at which the search is repeated, in milliseconds of the monotonic clock.
    search_due_at: u64,
}

/// Result of the last search, without the listed shards that were rewritten or removed since.
#[derive(Debug, Default)]
struct LostShards {
    /// One lost cell of each listed shard, with the number of its lost cells.
    listed: Vec<(CellId, u64)>,
    unlisted_cells: u64,
}

impl Losses {
    /// Returns whether any segment is known to have lost bytes.
    pub(super) fn exist(&self) -> bool {
        !self.remains.lock().is_empty()
    }

    pub(super) fn affect(&self, segment: u32) -> bool {
        self.remains.lock().contains_key(&segment)
    }

    /// Returns whether the cell is known to be lost.
    pub(super) fn contain(&self, cell: CellLocation) -> bool {
        is_lost(&self.remains.lock(), cell)
    }
}

impl LostShards {
    fn cell_count(&self) -> u64 {
        self.unlisted_cells + self.listed.iter().map(|(_, count)| count).sum::<u64>()
    }
}

/// Compares the files of all segments with the registry. Blocks.
///
/// Cost: one `stat` for each segment. After a change, also one pass over the index.
pub(super) fn check_all(core: &Core) -> Result<(), OutOfService> {
    let mut schedule = core.losses.schedule.lock();
    schedule.has_seen_change = false;
    let segments = core.registry.sample_segments(0, usize::MAX).into_iter();
    let found: Remains = segments
        .filter_map(|segment| Some((segment, remaining_len(core, segment)?)))
        .collect();
    let known = std::mem::replace(&mut *core.losses.remains.lock(), found.clone());
    if found == known {
        return Ok(());
    }
    for segment in found.keys().chain(known.keys()) {
        core.disk.evict(*segment);
    }
    let is_new = |(segment, len): &(&u32, &u64)| known.get(segment).is_none_or(|old| *len < old);
    let new: Vec<_> = found.iter().filter(is_new).collect();
    if !new.is_empty() {
        scrub::record_unlisted_damage(core);
    }
    let cells_before = core.losses.shards.lock().cell_count();
    let cells = search(core, &mut schedule)?;
    if let Some((first, _)) = new.first() {
        let more = cells.saturating_sub(cells_before);
        core.metrics
            .count_damage(Finder::Scrub, Cause::Missing, more);
        tracing::warn!(
            disk = %core.label.disk,
            files = new.len(),
            first = format!("segments/{first:08}.seg"),
            cells,
            "segment files are missing or too short, so their cells count as lost"
        );
    }
    Ok(())
}

/// Compares the files of the next few segments with the registry, and follows the repair of known losses. Blocks.
pub(super) fn check_next(core: &Core) -> Result<(), OutOfService> {
    let mut schedule = core.losses.schedule.lock();
    let count = core.registry.segment_count().div_ceil(CHECKS_PER_ROUND);
    let count = count.clamp(CHECKED_SEGMENTS_MIN, CHECKED_SEGMENTS_MAX);
    let sample = core.registry.sample_segments(schedule.next_segment, count);
    if schedule.has_seen_change || sample.is_empty() {
        // Without the directory, no new segment could take the place of a lost one.
        let listed = core.disk.segments();
        listed.map_err(|error| core.handle_io_error("list segments", &error))?;
        drop(schedule);
        return check_all(core);
    }
    schedule.next_segment = sample.last().map_or(0, |last| last.wrapping_add(1));
    let known = core.losses.remains.lock().clone();
    // A segment whose lost cells were all replaced is no change: the search settles it.
    schedule.has_seen_change = sample.iter().any(|segment| {
        let found = remaining_len(core, *segment);
        found != known.get(segment).copied() && core.registry.needed_len(*segment).is_some()
    });
    if !known.is_empty()
        && listed_shards(core).is_empty()
        && core.monotonic() >= schedule.search_due_at
    {
        search(core, &mut schedule)?;
    }
    Ok(())
}

/// Returns live shards with lost cells, but not all of them if there are many. Blocks.
pub(super) fn listed_shards(core: &Core) -> Vec<(BlobId, u8)> {
    let mut shards = core.losses.shards.lock();
    shards.listed.retain(
        |(cell, _)| match core.registry.index().shard(cell.blob, cell.shard) {
            Ok(row) => {
                row.is_some_and(|row| row.sequence == cell.sequence && row.removed_at.is_none())
            }
            Err(error) => {
                core.handle_index_error(&error);
                true
            }
        },
    );
    core.damaged.set_lost_count(shards.cell_count());
    let listed = shards.listed.iter();
    listed.map(|(cell, _)| (cell.blob, cell.shard)).collect()
}

/// Returns the length of a segment's file if that is below `len`; 0 for a missing file. Blocks.
pub(super) fn len_below(core: &Core, segment: u32, len: u64) -> Option<u64> {
    let found = match core.disk.segment_len(segment) {
        Ok(found) => found,
        Err(error) if error.kind() == ErrorKind::NotFound || is_bad_block(&error) => 0,
        // Such an error is no evidence of a loss.
        Err(_) => return None,
    };
    (found < len).then_some(found)
}

/// Returns the length of a segment's file if it lacks bytes that may be needed.
fn remaining_len(core: &Core, segment: u32) -> Option<u64> {
    let found = len_below(core, segment, core.registry.needed_len(segment)?)?;
    // The collector may have emptied and deleted the segment meanwhile.
    core.registry.needed_len(segment).map(|_| found)
}

fn is_lost(remains: &Remains, cell: CellLocation) -> bool {
    let end = u64::from(cell.offset) + cell.record_len();
    remains.get(&cell.segment).is_some_and(|len| end > *len)
}

/// Finds the lost cells of live shards in the index, and returns their number. Sealed segments without such cells
/// get the length of their files, and so no longer count as a loss.
fn search(core: &Core, schedule: &mut Schedule) -> Result<u64, OutOfService> {
    let started = core.monotonic();
    let remains = core.losses.remains.lock().clone();
    let mut settled = remains.clone();
    settled.retain(|segment, _| {
        core.registry.sealed_segment(*segment).is_some()
            || core.registry.needed_len(*segment).is_none()
    });
    let (shards, needed) = find_shards(core, &remains)?;
    let count = shards.cell_count();
    *core.losses.shards.lock() = shards;
    core.damaged.set_lost_count(count);
    let ended = core.monotonic();
    schedule.search_due_at = ended + (ended - started) * PAUSE_PER_SEARCH_TIME;
    settled.retain(|segment, _| !needed.contains(segment) && core.check_writable().is_ok());
    for (segment, len) in settled {
        let shortened = core.registry.shorten_segment(segment, len);
        shortened.map_err(|error| core.handle_index_error(&error))?;
        core.losses.remains.lock().remove(&segment);
    }
    Ok(count)
}

/// Returns the live shards with lost cells, and the segments of these cells.
fn find_shards(
    core: &Core,
    remains: &Remains,
) -> Result<(LostShards, BTreeSet<u32>), OutOfService> {
    let mut shards = LostShards::default();
    let mut segments = BTreeSet::new();
    if remains.is_empty() {
        return Ok((shards, segments));
    }
    let first = (BlobId::from_bits(0), 0);
    let index = core.registry.index();
    let scanned = index.scan_shards(first, &mut |blob, shard, row| {
        let mut last = None;
        let mut count = 0;
        for (stripe, location) in (0..).zip(row.live_cells()) {
            if is_lost(remains, *location) {
                let cell = CellId {
                    blob,
                    shard,
                    sequence: row.sequence,
                    stripe,
                };
                // A read may have been first, and no cell counts twice.
                core.damaged.remove(cell);
                segments.insert(location.segment);
                last = Some(cell);
                count += 1;
            }
        }
        match last {
            Some(cell) if shards.listed.len() < LISTED_SHARDS_MAX => {
                shards.listed.push((cell, count));
            }
            _ => shards.unlisted_cells += count,
        }
        true
    });
    scanned.map_err(|error| core.handle_index_error(&error))?;
    Ok((shards, segments))
}
