//! Clock of a simulated process.

use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::{Clock, SharedClock, millis, timer_now};
use cairn_types::time::Timestamp;
use tokio::time::Instant;

/// Start of every simulation: 1 January 2030.
const EPOCH_MS: u64 = 1_893_456_000_000;

struct ProcessClock {
    start: Instant,
    /// True time at `start`. So a restart corrects the drift, as NTP would.
    started: Timestamp,
}

/// Creates a clock for the running process.
pub(crate) fn start() -> SharedClock {
    Arc::new(ProcessClock {
        start: timer_now(),
        started: true_time(),
    })
}

pub(crate) fn true_time() -> Timestamp {
    Timestamp::from_millis(EPOCH_MS + millis(super::elapsed()))
}

impl Clock for ProcessClock {
    fn now(&self) -> Timestamp {
        let drifted = self.started.as_millis() + millis(self.monotonic());
        Timestamp::from_millis(
            drifted.saturating_add_signed(super::running().clock_offset_ms.get()),
        )
    }

    fn monotonic(&self) -> Duration {
        timer_now() - self.start
    }
}
