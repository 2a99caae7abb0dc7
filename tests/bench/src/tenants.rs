//! `tenants`: the latency of one account's small GETs, alone and beside an account that uploads, lists and
//! misconfigures as fast as it can. The greedy account never pauses after an error.

use std::time::Duration;

use bytes::Bytes;
use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::Server;
use clap::value_parser;

use crate::Failure;
use crate::args::{Operation, TargetArgs};
use crate::counters::as_float;
use crate::load::{Completed, Limit, Plan, Tally, drive};
use crate::report::Report;
use crate::target::{TargetError, configured, options};
use crate::workload::{Workload, create_bucket};

/// Clients of the greedy account. Each takes turns at all its kinds of requests.
const GREEDY_CLIENTS: u32 = 32;

/// One client, because more would load a small machine so much that the neighbour hardly matters.
const GET_CLIENTS: u32 = 1;

/// Number of objects of each account before the measurement: a full page of a listing.
const OBJECTS: u64 = 1_000;

const UPLOAD_LEN: usize = 1 << 20;

/// Time in which the greedy account uses up its bursts before the GETs begin. Also covers the second in which the server
/// applies a changed quota.
const WARM_UP_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct TenantsArgs {
    /// Number of rounds of each measurement.
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u32).range(1..))]
    rounds: u32,
    /// Duration of the GETs in each round.
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u64).range(1..))]
    seconds: u64,
    /// Limit on the requests of the greedy account.
    #[arg(long, default_value = "50")]
    requests_per_second: String,
    /// Limit on the bytes of the greedy account.
    #[arg(long, default_value = "10MiB")]
    bytes_per_second: String,
}

/// Both accounts, with their objects.
struct Tenants {
    gets: Workload,
    greedy: S3Client,
    greedy_bucket: String,
    duration: Duration,
}

/// Results of all rounds of one measurement.
struct Rounds {
    gets: Tally,
    /// The 99th percentile of the GETs of each round, in microseconds.
    p99s: Vec<u64>,
    /// Requests of the greedy account. The failed ones include all that a limit has rejected.
    greedy: Tally,
}

/// Starts a server, and returns reports for the GETs alone, beside the limited account, and beside the unlimited one.
pub(crate) async fn perform(
    target: &TargetArgs,
    args: &TenantsArgs,
) -> Result<Vec<Report>, Failure> {
    let (_scratch, options) = options(target);
    let server = Server::try_start(&options).map_err(TargetError::Start)?;
    let tenants = Tenants::prepare(&server, target, args.seconds).await?;
    let requests = format!("--requests-per-second={}", args.requests_per_second);
    let bytes = format!("--bytes-per-second={}", args.bytes_per_second);
    set_quota(&server, &[&requests, &bytes])?;
    let mut alone = Rounds::new();
    let mut limited = Rounds::new();
    for round in 0..args.rounds {
        // With the order reversed each time, a machine that gets steadily slower or faster favours neither.
        for is_alone in [round % 2 == 0, round % 2 == 1] {
            if is_alone {
                tokio::time::sleep(WARM_UP_INTERVAL).await;
                alone.add(tenants.read().await);
            } else {
                tenants.read_beside_greed(&mut limited).await;
            }
        }
    }
    // Last, because the removal of its overwritten objects would disturb the other rounds.
    set_quota(&server, &["--clear"])?;
    let mut unlimited = Rounds::new();
    for _ in 0..args.rounds {
        tenants.read_beside_greed(&mut unlimited).await;
    }
    let ratio = |rounds: &Rounds| rounds.median_p99_ms() / alone.median_p99_ms();
    Ok(vec![
        alone.report("GET 4KiB alone"),
        limited
            .report("GET 4KiB beside a limited account")
            .with_figure("median p99 against alone (bar: at most 3)", ratio(&limited)),
        unlimited
            .report("GET 4KiB beside an unlimited account")
            .with_figure("median p99 against alone", ratio(&unlimited)),
    ])
}

impl Tenants {
    async fn prepare(server: &Server, target: &TargetArgs, seconds: u64) -> Result<Self, Failure> {
        let quiet = configured(server.add_account("quiet", "111111111111").client(), target);
        let gets = Workload::new(&quiet, &create_bucket(&quiet).await?, Operation::Get, 4096);
        gets.fill(OBJECTS, 16).await?;
        let greedy = configured(
            server.add_account("greedy", "222222222222").client(),
            target,
        );
        let greedy_bucket = create_bucket(&greedy).await?;
        let listed = Workload::new(&greedy, &greedy_bucket, Operation::Put, 16);
        listed.fill(OBJECTS, 16).await?;
        Ok(Self {
            gets,
            greedy,
            greedy_bucket,
            duration: Duration::from_secs(seconds),
        })
    }

    async fn read(&self) -> Tally {
        let gets = self.gets.clone();
        drive(closed_loop(GET_CLIENTS, self.duration), move |index| {
            let gets = gets.clone();
            async move { gets.perform(index).await }
        })
        .await
    }

    async fn read_beside_greed(&self, rounds: &mut Rounds) {
        let client = self.greedy.clone();
        let bucket = self.greedy_bucket.clone();
        let body = Bytes::from(vec![7; UPLOAD_LEN]);
        let plan = closed_loop(GREEDY_CLIENTS, WARM_UP_INTERVAL + self.duration);
        let greed = drive(plan, move |index| {
            let client = client.clone();
            let request = greedy_request(&bucket, index, &body);
            let bytes = request.body.len() as u64;
            async move {
                match client.send(request).await {
                    Ok(response) if response.status < 500 => Ok(Completed { bytes }),
                    _ => Err("rejected".to_owned()),
                }
            }
        });
        let delayed_gets = async {
            tokio::time::sleep(WARM_UP_INTERVAL).await;
            self.read().await
        };
        let (greedy, gets) = tokio::join!(greed, delayed_gets);
        rounds.add(gets);
        rounds.greedy.add(greedy);
    }
}

impl Rounds {
    fn new() -> Self {
        Self {
            gets: Tally::new(),
            p99s: Vec::new(),
            greedy: Tally::new(),
        }
    }

    fn add(&mut self, gets: Tally) {
        self.p99s.push(gets.latency.value_at_quantile(0.99));
        self.p99s.sort_unstable();
        self.gets.add(gets);
    }

    fn median_p99_ms(&self) -> f64 {
        let median = self.p99s.get(self.p99s.len() / 2);
        as_float(median.copied().unwrap_or_default()) / 1e3
    }

    fn report(&self, name: &str) -> Report {
        let report = Report::new(name, GET_CLIENTS, &self.gets)
            .with_figure("median p99 in ms", self.median_p99_ms());
        if self.greedy.elapsed.is_zero() {
            return report;
        }
        let greedy = Report::new("greedy", GREEDY_CLIENTS, &self.greedy);
        let rejected = as_float(greedy.failed()) / greedy.seconds;
        report
            .with_figure(
                "greedy requests served per second",
                greedy.operations_per_second,
            )
            .with_figure("greedy requests rejected per second", rejected)
            .with_figure("greedy MiB uploaded per second", greedy.mib_per_second)
    }
}

const fn closed_loop(clients: u32, duration: Duration) -> Plan {
    Plan {
        clients,
        rate: None,
        limit: Limit::Time(duration),
    }
}

/// Returns an upload, a listing, or a mistaken setting, in turn.
fn greedy_request(bucket: &str, index: u64, body: &Bytes) -> Request {
    let setting = |name| Request::new("PUT", format!("/{bucket}")).query(name, "");
    match index % 9 {
        0 | 3 | 6 => {
            Request::key("PUT", bucket, &format!("upload/{}", index % 64)).body(body.clone())
        }
        1 | 4 | 7 => Request::new("GET", format!("/{bucket}")).query("list-type", "2"),
        // The denial is for a misspelt action.
        2 => setting("policy").body(format!(
            r#"{{"Statement": {{"Effect": "Deny", "Principal": "*", "Action": "s3:GetObjekt*",
                "Resource": "arn:aws:s3:::{bucket}/{index}"}}}}"#
        )),
        // These soon exceed the limit on configurations.
        5 => setting("metrics")
            .query("id", index.to_string())
            .body(format!(
                "<MetricsConfiguration><Id>{index}</Id></MetricsConfiguration>"
            )),
        _ => setting("lifecycle").body("<LifecycleConfiguration><Rule>"),
    }
}

fn set_quota(server: &Server, limits: &[&str]) -> Result<(), Failure> {
    let output = server.admin(&[&["account", "quota", "greedy"], limits].concat());
    if output.status.success() {
        return Ok(());
    }
    Err(Failure::Preparation {
        what: "set the quota",
        reason: output.stderr,
    })
}
