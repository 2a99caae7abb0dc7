//! Operator interface: health checks, metrics and the admin API.
//!
//! The listener has its own address. `/-/live`, `/-/ready`, `/-/writable`, `/-/healthy` and
//! `/metrics` need no authentication; `/admin/v1/…` requires `SigV4` signatures with the root key
//! for the service `cairn-admin`.
//!
//! This crate has the commands and the listener. It builds on `admin-api` (shared types and the
//! client), `status`, `access-admin` (users, grants and buckets), `master-key` and `provisioning`.
//!
//! # Modules
//!
//! A request goes from `listener` to the module of its subject in `commands`. No module imports one
//! that is listed after it.
//!
//! - `storage_keys` derives the keys that a storage node has in place of the root keys.
//! - `manage` adds and removes nodes, transfers leaders, and finds nodes and disks by name.
//! - `commands` has [`Admin`], and the paths, JSON types and handlers of each subject of
//!   `cairn admin`. Flags and printed text are in `cairn_cli::operator`.
//! - `listener` is the HTTP server on the console's port, with its routes and audit records.
//! - `gauges` exports metrics for each bucket, owner and feed.

mod commands;
pub mod gauges;
pub mod listener;
pub mod manage;
pub mod storage_keys;

pub use commands::{
    Admin, Authenticate, MissingProcess, Outbound, PlaceChecker, WebsiteUrl, access, accounts,
    activity, add_groups, alerting, backup, bucket_deletion, bucket_overview, census, clock,
    config, convert, disks, drain, events, expiry, explain, feeds, history, iam, import, keys,
    links, log_level, move_group, orphan_collector, placement, public_access, quotas, rebalance,
    removal, repair, replication, requests, restore, rewind, scrub, storage_classes, top, trace,
    usage, website,
};
