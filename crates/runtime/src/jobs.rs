//! Runner of periodic background work.
//!
//! A [`Job`] declares its interval, the metadata groups that it watches, and its need for the disks. The job's loop
//! keeps its own state, and leaves all waiting to the runner:
//!
//! ```text
//! let mut job = Job::new("refresh quotas", Interval::Beat(INTERVAL), RootGroup::new(&meta), DiskNeed::None);
//! loop {
//!     if let Err(error) = job.run(quotas.refresh()).await {
//!         tracing::debug!(%error, "failed to refresh the quotas");
//!     }
//! }
//! ```
//!
//! The runner records each run for [`list`] and the metrics. It writes no log, because the level of a failure depends
//! on the job.

mod registry;
#[cfg(test)]
mod tests;

use std::error::Error;
use std::future::{pending, ready};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep, sleep_until};

use crate::{Backoff, disk_sleep, error_chain, millis, polling, timer_now};

pub(crate) use registry::Registry;
use registry::{Entry, Outcome};
pub use registry::{JobError, JobStatus, list};

/// Wait between the end of a run and the start of the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Interval {
    /// Until the next multiple of the duration, so that the jobs of a process share their wake-ups. The wait may be
    /// much shorter than the duration.
    Beat(Duration),
    /// Like `Beat`, but [`polling::scaled`] shortens the duration in tests. Not for work on whose timing another
    /// process relies.
    ScaledBeat(Duration),
    /// The whole duration, with a wake-up of its own.
    Pause(Duration),
}

/// Behaviour of a job while the disks of a single server sleep.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskNeed {
    /// Runs go on. For a job that touches no disk while the store is idle, or that wakes the disks for due work.
    None,
    /// A run waits until the disks are awake, without waking them.
    Awake,
    /// Like `Awake`, and no sleep begins during long work in [`Run::perform`] or [`Job::run`].
    KeptAwake,
}

/// Metadata groups whose changes give a job its work. The crate `cluster-client` has the implementations.
pub trait WatchedGroups: Send {
    /// Whether any group is watched.
    const IS_WATCHING: bool = true;

    /// Returns whether a run is needed, after each interval. May wait for a change instead of returning `false`.
    /// Cancel safe.
    fn needs_run(&mut self) -> impl Future<Output = bool> + Send;

    /// Lets all groups count as changed, so that a failed run is repeated.
    fn mark_changed(&mut self);
}

/// Declaration of a job that runs at each interval, whatever changes in the metadata.
#[derive(Debug, Clone, Copy)]
pub struct NoGroups;

/// Periodic work. It is in the [`list`] of its process until it is dropped.
pub struct Job<G = NoGroups> {
    interval: Interval,
    groups: G,
    disks: DiskNeed,
    backoff: Option<Backoff>,
    /// Replacement of `interval` for the next wait.
    next_wait: Option<Interval>,
    /// Minimum length of the next wait.
    shortest_wait: Duration,
    /// Number of failed runs at the start of the latest wait.
    seen_failures: u64,
    entry: Arc<Entry>,
}

/// Run of a job, which ends when it is dropped. It has succeeded unless an error was recorded.
#[must_use = "a run ends when it is dropped"]
pub struct Run {
    entry: Arc<Entry>,
    disks: DiskNeed,
    started: Instant,
    outcome: Outcome,
}

impl Interval {
    /// No wait at all, for a job with a backlog.
    pub const NONE: Self = Self::Pause(Duration::ZERO);

    fn duration(self) -> Duration {
        match self {
            Self::Beat(duration) | Self::Pause(duration) => duration,
            Self::ScaledBeat(duration) => polling::scaled(duration),
        }
    }

    fn timer(self) -> Sleep {
        match self {
            Self::Beat(duration) => polling::beat(duration),
            Self::ScaledBeat(duration) => polling::pause(duration),
            Self::Pause(duration) => sleep(duration),
        }
    }
}

impl WatchedGroups for NoGroups {
    const IS_WATCHING: bool = false;

    fn needs_run(&mut self) -> impl Future<Output = bool> + Send {
        ready(true)
    }

    fn mark_changed(&mut self) {}
}

impl<G: WatchedGroups> Job<G> {
    /// Declares a job whose first run follows one interval. Call this in a task of [`Tasks`](crate::Tasks), which
    /// lists the job.
    ///
    /// Operators see `name`, also as a label of metrics, so it must stay the same in later releases. Jobs with the
    /// same name, such as one for each disk, are listed as one.
    pub fn new(name: &'static str, interval: Interval, groups: G, disks: DiskNeed) -> Self {
        let status = JobStatus {
            interval_ms: millis(interval.duration()),
            watches_metadata: G::IS_WATCHING,
            needs_disks: disks != DiskNeed::None,
            name: name.to_owned(),
            ..JobStatus::default()
        };
        Self {
            interval,
            groups,
            disks,
            backoff: None,
            next_wait: None,
            shortest_wait: Duration::ZERO,
            seen_failures: 0,
            entry: Entry::register(status),
        }
    }

    /// Lets the first run begin without an interval.
    #[must_use]
    pub fn at_once(mut self) -> Self {
        self.wait_next(Interval::NONE);
        self
    }

    /// Replaces the interval after each failed run by the next delay of `backoff`. A successful run resets it.
    #[must_use]
    pub fn with_backoff(mut self, backoff: Backoff) -> Self {
        self.backoff = Some(backoff);
        self
    }

    /// Replaces the interval after each failed run by a pause of `delay`.
    #[must_use]
    pub fn with_retry_delay(self, delay: Duration) -> Self {
        self.with_backoff(Backoff::new(delay, delay))
    }

    /// Replaces the interval, or the backoff, for the next wait only.
    pub fn wait_next(&mut self, interval: Interval) {
        self.next_wait = Some(interval);
    }

    /// Lets the next wait last at least `duration`, which limits the load of an expensive job.
    pub fn wait_at_least(&mut self, duration: Duration) {
        self.shortest_wait = duration;
    }

    /// Returns the watched groups, for a run that handles each group by itself.
    pub fn groups(&mut self) -> &mut G {
        &mut self.groups
    }

    /// Waits until a run is [`due`](Self::due), and performs `work` as that run.
    ///
    /// # Errors
    /// The error of `work`, which is also recorded.
    pub fn run<T, E: Error>(
        &mut self,
        work: impl Future<Output = Result<T, E>>,
    ) -> impl Future<Output = Result<T, E>> {
        // Each future that passes the work on would otherwise have room for a copy.
        let work = Box::pin(work);
        async move { self.due().await.perform(work).await }
    }

    /// Waits for the interval, then for a change of the watched groups, and then for the disks. The previous run must
    /// have ended. Cancel safe, but a `Pause` begins again.
    pub async fn due(&mut self) -> Run {
        self.due_or(pending()).await
    }

    /// Like [`due`](Self::due), but `event` ends the wait for the interval early.
    pub async fn due_or(&mut self, event: impl Future<Output = ()>) -> Run {
        self.handle_outcome();
        if let Some(deadline) = self.deadline() {
            tokio::select! {
                biased;
                () = event => {}
                () = sleep_until(deadline) => {}
            }
        }
        self.next_wait = None;
        self.shortest_wait = Duration::ZERO;
        while !self.groups.needs_run().await {
            self.interval.timer().await;
        }
        if self.disks != DiskNeed::None {
            disk_sleep::until_awake().await;
        }
        self.entry.begin_run();
        Run {
            entry: Arc::clone(&self.entry),
            disks: self.disks,
            started: timer_now(),
            outcome: Outcome::Succeeded,
        }
    }

    /// Prepares the repetition of a failed run, or resets the backoff after a successful one.
    fn handle_outcome(&mut self) {
        let (failures, is_failing) = self.entry.failures();
        if std::mem::replace(&mut self.seen_failures, failures) != failures {
            self.groups.mark_changed();
            let delay = self.backoff.as_mut().map(Backoff::next_delay);
            self.next_wait = self.next_wait.or(delay.map(Interval::Pause));
        } else if !is_failing && let Some(backoff) = &mut self.backoff {
            backoff.reset();
        }
    }

    /// Returns the end of the next wait; `None` if there is no wait.
    fn deadline(&self) -> Option<Instant> {
        let interval = self.next_wait.unwrap_or(self.interval);
        if interval == Interval::NONE && self.shortest_wait.is_zero() {
            return None;
        }
        let earliest = timer_now() + self.shortest_wait;
        Some(interval.timer().deadline().max(earliest))
    }
}

impl Run {
    /// Performs the work of the run, or one part of it.
    ///
    /// # Errors
    /// The error of `work`, which is also recorded.
    pub fn perform<T, E: Error>(
        &mut self,
        work: impl Future<Output = Result<T, E>>,
    ) -> impl Future<Output = Result<T, E>> {
        let work = Box::pin(work);
        async move {
            let result = match self.disks {
                DiskNeed::KeptAwake => disk_sleep::when_awake(work).await,
                DiskNeed::None | DiskNeed::Awake => work.await,
            };
            if let Err(error) = &result {
                self.fail(error);
            }
            result
        }
    }

    /// Records an error with all its causes. The last one of a run is kept.
    pub fn fail(&mut self, error: &dyn Error) {
        self.fail_because(&error_chain(error));
    }

    /// Like [`fail`](Self::fail), for a failure that is only a text.
    pub fn fail_because(&mut self, reason: &str) {
        self.outcome = Outcome::Failed(reason.to_owned());
    }

    /// Ends a run that has only found that its work is not due. It is not counted, and a failing job stays failing.
    pub fn skip(mut self) {
        self.outcome = Outcome::Skipped;
    }

    /// Ends a run because this process has no such work at present, for example as a follower or between two
    /// scrubs. It is not counted, and the job is no longer failing.
    pub fn stand_by(mut self) {
        self.outcome = Outcome::StoodBy;
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        let duration = timer_now().saturating_duration_since(self.started);
        self.entry.end_run(&self.outcome, duration);
    }
}
