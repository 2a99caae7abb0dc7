//! Object I/O through the gRPC services, against the real metadata state machine and disks with simulated faults.
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "helpers of tests panic as the tests themselves do"
)]

mod archives;
mod buckets;
mod cluster;
mod compute_node;
mod copies;
mod disks;
mod encryption;
mod foreign_versions;
mod gets;
mod machines;
mod memory;
mod metadata_node;
mod moves;
mod narrow;
mod phases;
mod puts;
mod read_ahead;
mod recode;
mod reductions;
mod signed_chunks;
mod slow_clients;
mod versions;
mod write_probe;
