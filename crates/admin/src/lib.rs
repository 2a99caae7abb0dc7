//! Operator interface: health checks, metrics and the admin API.
//!
//! The listener has its own address. `/-/live`, `/-/ready`, `/-/writable` and `/metrics` need no
//! authentication; `/admin/v1/…` requires `SigV4` signatures with the root key for the service `cairn-admin`.
//!
//! Imports have no cycle, not even between a module and its children. No module imports one that is listed after it:
//!
//! 1. `model`: errors, the status, the disks below a directory, and units.
//! 2. `steps`, `peer`, `master_key`, `principals`: the driver of work in steps, signed requests, master keys, and
//!    the identities of a provisioning file.
//! 3. `inspect`: queries the state of all nodes, and derives the findings.
//! 4. `buckets`, `users`, `grants`, `manage`, `monitor`: changes of buckets, users, grants and nodes, and the
//!    periodic check.
//! 5. `commands`: one module for each subject of the admin API.
//! 6. `listener`, `gauges`: the HTTP server with its router, and the metrics of buckets, owners and feeds.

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
    Admin, Authenticate, Outbound, access, accounts, activity, add_groups, backup, census, clock,
    convert, disks, drain, events, explain, feeds, history, iam, import, keys, move_group,
    orphan_collector, placement, provision, quotas, rebalance, removal, repair, replication,
    rewind, scrub, storage_classes, usage,
};
pub use inspect::SelfChecks;
pub use model::error::{ChangeError, NEEDS_GATEWAY};
pub use model::medium::Medium;
pub use model::status::{self, ClusterStatus};
pub use model::{ChangeResult, printable, units};
pub use monitor::Monitor;
