//! Delay of rejections during a flood. A client that retries at once would otherwise keep the gateway as busy with its
//! rejected requests as it did without a limit.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cairn_runtime::millis;

/// Time between two rejections of a flood, in milliseconds.
const SPACING_MS: u64 = 10;

/// Number of rejections that need not wait after a calm time.
const BURST_COUNT: u64 = 500;

/// Maximum delay of a rejection, in milliseconds.
const DELAY_MS_MAX: u64 = 1000;

/// Rejections by one limit at one gateway.
#[derive(Default)]
pub(super) struct Rejections {
    /// Monotonic time at which the rejections so far would end if all were spaced out.
    end_ms: AtomicU64,
}

impl Rejections {
    /// Counts a rejection at the monotonic time `now`, and returns the time for which it has to wait.
    pub(super) fn delay(&self, now: Duration) -> Duration {
        let now_ms = millis(now);
        let burst_end_ms = now_ms + BURST_COUNT * SPACING_MS;
        let extend =
            |end_ms: u64| (end_ms.max(now_ms) + SPACING_MS).min(burst_end_ms + DELAY_MS_MAX);
        let (Ok(before) | Err(before)) =
            (self.end_ms).try_update(Ordering::Relaxed, Ordering::Relaxed, |end_ms| {
                Some(extend(end_ms))
            });
        Duration::from_millis(extend(before).saturating_sub(burst_end_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_flood_is_delayed_and_by_a_second_at_most() {
        let rejections = Rejections::default();
        let delay_ms = |at_ms| millis(rejections.delay(Duration::from_millis(at_ms)));
        assert!((0..BURST_COUNT).all(|_| delay_ms(0) == 0));
        assert_eq!([0, 0, 25].map(delay_ms), [10, 20, 5]);
        assert_eq!((0..1000).map(|_| delay_ms(25)).max(), Some(DELAY_MS_MAX));
        assert_eq!(delay_ms(1100), 0);
    }
}
