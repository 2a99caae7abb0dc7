//! Limit on the load that lifecycle work puts on the metadata.

use std::time::Duration;

use cairn_runtime::SharedClock;
use tokio::sync::Mutex;

/// Longest duration of a request that counts as load. A longer one has waited for something else.
const LOAD_MAX: Duration = Duration::from_millis(250);

/// Gate that admits one request at a time, in the order of arrival, and then pauses for half of the request's
/// time. Requests take longer when clients keep the metadata busy, so the worker slows down by itself.
pub(super) struct Pacer {
    clock: SharedClock,
    /// End of the pause, on the monotonic clock.
    resume_at: Mutex<Duration>,
}

impl Pacer {
    pub(super) fn new(clock: SharedClock) -> Self {
        Self {
            clock,
            resume_at: Mutex::default(),
        }
    }

    /// Runs a request when it is admitted. Cancel safe if the request is.
    pub(super) async fn admit<T>(&self, request: impl Future<Output = T>) -> T {
        let mut resume_at = self.resume_at.lock().await;
        if let Some(pause) = resume_at.checked_sub(self.clock.monotonic()) {
            tokio::time::sleep(pause).await;
        }
        let start = self.clock.monotonic();
        let result = request.await;
        let end = self.clock.monotonic();
        *resume_at = end + end.saturating_sub(start).min(LOAD_MAX) / 2;
        result
    }
}
