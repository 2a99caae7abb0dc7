//! Limit on the load that lifecycle work puts on the metadata.

use std::time::Duration;

use cairn_runtime::{Mutex, SharedClock};
use tokio::sync::Semaphore;

/// Maximum number of concurrent requests of a process.
pub(super) const REQUESTS_MAX: usize = 4;

/// Longest duration of a request that counts as load. A longer one has waited for something else.
const LOAD_MAX: Duration = Duration::from_millis(250);

/// Gate for the requests to one group. After each request, new ones pause for half of its time. Requests take
/// longer when clients keep the group busy, so the worker slows down by itself.
pub(super) struct Pacer<'a> {
    clock: SharedClock,
    /// Permits that all groups of the process share.
    requests: &'a Semaphore,
    /// End of the pause, on the monotonic clock.
    resume_at: Mutex<Duration>,
}

impl<'a> Pacer<'a> {
    pub(super) fn new(clock: SharedClock, requests: &'a Semaphore) -> Self {
        Self {
            clock,
            requests,
            resume_at: Mutex::default(),
        }
    }

    /// Runs a request when it is admitted. Cancel safe if the request is.
    pub(super) async fn admit<T>(&self, request: impl Future<Output = T>) -> T {
        let _permit = self.requests.acquire().await.expect("never closed");
        let resume_at = *self.resume_at.lock();
        if let Some(pause) = resume_at.checked_sub(self.clock.monotonic()) {
            tokio::time::sleep(pause).await;
        }
        let start = self.clock.monotonic();
        let result = request.await;
        let end = self.clock.monotonic();
        let mut resume_at = self.resume_at.lock();
        *resume_at = (*resume_at).max(end + end.saturating_sub(start).min(LOAD_MAX) / 2);
        result
    }
}
