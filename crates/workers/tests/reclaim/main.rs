//! Reclaiming of space under conditions that cannot be set up from outside a process.

#![expect(
    clippy::unwrap_used,
    reason = "helpers of tests panic as the tests themselves do"
)]

mod cluster;
mod collector;
mod full_index;
mod metadata;
