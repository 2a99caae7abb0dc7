//! Thread pool for blocking calls to one disk. Each disk has its own pool, so a slow disk does not delay the
//! others.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, MutexGuard};
use std::thread::{JoinHandle, Thread, ThreadId};

use cairn_runtime::Mutex;
use tokio::sync::{Semaphore, oneshot};

/// Maximum number of jobs that are queued or running; further callers wait.
const JOBS_MAX: usize = 256;

type Job = Box<dyn FnOnce() + Send>;

/// Threads of one disk with their job queue.
#[derive(Debug)]
pub struct DiskThreads {
    /// Queue of jobs, limited by `permits`: each job holds a permit until it is finished.
    jobs: Arc<JobQueue>,
    permits: Arc<Semaphore>,
    finished: Arc<AtomicU64>,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

/// Queue that wakes one thread at a time, which wakes the next if jobs are left. So a burst of short jobs takes
/// few wake-ups, and jobs that block still get a thread each.
#[derive(Default)]
struct JobQueue {
    state: Mutex<QueueState>,
}

#[derive(Default)]
struct QueueState {
    jobs: VecDeque<Job>,
    /// Parked threads. The last one is woken first, because its memory is most likely still in the CPU's cache.
    idle: Vec<Thread>,
    /// Thread that was woken, and has yet to look at `jobs`.
    waking: Option<ThreadId>,
    is_closed: bool,
}

/// The threads were closed, or the job panicked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the disk was closed, or the operation panicked")]
pub struct ThreadsClosed;

impl DiskThreads {
    /// Starts `threads` threads.
    ///
    /// # Errors
    /// The system cannot start more threads.
    pub fn new(name: &str, threads: usize) -> std::io::Result<Self> {
        let jobs = Arc::new(JobQueue::default());
        let threads = (0..threads)
            .map(|_| {
                let jobs = Arc::clone(&jobs);
                std::thread::Builder::new()
                    .name(name.to_owned())
                    .spawn(move || jobs.work())
            })
            .collect::<Result<_, _>>()
            .inspect_err(|_| jobs.close())?;
        Ok(Self {
            jobs,
            permits: Arc::new(Semaphore::new(JOBS_MAX)),
            finished: Arc::default(),
            threads: Mutex::new(threads),
        })
    }

    /// Runs a job on one of the threads and returns its result. The job runs even if the caller is cancelled.
    ///
    /// # Errors
    /// The threads were closed, or the job panicked.
    pub async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ThreadsClosed> {
        let permits = Arc::clone(&self.permits);
        let permit = permits.acquire_owned().await.map_err(|_| ThreadsClosed)?;
        let (reply, answer) = oneshot::channel();
        let finished = Arc::clone(&self.finished);
        let job: Job = Box::new(move || {
            let result = job();
            finished.fetch_add(1, Ordering::Relaxed);
            // The caller may have been cancelled; then the result is dropped.
            let _ = reply.send(result);
            drop(permit);
        });
        self.jobs.push(job)?;
        answer.await.map_err(|_| ThreadsClosed)
    }

    /// Returns the number of jobs that have finished so far. If the number keeps growing, the disk is
    /// responding.
    pub fn finished_jobs(&self) -> u64 {
        self.finished.load(Ordering::Relaxed)
    }

    /// Rejects new jobs and waits for the accepted ones. Blocks.
    pub fn close(&self) {
        self.permits.close();
        let threads = std::mem::take(&mut *self.threads.lock());
        self.jobs.close();
        for thread in threads {
            // Joining cannot fail, because the threads catch the panics of jobs.
            let _ = thread.join();
        }
    }
}

impl Drop for DiskThreads {
    fn drop(&mut self) {
        self.jobs.close();
    }
}

impl JobQueue {
    fn push(&self, job: Job) -> Result<(), ThreadsClosed> {
        let mut state = self.lock();
        if state.is_closed {
            return Err(ThreadsClosed);
        }
        state.jobs.push_back(job);
        Self::wake_if_needed(state);
        Ok(())
    }

    fn wake_if_needed(mut state: MutexGuard<'_, QueueState>) {
        if !state.jobs.is_empty()
            && state.waking.is_none()
            && let Some(thread) = state.idle.pop()
        {
            state.waking = Some(thread.id());
            drop(state);
            thread.unpark();
        }
    }

    /// Makes the threads end once the queue is empty.
    fn close(&self) {
        let mut state = self.lock();
        state.is_closed = true;
        for thread in &state.idle {
            thread.unpark();
        }
    }

    fn work(&self) {
        while let Some(job) = self.pop() {
            // After a panic the caller finds its reply channel closed.
            let _ = catch_unwind(AssertUnwindSafe(job));
        }
    }

    fn pop(&self) -> Option<Job> {
        let own = std::thread::current();
        let mut state = self.lock();
        while state.jobs.is_empty() && !state.is_closed {
            state.idle.push(own.clone());
            drop(state);
            std::thread::park();
            state = self.lock();
            if state.waking.take_if(|id| *id == own.id()).is_none() {
                // `park` may return without a cause.
                state.idle.retain(|thread| thread.id() != own.id());
            }
        }
        let job = state.jobs.pop_front();
        Self::wake_if_needed(state);
        job
    }

    fn lock(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock()
    }
}

impl std::fmt::Debug for JobQueue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JobQueue").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn jobs_that_block_get_a_thread_each() {
        let pool = DiskThreads::new("test", 4).unwrap();
        let barrier = Arc::new(std::sync::Barrier::new(4));
        for _ in 0..100 {
            let jobs = (0..4).map(|_| {
                let barrier = Arc::clone(&barrier);
                pool.run(move || barrier.wait().is_leader())
            });
            futures::future::try_join_all(jobs).await.unwrap();
        }
        assert_eq!(pool.finished_jobs(), 400);
        pool.close();
    }

    #[tokio::test]
    async fn panicking_job_does_not_end_its_thread() {
        let pool = DiskThreads::new("test", 1).unwrap();
        assert_eq!(pool.run(|| 7).await, Ok(7));
        assert_eq!(
            pool.run(|| panic!("as intended")).await,
            Err::<(), _>(ThreadsClosed)
        );
        assert_eq!(pool.run(|| 8).await, Ok(8));
        pool.close();
        assert_eq!(pool.run(|| 9).await, Err(ThreadsClosed));
    }
}
