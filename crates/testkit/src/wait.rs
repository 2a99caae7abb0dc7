//! Polling for a condition in an asynchronous test, instead of a sleep for a fixed time.
//!
//! Only the pauses count towards a timeout, so slow checks on a busy machine do not shorten the wait. The pauses are
//! tokio's timers, and take no real time under `start_paused`.

use std::time::Duration;

/// Waits until a condition holds, for a minute at most. Suits the results of periodic work.
///
/// # Panics
/// After the timeout, with a message that ends in `what`.
pub async fn until(what: &str, holds: impl AsyncFnMut() -> bool) {
    let interval = Duration::from_millis(20);
    poll(what, interval, Duration::from_mins(1), holds).await;
}

/// Waits until a condition holds, for 10 seconds at most. Suits the direct effects of a request, which must not depend
/// on a longer timeout of the product.
///
/// # Panics
/// After the timeout, with a message that ends in `what`.
pub async fn soon(what: &str, holds: impl AsyncFnMut() -> bool) {
    let interval = Duration::from_millis(10);
    poll(what, interval, Duration::from_secs(10), holds).await;
}

async fn poll(
    what: &str,
    interval: Duration,
    timeout: Duration,
    mut holds: impl AsyncFnMut() -> bool,
) {
    let mut paused = Duration::ZERO;
    while !holds().await {
        assert!(paused < timeout, "timed out waiting until {what}");
        tokio::time::sleep(interval).await;
        paused += interval;
    }
}
