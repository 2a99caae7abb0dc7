//! Steps that run in the background, so that the copy of a large object outlasts the calls that wait for it.
//!
//! A call that repeats its request joins the running step, or gets its result again. A step that no call has waited
//! for in a while is cancelled, so a client that stops leaves nothing running.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_admin_api::partial_restore::{Position, Restore, Step};
use cairn_runtime::{Mutex, SharedClock, Tasks};
use futures::future::BoxFuture;
use tokio::sync::watch;

/// Time after which a call reports that its step is still running.
const WAIT_TIMEOUT: Duration = Duration::from_secs(4);

/// Time after the last call at which a step is cancelled, and its result is forgotten.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum number of restores that run at the same time.
const JOBS_MAX: usize = 8;

type StepResult = Result<Step, ChangeError>;

/// Latest step of each restore, by `Cursor::run`.
pub(super) struct Jobs {
    tasks: Tasks,
    clock: SharedClock,
    by_run: Mutex<HashMap<u32, Arc<Job>>>,
}

struct Job {
    restore: Restore,
    position: Position,
    /// Its sender is gone after a cancellation or a panic.
    result: watch::Receiver<Option<StepResult>>,
    pending_bytes: Arc<AtomicU64>,
    /// Monotonic time at which the step is cancelled.
    deadline: Arc<Mutex<Duration>>,
}

impl Jobs {
    pub(super) fn new(tasks: Tasks, clock: SharedClock) -> Self {
        Self {
            tasks,
            clock,
            by_run: Mutex::default(),
        }
    }

    /// Waits for the step that begins at `position`, and starts it with `work` unless it exists. `work` gets a counter
    /// for the bytes that it has copied. Cancel safe.
    pub(super) async fn follow(
        &self,
        restore: &Restore,
        position: &Position,
        work: impl FnOnce(Arc<AtomicU64>) -> BoxFuture<'static, StepResult>,
    ) -> StepResult {
        let job = self.join(restore, position, work)?;
        let mut receiver = job.result.clone();
        let ending = async { receiver.wait_for(Option::is_some).await.ok()?.clone() };
        let Ok(result) = tokio::time::timeout(WAIT_TIMEOUT, ending).await else {
            return Ok(Step {
                position: position.clone(),
                changes: Vec::new(),
                pending_bytes: job.pending_bytes.load(Ordering::Relaxed),
                is_done: false,
            });
        };
        if !matches!(&result, Some(Ok(step)) if !step.is_done) {
            self.by_run.lock().remove(&position.cursor.run);
        }
        let interrupted = || ChangeError::Incomplete("the restore was interrupted".to_owned());
        result.ok_or_else(interrupted)?
    }

    fn join(
        &self,
        restore: &Restore,
        position: &Position,
        work: impl FnOnce(Arc<AtomicU64>) -> BoxFuture<'static, StepResult>,
    ) -> Result<Arc<Job>, ChangeError> {
        let now = self.clock.monotonic();
        let run = position.cursor.run;
        let mut jobs = self.by_run.lock();
        jobs.retain(|_, job| now < *job.deadline.lock());
        let is_same = |job: &&Arc<Job>| job.restore == *restore && job.position == *position;
        if let Some(job) = jobs.get(&run).filter(is_same) {
            *job.deadline.lock() = now + IDLE_TIMEOUT;
            return Ok(Arc::clone(job));
        }
        jobs.remove(&run);
        if jobs.len() >= JOBS_MAX {
            jobs.retain(|_, job| job.result.borrow().is_none());
        }
        if jobs.len() >= JOBS_MAX {
            let reason = format!("{JOBS_MAX} other restores are running");
            return Err(ChangeError::Unavailable(reason));
        }
        let (sender, result) = watch::channel(None);
        let job = Arc::new(Job {
            restore: restore.clone(),
            position: position.clone(),
            result,
            pending_bytes: Arc::default(),
            deadline: Arc::new(Mutex::new(now + IDLE_TIMEOUT)),
        });
        let working = work(Arc::clone(&job.pending_bytes));
        let idling = expire(Arc::clone(&self.clock), Arc::clone(&job.deadline));
        self.tasks.spawn("restore a part of a backup", async move {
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

    fn never(_: Arc<AtomicU64>) -> BoxFuture<'static, StepResult> {
        panic!("the step was started twice");
    }

    #[tokio::test(start_paused = true)]
    async fn long_step_reports_progress_and_ends_only_when_no_call_waits() {
        let clock = ManualClock::new(Timestamp::from_millis(1));
        let jobs = Jobs::new(Tasks::new(), clock.clone());
        let restore = Restore::default();
        let position = Position::default();
        let (alive, mut cancelled) = oneshot::channel::<()>();
        let endless = |pending: Arc<AtomicU64>| {
            pending.store(7, Ordering::Relaxed);
            let holding = async move {
                let _alive = alive;
                std::future::pending().await
            };
            holding.boxed()
        };

        let first = jobs.follow(&restore, &position, endless).await.unwrap();
        assert!(first.position == position && first.pending_bytes == 7 && !first.is_done);
        for _ in 0..20 {
            clock.advance(WAIT_TIMEOUT);
            jobs.follow(&restore, &position, never).await.unwrap();
        }
        assert_eq!(
            cancelled.try_recv(),
            Err(oneshot::error::TryRecvError::Empty)
        );

        clock.advance(IDLE_TIMEOUT);
        cancelled.await.unwrap_err();
    }

    #[tokio::test(start_paused = true)]
    async fn result_is_repeated_but_a_failed_step_runs_again() {
        let jobs = Jobs::new(Tasks::new(), ManualClock::new(Timestamp::from_millis(1)));
        let restore = Restore::default();
        let position = Position::default();
        let mut next = position.clone();
        next.totals.created = 1;
        let step = Step {
            position: next.clone(),
            changes: Vec::new(),
            pending_bytes: 0,
            is_done: false,
        };

        let failing = |_| async { Err(ChangeError::refused("no")) }.boxed();
        jobs.follow(&restore, &position, failing).await.unwrap_err();
        let working = |_| async { Ok(step) }.boxed();
        let first = jobs.follow(&restore, &position, working).await.unwrap();
        let again = jobs.follow(&restore, &position, never).await.unwrap();
        assert!(first.position == next && again.position == next);
    }
}
