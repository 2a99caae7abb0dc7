//! `start`: time from the start of the process to its first successful response.

use std::time::Duration;

use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{Options, Server};

use crate::Failure;
use crate::args::{Operation, StartArgs, TargetArgs};
use crate::load::{Completed, Tally};
use crate::report::Report;
use crate::target::{TargetError, configured, options};
use crate::workload::{Workload, create_bucket, expect};

const TIMEOUT: Duration = Duration::from_mins(2);
const RETRY_INTERVAL: Duration = Duration::from_millis(2);
const FILL_CLIENTS: u32 = 32;

/// Measures startup in three cases: with empty directories, with stored objects after a clean exit, and with
/// stored objects after a kill.
pub(crate) async fn perform(target: &TargetArgs, args: &StartArgs) -> Result<Vec<Report>, Failure> {
    let mut empty = Tally::new();
    for _ in 0..args.rounds {
        let (_scratch, options) = options(target);
        let first = Request::new("PUT", "/first-bucket");
        start_server(target, &options, first)
            .await?
            .record(&mut empty);
    }
    let mut reports = vec![Report::new("start, empty", 1, &empty)];

    let (_scratch, options) = options(target);
    let server = Server::try_start(&options).map_err(TargetError::Start)?;
    let client = configured(server.client(), target);
    let bucket = create_bucket(&client).await?;
    let workload = Workload::new(&client, &bucket, Operation::Put, args.size);
    workload.fill(args.objects, FILL_CLIENTS).await?;
    let head = workload.middle_head();
    server.terminate(TIMEOUT);
    let mut running = None;
    for name in ["restart after end", "restart after kill"] {
        // The first restart follows the regular exit above. Before the second restart, the server is
        // killed here.
        if let Some(server) = running.take() {
            Server::kill(server);
        }
        let mut tally = Tally::new();
        let start = start_server(target, &options, head.clone()).await?;
        start.record(&mut tally);
        running = Some(start.server);
        reports.push(Report::new(name, 1, &tally));
    }
    Ok(reports)
}

/// Server that has sent its first successful response.
struct StartedServer {
    server: Server,
    took: Duration,
}

impl StartedServer {
    fn record(&self, tally: &mut Tally) {
        tally.record(self.took, Ok(Completed::default()));
        tally.elapsed += self.took;
    }
}

/// Starts a server and repeats a request until it succeeds.
async fn start_server(
    args: &TargetArgs,
    options: &Options,
    request: Request,
) -> Result<StartedServer, Failure> {
    let server = Server::spawn(options).map_err(TargetError::Start)?;
    let client = configured(server.client(), args);
    while server.started().elapsed() < TIMEOUT {
        if expect(client.send(request.clone()).await, 200).is_ok() {
            let took = server.started().elapsed();
            return Ok(StartedServer { server, took });
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    Err(Failure::Check(format!("no success within {TIMEOUT:?}")))
}
