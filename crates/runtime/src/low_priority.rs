//! Thread pool for work that has less right to the processor than the rest of the process.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Condvar, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Semaphore, oneshot};
use tokio::time::Instant;

use crate::{Mutex, timer_now};

/// Nice value of `Priority::Nice`. It gives a thread about 3% of a processor that a normal thread also needs.
const NICE: i32 = 15;

/// Time after which an unfinished job counts as starved.
const STARVATION_TIMEOUT: Duration = Duration::from_millis(500);

/// Time for which jobs run at `Priority::Nice` after one has starved.
const STARVATION_MEMORY: Duration = Duration::from_mins(1);

/// Time without a job after which a thread ends.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of jobs per thread that are queued or running; further callers wait.
const JOBS_PER_THREAD: usize = 8;

/// Maximum number of bytes that `run_sized` processes on the caller's thread. For so few bytes, waking
/// another thread costs more than the work.
const DIRECT_LEN_MAX: u64 = 32 * 1024;

type Job = Box<dyn FnOnce() + Send>;

/// Priority of a thread. Without privileges it cannot be raised again, so each has threads of its own.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Priority {
    /// Linux's `SCHED_IDLE`. A thread that wakes up interrupts such a thread at once. But on a busy machine it
    /// gets next to no time.
    Idle,
    /// The nice value `NICE`.
    Nice,
}

/// Threads of low priority, which run jobs in the order of their arrival. Clones share the threads.
///
/// Jobs use only time in which a processor is idle, unless the machine is so busy that they would starve.
///
/// Threads start when there is work and end when there is none, so an unused pool costs nothing.
///
/// A thread of low priority may wait for the processor for a long time. So a job must not hold, and its
/// caller must not keep, anything that urgent work needs.
#[derive(Clone)]
pub struct LowPriorityPool {
    idle: Arc<Threads>,
    nice: Arc<Threads>,
    starved_at: Arc<Mutex<Option<Instant>>>,
    permits: Arc<Semaphore>,
}

/// Threads of one priority, and their queue.
struct Threads {
    name: &'static str,
    priority: Priority,
    count_max: usize,
    queue: Mutex<JobQueue>,
    job_added: Condvar,
}

#[derive(Default)]
struct JobQueue {
    jobs: VecDeque<Job>,
    threads: usize,
    waiting_threads: usize,
}

impl LowPriorityPool {
    /// Creates a pool of at most `threads` threads per priority, with this name; 0 means one per CPU.
    pub fn new(name: &'static str, threads: usize) -> Self {
        let count_max = match threads {
            0 => crate::process::cores(),
            threads => threads,
        };
        let threads = |priority| {
            Arc::new(Threads {
                name,
                priority,
                count_max,
                queue: Mutex::default(),
                job_added: Condvar::new(),
            })
        };
        Self {
            idle: threads(Priority::Idle),
            nice: threads(Priority::Nice),
            starved_at: Arc::default(),
            permits: Arc::new(Semaphore::new(count_max * JOBS_PER_THREAD)),
        }
    }

    /// Returns the maximum number of threads.
    pub fn threads(&self) -> usize {
        self.idle.count_max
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
        let (reply, mut result) = oneshot::channel();
        self.threads_in_use().add(Box::new(move || {
            let _permit = permit;
            if !reply.is_closed() {
                // The caller may have been cancelled meanwhile; then the result is dropped.
                let _ = reply.send(catch_unwind(AssertUnwindSafe(job)));
            }
        }));
        let in_time = tokio::time::timeout(STARVATION_TIMEOUT, &mut result).await;
        let result = if let Ok(result) = in_time {
            result
        } else {
            self.record_starvation();
            result.await
        };
        match result.expect("a job with a caller always sends") {
            Ok(value) => value,
            Err(panic) => resume_unwind(panic),
        }
    }

    fn threads_in_use(&self) -> &Arc<Threads> {
        match *self.starved_at.lock() {
            Some(starved_at) if timer_now() < starved_at + STARVATION_MEMORY => &self.nice,
            Some(_) | None => &self.idle,
        }
    }

    /// Gives the queued jobs, and those of the near future, a priority at which they make progress.
    fn record_starvation(&self) {
        *self.starved_at.lock() = Some(timer_now());
        let queued = std::mem::take(&mut self.idle.lock().jobs);
        for job in queued {
            self.nice.add(job);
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
    /// A low priority alone is not enough. Now and then, Linux picks even an idle thread ahead of a waiting one,
    /// and lets it run for some milliseconds, which is longer than a whole small request.
    pub fn give_way() {
        std::thread::yield_now();
    }
}

impl std::fmt::Debug for LowPriorityPool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LowPriorityPool")
            .field("name", &self.idle.name)
            .finish_non_exhaustive()
    }
}

impl Threads {
    /// Queues a job, and starts a thread if the waiting ones are too few.
    fn add(self: &Arc<Self>, job: Job) {
        let mut queue = self.lock();
        queue.jobs.push_back(job);
        if queue.jobs.len() > queue.waiting_threads && queue.threads < self.count_max {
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
        self.priority.apply();
        while let Some(job) = self.next_job() {
            job();
            LowPriorityPool::give_way();
        }
    }

    /// Waits for a job. Returns `None` if the thread must end.
    fn next_job(&self) -> Option<Job> {
        let mut queue = self.lock();
        queue.waiting_threads += 1;
        let is_empty = |queue: &mut JobQueue| queue.jobs.is_empty();
        let waited = self
            .job_added
            .wait_timeout_while(queue, IDLE_TIMEOUT, is_empty);
        let (mut queue, _) = waited.unwrap_or_else(PoisonError::into_inner);
        queue.waiting_threads -= 1;
        let job = queue.jobs.pop_front();
        if job.is_none() {
            queue.threads -= 1;
        }
        job
    }

    fn lock(&self) -> MutexGuard<'_, JobQueue> {
        self.queue.lock()
    }
}

impl Priority {
    /// Lowers the priority of the calling thread. Where `SCHED_IDLE` is forbidden, the nice value is used.
    #[cfg(target_os = "linux")]
    fn apply(self) {
        use thread_priority::{NormalThreadSchedulePolicy, ThreadPriority, ThreadSchedulePolicy};

        let idle = ThreadSchedulePolicy::Normal(NormalThreadSchedulePolicy::Idle);
        let thread = thread_priority::thread_native_id();
        let is_idle = self == Self::Idle
            && thread_priority::set_thread_priority_and_policy(thread, ThreadPriority::Min, idle)
                .is_ok();
        if !is_idle && let Err(error) = rustix::process::nice(NICE) {
            tracing::debug!(%error, "failed to lower the priority of a thread");
        }
    }

    /// Does nothing: only on Linux does each thread have a nice value of its own.
    #[cfg(not(target_os = "linux"))]
    fn apply(self) {}
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    fn own_nice() -> i32 {
        rustix::process::getpriority_process(None).unwrap()
    }

    /// Returns whether the kernel reports `SCHED_IDLE` for this thread. Source: `proc_pid_stat(5)`, field 41.
    fn is_idle() -> bool {
        let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
        let mut fields = stat.rsplit_once(')').unwrap().1.split_whitespace();
        fields.nth(38) == Some("5")
    }

    #[tokio::test]
    async fn threads_start_on_demand_and_only_they_have_low_priority() {
        let pool = LowPriorityPool::new("test", 2);
        let before = own_nice();
        assert_eq!(pool.idle.lock().threads + pool.nice.lock().threads, 0);
        let barrier = Arc::new(Barrier::new(2));
        let meet = || {
            let barrier = Arc::clone(&barrier);
            pool.run(move || {
                barrier.wait();
                is_idle() || own_nice() == (before + NICE).min(19)
            })
        };
        assert_eq!(tokio::join!(meet(), meet()), (true, true));
        assert_eq!((own_nice(), is_idle()), (before, false));
    }

    #[tokio::test]
    async fn starved_job_moves_to_a_thread_with_a_nice_value() {
        let pool = LowPriorityPool::new("test", 1);
        let (release, released) = std::sync::mpsc::channel();
        let (started, has_started) = std::sync::mpsc::channel();
        pool.idle.add(Box::new(move || {
            started.send(is_idle()).unwrap();
            released.recv().unwrap();
        }));
        assert!(has_started.recv().unwrap());
        let priority = pool.run(|| (own_nice(), is_idle())).await;
        assert_eq!(priority, ((own_nice() + NICE).min(19), false));
        release.send(()).unwrap();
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
