//! A whole cluster with faults, on one thread and from one seed. See `docs/development/testing.md`.

mod backups;
mod batch;
mod calls;
mod checks;
mod cluster;
mod contracts;
mod coverage;
mod faults;
mod flood;
mod history;
mod illness;
mod inspector;
mod operator;
mod plan;
mod point_reader;
mod report;
mod scenario;
mod timeline;
mod trace;
mod workload;
mod world;

use std::num::NonZero;
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::Parser;
use tracing::level_filters::LevelFilter;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Runs a whole cluster with faults in simulated time. With the same code, a seed always gives the same run.
#[derive(Parser)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
struct Arguments {
    /// First seed [default: a new one]
    #[arg(long)]
    seed: Option<u64>,
    /// Number of seeds [default: 1 with --seed, otherwise 100]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: Option<u64>,
    /// Lines of the trace to print, such as cairn=debug,openraft=info [default: cairn=info for one seed, otherwise off]
    #[arg(long)]
    log: Option<String>,
    /// Number of seeds that run at once [default: one per core]
    #[arg(long)]
    jobs: Option<NonZero<usize>>,
    /// Go on after a seed has failed
    #[arg(long)]
    keep_going: bool,
    /// Run each seed twice, and fail if the traces differ
    #[arg(long)]
    twice: bool,
    /// Instead of a cluster, test that the simulated parts behave like the real ones
    #[arg(long)]
    contracts: bool,
    /// Be the process of one seed
    #[arg(long, hide = true)]
    child: bool,
}

fn main() -> ExitCode {
    match run(&Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("cairn-sim: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Result<()> {
    let log = arguments.log.as_deref().unwrap_or("off");
    // A misspelt level would count as the name of a module.
    let has_level = |part: &str| part.contains('=') || part.parse::<LevelFilter>().is_ok();
    let printed = log.parse().ok().filter(|_| log.split(',').all(has_level));
    let printed = printed
        .context("invalid --log: expected a level, or a list such as cairn=debug,openraft=info")?;
    let Some(seed) = arguments.seed.filter(|_| arguments.child) else {
        return batch::run(arguments);
    };
    fastrand::seed(seed);
    report::catch_failures();
    if arguments.contracts {
        contracts::run();
    }
    trace::start(printed);
    let plan = plan::Plan::draw(seed);
    world::run(plan.tick, async {
        report::finish(Box::pin(scenario::run(plan)).await)
    })
}
