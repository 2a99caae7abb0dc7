//! Decides whether a queue is overloaded: its wait has stayed long, although the store has been at work all the time.
//!
//! A burst drains in time. While the store stands still, as during an election, no request ends, and afterward the
//! wait shrinks. So neither counts.
//!
//! Source: Nichols and Jacobson 2012, "Controlling Queue Delay".

use std::time::Duration;

use tokio::time::Instant;

/// Wait that counts as long. An overloaded queue rejects the requests that reach it, and no earlier ones, so that
/// clients which retry at once cannot keep the gateway busy.
pub(super) const WAIT_GRACE: Duration = Duration::from_secs(2);

/// Time for which the wait must stay long without shrinking.
const STANDING_INTERVAL: Duration = Duration::from_secs(5);

/// Time after the last rejection at which an overload ends.
const OVERLOAD_GRACE: Duration = Duration::from_secs(10);

/// Lateness from which a request shows that the store is busy. Below it, the limit is growing quickly.
const BUSY_LATENESS: f64 = 0.5;

/// Requests that wait in a queue.
#[derive(Debug, Clone, Copy)]
pub(super) struct Waiting {
    /// Whether more requests wait than are tolerated however slow the store is.
    pub(super) are_many: bool,
    /// Wait of the oldest request so far.
    pub(super) wait: Duration,
}

/// Course of the wait in one queue.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    last_end: Option<Instant>,
    /// Start of the present interval with a long wait, and the wait at that time.
    standing: Option<(Instant, Duration)>,
    overloaded_until: Option<Instant>,
}

impl Backlog {
    /// Records that the store has finished a request. Returns whether an overload has begun.
    pub(super) fn record_end(&mut self, now: Instant, waiting: Waiting, lateness: f64) -> bool {
        let last_end = self.last_end.replace(now);
        let has_paused = last_end.is_none_or(|last_end| now >= last_end + WAIT_GRACE);
        let is_long = waiting.are_many && waiting.wait >= WAIT_GRACE;
        if has_paused || !is_long || self.is_overloaded(now) {
            self.standing = None;
            return false;
        }
        if lateness < BUSY_LATENESS {
            return false;
        }
        let (since, first_wait) = *self.standing.get_or_insert((now, waiting.wait));
        if now < since + STANDING_INTERVAL {
            return false;
        }
        self.standing = None;
        let is_shrinking = waiting.wait < first_wait * 9 / 10;
        if !is_shrinking {
            self.overloaded_until = Some(now + OVERLOAD_GRACE);
        }
        !is_shrinking
    }

    /// Returns whether the oldest waiting request is rejected, which prolongs the overload.
    pub(super) fn reject(&mut self, now: Instant, waiting: Waiting) -> bool {
        let is_rejected = waiting.wait >= WAIT_GRACE && self.is_overloaded(now);
        if is_rejected {
            self.overloaded_until = Some(now + OVERLOAD_GRACE);
        }
        is_rejected
    }

    pub(super) fn is_overloaded(&self, now: Instant) -> bool {
        self.overloaded_until.is_some_and(|until| now < until)
    }
}
