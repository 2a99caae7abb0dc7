//! Operator interface: health checks, metrics and the admin API.
//!
//! The listener has its own address. `/-/live`, `/-/ready`, `/-/writable`, `/-/healthy` and
//! `/metrics` need no authentication; `/admin/v1/…` requires `SigV4` signatures with the root key
//! for the service `cairn-admin`.
//!
//! The crate `provisioning` reads and applies provisioning files, with the operations of `buckets`,
//! `users` and `grants`. Only its routes are here, in [`provision`].
//!
//! # Modules
//!
//! A request goes from `listener` to the module of its subject in `commands`. No module imports one
//! that is listed after it.
//!
//! - `model` defines errors, the JSON of the status with the kinds of findings, and units.
//! - `steps` drives long work that a client continues in steps, with one request for each.
//! - `peer` is the client of the admin API, for commands and for requests to other processes.
//! - `master_key` chooses the master key for a new secret, and rotates master keys. Their files are
//!   handled by `cairn_process::keys`.
//! - `inspect` queries the state of all nodes, and derives the findings of the status from it.
//! - `monitor` runs `inspect` periodically, and keeps the history of traffic and usage.
//! - `alerts` decides when an alert or a heartbeat is sent, and by which node. Text and delivery
//!   are in the crate `alerts`.
//! - `manage` adds and removes nodes, transfers leaders, and finds nodes and disks by name.
//! - `buckets` lists, creates, changes and deletes the buckets of all owners.
//! - `users` creates, changes and deletes users and the roots of accounts, with their access keys.
//! - `grants` gives and revokes access to a bucket or a folder, and lists who has access.
//! - `commands` has [`Admin`], and the paths, JSON types and handlers of each subject of
//!   `cairn admin`. Flags and printed text are in `cairn_cli::operator`.
//! - `listener` is the HTTP server on the console's port, with its routes and audit records.
//! - `gauges` exports metrics for each bucket, owner and feed.

pub mod alerts;
pub mod buckets;
mod commands;
pub mod gauges;
pub mod grants;
pub mod inspect;
pub mod listener;
pub mod manage;
pub mod master_key;
mod model;
mod monitor;
pub mod peer;
pub mod steps;
pub mod users;

pub use commands::{
    Admin, Authenticate, MissingProcess, Outbound, WebsiteUrl, access, accounts, activity,
    add_groups, alerting, backup, bucket_deletion, census, clock, convert, disks, drain, events,
    explain, feeds, history, iam, import, keys, links, log_level, move_group, orphan_collector,
    partial_restore, placement, provision, quotas, rebalance, removal, repair, replication,
    requests, restore, rewind, scrub, storage_classes, top, trace, usage, website,
};
pub use inspect::SelfChecks;
pub use model::error::{ChangeError, NEEDS_GATEWAY};
pub use model::medium::Medium;
pub use model::status::{self, ClusterStatus};
pub use model::{ChangeResult, printable, units};
pub use monitor::Monitor;
