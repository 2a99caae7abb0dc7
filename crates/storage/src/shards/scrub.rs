//! Scrub: reads every cell of every live shard from the medium, and verifies its header and its frames.
//!
//! A pass takes its cells from the index, so it also finds those whose segment is short or missing, and reads them in
//! the order of the disk. Damaged cells go into the disk's list of damaged cells, from which repair rewrites their
//! shards.

mod plan;
mod recheck;
mod schedule;

use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use cairn_cluster_client::shards::ScrubProgress;
use cairn_runtime::{Mutex, disk_sleep};
use cairn_types::time::Timestamp;

use self::plan::Plan;
use self::recheck::Recheck;
use self::schedule::{CellPosition, PassRecord};
use super::damage::CellId;
use super::{Core, OutOfService, Shards, millis};
use crate::disk::Disk;
use crate::index::rows::CellLocation;

/// Name of the file in the directory of the disk.
const FILE_NAME: &str = "scrub";

/// Number of bytes after which a step reads no further cell. Reads of clients may have to wait for a step.
const STEP_LEN: u64 = super::sweep::READ_LEN;

/// Maximum number of cells in a step.
const STEP_CELLS: usize = 512;

/// Bytes from which the rate of reading is reported, and beyond which earlier steps lose half of their weight.
const RATE_LEN_MIN: u64 = 16 << 20;
const RATE_LEN_MAX: u64 = 4 << 30;

/// Pause when no step is due.
pub(crate) const IDLE_INTERVAL: Duration = Duration::from_millis(500);

/// Time after the opening of a disk in which only a requested or confirming pass runs, unless the period is shorter.
const START_GRACE: Duration = Duration::from_mins(1);

/// Shortest time in milliseconds between two writes of the position. A crash repeats the work since the last.
const SAVE_INTERVAL_MS: u64 = 30_000;

/// Time in milliseconds by which a pass may lag when the disks begin to sleep. The scrub makes up for each sleep
/// afterwards; its steps at the even pace would keep the disks awake forever.
const TOLERATED_LAG_MS: u64 = 60_000;

/// Settings of the scrub, which may change at any time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScrubSettings {
    /// Time within which every cell is verified; zero means only on request.
    pub period: Duration,
    /// Latest request for an immediate pass. The value is only compared with earlier ones, never with the
    /// node's clock.
    pub requested: Option<Timestamp>,
    /// Highest share of the disk's time that the scrub and other background work may use, 1 to 100.
    pub share_percent: u8,
}

/// Scrub of one disk.
#[derive(Debug)]
pub(super) struct Scrub {
    state: Mutex<ScrubState>,
    /// Locked while the file is replaced; locked before `state`.
    file: Mutex<()>,
    /// Maximum memory of a plan.
    plan_bytes: usize,
}

#[derive(Debug)]
struct ScrubState {
    record: PassRecord,
    /// Content of the file.
    saved: PassRecord,
    /// Time of the last attempt to write the file, in milliseconds of the monotonic clock.
    saved_at: u64,
    /// Cells from the position on. A step takes the plan while it runs.
    plan: Option<Plan>,
    /// Last sequence number of the disk when the plan began. The plan may lack later writes.
    planned_sequence: Option<u64>,
    /// Bytes that recent steps have verified, and the time that they took.
    recent: (u64, Duration),
    recheck: Recheck,
}

impl Scrub {
    /// Reads the position of a disk's scrub. Without a readable file, the scrub starts anew. Blocks.
    pub(super) fn load(disk: &dyn Disk, opened_at: u64, plan_bytes: usize) -> Self {
        let content = disk.read_file(FILE_NAME).ok().flatten();
        let record = content.and_then(|content| PassRecord::decode(&content));
        let record = record.unwrap_or_default();
        Self {
            state: Mutex::new(ScrubState {
                record,
                saved: record,
                saved_at: opened_at,
                plan: None,
                planned_sequence: None,
                recent: (0, Duration::ZERO),
                recheck: Recheck::default(),
            }),
            file: Mutex::new(()),
            plan_bytes,
        }
    }

    /// Returns whether the running or the last pass has found damaged cells.
    pub(super) fn has_found_damage(&self) -> bool {
        self.lock().record.damaged_cells > 0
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
        let live_bytes = core.registry.totals().live_bytes;
        let start = core.clock.monotonic();
        let now = core.now();
        let has_just_opened =
            millis(start) < core.opened_at + millis(START_GRACE.min(settings.period));
        let (position, is_save_due) = {
            let mut state = core.scrub.lock();
            if state.record.begin_if_due(settings, now) {
                state.plan = None;
                state.planned_sequence = None;
            }
            let record = &state.record;
            let is_overdue = record.is_overdue(settings.period, now);
            core.metrics.scrub_overdue.set(is_overdue.into());
            let is_due = record.is_urgent()
                || (!has_just_opened && record.is_behind(settings.period, now, live_bytes));
            let position = record.position.filter(|_| is_due);
            let earlier = now.saturating_sub(TOLERATED_LAG_MS);
            let must_catch_up =
                record.is_urgent() || record.is_behind(settings.period, earlier, live_bytes);
            if position.is_some() && must_catch_up {
                disk_sleep::record_use();
            }
            let is_save_due = live_bytes > 0
                && state.record != state.saved
                && millis(start) >= state.saved_at + SAVE_INTERVAL_MS;
            (position, is_save_due)
        };
        if is_save_due {
            let core = Arc::clone(&core);
            self.threads.run(move || save(&core)).await?;
        }
        let listed = core.scrub.lock().recheck.next_due(&core.damaged, start);
        if let Some(cell) = listed {
            let step = move || recheck::verify(&core, cell, settings.share_percent);
            return self.threads.run(step).await?;
        }
        let Some(position) = position.filter(|_| core.damaged.has_room(STEP_CELLS)) else {
            return Ok(IDLE_INTERVAL);
        };
        let step = move || advance(&core, position, settings.share_percent);
        self.threads.run(step).await?
    }

    /// Returns the progress of the scrub, without its period. Does not block.
    pub fn scrub_progress(&self) -> ScrubProgress {
        let state = self.core.scrub.lock();
        let record = &state.record;
        let (len, time) = state.recent;
        let rate = (len * 1000)
            .checked_div(millis(time))
            .filter(|_| len >= RATE_LEN_MIN);
        ScrubProgress {
            period: None,
            read_bytes_per_second: rate.unwrap_or(0),
            is_running: record.position.is_some(),
            is_unconfirmed: record.is_unconfirmed(),
            verified_bytes: record.verified_bytes,
            damaged_cells: record.damaged_cells,
            finished: record.finished_ms.map(Timestamp::from_millis),
            served_request: record.served_request_ms.map(Timestamp::from_millis),
        }
    }
}

/// Runs one step of the pass, and returns the pause after it. Blocks.
fn advance(
    core: &Core,
    position: CellPosition,
    share_percent: u8,
) -> Result<Duration, OutOfService> {
    let operation = core.begin_background();
    let plan = core.scrub.lock().plan.take();
    let plan = plan.unwrap_or_else(|| {
        let sequence = core.registry.last_sequence();
        core.scrub.lock().planned_sequence = Some(sequence);
        Plan::new(core, position)
    });
    let step = plan.step(core)?;
    core.metrics.scrubbed_bytes.inc_by(step.verified_bytes);
    let record = {
        let mut state = core.scrub.lock();
        let len = state.recent.0 + step.verified_bytes;
        let time = state.recent.1 + operation.elapsed();
        state.recent = if len > RATE_LEN_MAX {
            (len / 2, time / 2)
        } else {
            (len, time)
        };
        state.plan = step.plan;
        state.record.advance(
            step.next,
            step.verified_bytes,
            step.damaged_cells,
            core.now(),
        );
        state.record
    };
    if step.next.is_none() {
        let bytes = record.verified_bytes;
        let damaged_cells = record.damaged_cells;
        tracing::info!(disk = %core.label.disk, bytes, damaged_cells, "finished a pass of the scrub");
        save(core);
    }
    Ok(operation.finish_throttled(share_percent))
}

/// Calls for a confirming pass because of a cell that is about to be listed as damaged. Blocks.
///
/// The call is durable before the cell is listed. Otherwise a crash after the cell's repair would leave no trace
/// of the damage. So the first read that finds damage waits for a sync.
pub(super) fn record_damage(core: &Core, cell: CellId, location: Option<CellLocation>) {
    let planned_sequence = core.scrub.lock().planned_sequence;
    let is_planned = planned_sequence.is_none_or(|last| cell.sequence <= last);
    call_for_pass(core, location.filter(|_| is_planned));
}

/// Calls for a confirming pass because of damage that is not in the list of damaged cells. Blocks.
pub(super) fn record_unlisted_damage(core: &Core) {
    call_for_pass(core, None);
}

fn call_for_pass(core: &Core, planned: Option<CellLocation>) {
    let file = core.scrub.file.lock();
    let has_changed = {
        let mut state = core.scrub.lock();
        let before = state.record;
        state.record.record_damage(planned.map(CellPosition::from));
        state.record != before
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
    if record.damaged_cells > 0 {
        super::damage::keep_file(core);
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
