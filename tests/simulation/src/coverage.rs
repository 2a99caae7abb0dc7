//! Rare branches that a long run must reach. They are recognized by the product's own logs and metrics.

use std::cell::RefCell;
use std::collections::BTreeSet;

use cairn_runtime::Metrics;

/// Parts of lines of the trace.
const LINES: &[&str] = &[
    "discarded the unfinished end of the metadata's write-ahead log",
    "the log was purged before it was backed up",
    "verified the backup of the metadata",
    "backed up everything",
    "failed to back up everything",
    "from within the storm",
    "this node's clock is wrong",
    "the metadata disk is full",
    "moved leadership to balance the nodes",
    "closed a move",
    "removed the copy of a former member",
    "removed the shards of a member's earlier place",
    "removed an empty placement group",
    "removed an unused fallback group",
    "moved objects from fallbacks",
    "is lost for good",
    "retired a replaced disk",
    "rewrote damaged shards",
    "finished a conversion",
    "a write with an unknown outcome took effect",
    "a write with an unknown outcome had no effect",
    "-> Locked",
    "-> ConditionFailed",
    "-> Refused",
    "during a sync",
    "the status names the ill part",
];

/// Parts of the names and labels of counters, and of gauges as a process left them.
const COUNTERS: &[&str] = &[
    "Snapshot",
    "cairn_disk_damage_found_total",
    "cairn_engine_abandoned_blobs_total",
    "cairn_engine_degraded_reads_total",
    "cairn_engine_hedged_reads_total",
    "cairn_engine_left_out_shards_total",
    "cairn_lifecycle_actions_total",
    "cairn_raft_dormant_groups",
    "cairn_repair_rebuilt_shards_total",
    "cairn_worker_condemned_blobs_total",
    "cairn_worker_reclaimed_blobs_total",
    "cairn_worker_recoded_blobs_total",
];

thread_local! {
    static REACHED: RefCell<BTreeSet<&'static str>> = const { RefCell::new(BTreeSet::new()) };
    static METRICS: RefCell<Vec<Metrics>> = const { RefCell::new(Vec::new()) };
}

pub(crate) fn branches() -> impl Iterator<Item = &'static str> {
    LINES.iter().chain(COUNTERS).copied()
}

pub(crate) fn count_line(line: &str) {
    mark(LINES, line);
}

/// Keeps the metrics of a process beyond its end.
pub(crate) fn watch(metrics: &Metrics) {
    METRICS.with_borrow_mut(|all| all.push(metrics.clone()));
}

/// Returns the branches that this run has reached.
pub(crate) fn reached() -> Vec<String> {
    for metrics in METRICS.take() {
        let text = metrics.render();
        for line in text
            .lines()
            .filter(|line| !line.starts_with('#') && !line.ends_with(" 0"))
        {
            tracing::trace!("{line}");
            mark(COUNTERS, line);
        }
    }
    REACHED.take().into_iter().map(str::to_owned).collect()
}

fn mark(branches: &[&'static str], line: &str) {
    REACHED.with_borrow_mut(|reached| {
        reached.extend(branches.iter().filter(|part| line.contains(**part)));
    });
}
