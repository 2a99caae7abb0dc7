//! Clocks, passed as values so that tests can control time.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

use cairn_types::time::Timestamp;
use rustix::time::{ClockId, clock_gettime};

/// Source of time. For waiting, use `tokio::time`, which tests can pause.
pub trait Clock: Send + Sync + 'static {
    /// Returns the wall-clock time. It may jump, even backwards.
    fn now(&self) -> Timestamp;

    /// Returns the time since a fixed moment of this process. Never goes back; use it to measure durations.
    fn monotonic(&self) -> Duration;

    /// Returns the time for which the machine has been suspended since its start. `monotonic` leaves it out.
    fn suspended(&self) -> Duration {
        Duration::ZERO
    }
}

/// Clock that is shared by the parts of a process.
pub type SharedClock = Arc<dyn Clock>;

/// Clock of the machine.
#[derive(Debug)]
pub struct SystemClock {
    start: Instant,
}

impl SystemClock {
    /// Creates a `SharedClock` that reads the system's time.
    #[expect(clippy::disallowed_methods, reason = "reads the system clock")]
    pub fn shared() -> SharedClock {
        Arc::new(Self {
            start: Instant::now(),
        })
    }
}

impl Clock for SystemClock {
    #[expect(clippy::disallowed_methods, reason = "reads the system clock")]
    fn now(&self) -> Timestamp {
        let since_1970 = SystemTime::now()
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default();
        Timestamp::from_millis(millis(since_1970))
    }

    fn monotonic(&self) -> Duration {
        self.start.elapsed()
    }

    fn suspended(&self) -> Duration {
        let read = |id| Duration::try_from(clock_gettime(id)).unwrap_or_default();
        // In this order, a pause between the two readings does not count as a suspension.
        read(ClockId::Boottime).saturating_sub(read(ClockId::Monotonic))
    }
}

/// Clock for tests. It moves only when [`ManualClock::advance`] is called.
#[derive(Debug)]
pub struct ManualClock {
    millis: AtomicU64,
}

impl ManualClock {
    /// Creates a clock that is set to `now`.
    pub fn new(now: Timestamp) -> Arc<Self> {
        Arc::new(Self {
            millis: AtomicU64::new(now.as_millis()),
        })
    }

    /// Moves the clock forward by `by`, rounded down to whole milliseconds.
    pub fn advance(&self, by: Duration) {
        let millis = millis(by);
        self.millis.fetch_add(millis, Ordering::SeqCst);
    }
}

impl Clock for ManualClock {
    fn now(&self) -> Timestamp {
        Timestamp::from_millis(self.millis.load(Ordering::SeqCst))
    }

    fn monotonic(&self) -> Duration {
        Duration::from_millis(self.millis.load(Ordering::SeqCst))
    }
}

/// Returns the current time on the clock that tokio's timers use, which tests can pause. Use it only to
/// measure a wait that has a tokio timeout. For everything else, use a [`Clock`].
#[expect(clippy::disallowed_methods, reason = "the only use of tokio's clock")]
pub fn timer_now() -> tokio::time::Instant {
    tokio::time::Instant::now()
}

/// Returns a duration in whole milliseconds, at most `u64::MAX`.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
