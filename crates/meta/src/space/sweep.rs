//! Compacts the ranges of keys in which a mass deletion has left deleted rows.
//!
//! RocksDB would drop them only when enough new rows are written. A *pass* follows all hints of
//! `database::deleted_rows` in order. It starts when deletions pause, and regularly while they go on.

use std::time::Duration;

use cairn_runtime::SharedClock;

use crate::database::{AccessError, CompactionMode, Database, Hint};

/// Number of deletions between two steps below which deletions count as paused.
const FEW_DELETIONS: u64 = 64;

/// Interval between passes while deletions go on.
const BUSY_INTERVAL: Duration = Duration::from_secs(30);

/// Share of the time that steps take in the long run, as a divisor.
const TIME_SHARE: u32 = 10;

/// Time by which steps may exceed their share.
const MAX_DEBT: Duration = Duration::from_mins(1);

/// Maximum number of hints that one step reads.
const STEP_HINTS: usize = 4_096;

/// Progress and pace of the passes. Times are by the monotonic clock.
pub(super) struct Sweeper {
    clock: SharedClock,
    /// Position of the pass that is under way.
    position: Option<Hint>,
    last_pass: Duration,
    last_step: Duration,
    /// Number of deletions in the database at the last step.
    deletions: u64,
    /// Time that steps have taken beyond their share.
    debt: Duration,
}

impl Sweeper {
    pub(super) fn new(clock: SharedClock) -> Self {
        let now = clock.monotonic();
        Self {
            clock,
            position: None,
            last_pass: now,
            last_step: now,
            deletions: 0,
            debt: Duration::ZERO,
        }
    }

    /// Follows hints up to the first that causes a compaction, if a pass is under way or due. Blocks.
    pub(super) fn step(&mut self, database: &Database) -> Result<(), AccessError> {
        let now = self.clock.monotonic();
        let elapsed = now.saturating_sub(std::mem::replace(&mut self.last_step, now));
        self.debt = self.debt.saturating_sub(elapsed / TIME_SHARE);
        let before = std::mem::replace(&mut self.deletions, database.deletions());
        let is_due = self.position.is_some()
            || self.deletions.saturating_sub(before) < FEW_DELETIONS
            || now >= self.last_pass + BUSY_INTERVAL;
        if !is_due || self.debt > MAX_DEBT {
            return Ok(());
        }
        let hints = database.hints(&self.position.take().unwrap_or_default(), STEP_HINTS)?;
        if !hints.is_empty() && has_room(database)? {
            self.position = follow(database, &hints)?;
        }
        self.last_pass = self.clock.monotonic();
        self.debt += self.last_pass.saturating_sub(now);
        Ok(())
    }
}

/// Follows and removes hints until one causes a compaction. Returns the position at which the pass continues.
fn follow(database: &Database, hints: &[Hint]) -> Result<Option<Hint>, AccessError> {
    let mut count = hints.len();
    let mut position = None;
    for (at, hint) in hints.iter().enumerate() {
        if let Some(key) = database.follow_hint(hint)? {
            let group = hint.group;
            let covered = hints.partition_point(|other| (other.group, &other.key) < (group, &key));
            count = covered.max(at + 1);
            position = Some(Hint { group, key });
            break;
        }
    }
    let (followed, rest) = hints.split_at(count);
    database.remove_hints(followed)?;
    let has_more = !rest.is_empty() || hints.len() == STEP_HINTS;
    Ok(position
        .or_else(|| followed.last().cloned())
        .filter(|_| has_more))
}

/// Whether a compaction may run, and its temporary files fit.
fn has_room(database: &Database) -> Result<bool, AccessError> {
    let space = database.space();
    Ok(match space.compaction_mode() {
        _ if database.is_damaged() => false,
        CompactionMode::Normal | CompactionMode::KeepValues => true,
        CompactionMode::Small => {
            let usage = database.usage()?;
            usage.compaction_len + usage.buffers_len <= space.working_len()
        }
        CompactionMode::Paused => false,
    })
}

#[cfg(test)]
mod tests;
