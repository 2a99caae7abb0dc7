//! Clock of a simulated process.

use std::cell::RefCell;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::{Clock, SharedClock, millis, timer_now};
use cairn_types::time::Timestamp;
use tokio::time::Instant;

/// Start of every simulation: 1 January 2030.
const EPOCH_MS: u64 = 1_893_456_000_000;

thread_local! {
    /// Readings of the metadata nodes' clocks in milliseconds since 1970, each with its true time.
    static READINGS: RefCell<Vec<(u64, Duration)>> = const { RefCell::new(Vec::new()) };
}

struct ProcessClock {
    start: Instant,
    /// True time at `start`. So a restart corrects the drift, as NTP would.
    started: Timestamp,
    is_recorded: bool,
}

/// Creates a clock for the running process.
pub(crate) fn start() -> SharedClock {
    Arc::new(ProcessClock {
        start: timer_now(),
        started: true_time(),
        is_recorded: super::running().name.borrow().starts_with("meta"),
    })
}

pub(crate) fn true_time() -> Timestamp {
    Timestamp::from_millis(EPOCH_MS + millis(super::elapsed()))
}

/// Returns the first and the last true time at which a metadata node has read this value from its clock.
pub(crate) fn times_of_reading(time_ms: u64) -> Option<RangeInclusive<Duration>> {
    READINGS.with_borrow(|readings| {
        let is_wanted = |(read_ms, _): &&(u64, Duration)| *read_ms == time_ms;
        Some(readings.iter().find(is_wanted)?.1..=readings.iter().rfind(is_wanted)?.1)
    })
}

impl Clock for ProcessClock {
    fn now(&self) -> Timestamp {
        let drifted = self.started.as_millis() + millis(self.monotonic());
        let now_ms = drifted.saturating_add_signed(super::running().clock_offset_ms.get());
        let reading = (now_ms, super::elapsed());
        READINGS.with_borrow_mut(|readings| {
            if self.is_recorded && readings.last() != Some(&reading) {
                readings.push(reading);
            }
        });
        Timestamp::from_millis(now_ms)
    }

    fn monotonic(&self) -> Duration {
        timer_now() - self.start
    }
}
