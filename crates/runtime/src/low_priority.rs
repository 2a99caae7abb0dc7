//! Thread pool for work that has less right to the processor than the rest of the process.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Semaphore, oneshot};

/// Nice value of the threads. It gives a thread about 3% of a processor that a normal thread also needs.
const NICE: i32 = 15;

/// Time without a job after which a thread ends.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of jobs per thread that are queued or running; further callers wait.
const JOBS_PER_THREAD: usize = 8;

/// Maximum number of bytes that `run_sized` processes on the caller's thread. For so few bytes, waking
/// another thread costs more than the work.
const DIRECT_LEN_MAX: u64 = 32 * 1024;

type Job = Box<dyn FnOnce() + Send>;

/// Threads of low priority, which run jobs in the order of their arrival. Clones share the threads.
///
/// Threads start when there is work and end when there is none, so an unused pool costs nothing.
///
/// A thread of low priority may wait for the processor for a long time. So a job must not hold, and its
/// caller must not keep, anything that urgent work needs.
#[derive(Clone)]
pub struct LowPriorityPool {
    shared: Arc<SharedPool>,
    permits: Arc<Semaphore>,
}

struct SharedPool {
    name: &'static str,
    threads_max: usize,
    queue: Mutex<JobQueue>,
    job_added: Condvar,
}

#[derive(Default)]
struct JobQueue {
    jobs: VecDeque<Job>,
    threads: usize,
    idle_threads: usize,
}

impl LowPriorityPool {
    /// Creates a pool of at most `threads` threads with this name; 0 means one per CPU.
    pub fn new(name: &'static str, threads: usize) -> Self {
        let threads_max = match threads {
            0 => std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
            threads => threads,
        };
        Self {
            shared: Arc::new(SharedPool {
                name,
                threads_max,
                queue: Mutex::default(),
                job_added: Condvar::new(),
            }),
            permits: Arc::new(Semaphore::new(threads_max * JOBS_PER_THREAD)),
        }
    }

    /// Returns the maximum number of threads.
    pub fn threads(&self) -> usize {
        self.shared.threads_max
    }

    /// Runs `job` on the pool and returns its result. If the caller is cancelled before the job starts, the
    /// job is dropped. A job should take about a millisecond at most, or call `give_way`.
    ///
    /// Panics: when the job panics, or when the pool has no thread and the system cannot start one.
    pub async fn run<T, F>(&self, job: F) -> T
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let permit = Arc::clone(&self.permits).acquire_owned().await;
        let permit = permit.expect("the semaphore is never closed");
        let (reply, result) = oneshot::channel();
        self.shared.add(Box::new(move || {
            let _permit = permit;
            if !reply.is_closed() {
                // The caller may have been cancelled meanwhile; then the result is dropped.
                let _ = reply.send(catch_unwind(AssertUnwindSafe(job)));
            }
        }));
        match result.await.expect("a job with a caller always sends") {
            Ok(value) => value,
            Err(panic) => resume_unwind(panic),
        }
    }

    /// Like `run`, for a job that processes `len` bytes and does not block. Runs a very short job at once, on
    /// the caller's thread.
    pub async fn run_sized<T, F>(&self, len: u64, job: F) -> T
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        if len <= DIRECT_LEN_MAX {
            tokio::task::consume_budget().await;
            return job();
        }
        self.run(job).await
    }

    /// Lets a waiting thread have the processor. Jobs call this between steps of about 100 µs.
    ///
    /// A nice value alone is not enough: Linux lets a running thread finish its time slice of some
    /// milliseconds, which is longer than a whole small request.
    pub fn give_way() {
        std::thread::yield_now();
    }
}

impl std::fmt::Debug for LowPriorityPool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LowPriorityPool")
            .field("name", &self.shared.name)
            .finish_non_exhaustive()
    }
}

impl SharedPool {
    /// Queues a job, and starts a thread if the idle ones are too few.
    fn add(self: &Arc<Self>, job: Job) {
        let mut queue = self.lock();
        queue.jobs.push_back(job);
        if queue.jobs.len() > queue.idle_threads && queue.threads < self.threads_max {
            let pool = Arc::clone(self);
            let thread = std::thread::Builder::new().name(self.name.to_owned());
            match thread.spawn(move || pool.work()) {
                Ok(_) => queue.threads += 1,
                Err(error) => assert!(queue.threads > 0, "start a thread: {error}"),
            }
        }
        drop(queue);
        self.job_added.notify_one();
    }

    fn work(&self) {
        // On Linux, each thread has a nice value of its own. Elsewhere the call would slow the whole process.
        if cfg!(target_os = "linux")
            && let Err(error) = rustix::process::nice(NICE)
        {
            tracing::debug!(%error, "failed to lower the priority of a thread");
        }
        while let Some(job) = self.next_job() {
            job();
            LowPriorityPool::give_way();
        }
    }

    /// Waits for a job. Returns `None` if the thread must end.
    fn next_job(&self) -> Option<Job> {
        let mut queue = self.lock();
        queue.idle_threads += 1;
        let is_empty = |queue: &mut JobQueue| queue.jobs.is_empty();
        let waited = self
            .job_added
            .wait_timeout_while(queue, IDLE_TIMEOUT, is_empty);
        let (mut queue, _) = waited.unwrap_or_else(PoisonError::into_inner);
        queue.idle_threads -= 1;
        let job = queue.jobs.pop_front();
        if job.is_none() {
            queue.threads -= 1;
        }
        job
    }

    fn lock(&self) -> MutexGuard<'_, JobQueue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    fn own_nice() -> i32 {
        rustix::process::getpriority_process(None).unwrap()
    }

    #[tokio::test]
    async fn threads_start_on_demand_and_only_they_have_low_priority() {
        let (pool, before) = (LowPriorityPool::new("test", 2), own_nice());
        assert_eq!(pool.shared.lock().threads, 0);
        let barrier = Arc::new(Barrier::new(2));
        let meet = || {
            let barrier = Arc::clone(&barrier);
            pool.run(move || (barrier.wait(), own_nice()).1)
        };
        let low = (before + NICE).min(19);
        assert_eq!(tokio::join!(meet(), meet()), (low, low));
        assert_eq!(own_nice(), before);
    }

    #[tokio::test]
    async fn job_of_a_cancelled_caller_does_not_start() {
        let pool = LowPriorityPool::new("test", 1);
        let (release, released) = std::sync::mpsc::channel();
        let has_run = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&has_run);
        let cancelling = async {
            let job = pool.run(move || flag.store(true, Ordering::Relaxed));
            assert!(tokio::time::timeout(Duration::ZERO, job).await.is_err());
            release.send(()).unwrap();
        };
        tokio::join!(biased; pool.run(move || released.recv().unwrap()), cancelling);
        pool.run(|| ()).await;
        assert!(!has_run.load(Ordering::Relaxed));
    }
}
