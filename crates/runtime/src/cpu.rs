//! Thread pool for work that would block the async threads: erasure coding, hashing, parsing.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

use crate::pool::ThreadPool;

/// Thread pool for computations. Clones share the threads.
#[derive(Clone)]
pub struct CpuPool {
    threads: Arc<ThreadPool>,
    thread_count: usize,
}

/// The threads of the pool could not be started.
#[derive(Debug, thiserror::Error)]
#[error("start the threads of the CPU pool")]
pub struct CpuPoolError(#[from] std::io::Error);

impl CpuPool {
    /// Starts a pool of `threads` threads (at least 1), with at most eight queued jobs per thread.
    ///
    /// # Errors
    /// The system cannot start the threads.
    pub fn new(threads: usize) -> Result<Self, CpuPoolError> {
        let threads = threads.max(1);
        Ok(Self {
            threads: Arc::new(ThreadPool::new("cpu", threads, threads * 9)?),
            thread_count: threads,
        })
    }

    /// Returns the number of jobs that run at once.
    pub const fn thread_count(&self) -> usize {
        self.thread_count
    }

    /// Whether one more job would occupy at least half of the threads. The async threads need the other cores.
    pub fn is_busy(&self) -> bool {
        2 * (self.threads.job_count() + 1) >= self.thread_count
    }

    /// Runs `job` on the pool and returns its result. Once the job is queued, it is completed even if the
    /// caller is cancelled.
    ///
    /// Panics: when the job panics.
    pub async fn run<T, F>(&self, job: F) -> T
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let result = self
            .threads
            .run(|| catch_unwind(AssertUnwindSafe(job)))
            .await;
        result
            .expect("the pool is never closed")
            .unwrap_or_else(|panic| resume_unwind(panic))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn run_returns_the_result_of_the_job() {
        let pool = CpuPool::new(2).unwrap();
        let jobs = (0_u64..100).map(|n| {
            let pool = pool.clone();
            async move { pool.run(move || n * n).await }
        });
        let mut sum = 0;
        for job in jobs {
            sum += job.await;
        }
        assert_eq!(sum, 328_350);
    }
}
