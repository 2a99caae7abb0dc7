//! Pool of threads with a bounded queue.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, MutexGuard};
use std::task::{Poll, Waker};

use tokio::sync::{Semaphore, oneshot};

use crate::Mutex;
use crate::threads::{self, JoinHandle};

type Job = Box<dyn FnOnce() + Send>;

/// Threads with their job queue.
#[derive(Debug)]
pub struct ThreadPool {
    name: String,
    /// Queue of jobs, limited by `permits`: each job holds a permit until it is finished.
    jobs: Arc<JobQueue>,
    permits: Arc<Semaphore>,
    jobs_max: usize,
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
    /// Waiting threads with their numbers. The last one is woken first, because its memory is most likely
    /// still in the CPU's cache.
    idle: Vec<(usize, Waker)>,
    /// Thread that was woken, and has yet to look at `jobs`.
    waking: Option<usize>,
    is_closed: bool,
}

/// The threads were closed, or the job panicked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the threads were closed, or the operation panicked")]
pub struct ThreadsClosed;

impl ThreadPool {
    /// Starts `threads` threads. While `jobs_max` jobs are queued or running, further callers wait.
    ///
    /// # Errors
    /// The system cannot start more threads.
    pub fn new(name: &str, threads: usize, jobs_max: usize) -> std::io::Result<Self> {
        let pool = Self {
            name: name.to_owned(),
            jobs: Arc::default(),
            permits: Arc::new(Semaphore::new(jobs_max)),
            jobs_max,
            threads: Mutex::default(),
        };
        pool.grow_to(threads)?;
        Ok(pool)
    }

    /// Starts threads until there are at least `count`. Has no effect on a closed pool.
    ///
    /// # Errors
    /// The system cannot start more threads. The pool keeps those that have started.
    pub fn grow_to(&self, count: usize) -> std::io::Result<()> {
        let mut threads = self.threads.lock();
        if self.permits.is_closed() {
            return Ok(());
        }
        for number in threads.len()..count {
            let jobs = Arc::clone(&self.jobs);
            threads.push(threads::spawn(&self.name, move || jobs.work(number))?);
        }
        Ok(())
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
        let job: Job = Box::new(move || {
            let result = job();
            // The caller may have been cancelled; then the result is dropped.
            let _ = reply.send(result);
            drop(permit);
        });
        self.jobs.push(job)?;
        answer.await.map_err(|_| ThreadsClosed)
    }

    /// Returns the number of jobs that are queued or running.
    pub fn job_count(&self) -> usize {
        self.jobs_max - self.permits.available_permits()
    }

    /// Returns the number of threads.
    pub fn thread_count(&self) -> usize {
        self.threads.lock().len()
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

impl Drop for ThreadPool {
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
            && let Some((number, waker)) = state.idle.pop()
        {
            state.waking = Some(number);
            drop(state);
            waker.wake();
        }
    }

    /// Makes the threads end once the queue is empty.
    fn close(&self) {
        let mut state = self.lock();
        state.is_closed = true;
        for (_, waker) in &state.idle {
            waker.wake_by_ref();
        }
    }

    fn work(&self, number: usize) {
        while let Some(job) = threads::wait(poll_fn(|cx| self.poll_job(number, cx.waker()))) {
            // After a panic the caller finds its reply channel closed.
            let _ = catch_unwind(AssertUnwindSafe(job));
        }
    }

    fn poll_job(&self, own: usize, waker: &Waker) -> Poll<Option<Job>> {
        let mut state = self.lock();
        if state.waking.take_if(|number| *number == own).is_none() {
            // A thread may wake without a cause.
            state.idle.retain(|(number, _)| *number != own);
        }
        if state.jobs.is_empty() && !state.is_closed {
            state.idle.push((own, waker.clone()));
            return Poll::Pending;
        }
        let job = state.jobs.pop_front();
        Self::wake_if_needed(state);
        Poll::Ready(job)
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
        let pool = ThreadPool::new("test", 2, 8).unwrap();
        pool.grow_to(4).unwrap();
        pool.grow_to(3).unwrap();
        assert_eq!(pool.thread_count(), 4);
        let barrier = Arc::new(std::sync::Barrier::new(4));
        for _ in 0..100 {
            let jobs = (0..4).map(|_| {
                let barrier = Arc::clone(&barrier);
                pool.run(move || barrier.wait().is_leader())
            });
            futures::future::try_join_all(jobs).await.unwrap();
        }
        pool.close();
        pool.grow_to(4).unwrap();
        assert_eq!((pool.thread_count(), pool.job_count()), (0, 0));
    }

    #[tokio::test]
    async fn panicking_job_does_not_end_its_thread() {
        let pool = ThreadPool::new("test", 1, 8).unwrap();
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
