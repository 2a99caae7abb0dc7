//! Runs seeds, each in a process and a directory of its own, and sums up their reports.

use std::io::{self, Write};
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cairn_runtime::{Mutex, process, random};
use rustix::process::{Resource, Rlimit, setrlimit};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

use crate::report::Report;
use crate::{Arguments, coverage};

/// Number of seeds from which every rare branch must be reached.
const COVERING_SEEDS: usize = 1000;

/// Free space that a directory in memory needs to be used.
const SPACE_BYTES_MIN: u64 = 1 << 30;

/// Limit of open files for every seed, because the roles adapt to it.
const OPEN_FILES: u64 = 4096;

/// Signals that end a run with its summary.
const SIGNALS: [i32; 3] = [SIGINT, SIGTERM, SIGHUP];

static IS_INTERRUPTED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

/// Prints a line. Interrupts the run if the reader is gone.
macro_rules! report {
    ($($argument:tt)*) => {
        if writeln!(io::stdout(), $($argument)*).is_err() {
            IS_INTERRUPTED.store(true, Ordering::Relaxed);
        }
    };
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let first = arguments.seed.unwrap_or_else(|| random::u32().into());
    let count = arguments
        .seeds
        .unwrap_or(if arguments.seed.is_some() { 1 } else { 100 });
    let last = first
        .checked_add(count - 1)
        .context("the last seed is too large")?;
    let log = arguments
        .log
        .as_deref()
        .unwrap_or(if count == 1 { "cairn=info" } else { "off" });
    prepare_process()?;
    let is_interrupted = || IS_INTERRUPTED.load(Ordering::Relaxed);
    report!("seeds {first} to {last}");
    let seeds = Mutex::new(first..=last);
    let reports = Mutex::new(Vec::<Report>::new());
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
                    let report = match run_seed(arguments, seed, log) {
                        Ok(report) => report,
                        Err(_) if is_interrupted() => break,
                        Err(error) => Report {
                            failure: Some(format!("{error:#}")),
                            ..Report::default()
                        },
                    };
                    match &report.failure {
                        Some(failure) => report!(
                            "seed {seed} FAILED: {failure}\n  replay it with: make sim SEED={seed}"
                        ),
                        None => report!(
                            "seed {seed} passed: {:.0?} simulated in {:.2?}, trace {:016x}",
                            report.simulated,
                            report.cpu,
                            report.trace_hash
                        ),
                    }
                    reports.lock().push(report);
                }
            });
        }
    });
    let reports = reports.into_inner();
    if !reports.is_empty() {
        summarize(&reports)?;
    }
    ensure!(
        reports.len() as u64 == count,
        "interrupted after {} of {count} seeds",
        reports.len()
    );
    Ok(())
}

fn prepare_process() -> Result<()> {
    for signal in SIGNALS {
        signal_hook::flag::register(signal, Arc::clone(&IS_INTERRUPTED))?;
    }
    let current = Some(OPEN_FILES);
    let maximum = Some(OPEN_FILES);
    setrlimit(Resource::Nofile, Rlimit { current, maximum })
        .with_context(|| format!("raise the limit of open files (ulimit -Hn) to {OPEN_FILES}"))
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
        .current_dir(&directory)
        .stderr(Stdio::inherit())
        .output()?;
    // Ctrl-C may reach the child first.
    if output
        .status
        .signal()
        .is_some_and(|signal| SIGNALS.contains(&signal))
    {
        IS_INTERRUPTED.store(true, Ordering::Relaxed);
    }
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
        report!("\n seeds  rare branch");
        coverage::branches().for_each(|branch| report!("{:6}  {branch}", reaching(branch)));
    }
    let simulated: Duration = reports.iter().map(|report| report.simulated).sum();
    let cpu: Duration = reports.iter().map(|report| report.cpu).sum();
    report!(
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
