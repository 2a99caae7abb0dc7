//! `start`: the figures that matter to a test suite (start-up time, idle memory, reset), and the time that a
//! restart takes.

use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use cairn_dev_tests::connection::Connection;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{ACCESS_KEY, Options, SECRET_KEY, Server};

use crate::Failure;
use crate::args::{Operation, StartArgs, TargetArgs};
use crate::load::{Completed, Tally};
use crate::report::Report;
use crate::target::{TargetError, configured, options};
use crate::workload::{Workload, create_bucket, expect};

const TIMEOUT: Duration = Duration::from_mins(2);
const RETRY_INTERVAL: Duration = Duration::from_millis(1);
/// Time without requests before the idle memory is read.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
const FILL_CLIENTS: u32 = 32;
const RESET_OBJECTS: u64 = 1_000;
const FIRST_BUCKET: &str = "first-bucket";

/// Place in which a new server keeps its data.
#[derive(Clone, Copy, Debug)]
enum Store {
    /// As many directories as `--disks` sets.
    Disks,
    /// One directory, as in the container image.
    OneDisk,
    /// No directory: the server runs with `--in-memory`.
    Memory,
}

/// Measures new servers with each kind of store, and then restarts of a server with stored objects.
pub(crate) async fn perform(target: &TargetArgs, args: &StartArgs) -> Result<Vec<Report>, Failure> {
    let mut reports = Vec::new();
    for store in [Store::Disks, Store::OneDisk, Store::Memory] {
        reports.extend(measure_new_servers(target, args, store).await?);
    }
    reports.extend(measure_restarts(target, args).await?);
    Ok(reports)
}

/// Starts a new server in each round. Measures the time to its first bucket, its idle memory and a reset.
async fn measure_new_servers(
    target: &TargetArgs,
    args: &StartArgs,
    store: Store,
) -> Result<[Report; 3], Failure> {
    let mut from_start = Tally::new();
    let mut from_port = Tally::new();
    let mut resets = Tally::new();
    let mut idle_mib = Vec::new();
    for round in 0..args.rounds {
        let (_scratch, options) = new_server_options(target, store, round);
        let first = Request::new("PUT", format!("/{FIRST_BUCKET}"));
        let start = start_server(target, &options, first).await?;
        record(&mut from_start, start.from_start);
        record(&mut from_port, start.from_open_port);

        tokio::time::sleep(IDLE_INTERVAL).await;
        let metrics = start.server.scrape();
        idle_mib.push(metrics.sum("process_resident_memory_bytes", &[]) / f64::from(1 << 20));

        let client = configured(start.server.client(), target);
        let workload = Workload::new(&client, FIRST_BUCKET, Operation::Put, args.size);
        workload.fill(RESET_OBJECTS, FILL_CLIENTS).await?;
        record(&mut resets, reset(&options)?);
        expect(client.send(workload.middle_head()).await, 404).map_err(|reason| {
            Failure::Check(format!("read an object after the reset: {reason}"))
        })?;
    }
    idle_mib.sort_by(f64::total_cmp);
    let median_mib = idle_mib.get(idle_mib.len() / 2).copied();
    let label = match store {
        Store::Disks => "empty",
        Store::OneDisk => "1 disk",
        Store::Memory => "in memory",
    };
    Ok([
        Report::new(format!("start, {label}"), 1, &from_start)
            .with_figure("idle_resident_mib", median_mib.unwrap_or_default()),
        Report::new(format!("open port, {label}"), 1, &from_port),
        Report::new(format!("reset, {label}"), 1, &resets),
    ])
}

/// Creates the options of a server that has no data yet and allows resets.
fn new_server_options(target: &TargetArgs, store: Store, round: u32) -> (Scratch, Options) {
    let mut target = target.clone();
    // Each server gets a subdirectory of `--data`, so that its reset cannot delete the data of an earlier run.
    let subdirectory = format!("start-{}-{store:?}-{round}", std::process::id());
    target.data = target.data.map(|data| data.join(subdirectory));
    let (disks, arguments): (u16, &[&str]) = match store {
        Store::Disks => (target.disks, &[]),
        Store::OneDisk => (1, &[]),
        Store::Memory => (0, &["--in-memory"]),
    };
    target.disks = disks;
    let (scratch, options) = options(&target);
    let options = options.args(arguments).env("CAIRN_DEV_TEST_CONTROLS", "on");
    (scratch, options)
}

/// Empties the store and returns the time that this took. Blocks the thread.
fn reset(options: &Options) -> Result<Duration, Failure> {
    let keys = BASE64_STANDARD.encode(format!("{ACCESS_KEY}:{SECRET_KEY}"));
    let request = Request::new("DELETE", "/_cairn/reset")
        .host(&options.s3.to_string())
        .header("authorization", format!("Basic {keys}"));
    let started = Instant::now();
    let response = Connection::connect(options.s3).exchange(&request);
    let took = started.elapsed();
    if (200..300).contains(&response.status) {
        Ok(took)
    } else {
        let status = response.status;
        let text = response.text();
        Err(Failure::Check(format!("reset the store: {status} {text}")))
    }
}

/// Measures the start of a server with stored objects, after a clean exit and after a kill.
async fn measure_restarts(target: &TargetArgs, args: &StartArgs) -> Result<Vec<Report>, Failure> {
    let (_scratch, options) = options(target);
    let server = Server::try_start(&options).map_err(TargetError::Start)?;
    let client = configured(server.client(), target);
    let bucket = create_bucket(&client).await?;
    let workload = Workload::new(&client, &bucket, Operation::Put, args.size);
    workload.fill(args.objects, FILL_CLIENTS).await?;
    let head = workload.middle_head();
    server.terminate(TIMEOUT);
    let mut reports = Vec::new();
    for name in ["restart after end", "restart after kill"] {
        let start = start_server(target, &options, head.clone()).await?;
        let mut tally = Tally::new();
        record(&mut tally, start.from_start);
        reports.push(Report::new(name, 1, &tally));
        start.server.kill();
    }
    Ok(reports)
}

fn record(tally: &mut Tally, took: Duration) {
    tally.record(took, Ok(Completed::default()));
    tally.elapsed += took;
}

/// Server that has sent its first successful response.
struct StartedServer {
    server: Server,
    /// Time from the start of the process to that response.
    from_start: Duration,
    /// Time from the first accepted connection on the S3 port to that response.
    from_open_port: Duration,
}

/// Starts a server, waits until its S3 port is open, and repeats a request until it succeeds.
async fn start_server(
    args: &TargetArgs,
    options: &Options,
    request: Request,
) -> Result<StartedServer, Failure> {
    let server = Server::spawn(options).map_err(TargetError::Start)?;
    let client = configured(server.client(), args);
    let mut port_opened = None;
    while server.started().elapsed() < TIMEOUT {
        if port_opened.is_none() && Connection::try_connect(options.s3, TIMEOUT).is_ok() {
            port_opened = Some(Instant::now());
        }
        if let Some(opened) = port_opened
            && expect(client.send(request.clone()).await, 200).is_ok()
        {
            return Ok(StartedServer {
                from_start: server.started().elapsed(),
                from_open_port: opened.elapsed(),
                server,
            });
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    let log = server.log_tail();
    Err(Failure::Check(format!(
        "no successful response within {TIMEOUT:?}; last log lines:\n{log}"
    )))
}
