//! The clock of a group, which does not follow the steps of its leader's system clock.
//!
//! A command has the system time and the uptime of its proposer. As long as the system time advances like the
//! uptime, the group's clock follows it. After a *step*, the group's clock advances by uptime alone. Either of
//! the two may then be right, so each use takes the one whose error is harmless:
//!
//! | use | time |
//! |---|---|
//! | dates of new objects, uploads and events | the later one |
//! | end of locks, deletion by age | the earlier one |
//! | orders of versions | the later one if a stop explains the step, otherwise the group's clock |
//! | request ids, schedules, leases | the group's clock |
//!
//! A step ends when the system clock returns, when an operator confirms it, or after [`ClockWatch::wait_ms`].

use cairn_types::id::GroupId;
use cairn_types::lock::ObjectLock;
use cairn_types::namespace::Uptime;
use cairn_types::namespace::data::ClockStep;
use cairn_types::time::Timestamp;

use crate::record::group::{ClockWatch, Correction, GroupRow};
use crate::store::{Store, StoreError};
use crate::{key, record};

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;

/// Largest forward step that the group's clock follows at once.
const TOLERANCE_MS: u64 = 5 * MINUTE_MS;

/// Interval of the commands that keep the clock of an idle group current. The time since the last command is
/// lost when the proposer changes, so this must stay below `TOLERANCE_MS`.
const TICK_INTERVAL_MS: u64 = 3 * MINUTE_MS;

/// Largest step that needs no operator, if no downtime explains it. After such a step back, the group's clock
/// stands still.
const SMALL_STEP_MS: u64 = HOUR_MS;

/// Longest downtime that needs no operator.
const DOWNTIME_MAX_MS: u64 = 100 * 24 * HOUR_MS;

/// Longest downtime that the orders of versions follow. A clock that is set to the wrong year is further ahead.
const ORDERED_DOWNTIME_MAX_MS: u64 = 360 * 24 * HOUR_MS;

/// Ratio of a forward step to the time for which it is held: a day for a month.
const CATCH_UP_FACTOR: u64 = 30;

/// Uptime within which a step counts as downtime. A machine without a hardware clock gets its time after the start.
const START_GRACE_MS: u64 = 10 * MINUTE_MS;

/// Time after which the root group accepts any step. The root group deletes nothing by age, so it only has to
/// outlast the retries of requests.
const ROOT_WAIT_MS: u64 = 15 * MINUTE_MS;

impl GroupRow {
    /// Advances the clock to a command. Without `uptime`, as before apply version 9, it follows every step forward.
    pub(crate) fn advance(&mut self, group: GroupId, now: Timestamp, uptime: Option<Uptime>) {
        let (Some(uptime), Some(watch)) = (uptime, &mut self.watch) else {
            self.clock = self.clock.max(now);
            if let Some(uptime) = uptime {
                self.watch = Some(ClockWatch::new(now, uptime));
            }
            return;
        };
        let was_ahead_ms = watch.system_time.millis_since(self.clock);
        let wait_ms = if group == GroupId::ROOT {
            ClockWatch::root_wait_ms
        } else {
            ClockWatch::wait_ms
        };
        let was_waiting = wait_ms(watch, self.clock).is_some();
        let may_be_downtime = watch.may_precede_downtime(now, uptime);
        let elapsed_ms = watch.observe(now, uptime);
        let reckoned = self.clock.plus_millis(elapsed_ms);
        if !watch.has_stepped_from(reckoned) {
            watch.downtime_ms = 0;
            watch.waited_ms = 0;
            self.clock = self.clock.max(now);
            return;
        }
        self.clock = reckoned;
        let ahead_ms = now.millis_since(reckoned);
        if may_be_downtime {
            watch.downtime_ms += ahead_ms.saturating_sub(was_ahead_ms);
        }
        watch.downtime_ms = watch.downtime_ms.min(ahead_ms);
        watch.waited_ms = if was_waiting {
            watch.waited_ms + elapsed_ms
        } else {
            0
        };
        if wait_ms(watch, reckoned) == Some(0) {
            self.accept_step();
        }
    }

    /// Sets the clock to the system time of the last command.
    ///
    /// After a step back, a request whose reply is forgotten passes the check of its id again. Clients have
    /// stopped their retries by then, because the clock has run for ten minutes since.
    pub(crate) fn accept_step(&mut self) {
        let Some(watch) = &mut self.watch else { return };
        watch.downtime_ms = 0;
        watch.waited_ms = 0;
        self.clock = watch.system_time;
        self.requests_expired_before = self.requests_expired_before.min(self.clock);
        self.next_request_expiry = self.next_request_expiry.min(self.clock);
    }

    /// Returns the step of a data group that is not accepted yet, if there is one.
    pub(crate) fn step(&self) -> Option<ClockStep> {
        let watch = self.watch.as_ref()?;
        watch.has_stepped_from(self.clock).then(|| ClockStep {
            system_time: watch.system_time,
            accepted_in_ms: watch.wait_ms(self.clock),
        })
    }

    /// Whether a downtime explains why the clock is behind the system time, so that orders may follow the latter.
    pub(crate) fn is_behind_by_downtime(&self) -> bool {
        let is_explained =
            |watch: &ClockWatch| watch.is_explained(self.clock, ORDERED_DOWNTIME_MAX_MS);
        self.watch.as_ref().is_some_and(is_explained)
    }

    pub(crate) fn corrections(&self) -> &[Correction] {
        self.watch.as_ref().map_or(&[], |watch| &watch.corrections)
    }
}

impl ClockWatch {
    const fn new(system_time: Timestamp, uptime: Uptime) -> Self {
        Self {
            system_time,
            uptime,
            downtime_ms: 0,
            waited_ms: 0,
            corrections: Vec::new(),
        }
    }

    /// Records the clocks of a command. Returns the time that has certainly passed since the previous one.
    fn observe(&mut self, now: Timestamp, uptime: Uptime) -> u64 {
        let previous = std::mem::replace(&mut self.uptime, uptime);
        self.system_time = now;
        if previous.started != uptime.started {
            return 0;
        }
        // Concurrent commands may reach the log in another order than they read the clock.
        self.uptime.elapsed_ms = uptime.elapsed_ms.max(previous.elapsed_ms);
        self.uptime.elapsed_ms - previous.elapsed_ms
    }

    /// Whether the group may have been down between the last command and one with these clocks.
    fn may_precede_downtime(&self, now: Timestamp, uptime: Uptime) -> bool {
        let steady = uptime.started.plus_millis(uptime.elapsed_ms);
        let has_seen_step = now.millis_since(steady) > TOLERANCE_MS;
        uptime.elapsed_ms < START_GRACE_MS
            || (uptime.started != self.uptime.started && !has_seen_step)
    }

    const fn has_stepped_from(&self, clock: Timestamp) -> bool {
        self.system_time.millis_since(clock) > TOLERANCE_MS
            || clock.millis_since(self.system_time) > SMALL_STEP_MS
    }

    /// Whether the system time is ahead of `clock` by a downtime and a small step at most, up to `max_ms` in all.
    fn is_explained(&self, clock: Timestamp, max_ms: u64) -> bool {
        self.system_time.millis_since(clock) <= max_ms.min(self.downtime_ms + SMALL_STEP_MS)
    }

    /// Returns the uptime that remains until the step is accepted; `None` without a step, or if it needs an
    /// operator.
    fn wait_ms(&self, clock: Timestamp) -> Option<u64> {
        let ahead_ms = self.system_time.millis_since(clock);
        let is_explained = self.is_explained(clock, DOWNTIME_MAX_MS);
        let remaining_ms = (ahead_ms / CATCH_UP_FACTOR).saturating_sub(self.waited_ms);
        (ahead_ms > TOLERANCE_MS && is_explained).then_some(remaining_ms)
    }

    /// Like `wait_ms`, for the root group.
    fn root_wait_ms(&self, clock: Timestamp) -> Option<u64> {
        let remaining_ms = ROOT_WAIT_MS.saturating_sub(self.waited_ms);
        self.has_stepped_from(clock).then_some(remaining_ms)
    }
}

/// Effect that a command would have on the clock of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NextClock {
    /// Group's clock after the command.
    pub time: Timestamp,
    /// Whether the group needs the command to keep its clock current, or to notice a step.
    pub is_stale: bool,
}

/// Returns the effect of a command with these clocks. Every leader checks this regularly.
///
/// # Errors
/// The row cannot be read.
pub fn next_clock(
    store: &dyn Store,
    group: GroupId,
    now: Timestamp,
    uptime: Uptime,
) -> Result<NextClock, StoreError> {
    let stored = record::get(store, &key::group())?;
    let mut next = stored.clone().unwrap_or_default();
    next.advance(group, now, Some(uptime));
    let are_apart =
        |a: Timestamp, b: Timestamp| a.as_millis().abs_diff(b.as_millis()) >= TICK_INTERVAL_MS;
    let is_stale = stored.is_some_and(|row| {
        are_apart(row.clock, next.clock)
            || (row.watch).is_none_or(|watch| are_apart(watch.system_time, now))
    });
    Ok(NextClock {
        time: next.clock,
        is_stale,
    })
}

/// Returns the corrections of a group's clock, oldest first.
pub(crate) fn corrections(store: &dyn Store) -> Result<Vec<Correction>, StoreError> {
    let watch = record::get(store, &key::group())?.and_then(|row| row.watch);
    Ok(watch.map_or_else(Vec::new, |watch| watch.corrections))
}

/// Returns the true time of a stored date, and the lock of a version with that date as it ends in true time.
///
/// A retention that outlasts a correction was not calculated from the wrong clock, or was set again since.
pub(crate) fn corrected(
    corrections: &[Correction],
    mut date: Timestamp,
    mut lock: ObjectLock,
) -> (Timestamp, ObjectLock) {
    for &Correction { from, to } in corrections {
        if date > from {
            continue;
        }
        let shift_ms = to.millis_since(from);
        date = date.plus_millis(shift_ms);
        if let Some(retention) = lock.retention.as_mut().filter(|one| one.until < to) {
            retention.until = retention.until.plus_millis(shift_ms);
        }
    }
    (date, lock)
}

/// Returns the lock of a version with this date as it ends in true time. Reads nothing without a retention.
pub(crate) fn true_lock(
    store: &dyn Store,
    date: Timestamp,
    lock: ObjectLock,
) -> Result<ObjectLock, StoreError> {
    if lock.retention.is_none() {
        return Ok(lock);
    }
    Ok(corrected(&corrections(store)?, date, lock).1)
}
