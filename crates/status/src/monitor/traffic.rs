//! S3 traffic of the last day, from the differences between samples of the process's own metrics.

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_runtime::{Metrics, Mutex, SharedClock};
use serde::{Deserialize, Serialize};

/// Length of an interval in milliseconds. Intervals begin at multiples of it, so those of all gateways match.
pub const INTERVAL_MS: u64 = 5 * 60 * 1000;

/// Time for which traffic is kept, in milliseconds.
pub const WINDOW_MS: u64 = 24 * 60 * 60 * 1000;

/// Upper bound of the first bucket of `cairn_http_request_seconds`. Each further bound is twice as high.
const FIRST_BOUND: Duration = Duration::from_micros(500);

/// Number of buckets of that histogram, including the last one, which has no bound.
const BOUNDS: usize = 18;

/// S3 requests within some time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traffic {
    /// Responses with any status.
    pub requests: u64,
    /// Requests with a status of 400 to 499.
    pub client_errors: u64,
    /// Requests with a status of 500 or above.
    pub server_errors: u64,
    /// Bytes of request bodies.
    pub received_bytes: u64,
    /// Bytes of response bodies.
    pub sent_bytes: u64,
    /// Entry `i` counts the requests that took at most 0.5 ms × 2^`i`; the last entry counts all that have ended.
    pub durations: [u64; BOUNDS],
}

impl Traffic {
    /// Estimates the duration that this percentage of the requests did not exceed, by interpolation within a
    /// bucket. Requests beyond the highest bound count with at most twice that bound. `None` without requests.
    pub fn percentile(&self, percent: u64) -> Option<Duration> {
        let ended = self.durations.last().copied().filter(|ended| *ended > 0)?;
        let rank = ended.saturating_mul(percent).div_ceil(100).max(1);
        let mut lower = Duration::ZERO;
        let mut upper = FIRST_BOUND;
        let mut faster = 0;
        for within in self.durations {
            if within >= rank {
                let thousandths = (rank - faster).saturating_mul(1000) / (within - faster);
                let width = upper.saturating_sub(lower);
                return Some(lower + width * u32::try_from(thousandths).ok()? / 1000);
            }
            lower = upper;
            upper *= 2;
            faster = within;
        }
        None
    }

    /// Adds the counts of `other`.
    pub fn add(&mut self, other: &Self) {
        self.combine(other, u64::saturating_add);
    }

    fn combine(&mut self, other: &Self, operation: fn(u64, u64) -> u64) {
        let pairs = [
            (&mut self.requests, other.requests),
            (&mut self.client_errors, other.client_errors),
            (&mut self.server_errors, other.server_errors),
            (&mut self.received_bytes, other.received_bytes),
            (&mut self.sent_bytes, other.sent_bytes),
        ];
        let durations = self.durations.iter_mut().zip(other.durations);
        for (own, other) in pairs.into_iter().chain(durations) {
            *own = operation(*own, other);
        }
    }

    /// Returns the traffic since the start of the process. The library of the metrics offers histograms only as
    /// text.
    fn from_metrics(text: &str) -> Self {
        let series = text.lines().filter_map(|line| {
            let (name, rest) = line.strip_prefix("cairn_http_")?.split_once('{')?;
            let (labels, value) = rest.rsplit_once(' ')?;
            Some((name, labels, value.parse::<u64>().ok()?))
        });
        let mut total = Self::default();
        // The buckets of each operation follow each other in ascending order.
        let mut bounds = (0..BOUNDS).cycle();
        for (name, labels, value) in series {
            match name {
                "requests_total" => {
                    total.requests += value;
                    if labels.contains("status=\"4") {
                        total.client_errors += value;
                    } else if labels.contains("status=\"5") {
                        total.server_errors += value;
                    }
                }
                "received_bytes_total" => total.received_bytes += value,
                "sent_bytes_total" => total.sent_bytes += value,
                "request_seconds_bucket" => {
                    if let Some(count) = bounds.next().and_then(|at| total.durations.get_mut(at)) {
                        *count += value;
                    }
                }
                _ => {}
            }
        }
        total
    }
}

/// Traffic of this process by interval.
pub struct TrafficRecorder {
    metrics: Metrics,
    clock: SharedClock,
    started_ms: u64,
    samples: Mutex<TrafficSamples>,
}

#[derive(Default)]
struct TrafficSamples {
    /// Traffic from the start of the process to the last sample.
    total: Traffic,
    intervals: BTreeMap<u64, Traffic>,
}

impl TrafficRecorder {
    pub(crate) fn new(metrics: Metrics, clock: SharedClock) -> Self {
        Self {
            metrics,
            started_ms: clock.now().as_millis(),
            clock,
            samples: Mutex::default(),
        }
    }

    /// Adds the traffic since the last sample to the current interval, and drops the intervals outside the last day.
    pub fn sample(&self) {
        let mut samples = self.samples.lock();
        let total = Traffic::from_metrics(&self.metrics.render());
        let mut new = total;
        new.combine(&samples.total, u64::saturating_sub);
        samples.total = total;
        let now = self.clock.now().as_millis();
        if new != Traffic::default() {
            let start_ms = now - now % INTERVAL_MS;
            samples.intervals.entry(start_ms).or_default().add(&new);
        }
        let window = now.saturating_sub(WINDOW_MS)..=now;
        samples.intervals.retain(|start, _| window.contains(start));
    }

    /// Returns the time from which the intervals are complete.
    pub fn since_ms(&self) -> u64 {
        let now = self.clock.now().as_millis();
        self.started_ms.max(now.saturating_sub(WINDOW_MS))
    }

    /// Returns the traffic of each interval, by its start in milliseconds since 1970.
    pub fn intervals(&self) -> BTreeMap<u64, Traffic> {
        self.samples.lock().intervals.clone()
    }
}

#[cfg(test)]
mod tests {
    use cairn_runtime::ManualClock;
    use cairn_types::time::Timestamp;

    use super::*;

    fn serve(metrics: &Metrics, operation: &str, status: &str, seconds: f64) {
        let labels = [("operation", operation), ("status", status)];
        metrics.counter("cairn_http_requests_total", &labels).inc();
        let histogram = metrics.seconds("cairn_http_request_seconds", &labels[..1]);
        histogram.observe(seconds);
        metrics
            .counter("cairn_http_sent_bytes_total", &[])
            .inc_by(7);
    }

    #[test]
    fn each_request_counts_once_in_its_interval_for_a_day() {
        let metrics = Metrics::new();
        let clock = ManualClock::new(Timestamp::default());
        let recorder = TrafficRecorder::new(metrics.clone(), clock.clone());
        let after = |millis| -> Vec<_> {
            clock.advance(Duration::from_millis(millis));
            recorder.sample();
            let intervals = recorder.intervals().into_values();
            intervals
                .map(|one| {
                    [
                        one.requests,
                        one.client_errors,
                        one.server_errors,
                        one.sent_bytes,
                    ]
                })
                .collect()
        };
        serve(&metrics, "GetObject", "200", 0.1);
        assert_eq!(after(0), [[1, 0, 0, 7]]);
        serve(&metrics, "GetObject", "403", 0.1);
        assert_eq!(after(INTERVAL_MS - 1), [[2, 1, 0, 14]]);
        serve(&metrics, "PutObject", "503", 0.1);
        assert_eq!(after(1), [[2, 1, 0, 14], [1, 0, 1, 7]]);
        assert_eq!(after(WINDOW_MS), [[1, 0, 1, 7]]);
    }

    #[test]
    fn percentiles_cover_all_operations() {
        let metrics = Metrics::new();
        (0..98).for_each(|_| serve(&metrics, "GetObject", "200", 0.003));
        serve(&metrics, "PutObject", "200", 1.0);
        serve(&metrics, "CopyObject", "200", 500.0);
        let traffic = Traffic::from_metrics(&metrics.render());
        let millis = [49, 99, 100].map(|percent| traffic.percentile(percent).unwrap().as_millis());
        assert_eq!(millis, [3, 1024, 65_536]);
        assert_eq!(Traffic::default().percentile(50), None);
    }
}
