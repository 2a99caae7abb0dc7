//! Load tool for S3 endpoints.
//!
//! In a closed loop, each client has one request at a time. In an open loop, requests are due at a fixed
//! rate. Their latencies count from the due time, so that a stalled server cannot hide its delays.
//!
//! Without an endpoint, the tool starts `cairn dev` with six directories (4+2) and also reports the server's
//! counters: syncs, RPCs, bytes written, CPU time and memory. `--cluster` selects a cluster of processes
//! instead.

#![expect(
    clippy::disallowed_methods,
    reason = "a tool outside the product: it reads its own environment and measures on the real clock"
)]

mod active_storage;
mod args;
mod cluster;
mod counters;
mod encryption;
mod events;
mod expiry;
mod identity;
mod keys;
mod load;
mod memory;
mod report;
mod run;
mod start;
mod suite;
mod target;
mod tenants;
mod workload;

use std::process::ExitCode;

use clap::Parser as _;

use crate::args::{Args, Command};

fn main() -> ExitCode {
    let args = Args::parse();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build();
    let outcome = match runtime {
        Ok(runtime) => runtime.block_on(perform(args)),
        Err(error) => Err(Failure::Runtime(error)),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("cairn-bench: {failure}");
            ExitCode::FAILURE
        }
    }
}

/// Reason why a run has no result.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("start the runtime: {0}")]
    Runtime(#[source] std::io::Error),
    #[error(transparent)]
    Target(#[from] target::TargetError),
    #[error("{what}: {reason}")]
    Preparation { what: &'static str, reason: String },
    #[error("{0}")]
    Check(String),
    #[error("write the report: {0}")]
    Report(#[from] serde_json::Error),
}

async fn perform(args: Args) -> Result<(), Failure> {
    let json = args.json;
    let target = args.target;
    let reports = match args.command {
        Command::Run(run) => run::perform(&target, &run).await?,
        Command::Suite(suite) => suite::perform(&target, &suite).await?,
        Command::Keys(keys) => keys::perform(&target, &keys).await?,
        Command::Memory(memory) => memory::perform(&target, &memory).await?,
        Command::Start(start) => start::perform(&target, &start).await?,
        Command::Cluster(figures) => cluster::perform(&target, &figures).await?,
        Command::ActiveStorage(figures) => active_storage::perform(&target, &figures).await?,
        Command::Encryption(rounds) => encryption::perform(&target, &rounds).await?,
        Command::Expiry(expiry) => expiry::perform(&target, &expiry).await?,
        Command::Events(rounds) => events::perform(&target, &rounds).await?,
        Command::Identity(sizes) => identity::perform(&sizes).await?,
        Command::Tenants(rounds) => tenants::perform(&target, &rounds).await?,
    };
    report::print(&reports, json)?;
    let failed: u64 = reports.iter().map(report::Report::failed).sum();
    if failed > 0 {
        return Err(Failure::Check(format!("{failed} operations failed")));
    }
    Ok(())
}
