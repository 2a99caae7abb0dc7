//! Cache of a condition that holds forever once it holds.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use cairn_runtime::{SharedClock, millis};

use crate::KeyError;

/// Interval at which a condition is checked again while it does not hold.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Result of the last check. After one check has returned true, no further one runs.
pub(super) struct Latch {
    clock: SharedClock,
    is_set: AtomicBool,
    /// Monotonic time until which the last negative result counts.
    next_check_ms: AtomicU64,
}

impl Latch {
    pub(super) fn new(clock: SharedClock) -> Self {
        Self {
            clock,
            is_set: AtomicBool::new(false),
            next_check_ms: AtomicU64::new(0),
        }
    }

    /// Whether the condition holds. May miss a change within the last `CHECK_INTERVAL`.
    pub(super) async fn recent<F>(&self, check: impl FnOnce() -> F) -> Result<bool, KeyError>
    where
        F: Future<Output = Result<bool, KeyError>>,
    {
        if millis(self.clock.monotonic()) < self.next_check_ms.load(Ordering::Relaxed) {
            return Ok(self.is_set.load(Ordering::Relaxed));
        }
        self.current(check).await
    }

    /// Whether the condition holds now.
    pub(super) async fn current<F>(&self, check: impl FnOnce() -> F) -> Result<bool, KeyError>
    where
        F: Future<Output = Result<bool, KeyError>>,
    {
        if self.is_set.load(Ordering::Relaxed) {
            return Ok(true);
        }
        let next_check = self.clock.monotonic() + CHECK_INTERVAL;
        // Boxed to keep the future of every write small.
        let holds = Box::pin(check()).await?;
        if holds {
            self.is_set.store(true, Ordering::Relaxed);
        } else {
            self.next_check_ms
                .store(millis(next_check), Ordering::Relaxed);
        }
        Ok(holds)
    }
}
