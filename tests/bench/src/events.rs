//! `events`: the rate of small writes with a change feed and a webhook against that without, on one server.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::request::Request;
use clap::value_parser;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::Failure;
use crate::args::{Operation, TargetArgs};
use crate::load::{Limit, Plan, Tally, drive};
use crate::report::Report;
use crate::target::Target;
use crate::workload::{Workload, create_bucket, expect};

const CLIENTS: u32 = 64;

/// Time within which the events of a round must arrive after its end.
const DELIVERY_TIMEOUT: Duration = Duration::from_mins(1);

/// Names of the targets, and their numbers of events per request.
const WEBHOOKS: [(&str, u32); 2] = [("single", 1), ("batched", 100)];

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct EventsArgs {
    /// Seconds per round and bucket.
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u64).range(1..=3_600))]
    seconds: u64,
    /// Number of rounds.
    #[arg(long, default_value_t = 12, value_parser = value_parser!(u32).range(1..))]
    rounds: u32,
}

/// Bucket with the sums of its rounds.
struct Variant {
    /// Events per request of its webhook, if it has one.
    batch_size: Option<u32>,
    workload: Workload,
    tally: Tally,
    /// Longest time from the end of a round to its last event.
    lag: Duration,
}

/// Writes to the buckets in turn. A round starts only when all earlier events have arrived.
pub(crate) async fn perform(
    target: &TargetArgs,
    args: &EventsArgs,
) -> Result<Vec<Report>, Failure> {
    let (url, mut received) = start_receiver().await.map_err(Failure::Runtime)?;
    let mut target = target.clone();
    for (name, size) in WEBHOOKS {
        let size = size.to_string();
        for (key, value) in [("type", "webhook"), ("url", &url), ("batch_size", &size)] {
            let variable = format!("cairn_events_targets_{name}_{key}").to_uppercase();
            target.environment.push((variable, value.to_owned()));
        }
    }
    let target = Target::new(&target)?;
    let mut variants = vec![Variant::create(target.client(), None).await?];
    for webhook in WEBHOOKS {
        variants.push(Variant::create(target.client(), Some(webhook)).await?);
    }
    let plan = Plan {
        clients: CLIENTS,
        rate: None,
        limit: Limit::Time(Duration::from_secs(args.seconds)),
    };
    for _ in 0..args.rounds {
        for variant in &mut variants {
            variant.run_round(plan, &mut received).await?;
        }
        variants.rotate_left(1);
    }
    variants.sort_by_key(|variant| variant.batch_size);
    let mut plain_rate = 0.0;
    let reports = variants.iter().map(|variant| {
        let Some(size) = variant.batch_size else {
            let report = Report::new("PUT 4 KiB, no feed".to_owned(), CLIENTS, &variant.tally);
            plain_rate = report.operations_per_second;
            return report;
        };
        let report = Report::new(format!("webhook, batch of {size}"), CLIENTS, &variant.tally);
        let share = report.operations_per_second / plain_rate;
        report
            .with_figure("share of the rate without a feed", share)
            .with_figure("longest lag in seconds", variant.lag.as_secs_f64())
    });
    Ok(reports.collect())
}

impl Variant {
    async fn create(client: &S3Client, webhook: Option<(&str, u32)>) -> Result<Self, Failure> {
        let bucket = create_bucket(client).await?;
        if let Some((name, _)) = webhook {
            let document = format!(
                "<NotificationConfiguration><QueueConfiguration><Queue>arn:cairn:sqs::{name}:webhook</Queue>\
                 <Event>s3:ObjectCreated:*</Event></QueueConfiguration></NotificationConfiguration>"
            );
            let put = Request::new("PUT", format!("/{bucket}")).query("notification", "");
            let what = "set the notification";
            expect(client.send(put.body(document)).await, 200)
                .map_err(|reason| Failure::Preparation { what, reason })?;
        }
        Ok(Self {
            batch_size: webhook.map(|(_, size)| size),
            workload: Workload::new(client, &bucket, Operation::Put, 4 << 10),
            tally: Tally::new(),
            lag: Duration::ZERO,
        })
    }

    async fn run_round(
        &mut self,
        plan: Plan,
        received: &mut watch::Receiver<u64>,
    ) -> Result<(), Failure> {
        let before = *received.borrow();
        let workload = self.workload.clone();
        let round = drive(plan, move |index| {
            let workload = workload.clone();
            async move { workload.perform(index).await }
        });
        let round = round.await;
        if self.batch_size.is_some() {
            let end = Instant::now();
            let arrival = received.wait_for(|count| *count >= before + round.latency.len());
            if !matches!(
                tokio::time::timeout(DELIVERY_TIMEOUT, arrival).await,
                Ok(Ok(_))
            ) {
                return Err(Failure::Check("events are missing".to_owned()));
            }
            self.lag = self.lag.max(end.elapsed());
        }
        self.tally.add(round);
        Ok(())
    }
}

/// Starts a webhook, and returns its URL and the number of records that it has received.
async fn start_receiver() -> std::io::Result<(String, watch::Receiver<u64>)> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}/", listener.local_addr()?);
    let (count, received) = watch::channel(0);
    let count = Arc::new(count);
    let service = service_fn(move |request: hyper::Request<Incoming>| {
        let count = Arc::clone(&count);
        async move {
            let body = request.collect().await?.to_bytes();
            let records = String::from_utf8_lossy(&body)
                .matches("\"sequencer\"")
                .count();
            count.send_modify(|count| *count += records as u64);
            Ok::<_, hyper::Error>(hyper::Response::new(String::new()))
        }
    });
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(
                http1::Builder::new().serve_connection(TokioIo::new(stream), service.clone()),
            );
        }
    });
    Ok((url, received))
}
