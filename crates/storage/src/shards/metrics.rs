//! Metrics of one disk.

use std::path::Path;

use cairn_runtime::Metrics;
use cairn_runtime::metrics::{Counter, Gauge, Histogram, gauge_value};
use cairn_types::id::DiskId;

use super::reader::{Cause, Finder};
use crate::disk::Space;
use crate::label::Label;
use crate::registry::SpaceTotals;

pub(super) struct DiskMetrics {
    pub(super) syncs: Counter,
    pub(super) written_bytes: Counter,
    pub(super) read_bytes: Counter,
    pub(super) compacted_bytes: Counter,
    pub(super) damaged_reads: Counter,
    pub(super) scrubbed_bytes: Counter,
    pub(super) read_seconds: Histogram,
    pub(super) write_seconds: Histogram,
    pub(super) sync_seconds: Histogram,
    damage_found: Vec<(Finder, Cause, Counter)>,
    pub(super) scrub_overdue: Gauge,
    pub(super) probe_sync: Gauge,
    pub(super) probe_read: Gauge,
    pub(super) in_service: Gauge,
    live_bytes: Gauge,
    removed_bytes: Gauge,
    available_bytes: Gauge,
    size_bytes: Gauge,
}

impl DiskMetrics {
    /// Creates the metrics of a disk that is in service.
    pub(super) fn new(metrics: &Metrics, label: &Label) -> Self {
        let disk = label.disk.to_string();
        let labels = [("disk", disk.as_str())];
        let in_service = metrics.gauge("cairn_disk_in_service", &labels);
        in_service.set(1);
        let probe = |operation| {
            let labels = [("disk", disk.as_str()), ("operation", operation)];
            metrics.gauge("cairn_disk_probe_microseconds", &labels)
        };
        let seconds = |operation| {
            let labels = [("disk", disk.as_str()), ("operation", operation)];
            metrics.seconds("cairn_disk_operation_seconds", &labels)
        };
        let mut damage_found = Vec::new();
        for (finder, finder_name) in Finder::NAMES {
            for (cause, cause_name) in Cause::NAMES {
                let labels = [labels[0], ("finder", finder_name), ("cause", cause_name)];
                let counter = metrics.counter("cairn_disk_damage_found_total", &labels);
                damage_found.push((finder, cause, counter));
            }
        }
        Self {
            syncs: metrics.counter("cairn_disk_syncs_total", &labels),
            written_bytes: metrics.counter("cairn_disk_written_bytes_total", &labels),
            compacted_bytes: metrics.counter("cairn_disk_compacted_bytes_total", &labels),
            read_bytes: metrics.counter("cairn_disk_read_bytes_total", &labels),
            damaged_reads: metrics.counter("cairn_disk_damaged_cells_total", &labels),
            scrubbed_bytes: metrics.counter("cairn_disk_scrubbed_bytes_total", &labels),
            read_seconds: seconds("read"),
            write_seconds: seconds("write"),
            sync_seconds: seconds("sync"),
            damage_found,
            scrub_overdue: metrics.gauge("cairn_disk_scrub_overdue", &labels),
            probe_sync: probe("sync"),
            probe_read: probe("read"),
            in_service,
            live_bytes: metrics.gauge("cairn_disk_live_bytes", &labels),
            removed_bytes: metrics.gauge("cairn_disk_removed_bytes", &labels),
            available_bytes: metrics.gauge("cairn_disk_available_bytes", &labels),
            size_bytes: metrics.gauge("cairn_disk_size_bytes", &labels),
        }
    }

    pub(super) fn count_damage(&self, finder: Finder, cause: Cause, cells: u64) {
        let mut counters = self.damage_found.iter();
        if let Some((.., counter)) = counters.find(|one| (one.0, one.1) == (finder, cause)) {
            counter.inc_by(cells);
        }
    }

    pub(super) fn set_space(&self, space: Space, totals: SpaceTotals) {
        self.live_bytes.set(gauge_value(totals.live_bytes));
        self.removed_bytes.set(gauge_value(totals.garbage_bytes));
        self.available_bytes.set(gauge_value(space.available_bytes));
        self.size_bytes.set(gauge_value(space.capacity_bytes));
    }
}

/// Removes the gauges of a disk that no longer belongs to the node, so that they raise no alarms.
pub(crate) fn remove_disk_gauges(metrics: &Metrics, disk: DiskId, node_name: &str, path: &Path) {
    let id = disk.to_string();
    let path = path.display().to_string();
    let disk = ("disk", id.as_str());
    let names = [disk, ("node", node_name), ("path", &path)];
    metrics.remove_gauge("cairn_disk_info", &names);
    for operation in ["sync", "read"] {
        let labels = [disk, ("operation", operation)];
        metrics.remove_gauge("cairn_disk_probe_microseconds", &labels);
    }
    for name in [
        "cairn_disk_in_service",
        "cairn_disk_known_damaged_cells",
        "cairn_disk_scrub_overdue",
        "cairn_disk_live_bytes",
        "cairn_disk_removed_bytes",
        "cairn_disk_available_bytes",
        "cairn_disk_size_bytes",
    ] {
        metrics.remove_gauge(name, &[disk]);
    }
}
