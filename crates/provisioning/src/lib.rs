//! Provisioning: accounts, users, access keys, buckets and grants that must exist, read from TOML
//! or YAML files.
//!
//! A single server, gateways and `cairn admin provision` create what is missing and update what
//! differs. Everything that the files do not mention stays as it is, so applying the same files
//! again changes nothing.
//!
//! ```toml
//! [[user]]
//! id = "alice"
//! access_key = "0555b35654ad1656d804"
//! secret_key = "…"
//!
//! [[bucket]]
//! name = "photos"
//! owner = "alice"
//! quota = "1GiB"
//! ```
//!
//! A new setting of buckets needs a field in `declaration/bucket.rs`, its key in `file/bucket.rs`,
//! its stored form in `declaration/bucket/validate.rs`, and, unless it is stored as a document, a
//! comparison in `apply/bucket/changes.rs`. `apply/preview/bucket.rs` describes its change.
//!
//! # Modules
//!
//! No module imports one that is listed after it.
//!
//! - `document` parses TOML, YAML and JSON into one tree with positions. Fault rules are read with
//!   it too.
//! - `conflict` defines the reasons why an entry cannot be applied.
//! - `declaration` defines the entries as values, and validates them without a cluster.
//! - `file` defines the keys of the files, and reads a [`Plan`] from them.
//! - `apply` compares declarations with the cluster, and makes the changes that follow.
//! - `managed` handles the owners, buckets, users and roles that a program holds, such as
//!   `cairn controller`.
//! - `run` applies whole files inside a server: at a start, reload or reset, and when a gateway's
//!   file changes.
//! - `api` defines and serves the endpoints that `cairn admin provision` and such programs call.

pub mod api;
mod apply;
mod conflict;
pub mod declaration;
pub mod document;
mod file;
pub mod managed;
mod run;
#[cfg(test)]
mod test_cluster;

pub use apply::preview::{Effect, EntryPreview};
pub use apply::{BucketChangeResult, Provisioned};
pub use conflict::{Conflict, Rejection};
pub use file::{Plan, is_provisioning_file};
pub use run::{Provisioner, ProvisionerGuard, StepError, WatchedFile};
