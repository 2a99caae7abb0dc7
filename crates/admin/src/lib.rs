//! Operator interface: health checks, metrics, the admin API, and its client for `cairn admin`.
//!
//! The console listens on its own address. `/-/live`, `/-/ready`, `/-/writable` and `/metrics` need no
//! authentication; `/admin/v1/…` requires `SigV4` signatures with the root key for the service `cairn-admin`.

pub mod accounts;
pub mod activity;
pub mod backup;
pub mod bucket_metrics;
pub mod buckets;
pub mod census;
pub mod cluster_file;
pub mod collect;
pub mod collector;
pub mod command;
pub mod console;
pub mod convert;
pub mod disks;
pub mod drain;
pub mod events;
pub mod explain;
pub mod feeds;
pub mod iam;
pub mod keys;
pub mod manage;
pub mod master_key;
pub mod meta_scrub;
mod monitor;
pub mod move_group;
pub mod placement;
pub mod provision;
pub mod quotas;
pub mod rebalance;
pub mod removal;
pub mod repair;
pub mod replication;
pub mod scrub;
pub mod status;
pub mod storage_classes;
pub mod usage;
pub mod users;

pub use console::{Admin, Console, MAX_CONNECTIONS, Outbound, Readiness};
pub use monitor::Monitor;
pub use status::ClusterStatus;

/// Service name in the signatures of admin requests.
pub const SERVICE: &str = "cairn-admin";
