//! Latency of reads and writes in a bucket, before and while a lifecycle rule expires many of its objects.

use std::time::Duration;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::lifecycle::{EXPIRE_NOW, prefix_rule, put_rules};
use cairn_dev_tests::server::Server;
use serde::Deserialize;

use crate::Failure;
use crate::args::{Operation, TargetArgs};
use crate::counters::as_float;
use crate::load::{Completed, Limit, Plan, Tally, drive};
use crate::report::Report;
use crate::target::{self, TargetError};
use crate::workload::{self, Workload, expect, pseudo_random};

const CLIENTS: u32 = 16;
const FILL_CLIENTS: u32 = 128;

/// Length of the expiring objects. Their keys start with this number.
const EXPIRING_LEN: u64 = 16;

/// Number and length of the objects that the clients read and overwrite.
const LIVE_COUNT: u64 = 256;
const LIVE_LEN: u64 = 4096;

/// Interval of the checks of the counters.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Time without any expired object after which the run fails.
const STALL_TIMEOUT: Duration = Duration::from_mins(1);

/// Number of expirations by which the worker's metric can lag: those of one command.
const METRIC_LAG: u64 = 128;

/// Options of `cairn-bench expiry`.
#[derive(Debug, clap::Args)]
pub(crate) struct ExpiryArgs {
    /// Number of objects that expire.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    count: u64,
    /// Duration of the measurement before the expiry, in seconds.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
}

/// Bucket with the expiring and the live objects.
struct ExpiringBucket {
    server: Server,
    client: S3Client,
    name: String,
    count: u64,
}

/// Row of `cairn admin bucket list`.
#[derive(Debug, Deserialize)]
struct BucketCounters {
    name: String,
    objects: u64,
    bytes: u64,
    stored_bytes: u64,
}

/// Starts a server, fills a bucket, and reports the load before and during the expiry.
pub(crate) async fn perform(
    target: &TargetArgs,
    args: &ExpiryArgs,
) -> Result<Vec<Report>, Failure> {
    if target.endpoint.is_some() || target.cluster.is_some() {
        let reason = "expiry starts its own server: remove --endpoint and --cluster";
        return Err(Failure::Check(reason.to_owned()));
    }
    let (_scratch, options) = target::options(target);
    // With a real day, the newest objects would expire only after a minute.
    let server = Server::try_start(&options.env("CAIRN_LIFECYCLE_DAY", "1s"));
    let bucket =
        ExpiringBucket::fill(server.map_err(TargetError::from)?, target, args.count).await?;

    let mut before = Tally::new();
    while before.elapsed < Duration::from_secs(args.seconds) {
        before.add(bucket.read_and_write().await);
        bucket.check_counters()?;
    }
    let during = bucket.expire().await?;

    let rate = as_float(args.count) / during.elapsed.as_secs_f64();
    let before = Report::new("GET and PUT 4KiB before the expiry", CLIENTS, &before);
    let during = Report::new("GET and PUT 4KiB during the expiry", CLIENTS, &during);
    let ratio = during.latency_ms.p99 / before.latency_ms.p99.max(f64::MIN_POSITIVE);
    let during = during
        .with_figure("expired objects per second", rate)
        .with_figure("p99 against before (bar: at most 2)", ratio);
    Ok(vec![before, during])
}

impl ExpiringBucket {
    async fn fill(server: Server, target: &TargetArgs, count: u64) -> Result<Self, Failure> {
        let client = target::configured(server.client(), target);
        let name = workload::create_bucket(&client).await?;
        let expiring = Workload::new(&client, &name, Operation::Put, EXPIRING_LEN);
        expiring.fill(count, FILL_CLIENTS).await?;
        for key in (0..LIVE_COUNT).map(live_key) {
            let body = Pattern::of(&key, 0, LIVE_LEN).bytes();
            expect(client.put(&name, &key, body).await, 200).map_err(failed("write objects"))?;
        }
        Ok(Self {
            server,
            client,
            name,
            count,
        })
    }

    /// Sets the rule, and runs the load until only the live objects are left.
    async fn expire(&self) -> Result<Tally, Failure> {
        let rule = prefix_rule(&format!("{EXPIRING_LEN}/"), EXPIRE_NOW);
        let sent = self.client.send(put_rules(&self.name, &[rule])).await;
        expect(sent, 200).map_err(failed("set the lifecycle rule"))?;
        let mut tally = Tally::new();
        let mut left = self.count;
        let mut deadline = STALL_TIMEOUT;
        while left > 0 {
            tally.add(self.read_and_write().await);
            let now_left = self.check_counters()?;
            if now_left < left {
                left = now_left;
                deadline = tally.elapsed + STALL_TIMEOUT;
            } else if tally.elapsed > deadline {
                return Err(Failure::Check(format!("{left} objects do not expire")));
            }
        }
        let live = (0..LIVE_COUNT).map(live_key).collect();
        if self.client.list_keys(&self.name).await != Some(live) {
            return Err(Failure::Check(
                "the listing contradicts the counters".to_owned(),
            ));
        }
        Ok(tally)
    }

    /// Reads and overwrites the live objects in equal shares, until the next check is due.
    async fn read_and_write(&self) -> Tally {
        let plan = Plan {
            clients: CLIENTS,
            rate: None,
            limit: Limit::Time(CHECK_INTERVAL),
        };
        let client = self.client.clone();
        let name = self.name.clone();
        let body = Pattern::of("live", 0, LIVE_LEN).bytes();
        drive(plan, move |index| {
            let client = client.clone();
            let name = name.clone();
            let body = body.clone();
            async move {
                let key = live_key(pseudo_random(index) % LIVE_COUNT);
                let sent = match index % 2 {
                    0 => client.get(&name, &key).await,
                    _ => client.put(&name, &key, body).await,
                };
                expect(sent, 200).map(|()| Completed { bytes: LIVE_LEN })
            }
        })
        .await
    }

    /// Checks that the bucket's counters agree with each other and with the worker's count of expirations.
    /// Returns the number of objects that still have to expire.
    fn check_counters(&self) -> Result<u64, Failure> {
        let left_by_worker = || {
            let expired = self
                .server
                .scrape()
                .count("cairn_lifecycle_actions_total", &[]);
            self.count.saturating_sub(expired)
        };
        let most = left_by_worker();
        let output = self.server.admin(&["bucket", "list", "--json"]);
        let least = left_by_worker().saturating_sub(METRIC_LAG);
        let rows: Vec<BucketCounters> = serde_json::from_str(&output.stdout).unwrap_or_default();
        let row = rows.into_iter().find(|row| row.name == self.name);
        let row = row
            .ok_or(output.stderr)
            .map_err(failed("read the counters"))?;
        let is_exact = |left: &u64| {
            let bytes = left * EXPIRING_LEN + LIVE_COUNT * LIVE_LEN;
            (least..=most).contains(left) && [row.bytes, row.stored_bytes] == [bytes; 2]
        };
        let left = row.objects.checked_sub(LIVE_COUNT).filter(is_exact);
        left.ok_or_else(|| {
            Failure::Check(format!(
                "wrong counters with {least} to {most} objects left: {row:?}"
            ))
        })
    }
}

fn live_key(number: u64) -> String {
    format!("live/{number:04}")
}

fn failed(what: &'static str) -> impl Fn(String) -> Failure {
    move |reason| Failure::Preparation { what, reason }
}
