//! Garbage collector: frees the space of cells that are no longer needed.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::ops::Range;
use std::ops::RangeInclusive;

use cairn_runtime::io_fault::is_full;
use cairn_runtime::metrics::Timer;

use super::sweep::read_joined;
use super::{Core, OutOfService, damage, exhaustion};
use crate::index::rows::{CellLocation, GarbageRow};
use crate::record::{HEADER_LEN, Header, RecordKind, Seed, TABLE_LEN_MAX};

/// Number of garbage rows that are fetched at once, and sorted by their places on the disk. More rows are fetched
/// only if all of these belong to pinned blobs.
const QUEUE_LEN: usize = 4096;

/// Maximum number of distant places of the disk at which the rows of a round begin. Each costs a hard disk a few
/// seeks, and the collector pauses only between rounds.
const ROUND_PLACES: usize = 64;

/// Longest gap in bytes between two headers that is read instead of skipped. It spans a small cell, but the data of
/// long cells is not read just to be deleted.
const GAP_LEN_MAX: u64 = 128 << 10;

/// Maximum number of cells per collection round, unless a single garbage row has more. Reading the cell
/// headers takes time, and a long round would be slow to notice newly pinned blobs.
const ROUND_CELLS: usize = 1000;

/// Time in milliseconds by which a removal must be in the future to count as dated by a wrong clock.
const FAR_AHEAD_MS: u64 = 3_600_000;

/// Block size of file systems in bytes: only whole blocks can be freed.
const BLOCK_LEN: u64 = 4096;

/// Adjacent records whose space is freed together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct RecordRun {
    pub(super) segment: u32,
    pub(super) start: u64,
    pub(super) end: u64,
}

/// Oldest garbage rows, in the order in which they are freed.
#[derive(Debug, Default)]
pub(super) struct GarbageQueue {
    rows: Vec<GarbageRow>,
    /// Whether the index may have had further rows that were due.
    is_partial: bool,
}

/// Result of a round.
#[derive(Debug, Default)]
pub(super) struct Round {
    /// Number of write attempts whose cells were freed.
    pub(super) freed_rows: usize,
    pub(super) has_more: bool,
}

/// Valid headers by segment and offset; `None` where the disk has none.
type Headers = BTreeMap<(u32, u64), Option<Header>>;

impl From<CellLocation> for RecordRun {
    fn from(cell: CellLocation) -> Self {
        let start = u64::from(cell.offset);
        Self {
            segment: cell.segment,
            start,
            end: start + cell.record_len(),
        }
    }
}

impl RecordRun {
    /// Adds a run to `runs`, and merges it with the last one if they touch. Runs must be added in order.
    pub(super) fn append(runs: &mut Vec<Self>, run: Self) {
        match runs.last_mut() {
            Some(last) if last.segment == run.segment && last.end >= run.start => {
                last.end = last.end.max(run.end);
            }
            _ => runs.push(run),
        }
    }

    /// Returns the whole blocks between the first header and the end of the run. The range may be empty.
    pub(super) fn hole(&self) -> Range<u64> {
        (self.start + 64).next_multiple_of(BLOCK_LEN)..self.end / BLOCK_LEN * BLOCK_LEN
    }
}

/// Runs one round of garbage collection. It syncs each changed segment once.
///
/// The steps happen in this order:
///
/// 1. The index is synced. It covers the cells, so recovery cannot begin its scan among them. It would find no
///    record there, cut the segment off, and put new shards where the header of a dead record hides them.
/// 2. The cells are marked as dead, and the changed segments are synced.
/// 3. The space of the cells is freed.
/// 4. The rows of the cells are deleted. From then on, the cells need no tombstone.
/// 5. Segments without remaining content are deleted.
///
/// After a crash, rows may still exist although their cells are dead. They are processed again. This is safe,
/// because a range is only changed if it still holds exactly the cell that the row names.
pub(super) fn collect(core: &Core) -> Result<Round, OutOfService> {
    let mut queue = core.garbage.lock();
    core.check_in_service()?;
    let space = core
        .measure()
        .map_err(|error| core.take_out_of_service("measure disk space", &error))?;
    core.update_gauges(space);
    core.sample_writes();
    damage::save(core);
    exhaustion::resume(core)?;
    if core.check_writable().is_err() {
        return Ok(Round::default());
    }
    let round = queue.free_next(core)?;
    let empty = core.registry.empty_segments();
    if !empty.is_empty() {
        // Sync the index before deleting the segments. Otherwise a crash could restore an older index in
        // which removed shards are still live, although their cells and tombstones were deleted with the
        // segments.
        let synced = core.registry.index().sync();
        synced.map_err(|error| core.handle_index_error(&error))?;
    }
    for segment in &empty {
        match core.disk.remove_segment(*segment) {
            // An earlier round already deleted the file, but failed to make the deletion durable.
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            removed => removed.map_err(|error| core.handle_io_error("delete segment", &error))?,
        }
        core.registry
            .forget_segment(*segment)
            .map_err(|error| core.handle_index_error(&error))?;
    }
    if round.freed_rows > 0 || !empty.is_empty() {
        // Measure the free space again, so that a disk that was full accepts new writes.
        core.measure()
            .map_err(|error| core.take_out_of_service("measure disk space", &error))?;
    }
    Ok(round)
}

impl GarbageQueue {
    fn free_next(&mut self, core: &Core) -> Result<Round, OutOfService> {
        let mut rows = std::mem::take(&mut self.rows);
        if rows.is_empty() {
            rows = collectable_rows(core, QUEUE_LEN)?;
            self.is_partial = rows.len() > QUEUE_LEN / 2;
            // Superseded cells stay first, because the tombstone of their successors must outlive them.
            rows.sort_unstable_by_key(|row| (row.since > 0, row.cells.first().copied()));
        }
        let count = round_len(&rows).min(rows.len());
        let later = rows.split_off(count);
        let freed_rows = forget(core, &free_rows(core, rows)?)?;
        let has_more = freed_rows > 0 && (self.is_partial || !later.is_empty());
        // For the same reason, no row overtakes one that was left out.
        if freed_rows == count {
            self.rows = later;
        }
        Ok(Round {
            freed_rows,
            has_more,
        })
    }
}

/// Frees the cells of these rows, unless their blobs are pinned. Returns the rows that were processed.
pub(super) fn free_rows(
    core: &Core,
    rows: Vec<GarbageRow>,
) -> Result<Vec<GarbageRow>, OutOfService> {
    let headers = read_headers(core, &rows);
    let cells = existing_cells(core, &headers, &rows)?;
    // Reading the headers took time: skip blobs that were pinned meanwhile.
    let now = core.monotonic();
    let (rows, cells): (Vec<_>, Vec<_>) = rows
        .into_iter()
        .zip(cells)
        .filter(|(row, _)| !core.registry.is_pinned(row.blob, now))
        .unzip();
    let runs = merge_adjacent(core, &headers, cells.concat())?;
    if runs.is_empty() {
        return Ok(rows);
    }
    let index = core.registry.index();
    let synced = if core.registry.is_stalled() {
        index.sync_log_files()
    } else {
        let synced = index.sync();
        synced.map_err(|error| core.handle_index_error(&error))?;
        Ok(())
    };
    match synced.and_then(|()| free_space(core, &runs)) {
        Ok(()) => Ok(rows),
        // A concurrent round has processed the same rows and deleted a segment.
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) if is_full(&error) => {
            // Some file systems need free space to punch holes. The next round tries again.
            tracing::warn!(disk = %core.label.disk, %error, "failed to free space on a full disk");
            Ok(Vec::new())
        }
        Err(error) => Err(core.handle_io_error("free space", &error)),
    }
}

/// Deletes the rows of freed cells, and returns their number.
fn forget(core: &Core, rows: &[GarbageRow]) -> Result<usize, OutOfService> {
    if rows.is_empty() {
        return Ok(0);
    }
    core.registry
        .forget(rows)
        .map_err(|error| core.handle_index_error(&error))?;
    let sequences = rows.iter().map(|row| row.sequence).collect();
    core.damaged.remove_writes(&sequences);
    Ok(rows.len())
}

/// Returns the garbage rows that can be freed now: their grace period has ended, their blobs are not pinned,
/// and their cells are synced. More than `limit` rows are read only if none of these can be freed.
pub(super) fn collectable_rows(core: &Core, limit: usize) -> Result<Vec<GarbageRow>, OutOfService> {
    if !core.is_repin_grace_over() {
        // Readers may not have renewed their pins since the restart. So free only cells that no reader
        // needs; their rows have the time 0.
        return unused_rows(core, &(0..=0), limit);
    }
    let rows = unused_rows(
        core,
        &(0..=core.now().saturating_sub(core.grace_ms())),
        limit,
    )?;
    if !rows.is_empty() {
        return Ok(rows);
    }
    // Cells that were removed while the clock was far ahead would keep their space until that time.
    unused_rows(core, &(core.now() + FAR_AHEAD_MS..=u64::MAX), limit)
}

/// Returns the garbage rows with these times whose blobs are not pinned and whose cells are synced.
fn unused_rows(
    core: &Core,
    times: &RangeInclusive<u64>,
    mut limit: usize,
) -> Result<Vec<GarbageRow>, OutOfService> {
    let now = core.monotonic();
    loop {
        let mut rows = core
            .registry
            .garbage(times, limit)
            .map_err(|error| core.handle_index_error(&error))?;
        let is_last = rows.len() < limit;
        rows.retain(|row| !core.registry.is_pinned(row.blob, now));
        let settled = core.registry.retain_settled(&mut rows);
        settled.map_err(|error| core.handle_index_error(&error))?;
        if is_last || !rows.is_empty() {
            return Ok(rows);
        }
        limit *= 4;
    }
}

/// Returns how many of `rows` fit into one round. This is at least one, even if the first row exceeds
/// `ROUND_CELLS`.
fn round_len(rows: &[GarbageRow]) -> usize {
    let mut cells = 0;
    let mut places = 0;
    let mut place = None::<RecordRun>;
    let fitting = rows.iter().take_while(|row| {
        cells += row.cells.len();
        if let Some(first) = row.cells.first().map(|cell| RecordRun::from(*cell))
            && !place
                .as_mut()
                .is_some_and(|place| place.join(first, GAP_LEN_MAX))
        {
            places += 1;
            place = Some(first);
        }
        cells <= ROUND_CELLS && places <= ROUND_PLACES
    });
    fitting.count().max(1)
}

/// Reads the headers of the cells and of the records after them, in the order of the disk. Leaves out those that
/// cannot be read in full length.
fn read_headers(core: &Core, rows: &[GarbageRow]) -> Headers {
    const LEN: usize = HEADER_LEN + TABLE_LEN_MAX;
    let mut headers = Headers::new();
    for cell in rows.iter().flat_map(|row| &row.cells) {
        let run = RecordRun::from(*cell);
        headers.extend([run.start, run.end].map(|offset| ((run.segment, offset), None)));
    }
    let range = |&(segment, start): &(u32, u64)| RecordRun {
        segment,
        start,
        end: start + LEN as u64,
    };
    let ranges: Vec<RecordRun> = headers.keys().map(range).collect();
    let read = |segment, offset, len| Ok(core.disk.read(segment, offset, len)?.into());
    let mut contents = read_joined(&ranges, GAP_LEN_MAX, &read);
    headers.retain(|(segment, _), header| {
        let bytes = contents.next().unwrap_or_default();
        *header = verify_header(core.seed, *segment, &bytes);
        header.is_some() || bytes.len() == LEN
    });
    headers
}

/// Returns, for each garbage row, the cells that still exist on the disk. Unreadable cells are omitted, so
/// their space is not freed.
fn existing_cells(
    core: &Core,
    headers: &Headers,
    rows: &[GarbageRow],
) -> Result<Vec<Vec<RecordRun>>, OutOfService> {
    let mut located = Vec::with_capacity(rows.len());
    for row in rows {
        let mut found = Vec::new();
        for (stripe, cell) in (0..).zip(&row.cells) {
            if cell.data_len > 0 && contains_cell(core, headers, row, stripe, *cell)? {
                found.push(RecordRun::from(*cell));
            }
        }
        located.push(found);
    }
    Ok(located)
}

/// Merges adjacent cells into runs.
fn merge_adjacent(
    core: &Core,
    headers: &Headers,
    mut cells: Vec<RecordRun>,
) -> Result<Vec<RecordRun>, OutOfService> {
    cells.sort_by_key(|run| (run.segment, run.start));
    let mut adjacent = Vec::new();
    for cell in cells {
        RecordRun::append(&mut adjacent, cell);
    }
    let mut joined = Vec::new();
    for mut run in adjacent {
        // Include dead records that follow, so that the blocks they share with the run are freed too.
        while let Some(header) = header_at(core, headers, run.segment, run.end)?
            && header.kind == RecordKind::Dead
        {
            run.end += header.record_len();
        }
        RecordRun::append(&mut joined, run);
    }
    Ok(joined)
}

/// Turns each run into one dead record, and frees its blocks. The runs must be ordered by segment.
pub(super) fn free_space(core: &Core, runs: &[RecordRun]) -> std::io::Result<()> {
    let sync = |segment| {
        core.metrics.syncs.inc();
        Timer::measure(&core.metrics.sync_seconds, || core.disk.sync(segment))
    };
    // The headers are durable before any hole is. A hole could otherwise destroy the header of an older dead
    // record, and so reveal the cells at its end to a scan.
    for of_segment in runs.chunk_by(|one, other| one.segment == other.segment) {
        for run in of_segment {
            let head = Header::dead(run.segment, run.end - run.start).encode(core.seed, &[]);
            core.disk.write(run.segment, run.start, &[&head])?;
        }
        of_segment.first().map_or(Ok(()), |run| sync(run.segment))?;
    }
    let mut punched = None;
    for run in runs.iter().filter(|run| !run.hole().is_empty()) {
        let hole = run.hole();
        match core
            .disk
            .punch(run.segment, hole.start, hole.end - hole.start)
        {
            Err(error) if error.kind() == std::io::ErrorKind::Unsupported => {
                if core.lacks_holes.set(()).is_ok() {
                    tracing::warn!(disk = %core.label.disk, "the file system cannot punch holes: space is freed later, by copying data");
                }
                break;
            }
            result => result?,
        }
        punched = Some(run.segment);
    }
    // A journaling file system reuses the blocks only after its next commit, which any sync starts. If a crash
    // undoes a hole, compaction finds the blocks.
    punched.map_or(Ok(()), sync)
}

/// Returns whether the location still holds exactly this cell. After a crash it may hold another record.
fn contains_cell(
    core: &Core,
    headers: &Headers,
    row: &GarbageRow,
    stripe: u32,
    cell: CellLocation,
) -> Result<bool, OutOfService> {
    let header = header_at(core, headers, cell.segment, u64::from(cell.offset))?;
    Ok(header.is_some_and(|header| {
        header.kind.is_cell()
            && header.blob == row.blob
            && header.shard == row.shard
            && header.stripe == stripe
            && header.sequence == row.sequence
            && header.data_len == cell.data_len
    }))
}

fn header_at(
    core: &Core,
    headers: &Headers,
    segment: u32,
    offset: u64,
) -> Result<Option<Header>, OutOfService> {
    if let Some(header) = headers.get(&(segment, offset)) {
        return Ok(*header);
    }
    match core.disk.read(segment, offset, HEADER_LEN + TABLE_LEN_MAX) {
        Ok(bytes) => Ok(verify_header(core.seed, segment, &bytes)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => {
            core.handle_read_error(segment, offset, &error)?;
            Ok(None)
        }
    }
}

fn verify_header(seed: Seed, segment: u32, bytes: &[u8]) -> Option<Header> {
    let parsed = Header::parse(bytes)?;
    let table = bytes.get(HEADER_LEN..HEADER_LEN + parsed.table_len())?;
    parsed.verify(seed, segment, table)
}
