//! Polling for a condition in an asynchronous test, instead of a sleep for a fixed time.
//!
//! Pauses and timeouts are tokio's timers, and take no real time under `start_paused`.

use std::time::Duration;

use tokio::time::{sleep, timeout};

/// Waits until a condition holds, for a minute at most. Suits the results of periodic work.
///
/// # Panics
/// After the timeout, with a message that ends in `what`.
pub async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let outcome = timeout(Duration::from_mins(1), async {
        while !holds().await {
            sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
    assert!(outcome.is_ok(), "timed out waiting until {what}");
}

/// Waits until a condition holds, for 10 seconds at most. Suits the direct effects of a request, which must not depend
/// on a longer timeout of the product. Only the pauses count, so slow checks on a busy machine do not shorten the wait.
///
/// # Panics
/// After the timeout, with a message that ends in `what`.
pub async fn soon(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    for _ in 0..1_000 {
        if holds().await {
            return;
        }
        sleep(Duration::from_millis(10)).await;
    }
    panic!("timed out waiting until {what}");
}
