//! Engine for one request: all metadata calls and retries of the request share one deadline.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cairn_engine::{BodyLength, Engine, Source, StageError, StageOptions, StagedBody, Target};
use cairn_runtime::SharedClock;

/// Time limit for the metadata calls and retries of a request. It is restarted once the request's body has
/// been received.
///
/// A request usually takes a few milliseconds, but has to wait while its metadata group has no leader. A
/// longer limit would be useless, because clients give up sooner (boto3 after 60 s).
const METADATA_TIMEOUT: Duration = Duration::from_mins(2);

/// Maximum number of attempts to read an object. Another attempt is needed if the object is overwritten
/// between looking up its version and locating its data.
const READ_ATTEMPTS_MAX: usize = 5;

/// Engine combined with the deadline of one request. Clones share the deadline.
#[derive(Clone)]
pub(crate) struct RequestEngine {
    engine: Engine,
    clock: SharedClock,
    /// Deadline in milliseconds on the monotonic clock.
    deadline_ms: Arc<AtomicU64>,
}

impl RequestEngine {
    /// Creates the engine of a request whose head has just been read.
    pub(crate) fn new(engine: &Engine, clock: &SharedClock) -> Self {
        let engine = Self {
            engine: engine.clone(),
            clock: Arc::clone(clock),
            deadline_ms: Arc::default(),
        };
        engine.restart_deadline();
        engine
    }

    /// Returns an engine whose deadline starts now, and is not shared with this one.
    pub(crate) fn with_own_deadline(&self) -> Self {
        Self::new(&self.engine, &self.clock)
    }

    /// Returns an engine whose metadata calls end at the current deadline.
    pub(crate) fn get(&self) -> Engine {
        self.engine.with_deadline(self.deadline())
    }

    /// Stores the bytes of an object or a part, so that they can be committed. The transfer may take hours,
    /// so the deadline starts again after it.
    ///
    /// # Errors
    /// See `Engine::stage`.
    pub(crate) async fn stage<S: Source>(
        &self,
        target: &Target,
        len: impl Into<BodyLength>,
        source: S,
        options: &StageOptions,
    ) -> Result<StagedBody, StageError<S::Error>> {
        let staged = self.engine.stage(target, len, source, options).await;
        self.restart_deadline();
        staged
    }

    /// Restarts the time limit. Call this after a document or form was received.
    pub(crate) fn restart_deadline(&self) {
        let deadline = self.clock.monotonic() + METADATA_TIMEOUT;
        let deadline_ms = cairn_runtime::millis(deadline);
        self.deadline_ms.store(deadline_ms, Ordering::Relaxed);
    }

    /// Returns the attempt numbers (0, 1, …) for a loop that retries reading an object. Yields no further
    /// retries once the request's deadline has passed.
    pub(crate) fn read_attempts(&self) -> impl Iterator<Item = usize> {
        (0..READ_ATTEMPTS_MAX).take_while(|attempt| *attempt == 0 || !self.is_expired())
    }

    /// Whether the deadline has passed, so that nothing may be retried.
    pub(crate) fn is_expired(&self) -> bool {
        self.clock.monotonic() >= self.deadline()
    }

    fn deadline(&self) -> Duration {
        Duration::from_millis(self.deadline_ms.load(Ordering::Relaxed))
    }
}

impl std::fmt::Debug for RequestEngine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RequestEngine")
            .field("deadline", &self.deadline())
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use cairn_runtime::ManualClock;
    use cairn_types::time::Timestamp;

    use super::*;
    use crate::test_gateway;

    #[tokio::test]
    async fn deadline_starts_again_after_a_body_transfer() {
        let manual_clock = ManualClock::new(Timestamp::default());
        let clock: SharedClock = manual_clock.clone();
        let gateway = test_gateway::without_metadata(&clock);
        let engine = RequestEngine::new(&gateway.engine, &clock);
        assert!(!engine.is_expired());
        manual_clock.advance(METADATA_TIMEOUT);
        assert!(engine.is_expired());
        engine.clone().restart_deadline();
        assert!(!engine.is_expired());
    }
}
