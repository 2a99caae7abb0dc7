//! The sending side in one process, on a paused clock, with a destination in memory.

#![expect(
    clippy::unwrap_used,
    reason = "helpers of tests panic as the tests themselves do"
)]

mod peer;
mod sending;
mod site;
