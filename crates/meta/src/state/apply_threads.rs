//! Threads that take work off the task that applies a group's log.

use std::io;
use std::sync::Arc;

use cairn_runtime::threads;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;

/// Threads that the groups of a node share. They exist only while they are used.
#[derive(Clone)]
pub(crate) struct ApplyThreads {
    runtime: Handle,
    count: usize,
    idle: Arc<Semaphore>,
}

/// Work on one of the `ApplyThreads`. It runs to its end even if this value is dropped.
pub(super) struct Job<T>(JoinHandle<T>);

impl ApplyThreads {
    /// Returns `None` if `count` is 0.
    pub(crate) fn new(runtime: Handle, count: usize) -> Option<Self> {
        (count > 0).then(|| Self {
            runtime,
            count,
            idle: Arc::new(Semaphore::new(count)),
        })
    }

    pub(super) fn count(&self) -> usize {
        self.count
    }

    /// Starts `work`, or returns it if all threads are busy. Work is never queued, so no group waits for another.
    pub(super) fn try_start<T, F>(&self, work: F) -> Result<Job<T>, F>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let Ok(thread) = Arc::clone(&self.idle).try_acquire_owned() else {
            return Err(work);
        };
        Ok(Job(threads::spawn_blocking_on(&self.runtime, move || {
            let _thread = thread;
            work()
        })))
    }
}

impl<T> Job<T> {
    /// Blocks until the work has ended.
    ///
    /// # Errors
    /// The work has panicked, or the runtime has ended before the work began.
    pub(super) fn join(self) -> io::Result<T> {
        threads::wait(self.0).map_err(io::Error::other)
    }
}
