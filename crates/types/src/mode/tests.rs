//! The decisions, grouped by the modes for which they hold.

use super::Mode::{self, Cluster, Dev, DropIn, Restore, Serve};

const MODES: [Mode; 5] = [Cluster, Serve, Dev, DropIn, Restore];

/// Name of a decision, its function, and the modes for which it returns `true`.
type Row = (&'static str, fn(Mode) -> bool, &'static [Mode]);

macro_rules! table {
    ($($modes:tt: $($decision:ident)*;)*) => {
        &[$($((stringify!($decision), Mode::$decision, &$modes),)*)*]
    };
}

const TABLE: &[Row] = table! {
    [Serve]:
        rejects_test_settings
        rejects_cluster_settings
        generates_root_keys
        creates_master_key_file
        relies_on_witness
        gives_copies_own_history
        marks_state_directory
        checks_for_other_stores
        prints_status_in_banner
        considers_physical_disks
        advises_full_backup
        awaits_findings_after_repair
        lists_all_buckets_to_root_by_default;
    [Dev, DropIn]:
        can_keep_data_in_memory
        reads_aliases
        allows_purging_buckets
        accepts_customer_keys_without_tls_by_default
        accepts_basic_without_tls_by_default
        serves_pages_without_tls;
    [DropIn]:
        owns_shared_variables
        reads_minio_webhooks
        reads_directories_as_minio
        moves_console_off_s3_port
        takes_region_from_clients
        accepts_any_location
        creates_buckets_from_directories
        runs_localstack_scripts
        holds_admin_requests_during_start
        prints_banner_as_minio
        serves_minio_api_by_default
        rejects_minio_metrics_paths
        expects_only_minio_clients
        rejects_recreated_buckets
        tolerates_canned_acls
        accepts_minio_bucket_policies
        accepts_any_text_in_response_overrides
        accepts_anonymous_response_overrides
        allows_anonymous_multipart_uploads
        reports_missing_objects_without_listing
        allows_cors_by_default
        ignores_foreign_role_arns
        allows_year_long_sessions;
    [Cluster, Serve]:
        sends_alerts;
    [DropIn, Restore]:
        keeps_stored_region;
    [Serve, Dev, DropIn]:
        names_store_after_host
        serves_foreign_health_paths
        routes_test_controls;
    [Cluster, Serve, Dev, Restore]:
        accepts_reserved_bucket_names;
};

#[test]
fn each_decision_holds_for_its_modes_only() {
    for (name, decide, expected) in TABLE {
        let found: Vec<Mode> = MODES.into_iter().filter(|mode| decide(*mode)).collect();
        assert_eq!(found, *expected, "{name}");
    }
}

#[test]
fn table_has_every_decision() {
    let decisions = include_str!("../mode.rs").matches("(self) -> bool").count();
    assert_eq!(TABLE.len(), decisions);
}
