//! Cost of reductions: for each request, and in metrics.

use std::sync::atomic::{AtomicU64, Ordering};

use cairn_compute::Output;
use cairn_runtime::Metrics;
use cairn_runtime::metrics::{Counter, Histogram};

/// Bytes that a reduction has read and transferred. Calls that failed are not included.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ReduceCost {
    /// Bytes read from disks, in whole frames, or from the version's record.
    pub read_bytes: u64,
    /// Bytes of data and of results that were sent between roles.
    pub moved_bytes: u64,
    /// Bytes of the array, as stored, that storage nodes have reduced or decoded.
    pub pushed_down_bytes: u64,
}

/// Cost of a running reduction.
#[derive(Debug, Default)]
pub(super) struct CostMeter {
    read: AtomicU64,
    moved: AtomicU64,
    pushed_down: AtomicU64,
    /// Bytes that came to this process unreduced.
    fetched: AtomicU64,
}

/// Metrics of all reductions.
pub(super) struct ReduceMetrics {
    read_bytes: Counter,
    moved_bytes: Counter,
    pushed_down_bytes: Counter,
    elements: Counter,
    /// Finished reductions, in the order of `PLACES`.
    by_place: [Counter; 4],
    pub(super) fallbacks: Counter,
    pub(super) decode_seconds: Histogram,
}

const PLACES: [&str; 4] = ["none", "gateway", "storage", "mixed"];

impl CostMeter {
    /// Records the work of a storage node.
    pub(super) fn add_pushed_down(&self, cost: ReduceCost) {
        self.read.fetch_add(cost.read_bytes, Ordering::Relaxed);
        self.moved.fetch_add(cost.moved_bytes, Ordering::Relaxed);
        self.pushed_down
            .fetch_add(cost.pushed_down_bytes, Ordering::Relaxed);
    }

    /// Records that `len` bytes came from disks or from the record.
    pub(super) fn add_fetched(&self, len: usize) {
        for counter in [&self.read, &self.moved, &self.fetched] {
            counter.fetch_add(len as u64, Ordering::Relaxed);
        }
    }

    pub(super) fn total(&self) -> ReduceCost {
        ReduceCost {
            read_bytes: self.read.load(Ordering::Relaxed),
            moved_bytes: self.moved.load(Ordering::Relaxed),
            pushed_down_bytes: self.pushed_down.load(Ordering::Relaxed),
        }
    }
}

impl ReduceMetrics {
    pub(super) fn new(metrics: &Metrics) -> Self {
        let counter = |name| metrics.counter(name, &[]);
        Self {
            read_bytes: counter("cairn_active_storage_read_bytes_total"),
            moved_bytes: counter("cairn_active_storage_moved_bytes_total"),
            pushed_down_bytes: counter("cairn_active_storage_pushed_down_bytes_total"),
            elements: counter("cairn_active_storage_elements_total"),
            by_place: PLACES.map(|place| {
                metrics.counter("cairn_active_storage_reductions_total", &[("place", place)])
            }),
            fallbacks: counter("cairn_active_storage_fallbacks_total"),
            decode_seconds: metrics.seconds("cairn_active_storage_decode_seconds", &[]),
        }
    }

    /// Adds the cost of a reduction that has ended, with or without a result.
    pub(super) fn record_cost(&self, meter: &CostMeter) {
        let cost = meter.total();
        self.read_bytes.inc_by(cost.read_bytes);
        self.moved_bytes.inc_by(cost.moved_bytes);
        self.pushed_down_bytes.inc_by(cost.pushed_down_bytes);
    }

    /// Counts a reduction that has a result.
    pub(super) fn record_result(&self, meter: &CostMeter, output: &Output) {
        let counts = output.counts.iter().copied();
        self.elements.inc_by(counts.fold(0, u64::saturating_add));
        let is_used = |bytes: &AtomicU64| bytes.load(Ordering::Relaxed) > 0;
        let [none, gateway, storage, mixed] = &self.by_place;
        let place = match (is_used(&meter.fetched), is_used(&meter.pushed_down)) {
            (false, false) => none,
            (true, false) => gateway,
            (false, true) => storage,
            (true, true) => mixed,
        };
        place.inc();
    }
}
