//! Thread pool for blocking calls to one disk. Each disk has its own pool, so a slow disk does not delay the
//! others.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;

use tokio::sync::{Semaphore, oneshot};

/// Maximum number of jobs that are queued or running; further callers wait.
const JOBS_MAX: usize = 256;

type Job = Box<dyn FnOnce() + Send>;

/// Threads of one disk with their job queue.
#[derive(Debug)]
pub struct DiskThreads {
    /// Queue of jobs. The channel is unbounded, but `permits` limits it: each job holds a permit until it is
    /// finished. Sending `None` stops one thread.
    jobs: Sender<Option<Job>>,
    permits: Arc<Semaphore>,
    finished: Arc<AtomicU64>,
    threads: Mutex<Vec<JoinHandle<()>>>,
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
        let (jobs, receiver) = channel();
        let receiver = Arc::new(Mutex::new(receiver));
        let threads = (0..threads)
            .map(|_| {
                let receiver = Arc::clone(&receiver);
                std::thread::Builder::new()
                    .name(name.to_owned())
                    .spawn(move || work(&receiver))
            })
            .collect::<Result<_, _>>()?;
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
        self.jobs.send(Some(job)).map_err(|_| ThreadsClosed)?;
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
        let threads =
            std::mem::take(&mut *self.threads.lock().unwrap_or_else(PoisonError::into_inner));
        for _ in &threads {
            // Sending fails only if all threads have already ended.
            let _ = self.jobs.send(None);
        }
        for thread in threads {
            // Joining cannot fail, because the threads catch the panics of jobs.
            let _ = thread.join();
        }
    }
}

impl Drop for DiskThreads {
    fn drop(&mut self) {
        let threads = self
            .threads
            .get_mut()
            .unwrap_or_else(PoisonError::into_inner);
        for _ in threads {
            let _ = self.jobs.send(None);
        }
    }
}

fn work(receiver: &Mutex<Receiver<Option<Job>>>) {
    loop {
        let job = receiver
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .recv();
        match job {
            Ok(Some(job)) => {
                // After a panic the caller finds its reply channel closed.
                let _ = catch_unwind(AssertUnwindSafe(job));
            }
            Ok(None) | Err(_) => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
