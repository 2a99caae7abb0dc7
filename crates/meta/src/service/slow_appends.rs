//! Warns when the disk of a follower is too slow for the election timeout.
//!
//! A leader's lease lasts one election timeout, so the leader rejects requests while a majority of the voters
//! takes longer than that to sync an entry.

use std::time::Duration;

use cairn_runtime::{Mutex, SharedClock};

/// Shortest time between two warnings.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// Rate limit of the warning, shared by the groups of a node.
#[derive(Default)]
pub(super) struct SlowAppends {
    /// Monotonic time of the last warning.
    warned_at: Mutex<Option<Duration>>,
}

/// Timer for one append. It stops when it is dropped, so appends that the leader cancels are measured too.
pub(super) struct AppendTimer<'a> {
    appends: &'a SlowAppends,
    clock: &'a SharedClock,
    started: Duration,
    election_max: Duration,
}

impl SlowAppends {
    /// Starts to measure an append.
    pub(super) fn time<'a>(
        &'a self,
        clock: &'a SharedClock,
        election_max: Duration,
    ) -> AppendTimer<'a> {
        AppendTimer {
            appends: self,
            clock,
            started: clock.monotonic(),
            election_max,
        }
    }
}

impl Drop for AppendTimer<'_> {
    fn drop(&mut self) {
        let ended = self.clock.monotonic();
        let elapsed = ended.saturating_sub(self.started);
        if elapsed < self.election_max {
            return;
        }
        let mut warned_at = self.appends.warned_at.lock();
        if warned_at.is_none_or(|at| ended.saturating_sub(at) >= WARNING_INTERVAL) {
            *warned_at = Some(ended);
            tracing::warn!(
                ?elapsed,
                election_timeout = ?self.election_max,
                "writing the Raft log took longer than the election timeout: if this repeats, use a faster disk or raise meta.election_timeout_ms"
            );
        }
    }
}
