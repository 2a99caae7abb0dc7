//! Harness of the cluster tests. It starts a cluster of real processes with `deploy/local/cluster`, the same
//! script that users run. It can kill and restart processes and read `cairn admin`, `/metrics` and the logs.
//! It never leaves processes behind.

#![expect(
    clippy::disallowed_methods,
    reason = "tests see the cluster from outside: real clocks, their own environment, and no `runtime`"
)]

pub mod cluster;
pub mod description;
mod janitor;
pub mod namespace;
pub mod sdk;
pub mod status;
