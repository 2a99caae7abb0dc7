//! Table of all metrics. Dashboards rely on it: each metric keeps its name and meaning.

/// Type of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetricKind {
    /// Number that only grows.
    Counter,
    /// Number that goes up and down.
    Gauge,
    /// Distribution of durations in seconds. The upper bounds of the buckets double from 0.5 ms to 33 s.
    Seconds,
    /// Distribution with few buckets, for labels with many values. The bounds quadruple from 0.25 ms to 4 s.
    CoarseSeconds,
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
}

const fn counter(name: &'static str, help: &'static str) -> MetricRow {
    let kind = MetricKind::Counter;
    MetricRow { name, kind, help }
}

const fn gauge(name: &'static str, help: &'static str) -> MetricRow {
    let kind = MetricKind::Gauge;
    MetricRow { name, kind, help }
}

const fn seconds(name: &'static str, help: &'static str) -> MetricRow {
    let kind = MetricKind::Seconds;
    MetricRow { name, kind, help }
}

const fn coarse_seconds(name: &'static str, help: &'static str) -> MetricRow {
    let kind = MetricKind::CoarseSeconds;
    MetricRow { name, kind, help }
}

/// All metrics of Cairn. The metrics of the process (`process_…`) are added by `Metrics::render`.
pub const TABLE: &[MetricRow] = &[
    gauge(
        "cairn_build_info",
        "Always 1, with the version, role and node name of the process as labels",
    ),
    gauge(
        "cairn_cluster_problems",
        "Problems that `cairn admin status` reports, by kind",
    ),
    gauge(
        "cairn_cluster_warnings",
        "Warnings that `cairn admin status` reports, by kind",
    ),
    gauge(
        "cairn_cluster_degraded_blobs",
        "Blobs that were written without some of their shards",
    ),
    gauge(
        "cairn_cluster_blobs_on_unavailable_disks",
        "Blobs whose group has a disk that is missing, replaced or out of service",
    ),
    gauge(
        "cairn_cluster_unreadable_blobs",
        "Blobs whose group has more unavailable disks than parity shards",
    ),
    gauge(
        "cairn_cluster_under_replicated_versions",
        "Versions that have lost at least one shard, by the last census",
    ),
    gauge(
        "cairn_cluster_unreadable_versions",
        "Versions that have lost more shards than they have parity shards, or their copy in a cold tier, by the last census",
    ),
    gauge(
        "cairn_cluster_census_time_seconds",
        "End of the last recorded census, in seconds since 1970",
    ),
    gauge(
        "cairn_cluster_repair_pending_shards",
        "Shards that repair and moves still have to rebuild or copy",
    ),
    gauge(
        "cairn_cluster_repair_pending_bytes",
        "Bytes that repair and moves still have to rebuild or copy",
    ),
    gauge(
        "cairn_cluster_metadata_room_objects",
        "Estimate of the further objects that the fullest metadata disk has room for",
    ),
    gauge(
        "cairn_cluster_open_moves",
        "Members of placement groups that are moving to another disk",
    ),
    gauge(
        "cairn_cluster_disks",
        "Disks, by state: in, slow, full, readonly, failed, draining or gone",
    ),
    gauge(
        "cairn_cluster_disk_unavailable",
        "1 for each disk that is missing or out of service, with its id, node name and path as labels",
    ),
    gauge(
        "cairn_cluster_disks_resting",
        "1 while the disks of a single server sleep, so that their state is not checked",
    ),
    gauge(
        "cairn_tls_certificate_expiry_time_seconds",
        "Expiry time of the S3 endpoint's TLS certificate, in seconds since 1970",
    ),
    gauge(
        "cairn_rpc_certificate_expiry_time_seconds",
        "Expiry time of the certificate for TLS between roles, in seconds since 1970",
    ),
    gauge(
        "cairn_provisioning_failed",
        "1 if the last attempt to apply `cluster.provision_file` failed; else 0",
    ),
    gauge(
        "cairn_owner_stored_bytes",
        "Bytes of all versions and parts of an owner that has a quota, by owner",
    ),
    gauge(
        "cairn_owner_objects",
        "Current objects of an owner that has a quota, by owner",
    ),
    gauge(
        "cairn_owner_quota_bytes",
        "Limit on the stored bytes in all buckets of an owner, by owner",
    ),
    gauge(
        "cairn_owner_quota_objects",
        "Limit on the objects in all buckets of an owner, by owner",
    ),
    gauge("cairn_bucket_objects", "Current objects, by bucket"),
    gauge("cairn_bucket_bytes", "Bytes of current objects, by bucket"),
    gauge(
        "cairn_bucket_stored_bytes",
        "Bytes of all versions and of the parts of open uploads, without parity, by bucket",
    ),
    gauge(
        "cairn_bucket_metrics_truncated",
        "1 if there are more than 1,000 buckets, so that some have no metrics; else 0",
    ),
    gauge(
        "cairn_disk_info",
        "Always 1, with the id, node name and path of a disk as labels",
    ),
    gauge("cairn_disk_size_bytes", "Size of the file system, by disk"),
    gauge(
        "cairn_disk_known_damaged_cells",
        "Stored cells that are known to be damaged and not repaired yet (up to 10,000), by disk",
    ),
    counter(
        "cairn_disk_damage_found_total",
        "Cells that were newly found damaged, by disk, finder (read, scrub) and cause (data, header, missing, unreadable)",
    ),
    counter(
        "cairn_disk_scrubbed_bytes_total",
        "Bytes that the scrub has read and verified, by disk",
    ),
    gauge(
        "cairn_disk_scrub_overdue",
        "1 if the running pass of the scrub has taken longer than the scrub period, 0 if not, by disk",
    ),
    gauge(
        "cairn_disk_probe_microseconds",
        "Time of one operation in the latest probe of a disk, by disk and operation (read, sync)",
    ),
    coarse_seconds(
        "cairn_disk_operation_seconds",
        "Time of one operation on a segment file, by disk and operation (read, write, sync). Reads from the page cache count, those of the scrub do not",
    ),
    counter(
        "cairn_repair_read_bytes_total",
        "Bytes of cells that this node has read, from any disk, to rebuild or move shards",
    ),
    counter(
        "cairn_repair_written_bytes_total",
        "Bytes of cells that this node has written to rebuild or move shards",
    ),
    counter(
        "cairn_repair_rebuilt_shards_total",
        "Shards that this node has rebuilt, by cause (missing, damaged, different, moved)",
    ),
    counter(
        "cairn_converted_bytes_total",
        "Object bytes that this process has converted to the write pool",
    ),
    counter(
        "cairn_worker_recoded_blobs_total",
        "Blobs copied here for any node's conversions and transitions",
    ),
    counter(
        "cairn_disk_syncs_total",
        "fdatasync calls on segment files for writes and for freeing space, by disk",
    ),
    counter(
        "cairn_disk_written_bytes_total",
        "Bytes appended to segment files, including record headers and padding, by disk",
    ),
    counter(
        "cairn_disk_read_bytes_total",
        "Bytes read from segment files to serve reads of shards, by disk",
    ),
    counter(
        "cairn_disk_damaged_cells_total",
        "Reads that failed because the cell is damaged or unreadable (each attempt counts), by disk",
    ),
    gauge(
        "cairn_disk_live_bytes",
        "Bytes that live shards occupy in segment files, by disk",
    ),
    gauge(
        "cairn_disk_removed_bytes",
        "Bytes of removed, replaced or abandoned shards whose space is not freed yet, by disk",
    ),
    counter(
        "cairn_disk_compacted_bytes_total",
        "Bytes of live shards that compaction has copied, by disk",
    ),
    gauge(
        "cairn_disk_available_bytes",
        "Bytes available on the file system, including the reserve that shards cannot use, by disk",
    ),
    gauge(
        "cairn_disk_in_service",
        "1 if the disk is in service, 0 if it is not, by disk",
    ),
    counter(
        "cairn_raft_log_syncs_total",
        "Syncs of the Raft log, which all groups of the process share",
    ),
    counter(
        "cairn_raft_log_bytes_total",
        "Bytes of entries appended to the Raft log, all groups together",
    ),
    counter(
        "cairn_raft_pipelined_appends_total",
        "Appends sent to a follower before it responded to the last",
    ),
    counter(
        "cairn_raft_entries_applied_total",
        "Raft log entries applied to the metadata tables, by group",
    ),
    seconds(
        "cairn_raft_log_sync_seconds",
        "Time to write one batch to the Raft log and to sync it",
    ),
    seconds(
        "cairn_raft_commit_seconds",
        "Time from the proposal of a change of the metadata until a majority has stored it and the leader has applied it, or until the attempt has ended otherwise",
    ),
    seconds(
        "cairn_raft_apply_seconds",
        "Time to apply one batch of Raft log entries to the metadata tables",
    ),
    gauge(
        "cairn_meta_ill",
        "1 while a metadata node's disk hangs or its calls fail in one direction, by node",
    ),
    gauge(
        "cairn_raft_dormant_groups",
        "Idle Raft groups that have stopped their own heartbeats and timers, by node",
    ),
    gauge(
        "cairn_raft_is_leader",
        "1 if the node leads the Raft group, 0 if it does not, by group and node",
    ),
    counter(
        "cairn_watermark_syncs_total",
        "Synced writes of the file that records how far the Raft logs are durable",
    ),
    gauge(
        "cairn_meta_disk_size_bytes",
        "Size of the file system that holds the metadata, by node",
    ),
    gauge(
        "cairn_meta_disk_available_bytes",
        "Bytes available on the metadata's file system, including the reserve, by node",
    ),
    gauge(
        "cairn_meta_disk_reserve_bytes",
        "Bytes that new data must leave free on the metadata's file system, by node",
    ),
    gauge(
        "cairn_meta_disk_full",
        "1 if less than the reserve is available for metadata, 0 if not, by node",
    ),
    gauge(
        "cairn_meta_disk_crowded",
        "1 if small objects go to the storage disks to spare this metadata disk, 0 if not, by node",
    ),
    gauge(
        "cairn_meta_rows_bytes",
        "Size of the metadata with its inline objects and without its log, by node",
    ),
    counter(
        "cairn_meta_scrub_read_bytes_total",
        "Bytes of metadata files that the scrub has verified",
    ),
    gauge(
        "cairn_meta_scrub_damaged_files",
        "Damaged files that the scrub has ever found in the node's directory, by node and cause: table, value, log, manifest or label",
    ),
    gauge(
        "cairn_meta_scrub_finished_time_seconds",
        "End of the last whole scrub of the metadata, in seconds since 1970 (0 before the first), by node",
    ),
    gauge(
        "cairn_backup_restorable_time_seconds",
        "Time up to which the backup can restore the metadata, or everything if backup.destination is set, in seconds since 1970; 0 if it cannot, and on nodes that do not write it",
    ),
    gauge(
        "cairn_backup_verified_time_seconds",
        "Time of the last successful trial restore of the newest snapshot, or with backup.destination since which all files of its newest backup were read back, in seconds since 1970; 0 before that, and on nodes that do not write the backup",
    ),
    gauge(
        "cairn_full_backup_restorable_time_seconds",
        "Time up to which the backup of everything can restore the store, in seconds since 1970; 0 if it cannot, and on nodes that do not write it; absent without such a backup",
    ),
    gauge(
        "cairn_full_backup_verified_time_seconds",
        "Time of the last verification of the backup of everything, as cairn admin backup shows it, in seconds since 1970; 0 before that, and on nodes that do not write it; absent without such a backup",
    ),
    counter(
        "cairn_backup_written_bytes_total",
        "Bytes written to the backup, by kind: log, snapshot or everything",
    ),
    counter(
        "cairn_backup_failures_total",
        "Failed attempts to reach, write or verify the backup, by kind: log, snapshot or everything",
    ),
    counter(
        "cairn_meta_write_stalls_total",
        "Times that RocksDB has held back writes until its flushes and compactions catch up, by node and kind: slowed or stopped",
    ),
    counter(
        "cairn_meta_gets_total",
        "Point reads that queries made in the metadata tables",
    ),
    counter(
        "cairn_meta_seeks_total",
        "Iterator seeks that queries made in the metadata tables",
    ),
    counter(
        "cairn_meta_nexts_total",
        "Iterator steps to the next row that queries made in the metadata tables",
    ),
    counter(
        "cairn_meta_deleted_rows_total",
        "Deleted rows that listings stepped over in the metadata tables",
    ),
    counter(
        "cairn_rpc_requests_total",
        "gRPC requests received, by service and method (`other` if unknown)",
    ),
    seconds(
        "cairn_rpc_request_seconds",
        "Time from the arrival of a gRPC request from another process to the start of its response, by service and method. WriteShard includes the upload, and methods named Watch… wait for a change",
    ),
    counter(
        "cairn_rpc_sent_bytes_total",
        "Bytes sent over TCP to other Cairn processes",
    ),
    counter(
        "cairn_rpc_received_bytes_total",
        "Bytes received over TCP from other Cairn processes",
    ),
    counter(
        "cairn_http_requests_total",
        "S3 requests answered, by operation and HTTP status",
    ),
    counter(
        "cairn_http_server_errors_total",
        "S3 requests answered with 500 or 503, except those that a limit on requests or bytes per second rejected",
    ),
    counter(
        "cairn_http_throttled_requests_total",
        "Requests rejected by a limit on requests or bytes per second, by limit: account or bucket",
    ),
    counter(
        "cairn_http_overload_rejections_total",
        "Requests that got SlowDown before they started, because the store was overloaded",
    ),
    gauge(
        "cairn_http_queued_requests",
        "Requests that wait for their turn, because the store is busy",
    ),
    seconds(
        "cairn_http_request_seconds",
        "Seconds from the headers of an S3 request to the end of its response, by operation",
    ),
    counter(
        "cairn_http_received_bytes_total",
        "Bytes of S3 request bodies received",
    ),
    counter(
        "cairn_http_sent_bytes_total",
        "Bytes of S3 response bodies sent",
    ),
    gauge("cairn_http_connections", "Open connections of S3 clients"),
    counter(
        "cairn_bucket_requests_total",
        "Requests to a bucket, by bucket; only with `s3.usage_metrics`",
    ),
    counter(
        "cairn_bucket_errors_total",
        "Failed requests to a bucket, by bucket and class: 4xx or 5xx; only with `s3.usage_metrics`",
    ),
    counter(
        "cairn_bucket_received_bytes_total",
        "Bytes in the bodies of requests to a bucket, by bucket; only with `s3.usage_metrics`",
    ),
    counter(
        "cairn_bucket_sent_bytes_total",
        "Bytes in the responses to requests to a bucket, by bucket; only with `s3.usage_metrics`",
    ),
    counter(
        "cairn_owner_requests_total",
        "Requests signed with the credentials of an owner, by owner; only with `s3.usage_metrics`",
    ),
    counter(
        "cairn_owner_errors_total",
        "Failed requests signed with the credentials of an owner, by owner and class: 4xx or 5xx; only with `s3.usage_metrics`",
    ),
    counter(
        "cairn_owner_received_bytes_total",
        "Bytes in the bodies of requests signed with the credentials of an owner, by owner; only with `s3.usage_metrics`",
    ),
    counter(
        "cairn_owner_sent_bytes_total",
        "Bytes in the responses to requests signed with the credentials of an owner, by owner; only with `s3.usage_metrics`",
    ),
    counter(
        "cairn_filter_requests_total",
        "Requests that a metrics configuration selects, by bucket and filter",
    ),
    counter(
        "cairn_filter_errors_total",
        "Failed requests that a metrics configuration selects, by bucket, filter and class: 4xx or 5xx",
    ),
    counter(
        "cairn_filter_received_bytes_total",
        "Bytes in the bodies of requests that a metrics configuration selects, by bucket and filter",
    ),
    counter(
        "cairn_filter_sent_bytes_total",
        "Bytes in the responses to requests that a metrics configuration selects, by bucket and filter",
    ),
    counter(
        "cairn_http_uncounted_requests_total",
        "Requests that got no counters of their own because of the limit on series, by kind: bucket, owner or filter",
    ),
    counter(
        "cairn_active_storage_incoming_requests_total",
        "Active storage requests received, by `http_method` and `path` (`other` if unknown)",
    ),
    counter(
        "cairn_active_storage_outgoing_response_total",
        "Active storage requests answered, by `status_code`, `http_method` and `path`",
    ),
    seconds(
        "cairn_active_storage_response_time_seconds",
        "Seconds from the headers of an active storage request to the end of its response, by `status_code`, `http_method` and `path`",
    ),
    counter(
        "cairn_active_storage_sent_bytes_total",
        "Bytes of active storage response bodies sent",
    ),
    counter(
        "cairn_active_storage_reductions_total",
        "Finished reductions, by the place that processed the array: none, gateway, storage or mixed",
    ),
    counter(
        "cairn_active_storage_elements_total",
        "Elements that reductions have included in their results",
    ),
    counter(
        "cairn_active_storage_read_bytes_total",
        "Bytes that were read from disks and records for reductions",
    ),
    counter(
        "cairn_active_storage_moved_bytes_total",
        "Bytes of data and results that were sent between roles for reductions",
    ),
    counter(
        "cairn_active_storage_pushed_down_bytes_total",
        "Stored bytes of arrays that storage nodes have reduced or decoded",
    ),
    counter(
        "cairn_active_storage_fallbacks_total",
        "Calls to storage nodes whose reduction the gateway had to take over, wholly or partly",
    ),
    seconds(
        "cairn_active_storage_decode_seconds",
        "Time that this process spent decoding and reducing one compressed or shuffled array",
    ),
    gauge(
        "cairn_active_storage_memory_used_bytes",
        "Memory that reductions have reserved",
    ),
    gauge(
        "cairn_engine_budget_used_bytes",
        "Bytes of memory reserved for object data in flight",
    ),
    counter(
        "cairn_engine_spooled_bytes_total",
        "Bytes of slow uploads that were moved to a temporary file because memory was scarce",
    ),
    counter(
        "cairn_engine_degraded_reads_total",
        "Cells that reads decoded from parity because they were missing, damaged or late",
    ),
    counter(
        "cairn_engine_hedged_reads_total",
        "Additional cells requested because other cells were late",
    ),
    counter(
        "cairn_engine_withheld_hedges_total",
        "Stripe reads that waited for late cells because hedging was at its limit of one extra cell per ten reads",
    ),
    counter(
        "cairn_engine_left_out_shards_total",
        "Shards missing from successful writes because their disks failed or were late",
    ),
    counter(
        "cairn_engine_abandoned_blobs_total",
        "Blobs whose write was started but never committed",
    ),
    counter(
        "cairn_worker_reclaimed_blobs_total",
        "Freed blobs whose shards were removed from their disks",
    ),
    counter(
        "cairn_worker_condemned_blobs_total",
        "Orphaned blobs (not referenced by any object) that were condemned",
    ),
    counter("cairn_census_passes_total", "Finished periodic censuses"),
    counter("cairn_census_rows_total", "Blobs checked singly"),
    counter(
        "cairn_census_digested_blobs_total",
        "Blobs checked by digest",
    ),
    gauge(
        "cairn_census_last_pass_milliseconds",
        "Duration of the last census",
    ),
    counter(
        "cairn_worker_aborted_uploads_total",
        "Multipart uploads that were aborted because of `cluster.abort_uploads_after`",
    ),
    counter(
        "cairn_vault_calls_total",
        "Requests for keys that were sent to Vault",
    ),
    counter(
        "cairn_vault_failures_total",
        "Requests for keys that failed because Vault was unreachable or sealed, or rejected the token",
    ),
    counter(
        "cairn_transitioned_bytes_total",
        "Object bytes that transitions have re-encoded to the pool of another storage class",
    ),
    counter(
        "cairn_tier_bytes_total",
        "Stored bytes of completed transfers to and from a cold tier, by tier and operation",
    ),
    counter(
        "cairn_tier_failures_total",
        "Operations that failed because a cold tier is unavailable or a copy is missing or damaged, by tier and operation",
    ),
    counter(
        "cairn_tier_deleted_copies_total",
        "Copies deleted from a cold tier, by tier",
    ),
    counter(
        "cairn_lifecycle_actions_total",
        "Applied lifecycle actions, by action",
    ),
    counter(
        "cairn_lifecycle_evaluated_keys_total",
        "Evaluations of keys by the lifecycle worker",
    ),
    counter(
        "cairn_lifecycle_commands_total",
        "Metadata changes that the lifecycle worker has sent",
    ),
    counter(
        "cairn_lifecycle_failures_total",
        "Failed steps of the lifecycle worker, by step",
    ),
    gauge(
        "cairn_lifecycle_delay_seconds",
        "Time for which the oldest unprocessed key of a data group has been due, by group",
    ),
    counter(
        "cairn_events_dropped_reads_total",
        "Events for reads that a gateway could not append to a change feed",
    ),
    counter(
        "cairn_events_failures_total",
        "Failed attempts to deliver events, by target",
    ),
    counter(
        "cairn_events_sent_total",
        "Events that their receivers have acknowledged, by target",
    ),
    counter(
        "cairn_log_records_total",
        "Records of the access logs and the audit log, by log and result: written or dropped",
    ),
    gauge(
        "cairn_feed_pending_changes",
        "Entries of feeds that wait for their consumers, by kind and target",
    ),
    gauge(
        "cairn_feed_lag_seconds",
        "Age of the oldest entry that waits for a consumer, by kind and target",
    ),
    gauge(
        "cairn_feed_missed_changes",
        "Entries that were removed before their consumers had handled them, by kind and target",
    ),
    gauge(
        "cairn_feed_failing_consumers",
        "Buckets whose last delivery has failed, by kind and target",
    ),
    gauge(
        "cairn_replication_pending_changes",
        "Changes that wait for replication, by bucket and rule",
    ),
    gauge(
        "cairn_replication_pending_bytes",
        "Size of the versions that wait for replication, by bucket and rule",
    ),
    gauge(
        "cairn_replication_lag_seconds",
        "Age of the oldest change that waits for replication, by bucket and rule",
    ),
    gauge(
        "cairn_replication_failed_versions",
        "Versions that were refused since the last resync, by bucket and destination",
    ),
    counter(
        "cairn_replication_bytes_total",
        "Bytes of objects that destinations of replication have accepted",
    ),
    counter(
        "cairn_replication_changes_total",
        "Changes sent to destinations of replication, by result",
    ),
    counter("cairn_job_runs_total", "Runs of periodic jobs, by name"),
    counter(
        "cairn_job_failures_total",
        "Runs of periodic jobs that ended with an error, by name",
    ),
];
