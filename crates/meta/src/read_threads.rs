//! Threads for the queries that requests wait for.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cairn_runtime::{threads, timer_now};
use tokio::sync::Semaphore;

/// Mean time in microseconds for which a point read may block an async thread. Cached rows take a fraction of it,
/// and one read from a fast disk about as long.
const POINT_READ_US: u64 = 100;

/// Excess time in microseconds from which point reads leave the async threads. A single preemption stays below it.
const EXCESS_LIMIT_US: u64 = 5_000;

/// Maximum excess time in microseconds. About a thousand fast reads make up for it.
const EXCESS_MAX_US: u64 = 100_000;

/// Separate shares of the runtime's blocking threads for listings and for look-ups, so that neither waits for the
/// other. The threads exist only while they are in use.
pub(crate) struct ReadThreads {
    listings: Arc<Semaphore>,
    look_ups: Arc<Semaphore>,
    /// One permit for each async thread that a point read may block. If the disk hangs, one thread remains.
    async_threads: Semaphore,
    excess: Arc<ExcessTime>,
}

/// Time in microseconds by which the recent point reads have exceeded `POINT_READ_US` each.
#[derive(Default)]
struct ExcessTime(AtomicU64);

impl ReadThreads {
    pub(crate) fn new(cores: usize) -> Self {
        let (listings, look_ups) = thread_counts(cores);
        Self {
            listings: Arc::new(Semaphore::new(listings)),
            look_ups: Arc::new(Semaphore::new(look_ups)),
            async_threads: Semaphore::new(cores.saturating_sub(1).max(1)),
            excess: Arc::default(),
        }
    }

    /// Runs a listing.
    pub(crate) async fn list<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        run(&self.listings, read).await
    }

    /// Whether a listing would start at once.
    pub(crate) fn can_list(&self) -> bool {
        self.listings.available_permits() > 0
    }

    /// Runs a read of many rows that is not a listing.
    pub(crate) async fn look_up<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        run(&self.look_ups, read).await
    }

    /// Runs a read of a few rows. While such reads are fast, it runs on the caller's thread, because changing threads
    /// would cost more than the read. While they wait for the disk, it runs as a look-up, so that they overlap.
    pub(crate) async fn read_point<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        if !self.excess.is_high()
            && let Ok(_thread) = self.async_threads.try_acquire()
        {
            return self.excess.measure(read);
        }
        let excess = Arc::clone(&self.excess);
        self.look_up(move || excess.measure(read)).await
    }
}

impl ExcessTime {
    fn is_high(&self) -> bool {
        self.0.load(Ordering::Relaxed) > EXCESS_LIMIT_US
    }

    fn measure<T>(&self, read: impl FnOnce() -> T) -> T {
        let started = timer_now();
        let result = read();
        self.record(timer_now() - started);
        result
    }

    fn record(&self, duration: Duration) {
        let duration_us = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        // Fast reads write nothing, so the cores do not compete for the value.
        let _ = self
            .0
            .try_update(Ordering::Relaxed, Ordering::Relaxed, |old| {
                let new = old
                    .saturating_add(duration_us)
                    .saturating_sub(POINT_READ_US);
                (new != old).then_some(new.min(EXCESS_MAX_US))
            });
    }
}

/// Returns the numbers of threads for listings, which mostly compute, and for look-ups, which mostly wait for the
/// disk. Together they take at most half of the 512 blocking threads of a runtime.
fn thread_counts(cores: usize) -> (usize, usize) {
    ((cores + 2).min(128), (cores * 4).min(128))
}

/// Runs `read` on a blocking thread once `share` has room. A read that has begun is completed in any case.
async fn run<T: Send + 'static>(
    share: &Arc<Semaphore>,
    read: impl FnOnce() -> T + Send + 'static,
) -> T {
    let permit = Arc::clone(share).acquire_owned().await;
    let job = threads::spawn_blocking(move || {
        let _permit = permit;
        read()
    });
    match job.await {
        Ok(result) => result,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        // The runtime is ending, and drops the caller next.
        Err(_) => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::thread;

    use futures::future::join_all;

    use super::*;

    #[test]
    fn threads_follow_the_cores() {
        let counts = [1, 2, 64, 512].map(thread_counts);
        assert_eq!(counts, [(3, 4), (4, 8), (66, 128), (128, 128)]);
    }

    #[test]
    fn excess_is_high_only_while_reads_are_slow_on_average() {
        let excess = ExcessTime::default();
        let is_high_after = |count: u32, micros: u64| {
            (0..count).for_each(|_| excess.record(Duration::from_micros(micros)));
            excess.is_high()
        };
        assert!(!is_high_after(10_000, 20), "cached rows");
        assert!(!is_high_after(1, 4_000), "one preemption");
        assert!(!is_high_after(100, 20));
        assert!(is_high_after(30, 300), "a fast disk");
        assert!(!is_high_after(100, 20));
        assert!(is_high_after(1, 10_000), "a hard disk");
        assert!(is_high_after(1_000, 10_000));
        assert!(!is_high_after(1_200, 20));
    }

    #[tokio::test]
    async fn point_reads_overlap_on_other_threads_while_they_are_slow() {
        let threads = ReadThreads::new(1);
        let own = thread::current().id();
        assert_eq!(threads.read_point(|| thread::current().id()).await, own);
        threads.excess.record(Duration::from_secs(1));
        let barrier = Arc::new(Barrier::new(4));
        let reads = (0..4).map(|_| {
            let barrier = Arc::clone(&barrier);
            threads.read_point(move || {
                barrier.wait();
                thread::current().id()
            })
        });
        assert!(!join_all(reads).await.contains(&own));
    }
}
