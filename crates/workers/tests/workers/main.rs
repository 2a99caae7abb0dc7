//! Workers in one process, with clocks and defects that cannot be set up from outside.

#![expect(
    clippy::unwrap_used,
    reason = "helpers of tests panic as the tests themselves do"
)]

mod census;
mod cluster;
mod collector;
mod full_index;
mod large_pool;
mod lease;
mod lifecycle;
mod metadata;
mod moves;
mod retirement;
mod topology;
