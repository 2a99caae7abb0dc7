//! Separates the time that the store takes for a request from the time that its client takes.
//!
//! The phases of a request do most of that. But a task that waits for its body stays in the phase `Client` while it
//! waits for a thread, so on a busy gateway all clients would seem slow. A timer shows that wait, because it is late
//! by as much, and the task meets it again for each read.

use std::time::Duration;

use cairn_runtime::timer_now;
use tokio::time::Instant;

/// Bytes that one read from a connection returns at most.
const READ_LEN: u64 = 64 * 1024;

/// Time by which the timers of an idle runtime can be late.
const TIMER_GRACE: Duration = Duration::from_millis(2);

/// Measurements of a request so far.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Progress {
    /// Time that the store has taken, without the waits for the client and for other servers.
    pub(crate) store_time: Duration,
    /// Received bytes of the body, or the length of the source of a copy.
    pub(crate) received_len: u64,
    /// Whether the upload has gone on without a late disk, so that its time does not reflect the load.
    pub(crate) has_left_out_disk: bool,
}

/// Measurement of one turn.
pub(super) struct Meter {
    /// Time that the store has taken in the turn, up to the last check.
    time: Duration,
    checked: Progress,
    checked_at: Instant,
    /// Wait for a thread at the last check.
    lag: Duration,
}

impl Meter {
    pub(super) fn start(progress: Progress) -> Self {
        Self {
            time: Duration::ZERO,
            checked: progress,
            checked_at: timer_now(),
            lag: Duration::ZERO,
        }
    }

    /// Records a check that was due `interval` after the previous one. Returns whether the store has taken at least a
    /// quarter of the time between them.
    pub(super) fn check(&mut self, progress: Progress, interval: Duration) -> bool {
        let now = timer_now();
        let passed = now - self.checked_at;
        self.lag = passed.saturating_sub(interval + TIMER_GRACE);
        let time = self.time_since_check(progress, passed);
        self.time += time;
        self.checked = progress;
        self.checked_at = now;
        time >= passed / 4
    }

    /// Returns `progress` with the time that the store has taken in the turn.
    pub(super) fn total(&self, progress: Progress) -> Progress {
        let passed = timer_now() - self.checked_at;
        Progress {
            store_time: self.time + self.time_since_check(progress, passed),
            ..progress
        }
    }

    fn time_since_check(&self, progress: Progress, passed: Duration) -> Duration {
        let reads =
            1 + (progress.received_len).saturating_sub(self.checked.received_len) / READ_LEN;
        let lags = (self.lag).saturating_mul(u32::try_from(reads).unwrap_or(u32::MAX));
        let time = progress.store_time.saturating_sub(self.checked.store_time);
        time.saturating_add(lags).min(passed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn upload_counts_if_the_gateway_is_slow_but_not_if_the_client_is() {
        let interval = Duration::from_millis(400);
        for (lag_ms, received_len, is_counted) in [
            (0, 10 * READ_LEN, false),
            (40, 1000, false),
            (40, 10 * READ_LEN, true),
        ] {
            let mut meter = Meter::start(Progress::default());
            tokio::time::advance(interval + Duration::from_millis(lag_ms)).await;
            let progress = Progress {
                received_len,
                ..Progress::default()
            };
            assert_eq!(meter.check(progress, interval), is_counted);
            assert_eq!(meter.total(progress).store_time >= interval, is_counted);
        }
    }
}
