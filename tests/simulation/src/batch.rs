//! Runs seeds, each in a process and a directory of its own, and sums up their reports.

use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cairn_runtime::{Mutex, process, random};
use signal_hook::consts::{SIGINT, SIGTERM};

use crate::report::Report;
use crate::{Arguments, coverage};

/// Number of seeds from which every rare branch must be reached.
const COVERING_SEEDS: usize = 1000;

/// Free space that a directory in memory needs to be used.
const SPACE_BYTES_MIN: u64 = 1 << 30;

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let first = arguments.seed.unwrap_or_else(|| random::u32().into());
    let count = arguments
        .seeds
        .unwrap_or(if arguments.seed.is_some() { 1 } else { 100 });
    let last = first.saturating_add(count - 1);
    let log = arguments
        .log
        .as_deref()
        .unwrap_or(if count == 1 { "cairn=info" } else { "off" });
    let is_interrupted = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM] {
        // A second signal ends the program at once.
        signal_hook::flag::register_conditional_default(signal, Arc::clone(&is_interrupted))?;
        signal_hook::flag::register(signal, Arc::clone(&is_interrupted))?;
    }
    let is_interrupted = || is_interrupted.load(Ordering::Relaxed);
    println!("seeds {first} to {last}");
    let (seeds, reports) = (Mutex::new(first..=last), Mutex::new(Vec::<Report>::new()));
    let next_seed = || {
        let has_failed = reports.lock().iter().any(|report| report.failure.is_some());
        seeds
            .lock()
            .next()
            .filter(|_| !is_interrupted() && (arguments.keep_going || !has_failed))
    };
    std::thread::scope(|scope| {
        for _ in 0..arguments.jobs.map_or_else(process::cores, usize::from) {
            scope.spawn(|| {
                while let Some(seed) = next_seed() {
                    let report = run_seed(arguments, seed, log).unwrap_or_else(|error| Report {
                        failure: Some(format!("{error:#}")),
                        ..Report::default()
                    });
                    match &report.failure {
                        Some(failure) => println!(
                            "seed {seed} FAILED: {failure}\n  replay it with: make sim SEED={seed}"
                        ),
                        None => println!(
                            "seed {seed} passed: {:.0?} in {:.2?}, trace {:016x}",
                            report.simulated, report.cpu, report.trace_hash
                        ),
                    }
                    reports.lock().push(report);
                }
            });
        }
    });
    summarize(&reports.into_inner())?;
    ensure!(!is_interrupted(), "interrupted before the last seed");
    Ok(())
}

fn run_seed(arguments: &Arguments, seed: u64, log: &str) -> Result<Report> {
    let report = run_process(arguments, seed, log)?;
    if arguments.twice {
        ensure!(
            run_process(arguments, seed, "off")?.trace_hash == report.trace_hash,
            "two runs have different traces"
        );
    }
    Ok(report)
}

fn run_process(arguments: &Arguments, seed: u64, log: &str) -> Result<Report> {
    let directory = tempfile::TempDir::with_prefix_in("cairn-sim-", parent_directory())?;
    let output = Command::new("/proc/self/exe")
        .args(["--child", "--log", log, "--seed", &seed.to_string()])
        .args(arguments.contracts.then_some("--contracts"))
        .env("CAIRN_SIM_SEED", seed.to_string())
        .env("RUST_LIB_BACKTRACE", "0")
        // Ctrl-C lets the running seeds end, so that the summary counts them.
        .process_group(0)
        .current_dir(&directory)
        .stderr(Stdio::inherit())
        .output()?;
    serde_json::from_slice(&output.stdout)
        .ok()
        .with_context(|| format!("the run has ended with {}", output.status))
}

fn parent_directory() -> PathBuf {
    match rustix::fs::statvfs("/dev/shm") {
        Ok(space) if space.f_bavail * space.f_frsize >= SPACE_BYTES_MIN => "/dev/shm".into(),
        _ => std::env::temp_dir(),
    }
}

fn summarize(reports: &[Report]) -> Result<()> {
    let reaching = |branch: &str| {
        reports
            .iter()
            .filter(|report| report.branches.iter().any(|one| one == branch))
            .count()
    };
    let failed = reports
        .iter()
        .filter(|report| report.failure.is_some())
        .count();
    if reports.len() - failed > 1 {
        println!("\n seeds  rare branch");
        coverage::branches().for_each(|branch| println!("{:6}  {branch}", reaching(branch)));
    }
    let simulated: Duration = reports.iter().map(|report| report.simulated).sum();
    let cpu: Duration = reports.iter().map(|report| report.cpu).sum();
    println!(
        "{} passed, {failed} failed; {simulated:.0?} simulated in {cpu:.0?} of one core, {:.1} times as fast as real time",
        reports.len() - failed,
        simulated.div_duration_f64(cpu)
    );
    ensure!(failed == 0, "{failed} of {} seeds failed", reports.len());
    let missed: Vec<_> = coverage::branches()
        .filter(|branch| reaching(branch) == 0)
        .collect();
    ensure!(
        reports.len() < COVERING_SEEDS || missed.is_empty(),
        "no seed has reached {missed:?}"
    );
    Ok(())
}
