//! Load generator with a closed or an open loop, and its results.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// One hour in microseconds: the maximum latency that is recorded.
const MAX_MICROS: u64 = 3_600_000_000;

/// Load of a measurement.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Plan {
    /// Number of concurrent operations; in an open loop, the maximum.
    pub(crate) clients: u32,
    /// Operations per second; `None` for a closed loop.
    pub(crate) rate: Option<f64>,
    /// End of the measurement.
    pub(crate) limit: Limit,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Limit {
    Time(Duration),
    Count(u64),
}

/// Result of one successful operation.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Completed {
    /// Object bytes transferred.
    pub(crate) bytes: u64,
}

/// Results of all operations.
#[derive(Clone, Debug)]
pub(crate) struct Tally {
    /// Latencies of successful operations, in microseconds.
    pub(crate) latency: Histogram<u64>,
    /// Object bytes transferred.
    pub(crate) bytes: u64,
    /// Number of failed operations, by reason.
    pub(crate) errors: BTreeMap<String, u64>,
    /// Time from the start of the first operation to the end of the last one.
    pub(crate) elapsed: Duration,
}

impl Tally {
    /// Creates an empty tally.
    pub(crate) fn new() -> Self {
        let latency = Histogram::new_with_bounds(1, MAX_MICROS, 3);
        Self {
            latency: latency.expect("one microsecond to an hour, three digits"),
            bytes: 0,
            errors: BTreeMap::new(),
            elapsed: Duration::ZERO,
        }
    }

    /// Records the result of one operation.
    pub(crate) fn record(&mut self, took: Duration, outcome: Result<Completed, String>) {
        match outcome {
            Ok(done) => {
                let micros = u64::try_from(took.as_micros()).unwrap_or(MAX_MICROS);
                self.latency.saturating_record(micros.max(1));
                self.bytes += done.bytes;
            }
            Err(reason) => *self.errors.entry(reason).or_default() += 1,
        }
    }

    /// Adds the results of another round of the same measurement.
    pub(crate) fn add(&mut self, round: Self) {
        self.latency += round.latency;
        self.bytes += round.bytes;
        self.elapsed += round.elapsed;
        for (reason, count) in round.errors {
            *self.errors.entry(reason).or_default() += count;
        }
    }
}

/// Runs `work` according to the plan. Each call gets its own index, starting at 0.
pub(crate) async fn drive<Work, Running>(plan: Plan, work: Work) -> Tally
where
    Work: Fn(u64) -> Running + Clone + Send + 'static,
    Running: Future<Output = Result<Completed, String>> + Send + 'static,
{
    let tally = Arc::new(Mutex::new(Tally::new()));
    let started = Instant::now();
    match plan.rate {
        Some(rate) => open_loop(plan, rate, started, &tally, work).await,
        None => closed_loop(plan, started, &tally, work).await,
    }
    let elapsed = started.elapsed();
    let mut tally = lock(&tally).clone();
    tally.elapsed = elapsed;
    tally
}

async fn closed_loop<Work, Running>(
    plan: Plan,
    started: Instant,
    tally: &Arc<Mutex<Tally>>,
    work: Work,
) where
    Work: Fn(u64) -> Running + Clone + Send + 'static,
    Running: Future<Output = Result<Completed, String>> + Send + 'static,
{
    let issued = Arc::new(AtomicU64::new(0));
    let mut clients = JoinSet::new();
    for _ in 0..plan.clients {
        let issued = Arc::clone(&issued);
        let tally = Arc::clone(tally);
        let work = work.clone();
        clients.spawn(async move {
            loop {
                let index = issued.fetch_add(1, Ordering::Relaxed);
                if plan.limit.is_reached(index, started) {
                    return;
                }
                let sent = Instant::now();
                let outcome = work(index).await;
                lock(&tally).record(sent.elapsed(), outcome);
            }
        });
    }
    clients.join_all().await;
}

/// Runs operations that are due at a fixed rate. Latencies count from the due time, so they include the wait
/// if an operation starts late.
async fn open_loop<Work, Running>(
    plan: Plan,
    rate: f64,
    started: Instant,
    tally: &Arc<Mutex<Tally>>,
    work: Work,
) where
    Work: Fn(u64) -> Running + Clone + Send + 'static,
    Running: Future<Output = Result<Completed, String>> + Send + 'static,
{
    let max_in_flight = usize::try_from(plan.clients).unwrap_or(Semaphore::MAX_PERMITS);
    let in_flight = Arc::new(Semaphore::new(max_in_flight));
    let mut running = JoinSet::new();
    let mut due = started;
    for index in 0.. {
        if plan.limit.is_reached(index, started) {
            break;
        }
        tokio::time::sleep_until(due.into()).await;
        let permit = Arc::clone(&in_flight).acquire_owned().await;
        let permit = permit.expect("never closed");
        let tally = Arc::clone(tally);
        let operation = work(index);
        let due_time = due;
        running.spawn(async move {
            let outcome = operation.await;
            lock(&tally).record(due_time.elapsed(), outcome);
            drop(permit);
        });
        while running.try_join_next().is_some() {}
        due += Duration::from_secs_f64(1.0 / rate);
    }
    running.join_all().await;
}

impl Limit {
    fn is_reached(self, issued: u64, started: Instant) -> bool {
        match self {
            Self::Time(time) => started.elapsed() >= time,
            Self::Count(count) => issued >= count,
        }
    }
}

fn lock(tally: &Mutex<Tally>) -> std::sync::MutexGuard<'_, Tally> {
    // A poisoned lock is safe to use: at worst, a panic while recording left a count one too low.
    tally.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(rate: Option<f64>, limit: Limit) -> Plan {
        Plan {
            clients: 4,
            rate,
            limit,
        }
    }

    #[tokio::test]
    async fn count_limit_is_exact_and_errors_are_counted_separately() {
        for rate in [None, Some(10_000.0)] {
            let tally = drive(plan(rate, Limit::Count(100)), |index| async move {
                if index % 10 == 0 {
                    return Err("tenth".to_owned());
                }
                Ok(Completed { bytes: 3 })
            })
            .await;
            assert_eq!(tally.latency.len(), 90);
            assert_eq!(tally.bytes, 270);
            assert_eq!(tally.errors["tenth"], 10);
        }
    }

    #[tokio::test]
    async fn open_loop_latency_includes_delay_by_earlier_operations() {
        // One operation at a time, due every millisecond; the first one blocks for 100 ms.
        let plan = Plan {
            clients: 1,
            rate: Some(1_000.0),
            limit: Limit::Count(20),
        };
        let tally = drive(plan, |index| async move {
            if index == 0 {
                std::thread::sleep(Duration::from_millis(100));
            }
            Ok(Completed::default())
        })
        .await;
        // If latencies were not measured from the due time, 19 of the 20 would be close to zero.
        let median = tally.latency.value_at_quantile(0.5);
        assert!(median > 50_000, "{median} µs");
    }
}
