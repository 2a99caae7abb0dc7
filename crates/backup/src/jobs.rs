//! Work that runs in the background, so that it outlasts the calls that wait for it: a drill, or a step of a restore.
//!
//! A call that repeats its request joins the running job, or gets its result again. A job that no call has waited
//! for in a while is cancelled, so a client that stops leaves nothing running.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_runtime::{Mutex, SharedClock, Tasks};
use futures::future::BoxFuture;
use tokio::sync::watch;

/// Time after which a call reports that its job is still running.
const WAIT_TIMEOUT: Duration = Duration::from_secs(4);

/// Time after the last call at which a job is cancelled, and its result is forgotten.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Latest job of each run of a command. `R` is the request, and `T` the result.
pub(crate) struct Jobs<R, T> {
    /// Noun for the command, in messages.
    name: &'static str,
    /// Maximum number of jobs that run at the same time.
    limit: usize,
    tasks: Tasks,
    clock: SharedClock,
    by_run: Mutex<HashMap<u32, Arc<Job<R, T>>>>,
}

/// State of a job after a call has waited for it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum JobState<T> {
    Running { done_bytes: u64 },
    Done(T),
}

struct Job<R, T> {
    request: R,
    /// Its sender is gone after a cancellation or a panic.
    result: watch::Receiver<Option<Result<T, ChangeError>>>,
    done_bytes: Arc<AtomicU64>,
    /// Monotonic time at which the job is cancelled.
    deadline: Arc<Mutex<Duration>>,
}

impl<R: Clone + PartialEq, T: Clone + Send + Sync + 'static> Jobs<R, T> {
    pub(crate) fn new(name: &'static str, limit: usize, tasks: Tasks, clock: SharedClock) -> Self {
        Self {
            name,
            limit,
            tasks,
            clock,
            by_run: Mutex::default(),
        }
    }

    /// Whether a job of this run is running, or has its result.
    pub(crate) fn has_run(&self, run: u32) -> bool {
        let now = self.clock.monotonic();
        let jobs = self.by_run.lock();
        jobs.get(&run).is_some_and(|job| now < *job.deadline.lock())
    }

    /// Waits for the job of a request, and starts it with `work` unless it exists. `work` gets a counter for the bytes
    /// that it has handled. Cancel safe.
    pub(crate) async fn follow(
        &self,
        run: u32,
        request: &R,
        work: impl FnOnce(Arc<AtomicU64>) -> BoxFuture<'static, Result<T, ChangeError>>,
    ) -> Result<JobState<T>, ChangeError> {
        let job = self.join(run, request, work)?;
        let mut receiver = job.result.clone();
        let ending = async { receiver.wait_for(Option::is_some).await.ok()?.clone() };
        let Ok(result) = tokio::time::timeout(WAIT_TIMEOUT, ending).await else {
            let done_bytes = job.done_bytes.load(Ordering::Relaxed);
            return Ok(JobState::Running { done_bytes });
        };
        if !matches!(result, Some(Ok(_))) {
            self.by_run.lock().remove(&run);
        }
        let interrupted = || ChangeError::Incomplete(format!("the {} was interrupted", self.name));
        result.ok_or_else(interrupted)?.map(JobState::Done)
    }

    fn join(
        &self,
        run: u32,
        request: &R,
        work: impl FnOnce(Arc<AtomicU64>) -> BoxFuture<'static, Result<T, ChangeError>>,
    ) -> Result<Arc<Job<R, T>>, ChangeError> {
        let now = self.clock.monotonic();
        let mut jobs = self.by_run.lock();
        jobs.retain(|_, job| now < *job.deadline.lock());
        if let Some(job) = jobs.get(&run).filter(|job| job.request == *request) {
            *job.deadline.lock() = now + IDLE_TIMEOUT;
            return Ok(Arc::clone(job));
        }
        jobs.remove(&run);
        if jobs.len() >= self.limit {
            jobs.retain(|_, job| job.result.borrow().is_none());
        }
        if jobs.len() >= self.limit {
            let reason = format!("another {} has to end first", self.name);
            return Err(ChangeError::Unavailable(reason));
        }
        let (sender, result) = watch::channel(None);
        let job = Arc::new(Job {
            request: request.clone(),
            result,
            done_bytes: Arc::default(),
            deadline: Arc::new(Mutex::new(now + IDLE_TIMEOUT)),
        });
        let working = work(Arc::clone(&job.done_bytes));
        let idling = expire(Arc::clone(&self.clock), Arc::clone(&job.deadline));
        self.tasks.spawn("restore from the backup", async move {
            tokio::select! {
                biased;
                result = working => drop(sender.send(Some(result))),
                () = sender.closed() => {}
                () = idling => {}
            }
        });
        jobs.insert(run, Arc::clone(&job));
        Ok(job)
    }
}

/// Waits until a deadline that may be postponed.
async fn expire(clock: SharedClock, deadline: Arc<Mutex<Duration>>) {
    loop {
        let left = deadline.lock().saturating_sub(clock.monotonic());
        if left.is_zero() {
            return;
        }
        tokio::time::sleep(left).await;
    }
}

#[cfg(test)]
mod tests {
    use cairn_runtime::ManualClock;
    use cairn_types::time::Timestamp;
    use futures::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    fn never(_: Arc<AtomicU64>) -> BoxFuture<'static, Result<u8, ChangeError>> {
        panic!("the job was started twice");
    }

    #[tokio::test(start_paused = true)]
    async fn long_job_reports_progress_and_ends_only_when_no_call_waits() {
        let clock = ManualClock::new(Timestamp::from_millis(1));
        let jobs = Jobs::new("test", 1, Tasks::new(), clock.clone());
        let (alive, mut cancelled) = oneshot::channel::<()>();
        let endless = |pending: Arc<AtomicU64>| {
            pending.store(7, Ordering::Relaxed);
            let holding = async move {
                let _alive = alive;
                std::future::pending().await
            };
            holding.boxed()
        };

        let first = jobs.follow(1, &"request", endless).await.unwrap();
        assert_eq!(first, JobState::Running { done_bytes: 7 });
        for _ in 0..20 {
            clock.advance(WAIT_TIMEOUT);
            jobs.follow(1, &"request", never).await.unwrap();
        }
        jobs.follow(2, &"request", never).await.unwrap_err();
        assert_eq!(
            cancelled.try_recv(),
            Err(oneshot::error::TryRecvError::Empty)
        );

        clock.advance(IDLE_TIMEOUT);
        cancelled.await.unwrap_err();
    }

    #[tokio::test(start_paused = true)]
    async fn result_is_repeated_but_a_failed_job_runs_again() {
        let clock = ManualClock::new(Timestamp::from_millis(1));
        let jobs = Jobs::new("test", 1, Tasks::new(), clock);

        let failing = |_| async { Err(ChangeError::refused("no")) }.boxed();
        jobs.follow(1, &"request", failing).await.unwrap_err();
        assert!(!jobs.has_run(1));
        let working = |_| async { Ok(5) }.boxed();
        let first = jobs.follow(1, &"request", working).await.unwrap();
        assert!(jobs.has_run(1));
        let again = jobs.follow(1, &"request", never).await.unwrap();
        assert_eq!([first, again], [JobState::Done(5), JobState::Done(5)]);
    }
}
