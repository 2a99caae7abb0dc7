//! Server counters from `/metrics`, compared before and after a measurement.

use cairn_dev_tests::metrics::Scrape;
use serde::Serialize;

/// Changes of the server's counters during a measurement. Figures per byte are `None` if no object bytes were
/// transferred.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Counters {
    /// Syncs of disks, of the Raft log and of the log's watermark.
    pub(crate) syncs_per_operation: f64,
    /// Requests to the metadata service.
    pub(crate) metadata_rpcs_per_operation: f64,
    /// Requests to the storage service.
    pub(crate) shard_rpcs_per_operation: f64,
    /// Seeks in the metadata store.
    pub(crate) seeks_per_operation: f64,
    /// Iterator steps in the metadata store.
    pub(crate) nexts_per_operation: f64,
    /// Shard bytes written per object byte; at least 1.5 with profile 4+2.
    pub(crate) shard_bytes_per_byte: Option<f64>,
    /// Raft log bytes per object byte.
    pub(crate) log_bytes_per_byte: Option<f64>,
    /// Shard bytes read per object byte.
    pub(crate) read_bytes_per_byte: Option<f64>,
    /// CPU time of the server per operation, in microseconds.
    pub(crate) cpu_micros_per_operation: f64,
    /// CPU time of the server per 10⁹ object bytes, in seconds.
    pub(crate) cpu_seconds_per_gb: Option<f64>,
    /// Resident memory at the end of the measurement, in MiB.
    pub(crate) resident_mib: f64,
    /// Peak resident memory since the start of the server, in MiB.
    pub(crate) peak_resident_mib: f64,
    /// Names of counters that the server does not export. Figures that depend on them are too low.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) unknown: Vec<String>,
}

const DISK_SYNCS: &str = "cairn_disk_syncs_total";
const LOG_SYNCS: &str = "cairn_raft_log_syncs_total";
const WATERMARK_SYNCS: &str = "cairn_watermark_syncs_total";
const RPCS: &str = "cairn_rpc_requests_total";
const WRITTEN: &str = "cairn_disk_written_bytes_total";
const READ: &str = "cairn_disk_read_bytes_total";
const LOG_BYTES: &str = "cairn_raft_log_bytes_total";
const SEEKS: &str = "cairn_meta_seeks_total";
const NEXTS: &str = "cairn_meta_nexts_total";
const CPU: &str = "process_cpu_seconds_total";
const RESIDENT: &str = "process_resident_memory_bytes";
const PEAK: &str = "process_peak_resident_memory_bytes";

const ALL: [&str; 12] = [
    DISK_SYNCS,
    LOG_SYNCS,
    WATERMARK_SYNCS,
    RPCS,
    WRITTEN,
    READ,
    LOG_BYTES,
    SEEKS,
    NEXTS,
    CPU,
    RESIDENT,
    PEAK,
];

const MIB: f64 = 1024.0 * 1024.0;

impl Counters {
    /// Computes the figures for a measurement from the scrapes before and after it. The measurement ran
    /// `operations` operations and transferred `bytes` bytes of object data.
    pub(crate) fn between(before: &Scrape, after: &Scrape, operations: u64, bytes: u64) -> Self {
        let increase = |name, labels: &[_]| after.sum(name, labels) - before.sum(name, labels);
        let operations = as_float(operations.max(1));
        let bytes = as_float(bytes);
        let per_operation = |value: f64| value / operations;
        let per_byte = |value: f64| (bytes > 0.0).then(|| value / bytes);
        let syncs = [DISK_SYNCS, LOG_SYNCS, WATERMARK_SYNCS];
        let syncs: f64 = syncs.iter().map(|name| increase(name, &[])).sum();
        let cpu = increase(CPU, &[]);
        let unknown = ALL.iter().filter(|name| !after.has_metric(name));
        Self {
            syncs_per_operation: per_operation(syncs),
            metadata_rpcs_per_operation: per_operation(increase(RPCS, &[("service", "meta")])),
            shard_rpcs_per_operation: per_operation(increase(RPCS, &[("service", "storage")])),
            seeks_per_operation: per_operation(increase(SEEKS, &[])),
            nexts_per_operation: per_operation(increase(NEXTS, &[])),
            shard_bytes_per_byte: per_byte(increase(WRITTEN, &[])),
            log_bytes_per_byte: per_byte(increase(LOG_BYTES, &[])),
            read_bytes_per_byte: per_byte(increase(READ, &[])),
            cpu_micros_per_operation: per_operation(cpu * 1e6),
            cpu_seconds_per_gb: per_byte(cpu * 1e9),
            resident_mib: after.sum(RESIDENT, &[]) / MIB,
            peak_resident_mib: after.sum(PEAK, &[]) / MIB,
            unknown: unknown.map(|name| (*name).to_owned()).collect(),
        }
    }
}

/// Converts a count. Exact below 2⁵³, and no benchmark counts that far.
#[expect(clippy::cast_precision_loss, reason = "exact below 2⁵³")]
pub(crate) fn as_float(count: u64) -> f64 {
    count as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn close(left: f64, right: f64) -> bool {
        (left - right).abs() < 1e-9
    }

    #[test]
    fn counters_are_increases_per_operation_and_per_byte() {
        let before = Scrape::parse("cairn_disk_syncs_total 10\nprocess_cpu_seconds_total 1\n");
        let after = Scrape::parse(
            "cairn_disk_syncs_total 16\ncairn_raft_log_syncs_total 4\nprocess_cpu_seconds_total 3\n\
             cairn_rpc_requests_total{service=\"meta\",method=\"Mutate\"} 20\n\
             cairn_rpc_requests_total{service=\"storage\",method=\"Write\"} 60\n\
             cairn_disk_written_bytes_total 15000\nprocess_peak_resident_memory_bytes 1048576\n",
        );
        let counters = Counters::between(&before, &after, 10, 10_000);
        assert!(close(counters.syncs_per_operation, 1.0));
        assert!(close(counters.metadata_rpcs_per_operation, 2.0));
        assert!(close(counters.shard_rpcs_per_operation, 6.0));
        assert!(close(counters.shard_bytes_per_byte.unwrap(), 1.5));
        assert!(close(counters.cpu_micros_per_operation, 200_000.0));
        assert!(close(counters.peak_resident_mib, 1.0));
        assert!(counters.unknown.contains(&NEXTS.to_owned()));
        let heads = Counters::between(&before, &after, 10, 0);
        assert_eq!(heads.cpu_seconds_per_gb, None);
    }
}
