//! Scrub: reads every cell of every live shard from the medium, and verifies its header and its frames.
//!
//! A pass follows the index, so it also finds cells whose segment is short or missing. Damaged cells go into
//! the disk's list of damaged cells, from which repair rewrites their shards.

mod schedule;

use std::collections::BTreeSet;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use cairn_client::shards::ScrubProgress;
use cairn_runtime::Mutex;
use cairn_types::id::BlobId;
use cairn_types::time::Timestamp;

use self::schedule::{CellPosition, PassRecord};
use super::damage::CellId;
use super::reader::{self, LocatedShard};
use super::{Core, OutOfService, ReadError, Shards, millis};
use crate::disk::Disk;
use crate::index::rows::CellLocation;

/// Name of the file in the directory of the disk.
const FILE_NAME: &str = "scrub";

/// Number of bytes after which a step reads no further cell. Reads of clients may have to wait for a step.
const STEP_LEN: u64 = 1 << 20;

/// Maximum number of cells in a step.
const STEP_CELLS: usize = 16;

/// Maximum number of rows that a step visits.
const STEP_ROWS: usize = 1024;

/// Pause when no step is due.
const IDLE_INTERVAL: Duration = Duration::from_millis(500);

/// Time after the opening of a disk in which only a requested or confirming pass runs, unless the period is shorter.
const START_GRACE: Duration = Duration::from_mins(1);

/// Shortest time in milliseconds between two writes of the position. A crash repeats the work since the last.
const SAVE_INTERVAL_MS: u64 = 30_000;

/// Settings of the scrub, which may change at any time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScrubSettings {
    /// Time within which every cell is verified; zero means only on request.
    pub period: Duration,
    /// Latest request for an immediate pass. The value is only compared with earlier ones, never with the
    /// node's clock.
    pub requested: Option<Timestamp>,
    /// Highest share of the disk's time that the scrub may use, 1 to 100.
    pub share_percent: u8,
}

/// Scrub of one disk.
#[derive(Debug)]
pub(super) struct Scrub {
    state: Mutex<ScrubState>,
    /// Locked while the file is replaced; locked before `state`.
    file: Mutex<()>,
}

#[derive(Debug)]
struct ScrubState {
    record: PassRecord,
    /// Content of the file.
    saved: PassRecord,
    /// Time of the last attempt to write the file, in milliseconds of the monotonic clock.
    saved_at: u64,
}

/// Cells that one step verifies.
struct Step {
    cells: Vec<(LocatedShard, u32, CellLocation)>,
    /// Position of the next step; `None` at the end of the index.
    next: Option<CellPosition>,
}

impl Scrub {
    /// Reads the position of a disk's scrub. Without a readable file, the scrub starts anew. Blocks.
    pub(super) fn load(disk: &dyn Disk, opened_at: u64) -> Self {
        let content = disk.read_file(FILE_NAME).ok().flatten();
        let record = content.and_then(|content| PassRecord::decode(&content));
        let record = record.unwrap_or_default();
        Self {
            state: Mutex::new(ScrubState {
                record,
                saved: record,
                saved_at: opened_at,
            }),
            file: Mutex::new(()),
        }
    }

    fn lock(&self) -> MutexGuard<'_, ScrubState> {
        self.state.lock()
    }
}

impl Shards {
    /// Verifies the next few cells if that is due, and returns the pause before the next call. Calls must not
    /// overlap. While the list of damaged cells is full, the scrub waits for repair.
    ///
    /// # Errors
    /// The disk is out of service.
    pub async fn scrub(&self, settings: ScrubSettings) -> Result<Duration, OutOfService> {
        let core = Arc::clone(&self.core);
        let live_bytes = core.ledger.totals().live_bytes;
        let (start, now) = (core.clock.monotonic(), core.now());
        let has_just_opened =
            millis(start) < core.opened_at + millis(START_GRACE.min(settings.period));
        let (position, is_save_due) = {
            let mut state = core.scrub.lock();
            let record = &mut state.record;
            record.begin_if_due(settings, now);
            let is_overdue = record.is_overdue(settings.period, now);
            core.metrics.scrub_overdue.set(is_overdue.into());
            let is_due = record.is_urgent()
                || (!has_just_opened && record.is_behind(settings.period, now, live_bytes));
            let position = record.position.filter(|_| is_due);
            let is_save_due = live_bytes > 0
                && state.record != state.saved
                && millis(start) >= state.saved_at + SAVE_INTERVAL_MS;
            (position, is_save_due)
        };
        if is_save_due {
            let core = Arc::clone(&core);
            self.threads.run(move || save(&core)).await?;
        }
        let Some(position) = position.filter(|_| core.damaged.has_room(STEP_CELLS)) else {
            return Ok(IDLE_INTERVAL);
        };
        let busy = self.threads.run(move || advance(&core, position)).await??;
        let share = u32::from(settings.share_percent.clamp(1, 100));
        Ok(busy * (100 - share) / share)
    }

    /// Returns the progress of the scrub, without its period. Does not block.
    pub fn scrub_progress(&self) -> ScrubProgress {
        let state = self.core.scrub.lock();
        let record = &state.record;
        ScrubProgress {
            period: None,
            is_running: record.position.is_some(),
            is_unconfirmed: record.is_unconfirmed(),
            verified_bytes: record.verified_bytes,
            damaged_cells: record.damaged_cells,
            finished: record.finished_ms.map(Timestamp::from_millis),
            served_request: record.served_request_ms.map(Timestamp::from_millis),
        }
    }

    /// Verifies the cells in these segments at once, apart from the passes. Cost: one pass over the index.
    pub(super) async fn scrub_segments(&self, segments: BTreeSet<u32>) -> Result<(), OutOfService> {
        let segments = Arc::new(segments);
        let mut next = Some(CellPosition::FIRST);
        while let Some(position) = next
            && self.core.damaged.has_room(STEP_CELLS)
        {
            let (core, segments) = (Arc::clone(&self.core), Arc::clone(&segments));
            let verifying = self.threads.run(move || {
                let step = Step::plan(&core, position, |cell| segments.contains(&cell.segment))?;
                step.verify(&core).map(|_| step.next)
            });
            next = verifying.await??;
        }
        Ok(())
    }
}

impl Step {
    /// Selects the next cells of live shards from `from` on, among those that `is_wanted` accepts.
    fn plan(
        core: &Core,
        from: CellPosition,
        is_wanted: impl Fn(&CellLocation) -> bool,
    ) -> Result<Self, OutOfService> {
        core.check_in_service()?;
        let (mut cells, mut next) = (Vec::new(), None);
        let (mut rows, mut len) = (0, 0);
        let mut visit = |blob: BlobId, shard: u8, row| {
            let located = LocatedShard::new(blob, shard, row);
            let is_resumed = (blob, shard) == (from.blob, from.shard);
            let first = if is_resumed { from.stripe } else { 0 };
            let at = |stripe| CellPosition {
                blob,
                shard,
                stripe,
            };
            rows += 1;
            if rows > STEP_ROWS {
                next = Some(at(first));
                return false;
            }
            for (stripe, cell) in (0..).zip(located.live_cells()) {
                if stripe < first || !is_wanted(cell) {
                    continue;
                }
                if len >= STEP_LEN || cells.len() == STEP_CELLS {
                    next = Some(at(stripe));
                    return false;
                }
                len += cell.record_len();
                cells.push((located.clone(), stripe, *cell));
            }
            true
        };
        let index = core.ledger.index();
        let visited = index.visit_shards(from.blob, from.shard, &mut visit);
        visited.map_err(|error| core.handle_index_error(&error))?;
        Ok(Self { cells, next })
    }

    /// Verifies the cells, and returns the number of damaged ones.
    fn verify(&self, core: &Core) -> Result<u64, OutOfService> {
        let mut damaged = 0;
        for (located, stripe, _) in &self.cells {
            match reader::verify_on_medium(core, located, *stripe) {
                Err(ReadError::Damaged { .. }) => damaged += 1,
                Err(ReadError::OutOfService(reason)) => return Err(OutOfService(reason)),
                // The other errors mean that the shard was removed or replaced meanwhile.
                Ok(()) | Err(ReadError::Missing | ReadError::OutOfRange) => {}
            }
        }
        Ok(damaged)
    }
}

/// Runs one step of the pass, and returns the time that it took. Blocks.
fn advance(core: &Core, position: CellPosition) -> Result<Duration, OutOfService> {
    let start = core.clock.monotonic();
    let step = Step::plan(core, position, |_| true)?;
    let damaged = step.verify(core)?;
    let len: u64 = step.cells.iter().map(|(.., cell)| cell.record_len()).sum();
    core.metrics.scrubbed_bytes.inc_by(len);
    let record = {
        let mut state = core.scrub.lock();
        state.record.advance(step.next, len, damaged, core.now());
        state.record
    };
    if step.next.is_none() {
        let (bytes, damaged_cells) = (record.verified_bytes, record.damaged_cells);
        tracing::info!(disk = %core.label.disk, bytes, damaged_cells, "finished a pass of the scrub");
        save(core);
    }
    Ok(core.clock.monotonic().saturating_sub(start))
}

/// Calls for a confirming pass because of a cell that is about to be listed as damaged. Blocks.
///
/// The call is durable before the cell is listed. Otherwise a crash after the cell's repair would leave no trace
/// of the damage. So the first read that finds damage waits for a sync.
pub(super) fn record_damage(core: &Core, cell: CellId) {
    let file = core.scrub.file.lock();
    let has_changed = {
        let record = &mut core.scrub.lock().record;
        let before = *record;
        record.record_damage(CellPosition {
            blob: cell.blob,
            shard: cell.shard,
            stripe: cell.stripe,
        });
        *record != before
    };
    if has_changed {
        write_file(core, &file);
    }
}

/// Writes the position if the scrub has verified anything since it was last written. Blocks.
pub(super) fn save_progress(core: &Core) {
    let has_progress = {
        let state = core.scrub.lock();
        state.record.verified_bytes > 0 && state.record != state.saved
    };
    if has_progress {
        save(core);
    }
}

/// Writes the position. Blocks.
fn save(core: &Core) {
    write_file(core, &core.scrub.file.lock());
}

/// Replaces the file. After a failure, the scrub tries again later. Blocks.
fn write_file(core: &Core, _file: &MutexGuard<'_, ()>) {
    let record = {
        let mut state = core.scrub.lock();
        state.saved_at = core.monotonic();
        state.record
    };
    if core.check_not_read_only().is_err() {
        return;
    }
    // The findings go first, because a restart does not look at their cells again.
    super::damage::save(core);
    match core.disk.replace_file(FILE_NAME, &record.encode()) {
        Ok(()) => core.scrub.lock().saved = record,
        Err(error) => {
            tracing::debug!(disk = %core.label.disk, %error, "failed to save the position of the scrub");
        }
    }
}
