//! Polling for a condition with a timeout. Tests use it instead of sleeping for a fixed time.
//!
//! The pause depends on the cost of the check. Many checks run `cairn admin`, and repeated at once they would take
//! the processors from the server that the test waits for.

use std::thread::sleep;
use std::time::{Duration, Instant};

/// Ratio of a pause to the duration of the check before it.
const PAUSE_FACTOR: u32 = 5;
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Polls until `condition` returns a value; returns `None` after `timeout`. Blocks the thread.
pub fn poll<Value>(
    timeout: Duration,
    mut condition: impl FnMut() -> Option<Value>,
) -> Option<Value> {
    let end = Instant::now() + timeout;
    loop {
        let started = Instant::now();
        if let Some(found) = condition() {
            return Some(found);
        }
        if Instant::now() >= end {
            return None;
        }
        sleep((started.elapsed() * PAUSE_FACTOR).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL));
    }
}

/// Polls until `condition` is true; returns `false` after `timeout`. Blocks the thread.
pub fn until(timeout: Duration, mut condition: impl FnMut() -> bool) -> bool {
    poll(timeout, || condition().then_some(())).is_some()
}
