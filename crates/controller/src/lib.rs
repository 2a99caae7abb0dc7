//! `cairn controller`: makes a store match the resources `Bucket` and `BucketAccess` of a
//! Kubernetes cluster.
//!
//! The controller lists the resources once, and then watches them. After each change, and at an
//! interval, a pass reads all that the controller holds in Cairn, and removes the differences through
//! provisioning. No pass depends on an earlier one, so the process may be killed at any step.
//!
//! - Nothing is revoked unless both kinds were listed completely. A failed watch is followed by a
//!   new list.
//! - Each namespace has a fixed share of memory, and responses are read one resource at a time.
//! - No bucket is ever deleted, so no resource has a finalizer.
//! - Names in Cairn follow from the resources, and Cairn generates the secrets, so no step can be
//!   doubled.
//! - No Secret is ever read. Its type, which Kubernetes lets nobody change, marks it as that of one
//!   access.
//!
//! # Modules
//!
//! No module imports one that is listed after it.
//!
//! - `options` holds the administrator's choices of namespaces, limits and shared buckets.
//! - `resource` defines the two kinds of resources and their status.
//! - `selection` selects the resources that the controller keeps, within the limits of each namespace.
//! - `names` derives the names of owners, users, roles and keys in Cairn.
//! - `plan` makes all decisions of a pass, without input or output.
//! - `kubernetes` is the client of the API server.
//! - `cache` keeps the selected resources current.
//! - `store` is the client of Cairn, which leaves out calls that would change nothing.
//! - `pass` reads both sides, revokes, and then applies each resource.
//! - `health` serves the probes of Kubernetes.
//! - `run` repeats the passes, and logs their results.

mod cache;
mod health;
mod kubernetes;
mod names;
mod options;
mod pass;
mod plan;
mod resource;
mod run;
mod selection;
mod store;

pub use kubernetes::ApiServer;
pub use options::{NamespaceRule, Options, Share};
pub use run::Controller;
pub use store::Store;
