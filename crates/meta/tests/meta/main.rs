//! Tests of metadata nodes over gRPC, in one process.
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test fails at the first broken assumption"
)]

mod backup;
mod changes;
mod cluster;
mod damage;
mod feeds;
mod freeze;
mod growth;
mod harness;
mod identities;
mod illness;
mod restore;
mod single;
mod sockets;
mod votes;
