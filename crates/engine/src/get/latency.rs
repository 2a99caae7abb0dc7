//! Recent latency of cell reads, which determines when a read is hedged.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cairn_runtime::Mutex;

/// Number of recent reads from which the percentile is computed.
const WINDOW: usize = 256;

/// Number of reads after which the percentile is recomputed.
const STEP: usize = 32;

/// Ratio of the hedge delay to the 95th percentile. At the percentile itself, one read in twenty would be hedged
/// on busy but healthy disks, which have no seeks to spare.
const LATE_FACTOR: u64 = 3;

/// Number of latest reads that make up most of the moving mean.
const MEAN_READS: u64 = 8;

/// Sliding window over the latency of cell reads from all disks.
pub(crate) struct ReadLatency {
    min: Duration,
    max: Duration,
    recent: Mutex<RecentReads>,
    /// Hedge delay in microseconds that follows from the percentile.
    hedge_after: AtomicU64,
    /// Moving mean in microseconds. When a burst of requests fills the queues of all disks, it rises long before the
    /// percentile does.
    mean: AtomicU64,
}

#[derive(Default)]
struct RecentReads {
    /// Recent read latencies in microseconds. This is a ring buffer; when it is full, `next` points to the
    /// oldest entry.
    reads: Vec<u64>,
    next: usize,
    since_computed: usize,
}

impl ReadLatency {
    /// Creates an empty window. `min` and `max` are bounds for `hedge_after`, which returns `max` until
    /// `STEP` reads are recorded.
    pub(crate) fn new((min, max): (Duration, Duration)) -> Self {
        Self {
            min,
            max,
            recent: Mutex::default(),
            hedge_after: AtomicU64::new(micros(max)),
            mean: AtomicU64::new(0),
        }
    }

    pub(crate) fn record(&self, took: Duration) {
        let mut recent = self.recent.lock();
        let mean = self.mean.load(Ordering::Relaxed);
        let mean = mean - mean / MEAN_READS + micros(took) / MEAN_READS;
        self.mean.store(mean, Ordering::Relaxed);
        let at = recent.next;
        match recent.reads.get_mut(at) {
            Some(oldest) => *oldest = micros(took),
            None => recent.reads.push(micros(took)),
        }
        recent.next = (at + 1) % WINDOW;
        recent.since_computed += 1;
        if recent.since_computed < STEP {
            return;
        }
        recent.since_computed = 0;
        let mut sorted = recent.reads.clone();
        drop(recent);
        let at = sorted.len() * 95 / 100;
        let (_, percentile, _) = sorted.select_nth_unstable(at);
        let late = percentile.saturating_mul(LATE_FACTOR);
        let bounded = late.clamp(micros(self.min), micros(self.max));
        self.hedge_after.store(bounded, Ordering::Relaxed);
    }

    /// Returns the hedge delay: how long a stripe read waits for a reply before it first requests other
    /// cells. It is `LATE_FACTOR` times the 95th percentile of recent read latencies, or times the mean of the
    /// latest if that is higher, within `min` and `max`.
    pub(crate) fn hedge_after(&self) -> Duration {
        let usual = Duration::from_micros(self.hedge_after.load(Ordering::Relaxed));
        let mean = self.mean.load(Ordering::Relaxed);
        let latest = Duration::from_micros(mean.saturating_mul(LATE_FACTOR));
        usual.max(latest.min(self.max))
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: fn(u64) -> Duration = Duration::from_millis;

    #[test]
    fn cell_is_late_after_three_times_the_95th_percentile_within_bounds() {
        let latency = ReadLatency::new((MS(10), MS(900)));
        assert_eq!(latency.hedge_after(), MS(900));
        for _ in 0..STEP {
            latency.record(MS(1));
        }
        assert_eq!(latency.hedge_after(), MS(10));
        for read in (0..WINDOW as u64).rev() {
            latency.record(MS(read));
        }
        assert_eq!(latency.hedge_after(), MS(3 * 243));
        for _ in 0..WINDOW {
            latency.record(MS(10_000));
        }
        assert_eq!(latency.hedge_after(), MS(900));
    }

    #[test]
    fn burst_that_fills_all_queues_makes_no_read_late() {
        let latency = ReadLatency::new(crate::Config::default().hedge_after);
        for _ in 0..WINDOW {
            latency.record(MS(5));
        }
        // The requests were sent at once, and a reply arrives every 5 ms.
        for waited in (1..100).map(|reply| MS(5 * reply)) {
            assert!(waited <= latency.hedge_after(), "{waited:?}");
            latency.record(waited);
        }
    }

    #[test]
    fn queues_of_busy_hard_disks_cause_hardly_any_hedges() {
        let latency = ReadLatency::new(crate::Config::default().hedge_after);
        let mut late = 0;
        for read in 0..10_000 {
            // A seek, after an exponentially distributed wait with a mean of four seeks.
            let quantile = f64::from(read * 6181 % 10_000 + 1) / 10_001.0;
            let took = MS(8) + MS(32).mul_f64(-quantile.ln());
            if took > latency.hedge_after() {
                late += 1;
            } else {
                latency.record(took);
            }
        }
        assert!(late <= 5, "{late} of 10,000 reads are late");
    }
}
