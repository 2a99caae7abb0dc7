//! Instruments for large buckets and large clusters. Each prints a table, and fails if a goal is missed.

#![expect(
    clippy::disallowed_methods,
    reason = "a tool outside the product: it measures on the real clock"
)]

mod bucket;
mod cluster;
mod large;
mod rows;

use std::process::ExitCode;

use clap::Parser;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Measures Cairn at large sizes.
#[derive(Parser)]
enum Instrument {
    /// Fills a bucket through the S3 API, and compares it with a small one
    Bucket(bucket::Args),
    /// Loads the rows of a bucket in bulk, and compares it with a tenth of the size
    Rows(rows::Args),
    /// Runs planner and coordinator over imaginary disks for years
    Cluster(cluster::Args),
}

fn main() -> ExitCode {
    let are_goals_met: anyhow::Result<bool> = match Instrument::parse() {
        Instrument::Bucket(args) => bucket::run(&args),
        Instrument::Rows(args) => rows::run(&args),
        Instrument::Cluster(args) => cluster::run(&args),
    };
    match are_goals_met {
        Ok(true) => return ExitCode::SUCCESS,
        Ok(false) => eprintln!("cairn-scale: a goal was missed"),
        Err(error) => eprintln!("cairn-scale: {error:#}"),
    }
    ExitCode::FAILURE
}
