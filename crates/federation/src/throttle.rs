//! Rate limit for each of many callers, in bounded memory.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};
use std::time::Duration;

use cairn_runtime::{Mutex, SharedClock};

/// Maximum number of counters. Keys share them by a secret hash, so a flood of new keys resets no limit.
const COUNTERS_MAX: u64 = 1 << 16;

/// Leaky bucket for each key.
pub struct Throttle {
    burst: u32,
    interval: Duration,
    clock: SharedClock,
    hasher: RandomState,
    /// Monotonic time at which each counter is back at zero.
    drained_at: Mutex<HashMap<u64, Duration>>,
}

impl Throttle {
    /// Creates a limit of `burst` events at once, and then one in each `interval`.
    pub fn new(burst: u32, interval: Duration, clock: SharedClock) -> Self {
        Self {
            burst,
            interval,
            clock,
            hasher: RandomState::new(),
            drained_at: Mutex::default(),
        }
    }

    /// Whether another event of `key` is within the limit.
    pub fn permits(&self, key: impl Hash) -> bool {
        let latest = self.clock.monotonic() + self.interval * self.burst;
        let drained_at = self.drained_at.lock().get(&self.index(key)).copied();
        drained_at.is_none_or(|time| time + self.interval <= latest)
    }

    /// Counts an event of `key`. Events beyond the limit delay the next permission.
    pub fn record(&self, key: impl Hash) {
        let mut counters = self.drained_at.lock();
        let drained_at = counters.entry(self.index(key)).or_default();
        *drained_at = self.clock.monotonic().max(*drained_at) + self.interval;
    }

    fn index(&self, key: impl Hash) -> u64 {
        self.hasher.hash_one(key) % COUNTERS_MAX
    }
}

#[cfg(test)]
mod tests {
    use cairn_runtime::ManualClock;
    use cairn_types::time::Timestamp;

    use super::*;

    #[test]
    fn each_key_gets_its_burst_and_then_one_event_per_interval() {
        let clock = ManualClock::new(Timestamp::from_millis(0));
        let throttle = Throttle::new(3, Duration::from_secs(10), clock.clone());
        for (pause, events) in [(0, 3), (9, 0), (1, 1), (1000, 3)] {
            clock.advance(Duration::from_secs(pause));
            for _ in 0..events {
                assert!(throttle.permits("key"));
                throttle.record("key");
            }
            assert!(!throttle.permits("key"));
            assert!((0..3).any(|other| throttle.permits(other)));
        }
    }
}
