//! Progress of one attempt of the job. Does no I/O.

use std::sync::Arc;
use std::time::Duration;

use cairn_census::restore::{RestoreProgress, RestoreState};
use cairn_runtime::{Mutex, SharedClock};

/// Counter of the bytes that the pipelines of a transfer have passed.
pub(super) struct Meter {
    clock: SharedClock,
    total_bytes: u64,
    counts: Mutex<Counts>,
}

struct Counts {
    /// Stored progress at the start of the attempt, with the present `done_volumes` and `notes`.
    progress: RestoreProgress,
    /// Start of the transfer on the monotonic clock.
    started: Duration,
    /// Bytes of the volumes that were done at that time.
    initial_bytes: u64,
    /// Bytes that were written or skipped since.
    passed_bytes: u64,
    has_written: bool,
}

impl Meter {
    pub(super) fn new(state: &RestoreState, clock: &SharedClock) -> Self {
        Self {
            clock: Arc::clone(clock),
            total_bytes: state.plan.total_bytes,
            counts: Mutex::new(Counts {
                progress: state.progress.clone(),
                started: clock.monotonic(),
                initial_bytes: 0,
                passed_bytes: 0,
                has_written: false,
            }),
        }
    }

    /// Starts the measurement of the rate. Returns the index of the first of `volumes` that needs work.
    pub(super) fn start(&self, volumes: &[(String, u64)]) -> usize {
        let mut counts = self.counts.lock();
        let first = counts.progress.done_volumes;
        counts.initial_bytes = volumes.iter().take(first).map(|(_, len)| len).sum();
        counts.started = self.clock.monotonic();
        first
    }

    pub(super) fn add_written(&self, bytes: u64) {
        let mut counts = self.counts.lock();
        counts.passed_bytes += bytes;
        counts.has_written = true;
    }

    /// Counts bytes that the point does not need, or that an earlier attempt has written.
    pub(super) fn add_skipped(&self, bytes: u64) {
        self.counts.lock().passed_bytes += bytes;
    }

    pub(super) fn set_done_volumes(&self, count: usize) {
        self.counts.lock().progress.done_volumes = count;
    }

    pub(super) fn set_notes(&self, notes: Vec<String>) {
        self.counts.lock().progress.notes = notes;
    }

    pub(super) fn has_written(&self) -> bool {
        self.counts.lock().has_written
    }

    /// Returns the progress. It keeps the obstacle of the last attempt until a blob has been written.
    pub(super) fn current(&self) -> RestoreProgress {
        let counts = self.counts.lock();
        let mut progress = counts.progress.clone();
        let passed = counts.initial_bytes + counts.passed_bytes;
        progress.done_bytes = progress.done_bytes.max(passed).min(self.total_bytes);
        progress.seconds_left = None;
        if counts.has_written {
            let elapsed = self.clock.monotonic().saturating_sub(counts.started);
            let left = u128::from(self.total_bytes - progress.done_bytes);
            let left_ms = left * elapsed.as_millis() / u128::from(counts.passed_bytes.max(1));
            progress.seconds_left = u64::try_from(left_ms.div_ceil(1000)).ok();
            progress.obstacle = None;
        }
        progress
    }

    /// Returns the progress of work that waits.
    pub(super) fn stalled(&self, obstacle: String) -> RestoreProgress {
        RestoreProgress {
            seconds_left: None,
            obstacle: Some(obstacle),
            ..self.current()
        }
    }

    /// Forgets the obstacle of the last attempt.
    pub(super) fn clear_obstacle(&self) {
        self.counts.lock().progress.obstacle = None;
    }

    /// Returns the progress after the last volume.
    pub(super) fn finished(&self) -> RestoreProgress {
        RestoreProgress {
            done_bytes: self.total_bytes,
            seconds_left: None,
            obstacle: None,
            ..self.current()
        }
    }

    pub(super) fn left_bytes(&self) -> u64 {
        self.total_bytes - self.current().done_bytes
    }

    pub(super) fn percent(&self) -> u64 {
        self.current().done_bytes.saturating_mul(100) / self.total_bytes.max(1)
    }
}
