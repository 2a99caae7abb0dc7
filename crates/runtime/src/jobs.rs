//! Runner of periodic background work.
//!
//! A [`Job`] declares its interval, the metadata groups that it watches, and its need for the disks. Its work is a
//! function that returns a [`JobResult`]. The runner owns the loop: it waits, calls the function, and records, counts
//! and logs the result.
//!
//! ```text
//! let job = Job::new("refresh quotas", Interval::Beat(INTERVAL), RootGroup::new(&meta), DiskNeed::None);
//! job.repeat(quotas, |quotas, _| {
//!     Box::pin(async move {
//!         quotas.refresh().await?;
//!         Ok(Outcome::Done)
//!     })
//! })
//! .await;
//! ```
//!
//! Most failures end with an election or a restart, so they are logged at debug level. A job that keeps failing logs
//! one warning, and is in [`lasting_failures`], from which the status makes a finding.

mod registry;
#[cfg(test)]
mod tests;

use std::error::Error;
use std::fmt::Display;
use std::future::{pending, ready};
use std::ops::ControlFlow;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep, sleep_until};

use crate::{Backoff, disk_sleep, error_chain, millis, polling, timer_now};

use registry::Entry;
pub(crate) use registry::Registry;
pub use registry::{JobError, JobStatus, LastingFailure, lasting_failures, list};

/// Time for which all runs must have failed before the failure counts as lasting. Far longer than a start, an election
/// or the restart of a machine.
const FAILURE_GRACE: Duration = Duration::from_mins(10);

/// Number of runs that must have failed in a row before the failure counts as lasting.
const LASTING_RUNS_MIN: u32 = 3;

/// Longest interval or backoff of a job whose failure lasts, so that its finding ends soon after the cause.
const RECOVERY_INTERVAL: Duration = Duration::from_mins(1);

/// Shortest time between two warnings of one job about failures in a row.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// Result of a run.
pub type JobResult = Result<Outcome, Failure>;

type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// End of a run that has not failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The work has succeeded.
    Done,
    /// The work is not due. The run is not counted, and a failing job stays failing. So failed work must be due again
    /// within a minute.
    NotDue,
    /// This process has no such work at present, for example as a follower or between two scrubs. The run is not
    /// counted, and the job is no longer failing.
    StandBy,
    /// The job will never have work again, and ends.
    Finished,
}

/// Error of a run with all its causes, as text. Any error or text converts to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    message: String,
    has_own_finding: bool,
}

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
    /// Like `Awake`, and no sleep begins during a long run.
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
#[must_use = "a job runs only in `repeat`"]
pub struct Job<G = NoGroups> {
    name: &'static str,
    interval: Interval,
    disks: DiskNeed,
    backoff: Option<Backoff>,
    /// Message of the warning about a failure that has not lasted yet.
    warning: Option<&'static str>,
    has_own_finding: bool,
    streak: Option<FailureStreak>,
    run: Run<G>,
    entry: Arc<Entry>,
}

/// Access of a job's function to its groups and to the wait after the run.
pub struct Run<G = NoGroups> {
    groups: G,
    /// Replacement of the interval for the next wait.
    next_wait: Option<Interval>,
    /// Minimum length of the next wait.
    shortest_wait: Duration,
}

/// Failed runs since the last success.
struct FailureStreak {
    began: Instant,
    runs: u32,
    warned_at: Option<Instant>,
    is_lasting: bool,
}

impl Failure {
    /// Creates the failure of one part of a run, such as `bucket photos`.
    pub fn of(part: impl Display, cause: impl Into<Self>) -> Self {
        let mut failure = cause.into();
        failure.message = format!("{part}: {}", failure.message);
        failure
    }

    /// Marks a failure that leads to a more exact finding. The job is listed as failing, but is not in
    /// [`lasting_failures`]. A run with several failures should return one without this mark.
    #[must_use]
    pub fn with_own_finding(mut self) -> Self {
        self.has_own_finding = true;
        self
    }
}

impl<E: Into<Box<dyn Error>>> From<E> for Failure {
    fn from(error: E) -> Self {
        Self {
            message: error_chain(error.into().as_ref()),
            has_own_finding: false,
        }
    }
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
            name,
            interval,
            disks,
            backoff: None,
            warning: None,
            has_own_finding: false,
            streak: None,
            run: Run {
                groups,
                next_wait: None,
                shortest_wait: Duration::ZERO,
            },
            entry: Entry::register(status),
        }
    }

    /// Lets the first run begin without an interval.
    pub fn at_once(self) -> Self {
        self.first_after(Interval::NONE)
    }

    /// Replaces the interval before the first run.
    pub fn first_after(mut self, interval: Interval) -> Self {
        self.run.wait_next(interval);
        self
    }

    /// Replaces the interval after each failed run by the next delay of `backoff`. A successful run resets it.
    pub fn with_backoff(mut self, backoff: Backoff) -> Self {
        self.backoff = Some(backoff);
        self
    }

    /// Replaces the interval after each failed run by a pause of `delay`.
    pub fn with_retry_delay(self, delay: Duration) -> Self {
        self.with_backoff(Backoff::new(delay, delay))
    }

    /// Logs the first failure as a warning with `message`, and then one each minute. For a job whose failures are
    /// unexpected even during an election.
    pub fn with_warning(mut self, message: &'static str) -> Self {
        self.warning = Some(message);
        self
    }

    /// Applies [`Failure::with_own_finding`] to all failures of the job.
    pub fn with_own_finding(mut self) -> Self {
        self.has_own_finding = true;
        self
    }

    /// Calls `work` for each run, until it returns [`Outcome::Finished`] or the future is dropped. A run begins after
    /// the interval, then a change of the watched groups, and then the waking of the disks.
    ///
    /// `state` holds all that the runs borrow or keep. An async closure could capture that, but the compiler cannot
    /// prove its future to be `Send`.
    pub fn repeat<'a, S, W>(self, state: S, work: W) -> BoxFuture<'a, ()>
    where
        G: 'a,
        S: Send + 'a,
        W: for<'r> FnMut(&'r mut S, &'r mut Run<G>) -> BoxFuture<'r, JobResult> + Send + 'a,
    {
        self.repeat_or_wake(state, |_| Box::pin(pending()), work)
    }

    /// Like [`repeat`](Self::repeat), but the future of `event` ends the wait for the interval early. That future must
    /// be cancel safe.
    pub fn repeat_or_wake<'a, S, E, W>(
        mut self,
        mut state: S,
        mut event: E,
        mut work: W,
    ) -> BoxFuture<'a, ()>
    where
        G: 'a,
        S: Send + 'a,
        E: for<'r> FnMut(&'r mut S) -> BoxFuture<'r, ()> + Send + 'a,
        W: for<'r> FnMut(&'r mut S, &'r mut Run<G>) -> BoxFuture<'r, JobResult> + Send + 'a,
    {
        Box::pin(async move {
            loop {
                let started = self.begin_run(event(&mut state)).await;
                let result = self.disks.during(work(&mut state, &mut self.run)).await;
                if self.end_run(started, result).is_break() {
                    return;
                }
            }
        })
    }

    /// Like [`repeat_or_wake`](Self::repeat_or_wake), for work that is not `Send`.
    pub async fn repeat_locally(
        mut self,
        mut event: impl AsyncFnMut(),
        mut work: impl AsyncFnMut(&mut Run<G>) -> JobResult,
    ) {
        loop {
            let started = self.begin_run(event()).await;
            let result = self.disks.during(Box::pin(work(&mut self.run))).await;
            if self.end_run(started, result).is_break() {
                return;
            }
        }
    }

    /// Waits until a run is due, and returns its start.
    async fn begin_run(&mut self, event: impl Future<Output = ()>) -> Instant {
        if let Some(deadline) = self.deadline() {
            tokio::select! {
                biased;
                () = event => {}
                () = sleep_until(deadline) => {}
            }
        }
        self.run.next_wait = None;
        self.run.shortest_wait = Duration::ZERO;
        while !self.run.groups.needs_run().await {
            self.interval.timer().await;
        }
        if self.disks != DiskNeed::None {
            disk_sleep::until_awake().await;
        }
        self.entry.begin_run();
        timer_now()
    }

    /// Records and logs the result of a run, and prepares the next wait.
    fn end_run(&mut self, started: Instant, result: JobResult) -> ControlFlow<()> {
        let duration = timer_now().saturating_duration_since(started);
        self.entry.end_run(&result, duration);
        match result {
            Ok(Outcome::Finished) => return ControlFlow::Break(()),
            Ok(Outcome::NotDue) => {}
            Ok(Outcome::Done | Outcome::StandBy) => {
                if self.streak.take().is_some_and(|streak| streak.is_lasting) {
                    tracing::info!(job = self.name, "job no longer fails");
                }
                if let Some(backoff) = &mut self.backoff {
                    backoff.reset();
                }
            }
            Err(failure) => {
                self.report_failure(&failure);
                self.run.groups.mark_changed();
                let delay = self.backoff.as_mut().map(Backoff::next_delay);
                self.run.next_wait = self.run.next_wait.or(delay.map(Interval::Pause));
            }
        }
        ControlFlow::Continue(())
    }

    /// Logs a failure once, and marks the job when its failures have lasted.
    fn report_failure(&mut self, failure: &Failure) {
        let error = failure.message.as_str();
        let now = timer_now();
        let streak = self.streak.get_or_insert(FailureStreak {
            began: now,
            runs: 0,
            warned_at: None,
            is_lasting: false,
        });
        streak.runs = streak.runs.saturating_add(1);
        if self.has_own_finding || failure.has_own_finding {
            // Only the failures after this one can last.
            streak.began = now;
            streak.runs = 0;
            streak.is_lasting = false;
            self.entry.set_lasting(false);
        }
        let has_lasted =
            streak.runs >= LASTING_RUNS_MIN && now >= streak.began + polling::scaled(FAILURE_GRACE);
        let may_warn = streak
            .warned_at
            .is_none_or(|at| now >= at + WARNING_INTERVAL);
        if has_lasted && !streak.is_lasting {
            streak.is_lasting = true;
            self.entry.set_lasting(true);
            tracing::warn!(job = self.name, error, "job keeps failing");
        } else if may_warn && let Some(message) = self.warning {
            streak.warned_at = Some(now);
            tracing::warn!(error, "{message}");
        } else {
            tracing::debug!(job = self.name, error, "job failed");
        }
    }

    /// Returns the end of the next wait; `None` if there is no wait.
    fn deadline(&self) -> Option<Instant> {
        let mut interval = self.run.next_wait.unwrap_or(self.interval);
        let is_lasting = self.streak.as_ref().is_some_and(|streak| streak.is_lasting);
        if is_lasting && interval.duration() > RECOVERY_INTERVAL {
            interval = Interval::ScaledBeat(RECOVERY_INTERVAL);
        }
        if interval == Interval::NONE && self.run.shortest_wait.is_zero() {
            return None;
        }
        let earliest = timer_now() + self.run.shortest_wait;
        Some(interval.timer().deadline().max(earliest))
    }
}

impl<G> Run<G> {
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
}

impl DiskNeed {
    /// Performs the work of a run, and keeps the disks awake meanwhile if that is needed.
    async fn during(self, work: impl Future<Output = JobResult>) -> JobResult {
        match self {
            Self::KeptAwake => disk_sleep::when_awake(work).await,
            Self::None | Self::Awake => work.await,
        }
    }
}
