//! `make model`: a long run against its own cluster.

use std::path::PathBuf;
use std::process::ExitCode;

use cairn_cluster_tests::cluster::Cluster;
use cairn_dev_tests::rng::random_seed;
use cairn_model_tests::{CLUSTER, Settings, run, run_with_imports};
use clap::Parser;

/// Makes random S3 calls through all gateways of a cluster and compares each response with an exact model
#[derive(Debug, Parser)]
struct Args {
    /// Number of calls
    #[arg(long, default_value_t = 100_000)]
    steps: u64,
    /// Seed of all random choices; by default a random seed
    #[arg(long)]
    seed: Option<u64>,
    /// Directory of a running cluster; by default the run starts its own
    #[arg(long)]
    cluster: Option<PathBuf>,
    /// Fill the buckets on another server, and go on in the cluster during and after their import
    #[arg(long)]
    import: bool,
    /// Print every call
    #[arg(long)]
    trace: bool,
}

fn main() -> ExitCode {
    let args = Args::parse();
    let settings = Settings {
        steps: args.steps,
        seed: args.seed.unwrap_or_else(random_seed),
        traces: args.trace,
    };
    println!("model: {} steps, SEED={}", settings.steps, settings.seed);
    let cluster = match &args.cluster {
        Some(directory) => Cluster::at(directory),
        None => Cluster::start("model", &CLUSTER),
    };
    let outcome = if args.import {
        run_with_imports(&cluster, settings)
    } else {
        run(&cluster.description(), settings)
    };
    match outcome {
        Ok(summary) => {
            println!(
                "model: no difference in {} steps, {:.0?}; {} retries of calls without effect, \
                 {} restarts with new buckets because the cluster was slow; {} versions read at the end",
                summary.steps, summary.elapsed, summary.retries, summary.restarts, summary.versions
            );
            ExitCode::SUCCESS
        }
        Err(disagreement) => {
            println!("model: {disagreement}");
            ExitCode::FAILURE
        }
    }
}
