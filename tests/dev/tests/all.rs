//! Process tests of a single server from outside: kills, damaged disks, exhausted resources, wrong configuration
//! and common tools.

#![expect(
    clippy::disallowed_methods,
    reason = "tests see the server from outside: real clocks and their own environment"
)]

mod access;
mod access_log;
mod accounts;
mod active_storage_api;
mod admin_audit;
mod audit_log;
mod bad_start;
mod bucket_commands;
mod census;
mod changes;
mod client_tools;
mod clock_steps;
mod collect;
mod convert;
mod crash;
mod damage;
mod disk_backup;
mod drop_in;
mod encryption_at_rest;
mod encryption_keys;
mod explain;
mod faults;
mod fixture;
mod healing;
mod iam;
mod iam_access;
mod identity_secrets;
mod in_memory;
mod index_directory;
mod install;
mod lifecycle;
mod listings;
mod load;
mod master_key;
mod master_key_objects;
mod metadata_backup;
mod metadata_damage;
mod metadata_full;
mod metrics;
mod minio_admin;
mod minio_import;
mod notifications;
mod open_files;
mod overload;
mod owner_quotas;
mod page_cache;
mod permission_matrix;
mod phases;
mod provisioning;
mod proxies;
mod query_protocol;
mod quotas;
mod reclaim;
mod released;
mod replays;
mod replicas;
mod replication;
mod request_trace;
mod retirement;
mod s3_port;
mod serve;
mod session_tokens;
mod shared_data;
mod shutdown;
mod small_objects;
mod space;
mod start_messages;
mod status;
mod storage_class_commands;
mod storage_classes;
mod sts;
mod test_controls;
mod typed_files;
mod typed_settings;
mod usage_metrics;
mod users;
mod websites;
mod wire;
mod write_checks;
mod write_probe;
