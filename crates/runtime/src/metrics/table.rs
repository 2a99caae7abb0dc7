//! Table of all metrics. Dashboards rely on it: a metric marked as stable keeps its name and meaning.

/// Type of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetricKind {
    /// Number that only grows.
    Counter,
    /// Number that goes up and down.
    Gauge,
    /// Distribution of durations in seconds.
    Seconds,
}

/// Name, type and description of a metric.
#[derive(Debug, Clone, Copy)]
pub struct MetricRow {
    /// Prometheus name. Counters end in `_total`, durations in `_seconds`.
    pub name: &'static str,
    /// Type that `/metrics` declares.
    pub kind: MetricKind,
    /// One-line description for operators: what is counted, the unit, and the labels.
    pub help: &'static str,
    /// Whether name and meaning stay the same in future versions.
    pub stable: bool,
}

const fn row(name: &'static str, kind: MetricKind, help: &'static str) -> MetricRow {
    MetricRow {
        name,
        kind,
        help,
        stable: true,
    }
}

/// All metrics of Cairn. The metrics of the process (`process_…`) are added by `Metrics::render`.
pub const TABLE: &[MetricRow] = &[
    row(
        "cairn_build_info",
        MetricKind::Gauge,
        "Always 1, with the version, role and node name of the process as labels",
    ),
    row(
        "cairn_cluster_problems",
        MetricKind::Gauge,
        "Problems that `cairn admin status` reports, by kind",
    ),
    row(
        "cairn_cluster_warnings",
        MetricKind::Gauge,
        "Warnings that `cairn admin status` reports, by kind",
    ),
    row(
        "cairn_cluster_degraded_blobs",
        MetricKind::Gauge,
        "Blobs that were written without some of their shards",
    ),
    row(
        "cairn_cluster_blobs_on_unavailable_disks",
        MetricKind::Gauge,
        "Blobs with a shard on a disk that is missing, replaced or out of service",
    ),
    row(
        "cairn_cluster_unreadable_blobs",
        MetricKind::Gauge,
        "Blobs with more shards on unavailable disks than their profile has parity shards",
    ),
    row(
        "cairn_cluster_under_replicated_versions",
        MetricKind::Gauge,
        "Versions that have lost at least one shard, by the last census",
    ),
    row(
        "cairn_cluster_unreadable_versions",
        MetricKind::Gauge,
        "Versions that have lost more shards than they have parity shards, by the last census",
    ),
    row(
        "cairn_cluster_census_time_seconds",
        MetricKind::Gauge,
        "End of the last recorded census, in seconds since 1970",
    ),
    row(
        "cairn_cluster_repair_pending_shards",
        MetricKind::Gauge,
        "Shards that repair and moves still have to rebuild or copy",
    ),
    row(
        "cairn_cluster_repair_pending_bytes",
        MetricKind::Gauge,
        "Bytes that repair and moves still have to rebuild or copy",
    ),
    row(
        "cairn_cluster_open_moves",
        MetricKind::Gauge,
        "Members of placement groups that are moving to another disk",
    ),
    row(
        "cairn_cluster_disks",
        MetricKind::Gauge,
        "Disks, by state: in, slow, full, readonly, failed, draining or gone",
    ),
    row(
        "cairn_tls_certificate_expiry_time_seconds",
        MetricKind::Gauge,
        "Expiry time of the S3 endpoint's TLS certificate, in seconds since 1970",
    ),
    row(
        "cairn_rpc_certificate_expiry_time_seconds",
        MetricKind::Gauge,
        "Expiry time of the certificate for TLS between roles, in seconds since 1970",
    ),
    row(
        "cairn_provisioning_failed",
        MetricKind::Gauge,
        "1 if the last attempt to apply `cluster.provision_file` failed; else 0",
    ),
    row(
        "cairn_owner_stored_bytes",
        MetricKind::Gauge,
        "Bytes of all versions and parts of an owner that has a quota, by owner",
    ),
    row(
        "cairn_owner_objects",
        MetricKind::Gauge,
        "Current objects of an owner that has a quota, by owner",
    ),
    row(
        "cairn_owner_quota_bytes",
        MetricKind::Gauge,
        "Limit on the stored bytes in all buckets of an owner, by owner",
    ),
    row(
        "cairn_owner_quota_objects",
        MetricKind::Gauge,
        "Limit on the objects in all buckets of an owner, by owner",
    ),
    row(
        "cairn_bucket_objects",
        MetricKind::Gauge,
        "Current objects, by bucket",
    ),
    row(
        "cairn_bucket_bytes",
        MetricKind::Gauge,
        "Bytes of current objects, by bucket",
    ),
    row(
        "cairn_bucket_stored_bytes",
        MetricKind::Gauge,
        "Bytes of all versions and of the parts of open uploads, without parity, by bucket",
    ),
    row(
        "cairn_bucket_metrics_truncated",
        MetricKind::Gauge,
        "1 if there are more than 1,000 buckets, so that some have no metrics; else 0",
    ),
    row(
        "cairn_disk_info",
        MetricKind::Gauge,
        "Always 1, with the id, node name and path of a disk as labels",
    ),
    row(
        "cairn_disk_size_bytes",
        MetricKind::Gauge,
        "Size of the file system, by disk",
    ),
    row(
        "cairn_disk_known_damaged_cells",
        MetricKind::Gauge,
        "Stored cells that are known to be damaged and not repaired yet (up to 10,000), by disk",
    ),
    row(
        "cairn_disk_damage_found_total",
        MetricKind::Counter,
        "Cells that were newly found damaged, by disk, finder (read, scrub) and cause (data, header, missing, unreadable)",
    ),
    row(
        "cairn_disk_scrubbed_bytes_total",
        MetricKind::Counter,
        "Bytes that the scrub has read and verified, by disk",
    ),
    row(
        "cairn_disk_scrub_overdue",
        MetricKind::Gauge,
        "1 if the running pass of the scrub has taken longer than the scrub period, 0 if not, by disk",
    ),
    row(
        "cairn_disk_probe_microseconds",
        MetricKind::Gauge,
        "Time of one operation in the latest probe of a disk, by disk and operation (read, sync)",
    ),
    row(
        "cairn_repair_read_bytes_total",
        MetricKind::Counter,
        "Bytes of cells that this node has read, from any disk, to rebuild or move shards",
    ),
    row(
        "cairn_repair_written_bytes_total",
        MetricKind::Counter,
        "Bytes of cells that this node has written to rebuild or move shards",
    ),
    row(
        "cairn_repair_rebuilt_shards_total",
        MetricKind::Counter,
        "Shards that this node has rebuilt, by cause (missing, damaged, different, moved)",
    ),
    row(
        "cairn_converted_bytes_total",
        MetricKind::Counter,
        "Object bytes that this process has re-encoded to the write pool",
    ),
    row(
        "cairn_disk_syncs_total",
        MetricKind::Counter,
        "fdatasync calls on segment files for writes and for freeing space, by disk",
    ),
    row(
        "cairn_disk_written_bytes_total",
        MetricKind::Counter,
        "Bytes appended to segment files, including record headers and padding, by disk",
    ),
    row(
        "cairn_disk_read_bytes_total",
        MetricKind::Counter,
        "Bytes read from segment files to serve reads of shards, by disk",
    ),
    row(
        "cairn_disk_damaged_cells_total",
        MetricKind::Counter,
        "Reads that failed because the cell is damaged or unreadable (each attempt counts), by disk",
    ),
    row(
        "cairn_disk_live_bytes",
        MetricKind::Gauge,
        "Bytes that live shards occupy in segment files, by disk",
    ),
    row(
        "cairn_disk_removed_bytes",
        MetricKind::Gauge,
        "Bytes of removed, replaced or abandoned shards whose space is not freed yet, by disk",
    ),
    row(
        "cairn_disk_compacted_bytes_total",
        MetricKind::Counter,
        "Bytes of live shards that compaction has copied, by disk",
    ),
    row(
        "cairn_disk_available_bytes",
        MetricKind::Gauge,
        "Bytes available on the file system, including the reserve that shards cannot use, by disk",
    ),
    row(
        "cairn_disk_in_service",
        MetricKind::Gauge,
        "1 if the disk is in service, 0 if it is not, by disk",
    ),
    row(
        "cairn_raft_log_syncs_total",
        MetricKind::Counter,
        "Syncs of the Raft log, which all groups of the process share",
    ),
    row(
        "cairn_raft_log_bytes_total",
        MetricKind::Counter,
        "Bytes of entries appended to the Raft log, all groups together",
    ),
    row(
        "cairn_raft_entries_applied_total",
        MetricKind::Counter,
        "Raft log entries applied to the metadata tables, by group",
    ),
    row(
        "cairn_raft_is_leader",
        MetricKind::Gauge,
        "1 if the node leads the Raft group, 0 if it does not, by group and node",
    ),
    row(
        "cairn_watermark_syncs_total",
        MetricKind::Counter,
        "Synced writes of the file that records how far the Raft logs are durable",
    ),
    row(
        "cairn_meta_disk_size_bytes",
        MetricKind::Gauge,
        "Size of the file system that holds the metadata, by node",
    ),
    row(
        "cairn_meta_disk_available_bytes",
        MetricKind::Gauge,
        "Bytes available on the metadata's file system, including the reserve, by node",
    ),
    row(
        "cairn_meta_disk_reserve_bytes",
        MetricKind::Gauge,
        "Bytes that new data must leave free on the metadata's file system, by node",
    ),
    row(
        "cairn_meta_disk_full",
        MetricKind::Gauge,
        "1 if less than the reserve is available for metadata, 0 if not, by node",
    ),
    row(
        "cairn_meta_scrub_read_bytes_total",
        MetricKind::Counter,
        "Bytes of metadata files that the scrub has verified",
    ),
    row(
        "cairn_meta_scrub_damaged_files",
        MetricKind::Gauge,
        "Damaged files that the scrub has ever found in the node's directory, by node and cause: table, value, log, manifest or label",
    ),
    row(
        "cairn_meta_scrub_finished_time_seconds",
        MetricKind::Gauge,
        "End of the last whole scrub of the metadata, in seconds since 1970 (0 before the first), by node",
    ),
    row(
        "cairn_backup_restorable_time_seconds",
        MetricKind::Gauge,
        "Time up to which the backup can restore the metadata, in seconds since 1970; 0 on nodes that do not write it",
    ),
    row(
        "cairn_backup_verified_time_seconds",
        MetricKind::Gauge,
        "Time of the last successful trial restore of the newest snapshot, in seconds since 1970; 0 on nodes that do not write the backup",
    ),
    row(
        "cairn_backup_written_bytes_total",
        MetricKind::Counter,
        "Bytes written to the backup, by kind: log or snapshot",
    ),
    row(
        "cairn_backup_failures_total",
        MetricKind::Counter,
        "Failed attempts to reach, write or verify the backup, by kind: log or snapshot",
    ),
    row(
        "cairn_meta_gets_total",
        MetricKind::Counter,
        "Point reads that queries made in the metadata tables",
    ),
    row(
        "cairn_meta_seeks_total",
        MetricKind::Counter,
        "Iterator seeks that queries made in the metadata tables",
    ),
    row(
        "cairn_meta_nexts_total",
        MetricKind::Counter,
        "Iterator steps to the next row that queries made in the metadata tables",
    ),
    row(
        "cairn_rpc_requests_total",
        MetricKind::Counter,
        "gRPC requests received, by service and method (`other` if unknown)",
    ),
    row(
        "cairn_rpc_sent_bytes_total",
        MetricKind::Counter,
        "Bytes sent over TCP to other Cairn processes",
    ),
    row(
        "cairn_rpc_received_bytes_total",
        MetricKind::Counter,
        "Bytes received over TCP from other Cairn processes",
    ),
    row(
        "cairn_http_requests_total",
        MetricKind::Counter,
        "S3 requests answered, by operation and HTTP status",
    ),
    row(
        "cairn_http_throttled_requests_total",
        MetricKind::Counter,
        "Requests rejected by a limit on requests per second, by limit: account or bucket",
    ),
    row(
        "cairn_http_request_seconds",
        MetricKind::Seconds,
        "Seconds from the headers of an S3 request to the end of its response, by operation",
    ),
    row(
        "cairn_http_received_bytes_total",
        MetricKind::Counter,
        "Bytes of S3 request bodies received",
    ),
    row(
        "cairn_http_sent_bytes_total",
        MetricKind::Counter,
        "Bytes of S3 response bodies sent",
    ),
    row(
        "cairn_http_connections",
        MetricKind::Gauge,
        "Open connections of S3 clients",
    ),
    row(
        "cairn_active_storage_incoming_requests_total",
        MetricKind::Counter,
        "Active storage requests received, by `http_method` and `path` (`other` if unknown)",
    ),
    row(
        "cairn_active_storage_outgoing_response_total",
        MetricKind::Counter,
        "Active storage requests answered, by `status_code`, `http_method` and `path`",
    ),
    row(
        "cairn_active_storage_response_time_seconds",
        MetricKind::Seconds,
        "Seconds from the headers of an active storage request to the end of its response, by `status_code`, `http_method` and `path`",
    ),
    row(
        "cairn_active_storage_sent_bytes_total",
        MetricKind::Counter,
        "Bytes of active storage response bodies sent",
    ),
    row(
        "cairn_active_storage_reductions_total",
        MetricKind::Counter,
        "Finished reductions, by the place that processed the array: none, gateway, storage or mixed",
    ),
    row(
        "cairn_active_storage_elements_total",
        MetricKind::Counter,
        "Elements that reductions have included in their results",
    ),
    row(
        "cairn_active_storage_read_bytes_total",
        MetricKind::Counter,
        "Bytes that were read from disks and records for reductions",
    ),
    row(
        "cairn_active_storage_moved_bytes_total",
        MetricKind::Counter,
        "Bytes of data and results that were sent between roles for reductions",
    ),
    row(
        "cairn_active_storage_pushed_down_bytes_total",
        MetricKind::Counter,
        "Stored bytes of arrays that storage nodes have reduced or decoded",
    ),
    row(
        "cairn_active_storage_fallbacks_total",
        MetricKind::Counter,
        "Calls to storage nodes whose reduction the gateway had to take over, wholly or partly",
    ),
    row(
        "cairn_active_storage_decode_seconds",
        MetricKind::Seconds,
        "Time that this process spent decoding and reducing one compressed or shuffled array",
    ),
    row(
        "cairn_active_storage_memory_used_bytes",
        MetricKind::Gauge,
        "Memory that reductions have reserved",
    ),
    row(
        "cairn_engine_budget_used_bytes",
        MetricKind::Gauge,
        "Bytes of memory reserved for object data in flight",
    ),
    row(
        "cairn_engine_spooled_bytes_total",
        MetricKind::Counter,
        "Bytes of slow uploads that were moved to a temporary file because memory was scarce",
    ),
    row(
        "cairn_engine_degraded_reads_total",
        MetricKind::Counter,
        "Cells that reads decoded from parity because they were missing, damaged or late",
    ),
    row(
        "cairn_engine_hedged_reads_total",
        MetricKind::Counter,
        "Additional cells requested because other cells were late",
    ),
    row(
        "cairn_engine_withheld_hedges_total",
        MetricKind::Counter,
        "Stripe reads that waited for late cells because hedging was at its limit of one extra cell per ten reads",
    ),
    row(
        "cairn_engine_left_out_shards_total",
        MetricKind::Counter,
        "Shards missing from successful writes because their disks failed or were late",
    ),
    row(
        "cairn_engine_abandoned_blobs_total",
        MetricKind::Counter,
        "Blobs whose write was started but never committed",
    ),
    row(
        "cairn_worker_reclaimed_blobs_total",
        MetricKind::Counter,
        "Freed blobs whose shards were removed from their disks",
    ),
    row(
        "cairn_worker_condemned_blobs_total",
        MetricKind::Counter,
        "Orphaned blobs (not referenced by any object) that were condemned",
    ),
    row(
        "cairn_worker_aborted_uploads_total",
        MetricKind::Counter,
        "Multipart uploads that were aborted because of `cluster.abort_uploads_after`",
    ),
    row(
        "cairn_vault_calls_total",
        MetricKind::Counter,
        "Requests for keys that were sent to Vault",
    ),
    row(
        "cairn_vault_failures_total",
        MetricKind::Counter,
        "Requests for keys that failed because Vault was unreachable or sealed, or rejected the token",
    ),
    row(
        "cairn_transitioned_bytes_total",
        MetricKind::Counter,
        "Object bytes that transitions have re-encoded to the pool of another storage class",
    ),
    row(
        "cairn_tier_bytes_total",
        MetricKind::Counter,
        "Stored bytes of completed transfers to and from a cold tier, by tier and operation",
    ),
    row(
        "cairn_tier_failures_total",
        MetricKind::Counter,
        "Operations that failed because a cold tier is unavailable or a copy is missing or damaged, by tier and operation",
    ),
    row(
        "cairn_tier_deleted_copies_total",
        MetricKind::Counter,
        "Copies deleted from a cold tier, by tier",
    ),
    row(
        "cairn_lifecycle_actions_total",
        MetricKind::Counter,
        "Applied lifecycle actions, by action",
    ),
    row(
        "cairn_lifecycle_evaluated_keys_total",
        MetricKind::Counter,
        "Evaluations of keys by the lifecycle worker",
    ),
    row(
        "cairn_lifecycle_commands_total",
        MetricKind::Counter,
        "Metadata changes that the lifecycle worker has sent",
    ),
    row(
        "cairn_lifecycle_failures_total",
        MetricKind::Counter,
        "Failed steps of the lifecycle worker, by step",
    ),
    row(
        "cairn_lifecycle_delay_seconds",
        MetricKind::Gauge,
        "Time for which the oldest unprocessed key of a data group has been due, by group",
    ),
    row(
        "cairn_events_dropped_reads_total",
        MetricKind::Counter,
        "Events for reads that a gateway could not append to a change feed",
    ),
    row(
        "cairn_events_failures_total",
        MetricKind::Counter,
        "Failed attempts to deliver events, by target",
    ),
    row(
        "cairn_events_sent_total",
        MetricKind::Counter,
        "Events that their receivers have acknowledged, by target",
    ),
    row(
        "cairn_log_records_total",
        MetricKind::Counter,
        "Records of the access logs and the audit log, by log and result: written or dropped",
    ),
    row(
        "cairn_feed_pending_changes",
        MetricKind::Gauge,
        "Entries of feeds that wait for their consumers, by kind and target",
    ),
    row(
        "cairn_feed_lag_seconds",
        MetricKind::Gauge,
        "Age of the oldest entry that waits for a consumer, by kind and target",
    ),
    row(
        "cairn_feed_missed_changes",
        MetricKind::Gauge,
        "Entries that were removed before their consumers had handled them, by kind and target",
    ),
    row(
        "cairn_feed_failing_consumers",
        MetricKind::Gauge,
        "Buckets whose last delivery has failed, by kind and target",
    ),
    row(
        "cairn_replication_pending_changes",
        MetricKind::Gauge,
        "Changes that wait for replication, by bucket and rule",
    ),
    row(
        "cairn_replication_pending_bytes",
        MetricKind::Gauge,
        "Size of the versions that wait for replication, by bucket and rule",
    ),
    row(
        "cairn_replication_lag_seconds",
        MetricKind::Gauge,
        "Age of the oldest change that waits for replication, by bucket and rule",
    ),
    row(
        "cairn_replication_failed_versions",
        MetricKind::Gauge,
        "Versions that were refused since the last resync, by bucket and destination",
    ),
    row(
        "cairn_replication_bytes_total",
        MetricKind::Counter,
        "Bytes of objects that destinations of replication have accepted",
    ),
    row(
        "cairn_replication_changes_total",
        MetricKind::Counter,
        "Changes sent to destinations of replication, by result",
    ),
];
