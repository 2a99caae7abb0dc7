//! Metrics of a process. Only metrics that are listed in `table` can be counted.

mod table;
mod timer;

use std::collections::BTreeMap;
use std::sync::Arc;

use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter as FamilyCounter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge as FamilyGauge;
use prometheus_client::metrics::histogram::{Histogram as FamilyHistogram, exponential_buckets};
use prometheus_client::registry::Registry;

use crate::Mutex;
use crate::clock::SystemClock;
use crate::process::ProcessUsage;

pub use table::{MetricKind, MetricRow, TABLE};
pub use timer::Timer;

/// Number that only grows.
pub type Counter = FamilyCounter;
/// Number that goes up and down.
pub type Gauge = FamilyGauge;
/// Distribution of durations in seconds. [`MetricKind`] has the bounds of the buckets.
pub type Histogram = FamilyHistogram;

type Labels = Vec<(String, String)>;
type HistogramFamily = Family<Labels, Histogram, fn() -> Histogram>;

/// Metrics of a process. Clones share the values.
#[derive(Clone)]
pub struct Metrics {
    families: Arc<BTreeMap<&'static str, AnyFamily>>,
    registry: Arc<Mutex<Registry>>,
    /// CPU time that the process had used when the metrics were created.
    cpu_at_start: std::time::Duration,
    /// Time at which the metrics were created, in seconds since 1970.
    start_seconds: u64,
}

enum AnyFamily {
    Counter(Family<Labels, Counter>),
    Gauge(Family<Labels, Gauge>),
    Histogram(HistogramFamily),
}

impl Metrics {
    /// Creates all metrics of the table. They have no values until they are used.
    pub fn new() -> Self {
        let mut registry = Registry::default();
        let mut families = BTreeMap::new();
        for row in TABLE {
            let family = match row.kind {
                MetricKind::Counter => {
                    let family = Family::<Labels, Counter>::default();
                    // The library appends `_total` to the names of counters.
                    let stem = row.name.strip_suffix("_total").unwrap_or(row.name);
                    registry.register(stem, row.help, family.clone());
                    AnyFamily::Counter(family)
                }
                MetricKind::Gauge => {
                    let family = Family::<Labels, Gauge>::default();
                    registry.register(row.name, row.help, family.clone());
                    AnyFamily::Gauge(family)
                }
                MetricKind::Seconds | MetricKind::CoarseSeconds => {
                    let constructor: fn() -> Histogram = match row.kind {
                        MetricKind::CoarseSeconds => new_coarse_histogram,
                        _ => new_histogram,
                    };
                    let family = HistogramFamily::new_with_constructor(constructor);
                    registry.register(row.name, row.help, family.clone());
                    AnyFamily::Histogram(family)
                }
            };
            families.insert(row.name, family);
        }
        Self {
            families: Arc::new(families),
            registry: Arc::new(Mutex::new(registry)),
            cpu_at_start: ProcessUsage::read().cpu,
            start_seconds: SystemClock::shared().now().as_secs(),
        }
    }

    /// Returns the counter with this name and labels. Reuse the result, because each look-up takes a lock.
    ///
    /// Panics: when the table has no such counter.
    pub fn counter(&self, name: &str, labels: &[(&str, &str)]) -> Counter {
        match self.families.get(name) {
            Some(AnyFamily::Counter(family)) => family.get_or_create(&owned(labels)).clone(),
            _ => panic!("the metrics table has no counter {name:?}"),
        }
    }

    /// Removes the counter with this name and labels, like [`Self::remove_gauge`].
    ///
    /// Panics: when the table has no such counter.
    pub fn remove_counter(&self, name: &str, labels: &[(&str, &str)]) {
        let Some(AnyFamily::Counter(family)) = self.families.get(name) else {
            panic!("the metrics table has no counter {name:?}");
        };
        family.remove(&owned(labels));
    }

    /// Returns the gauge with this name and labels.
    ///
    /// Panics: when the table has no such gauge.
    pub fn gauge(&self, name: &str, labels: &[(&str, &str)]) -> Gauge {
        match self.families.get(name) {
            Some(AnyFamily::Gauge(family)) => family.get_or_create(&owned(labels)).clone(),
            _ => panic!("the metrics table has no gauge {name:?}"),
        }
    }

    /// Removes the gauge with this name and labels. Call this when the thing that it measures no longer
    /// exists.
    ///
    /// Panics: when the table has no such gauge.
    pub fn remove_gauge(&self, name: &str, labels: &[(&str, &str)]) {
        let Some(AnyFamily::Gauge(family)) = self.families.get(name) else {
            panic!("the metrics table has no gauge {name:?}");
        };
        family.remove(&owned(labels));
    }

    /// Returns the histogram with this name and labels.
    ///
    /// Panics: when the table has no such histogram.
    pub fn seconds(&self, name: &str, labels: &[(&str, &str)]) -> Histogram {
        match self.families.get(name) {
            Some(AnyFamily::Histogram(family)) => family.get_or_create(&owned(labels)).clone(),
            _ => panic!("the metrics table has no histogram {name:?}"),
        }
    }

    /// Returns all metrics in Prometheus' text format, including CPU, memory and open files of the process.
    pub fn render(&self) -> String {
        let mut encoded = String::new();
        let registry = self.registry.lock();
        encode(&mut encoded, &registry).expect("writing to a string does not fail");
        let mut text = with_empty_label_sets(encoded.trim_end_matches("# EOF\n"));
        self.render_process(&mut text);
        text.push_str("# EOF\n");
        text
    }

    /// Appends the `process_…` metrics. CPU time is counted from when this `Metrics` was created.
    fn render_process(&self, text: &mut String) {
        use std::fmt::Write;
        let usage = ProcessUsage::read();
        let cpu = usage.cpu.saturating_sub(self.cpu_at_start).as_secs_f64();
        let rows = [
            ("process_cpu_seconds_total", "counter", cpu.to_string()),
            (
                "process_resident_memory_bytes",
                "gauge",
                usage.resident_bytes.to_string(),
            ),
            (
                "process_peak_resident_memory_bytes",
                "gauge",
                usage.peak_resident_bytes.to_string(),
            ),
            (
                "process_start_time_seconds",
                "gauge",
                self.start_seconds.to_string(),
            ),
            ("process_open_fds", "gauge", usage.open_files.to_string()),
        ];
        for (name, kind, value) in rows {
            let family = name.strip_suffix("_total").unwrap_or(name);
            writeln!(text, "# TYPE {family} {kind}\n{name} {value}")
                .expect("writing to a string does not fail");
        }
    }
}

impl Default for Metrics {
    fn default() -> Self {
        Self::new()
    }
}

impl std::fmt::Debug for Metrics {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Metrics").finish_non_exhaustive()
    }
}

/// Converts a count or size to the value of a gauge. Numbers that are too large become `i64::MAX`.
pub fn gauge_value(number: impl TryInto<i64>) -> i64 {
    number.try_into().unwrap_or(i64::MAX)
}

/// Adds `{}` to each series without labels. The library omits the braces, but programs that parse the text
/// rely on them.
fn with_empty_label_sets(encoded: &str) -> String {
    let mut text = String::with_capacity(encoded.len());
    for line in encoded.split_inclusive('\n') {
        match line.split_once(' ') {
            Some((name, value)) if name != "#" && !name.contains('{') => {
                text.extend([name, "{} ", value]);
            }
            _ => text.push_str(line),
        }
    }
    text
}

fn new_histogram() -> Histogram {
    Histogram::new(exponential_buckets(0.000_5, 2.0, 17))
}

fn new_coarse_histogram() -> Histogram {
    Histogram::new(exponential_buckets(0.000_25, 4.0, 8))
}

fn owned(labels: &[(&str, &str)]) -> Labels {
    labels
        .iter()
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn render_shows_counted_values() {
        let metrics = Metrics::new();
        metrics
            .counter("cairn_disk_syncs_total", &[("disk", "a")])
            .inc_by(3);
        let text = metrics.render();
        assert!(
            text.contains("cairn_disk_syncs_total{disk=\"a\"} 3\n"),
            "{text}"
        );
        assert!(text.contains("process_resident_memory_bytes "), "{text}");
        assert!(text.ends_with("# EOF\n"));
    }

    #[test]
    fn series_without_labels_have_empty_braces() {
        let metrics = Metrics::new();
        metrics
            .counter("cairn_http_sent_bytes_total", &[])
            .inc_by(3);
        let histogram = TABLE
            .iter()
            .find(|row| matches!(row.kind, MetricKind::Seconds));
        let name = histogram.unwrap().name;
        metrics.seconds(name, &[]).observe(0.5);
        let text = metrics.render();
        for expected in [
            "\n# TYPE cairn_http_sent_bytes counter\n",
            "\ncairn_http_sent_bytes_total{} 3\n",
            &format!("\n{name}_sum{{}} 0.5\n"),
            &format!("\n{name}_count{{}} 1\n"),
            &format!("\n{name}_bucket{{le=\"+Inf\"}} 1\n"),
            "\nprocess_open_fds ",
        ] {
            assert!(text.contains(expected), "{expected} is not in {text}");
        }
        assert_eq!(text.matches("# EOF").count(), 1);
    }

    #[test]
    fn names_are_unique_and_end_in_their_unit() {
        let mut names: Vec<_> = TABLE.iter().map(|row| row.name).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), TABLE.len());
        for row in TABLE {
            assert!(row.name.starts_with("cairn_"), "{}", row.name);
            let suffix = match row.kind {
                MetricKind::Counter => "_total",
                MetricKind::Seconds | MetricKind::CoarseSeconds => "_seconds",
                MetricKind::Gauge => continue,
            };
            assert!(row.name.ends_with(suffix), "{}", row.name);
        }
    }
}
