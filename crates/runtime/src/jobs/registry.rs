//! List of the jobs of a process, with their last runs and errors.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{Failure, JobResult, Outcome, RECOVERY_INTERVAL};
use crate::metrics::Counter;
use crate::{Metrics, Mutex, SharedClock, SystemClock, millis, timer_now};

/// Maximum length of the text of an error, in characters.
const ERROR_LEN_MAX: usize = 1000;

tokio::task_local! {
    /// Registry of the `Tasks` that have started the running task. A simulation has one for each of its processes.
    static CURRENT: Arc<Registry>;
}

/// State of a job, in the format of `cairn admin activity --json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "independent fields of JSON")]
pub struct JobStatus {
    /// Short description of the work, which is the same in all processes.
    pub name: String,
    /// Usual wait between two runs, or between two checks whether work is due.
    pub interval_ms: u64,
    /// Whether the job leaves out runs or queries while the metadata is unchanged.
    pub watches_metadata: bool,
    /// Whether the job waits while the disks sleep.
    pub needs_disks: bool,
    /// Whether a run has begun and not ended.
    pub is_running: bool,
    /// Whether no run has succeeded since `last_error`.
    pub is_failing: bool,
    /// Number of ended runs, without checks that found no work due.
    pub runs: u64,
    /// Number of runs that ended with an error.
    pub failures: u64,
    /// End of the last run, in milliseconds since 1970.
    pub last_run_ms: Option<u64>,
    /// Time that the last run took.
    pub last_duration_ms: u64,
    /// Newest error, which stays after later runs have succeeded.
    pub last_error: Option<JobError>,
}

/// Failure of a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobError {
    /// End of the run, in milliseconds since 1970.
    pub time_ms: u64,
    /// Text of the error.
    pub message: String,
}

/// Job whose runs have all failed for a long time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastingFailure {
    /// Name of the job.
    pub job: String,
    /// Text of the newest error.
    pub error: String,
}

/// Jobs of one process.
pub(crate) struct Registry {
    clock: SharedClock,
    metrics: Option<Metrics>,
    entries: Mutex<Vec<Weak<Entry>>>,
}

/// Record of one job.
pub(super) struct Entry {
    clock: SharedClock,
    runs: Counter,
    failures: Counter,
    status: Mutex<JobStatus>,
    is_lasting: AtomicBool,
    /// Start of the run that has not ended.
    running_since: Mutex<Option<Instant>>,
}

/// Returns the jobs of the calling task's process in the order of their names; none outside of a task.
pub fn list() -> Vec<JobStatus> {
    let mut jobs: BTreeMap<String, JobStatus> = BTreeMap::new();
    for entry in entries() {
        let status = entry.status.lock().clone();
        jobs.entry(status.name.clone())
            .and_modify(|job| job.add(&status))
            .or_insert(status);
    }
    jobs.into_values().collect()
}

/// Returns the jobs of the calling task's process that keep failing, in the order of their names, each name once.
pub fn lasting_failures() -> Vec<LastingFailure> {
    let mut errors = BTreeMap::new();
    for entry in entries() {
        let status = entry.status.lock();
        if entry.is_lasting.load(Ordering::Relaxed)
            && !entry.has_outlasted_last_run(&status)
            && let Some(error) = &status.last_error
        {
            errors.insert(status.name.clone(), error.message.clone());
        }
    }
    let errors = errors.into_iter();
    errors
        .map(|(job, error)| LastingFailure { job, error })
        .collect()
}

fn entries() -> Vec<Arc<Entry>> {
    let entries = CURRENT.try_with(|registry| registry.entries.lock().clone());
    entries.iter().flatten().filter_map(Weak::upgrade).collect()
}

impl JobStatus {
    /// Combines this state with that of another job of the same name. An error that lasts is kept before a newer one
    /// that has ended.
    pub fn add(&mut self, other: &Self) {
        let urgency = |job: &Self| {
            let error = job.last_error.as_ref();
            (job.is_failing, error.map(|error| error.time_ms))
        };
        if urgency(other) > urgency(self) {
            self.last_error.clone_from(&other.last_error);
        }
        if other.last_run_ms > self.last_run_ms {
            self.last_run_ms = other.last_run_ms;
            self.last_duration_ms = other.last_duration_ms;
        }
        self.is_running |= other.is_running;
        self.is_failing |= other.is_failing;
        self.runs += other.runs;
        self.failures += other.failures;
    }
}

impl Registry {
    pub(crate) fn new(clock: SharedClock, metrics: Option<Metrics>) -> Arc<Self> {
        Arc::new(Self {
            clock,
            metrics,
            entries: Mutex::default(),
        })
    }

    /// Wraps a future so that its jobs belong to this registry.
    pub(crate) fn scope<F: Future>(self: Arc<Self>, future: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, future)
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registry").finish_non_exhaustive()
    }
}

impl Entry {
    /// Adds a job to the registry of the calling task. Outside of a task, the job is in no list.
    pub(super) fn register(status: JobStatus) -> Arc<Self> {
        let registry = CURRENT.try_with(Arc::clone);
        let registry = registry.unwrap_or_else(|_| Registry::new(SystemClock::shared(), None));
        let counter = |metric| match &registry.metrics {
            Some(metrics) => metrics.counter(metric, &[("name", &status.name)]),
            None => Counter::default(),
        };
        let entry = Arc::new(Self {
            clock: Arc::clone(&registry.clock),
            runs: counter("cairn_job_runs_total"),
            failures: counter("cairn_job_failures_total"),
            status: Mutex::new(status),
            is_lasting: AtomicBool::new(false),
            running_since: Mutex::default(),
        });
        let mut entries = registry.entries.lock();
        entries.retain(|other| other.strong_count() > 0);
        entries.push(Arc::downgrade(&entry));
        entry
    }

    /// Adds the job to the lasting failures until it is no longer failing, or removes it.
    pub(super) fn set_lasting(&self, is_lasting: bool) {
        self.is_lasting.store(is_lasting, Ordering::Relaxed);
    }

    /// Whether the present run has gone on for far longer than the last one took. It has then got past the failure
    /// of that run, although it may not end for hours.
    fn has_outlasted_last_run(&self, status: &JobStatus) -> bool {
        let limit = 2 * Duration::from_millis(status.last_duration_ms) + RECOVERY_INTERVAL;
        let since = *self.running_since.lock();
        since.is_some_and(|since| timer_now() > since + limit)
    }

    pub(super) fn begin_run(&self) {
        *self.running_since.lock() = Some(timer_now());
        self.status.lock().is_running = true;
    }

    pub(super) fn end_run(&self, result: &JobResult, duration: Duration) {
        let mut status = self.status.lock();
        status.is_running = false;
        *self.running_since.lock() = None;
        if *result == Ok(Outcome::NotDue) {
            return;
        }
        status.is_failing = result.is_err();
        self.is_lasting
            .fetch_and(result.is_err(), Ordering::Relaxed);
        if *result == Ok(Outcome::StandBy) {
            return;
        }
        let time_ms = self.clock.now().as_millis();
        self.runs.inc();
        status.runs += 1;
        status.last_run_ms = Some(time_ms);
        status.last_duration_ms = millis(duration);
        if let Err(Failure { message, .. }) = result {
            self.failures.inc();
            status.failures += 1;
            let message = message.chars().take(ERROR_LEN_MAX).collect();
            status.last_error = Some(JobError { time_ms, message });
        }
    }
}
