//! Named background tasks that can be stopped and joined.

use std::any::Any;
use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::Instrument;

use crate::jobs::Registry;
use crate::{Metrics, SharedClock, SystemClock};

/// Set of tasks that are stopped together. Clones share the set.
#[derive(Clone, Debug)]
pub struct Tasks {
    runtime: Handle,
    tracker: TaskTracker,
    stop: CancellationToken,
    /// First panic of an essential task, shared with all parents and children of this set.
    failure: Arc<watch::Sender<Option<TaskFailure>>>,
    /// Periodic jobs of the tasks, shared like `failure`.
    jobs: Arc<Registry>,
}

/// An essential task panicked, so the process must end.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the background task {name:?} panicked: {reason}")]
pub struct TaskFailure {
    /// Name that the task was started with.
    pub name: &'static str,
    /// Panic message on one line.
    pub reason: String,
}

impl Tasks {
    /// Creates a set whose tasks run on the current tokio runtime.
    ///
    /// Panics: outside of a tokio runtime.
    pub fn new() -> Self {
        Self::on(Handle::current())
    }

    /// Like `new`, but for the first set of a process, whose periodic jobs use its clock and its metrics.
    pub fn for_process(clock: SharedClock, metrics: Metrics) -> Self {
        Self {
            jobs: Registry::new(clock, Some(metrics)),
            ..Self::new()
        }
    }

    /// Creates a set whose tasks run on `runtime`.
    pub fn on(runtime: Handle) -> Self {
        Self {
            runtime,
            tracker: TaskTracker::new(),
            stop: CancellationToken::new(),
            failure: Arc::new(watch::Sender::new(None)),
            jobs: Registry::new(SystemClock::shared(), None),
        }
    }

    /// Creates a child set, which stops together with this set but can also be stopped alone. A panic in
    /// either set is reported by `failed` on both. Calling `stop_and_join` on this set does not wait for the
    /// child's tasks.
    #[must_use]
    pub fn child(&self) -> Self {
        Self {
            runtime: self.runtime.clone(),
            tracker: TaskTracker::new(),
            stop: self.stop.child_token(),
            failure: Arc::clone(&self.failure),
            jobs: Arc::clone(&self.jobs),
        }
    }

    /// Starts a task that is cancelled at its next `.await` when the set is stopped.
    ///
    /// A panic ends only this task, so use this method for the work of one request or connection.
    pub fn spawn<F>(&self, name: &'static str, task: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let stop = self.stop.clone();
        self.spawn_until_done(name, async move {
            tokio::select! {
                () = stop.cancelled() => {}
                () = task => {}
            }
        });
    }

    /// Like `spawn`, but for a task that the process cannot run without, such as a loop that never
    /// ends. If the task panics, `failed` returns.
    pub fn spawn_essential<F>(&self, name: &'static str, task: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.spawn(name, self.essential(name, task));
    }

    /// Like `spawn_until_done`, but for a task that the process cannot run without. If the task panics,
    /// `failed` returns.
    pub fn spawn_essential_until_done<F>(&self, name: &'static str, task: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.spawn_until_done(name, self.essential(name, task));
    }

    /// Waits until an essential task panics, in this set or in any set related to it by `child`. Cancel safe.
    pub async fn failed(&self) -> TaskFailure {
        let mut receiver = self.failure.subscribe();
        let failure = receiver.wait_for(Option::is_some).await;
        let failure = failure.expect("self holds the sender").clone();
        failure.expect("`wait_for` returns once a failure is set")
    }

    /// Starts a task that is not cancelled when the set is stopped: it must watch `stopped` and end soon.
    pub fn spawn_until_done<F>(&self, name: &'static str, task: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let span = tracing::info_span!("task", name);
        let task = self.with_jobs(task).instrument(span);
        self.tracker.spawn_on(task, &self.runtime);
    }

    /// Wraps a future that is not a task of this set, so that it shares the set's list of [`jobs`](crate::jobs).
    pub fn with_jobs<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        Arc::clone(&self.jobs).scope(future)
    }

    /// Waits until the set is stopped. Cancel safe.
    pub async fn stopped(&self) {
        self.stop.cancelled().await;
    }

    /// Returns whether the set was stopped.
    pub fn is_stopping(&self) -> bool {
        self.stop.is_cancelled()
    }

    /// Stops the set and its children. Does not wait for the end of their tasks.
    pub fn stop(&self) {
        self.stop.cancel();
    }

    /// Stops the set and its children, and waits at most `limit` for the end of this set's tasks. Returns
    /// whether they have ended.
    pub async fn stop_and_join(&self, limit: Duration) -> bool {
        self.stop.cancel();
        self.tracker.close();
        tokio::time::timeout(limit, self.tracker.wait())
            .await
            .is_ok()
    }

    /// Number of running tasks.
    pub fn len(&self) -> usize {
        self.tracker.len()
    }

    /// Returns whether no task is running.
    pub fn is_empty(&self) -> bool {
        self.tracker.is_empty()
    }

    /// Wraps a task so that its panic is reported by `failed`.
    fn essential<F>(&self, name: &'static str, task: F) -> impl Future<Output = ()> + Send + use<F>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let failure = Arc::clone(&self.failure);
        async move {
            let Err(reason) = catch_panic(task).await else {
                return;
            };
            failure.send_if_modified(|first| {
                let is_first = first.is_none();
                // Later failures are mostly consequences of the first.
                first.get_or_insert(TaskFailure { name, reason });
                is_first
            });
        }
    }
}

impl Default for Tasks {
    fn default() -> Self {
        Self::new()
    }
}

/// Runs a task to its end; returns the panic message as an error if the task panics.
async fn catch_panic(task: impl Future<Output = ()>) -> Result<(), String> {
    let mut task = pin!(task);
    poll_fn(|cx| {
        // `AssertUnwindSafe` is justified because the task is never polled again after a panic. As with any
        // panic, other code that shares state with the task may see a partial change.
        match catch_unwind(AssertUnwindSafe(|| task.as_mut().poll(cx))) {
            Ok(polled) => polled.map(Ok),
            Err(panic) => Poll::Ready(Err(message(panic.as_ref()))),
        }
    })
    .await
}

fn message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().copied();
    let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    text.unwrap_or("no message")
        .lines()
        .collect::<Vec<_>>()
        .join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn stop_and_join_ends_all_tasks() {
        let tasks = Tasks::new();
        for _ in 0..10 {
            tasks.spawn("sleeper", std::future::pending());
        }
        assert_eq!(tasks.len(), 10);
        assert!(tasks.stop_and_join(Duration::from_secs(5)).await);
        assert!(tasks.is_empty());
    }

    #[tokio::test]
    async fn child_stops_with_its_parent() {
        let tasks = Tasks::new();
        let child = tasks.child();
        child.spawn("sleeper", std::future::pending());
        tasks.stop();
        assert!(child.stop_and_join(Duration::from_secs(5)).await);
    }

    #[tokio::test]
    async fn only_panics_of_essential_tasks_fail_the_whole_set() {
        let tasks = Tasks::new();
        let child = tasks.child();
        let sibling = tasks.child();
        child.spawn("request", async { panic!("on purpose") });
        child.spawn_until_done("connection", async { panic!("on purpose") });
        child.spawn_essential("short", async {});
        let limit = Duration::from_secs(5);
        let tracked = child.tracker.clone();
        tracked.close();
        assert!(tokio::time::timeout(limit, tracked.wait()).await.is_ok());
        assert!(
            tokio::time::timeout(Duration::ZERO, tasks.failed())
                .await
                .is_err()
        );

        child.spawn_essential("loop", async {
            tokio::task::yield_now().await;
            panic!("on {}\nof two lines", "purpose");
        });
        let failure = tokio::time::timeout(limit, sibling.failed()).await.unwrap();
        assert_eq!(
            failure.to_string(),
            "the background task \"loop\" panicked: on purpose of two lines"
        );
        // The first failure is kept.
        child.spawn_essential("other", async { panic!("later") });
        assert!(tokio::time::timeout(limit, tracked.wait()).await.is_ok());
        assert_eq!(tasks.failed().await, failure);
    }
}
