//! `encryption`: rates with encryption at rest against those without, on one server.

use std::time::Duration;

use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::request::Request;

use crate::Failure;
use crate::args::{EncryptionArgs, Operation, TargetArgs};
use crate::load::{Limit, Plan, Tally, drive};
use crate::report::Report;
use crate::run::{format_size, title};
use crate::target::Target;
use crate::workload::{Workload, create_bucket, expect, remove_bucket};

/// Measurements: an operation, an object size, a number of clients, and a number of objects to write beforehand.
/// Large writes come last, because the removal of their data would disturb the others.
const STEPS: [(Operation, u64, u32, u64); 4] = [
    (Operation::Get, 4 << 10, 64, 1_000),
    (Operation::Get, 64 << 20, 4, 8),
    (Operation::Put, 4 << 10, 64, 64),
    (Operation::Put, 64 << 20, 4, 1),
];

const SSE_S3: &str = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
    <SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>\
    </ServerSideEncryptionConfiguration>";

/// Compares a bucket with default encryption and one without.
pub(crate) async fn perform(
    target: &TargetArgs,
    args: &EncryptionArgs,
) -> Result<Vec<Report>, Failure> {
    let mut target = target.clone();
    target
        .environment
        .push(("CAIRN_ENCRYPTION_ENABLED".to_owned(), "false".to_owned()));
    let target = Target::new(&target)?;
    let client = target.client();
    let mut reports = Vec::new();
    for (operation, size, clients, objects) in STEPS {
        let name = format!("{} {}", title(operation), format_size(size));
        eprintln!("{name} …");
        let buckets = [
            create_encrypted_bucket(client).await?,
            create_bucket(client).await?,
        ];
        let workloads = buckets
            .each_ref()
            .map(|bucket| Workload::new(client, bucket, operation, size));
        for (workload, is_encrypted) in workloads.iter().zip([true, false]) {
            workload.fill(objects, clients).await?;
            check_encryption(client, workload, is_encrypted).await?;
        }
        let round = Plan {
            clients,
            rate: None,
            limit: Limit::Time(Duration::from_secs(args.seconds)),
        };
        // The first reads of an object bypass the page cache, so the first round does not count.
        alternate(&workloads, round, 1).await;
        let [encrypted, plain] = alternate(&workloads, round, args.rounds).await;
        let plain = Report::new(format!("{name}, plain"), clients, &plain);
        let encrypted = Report::new(format!("{name}, encrypted"), clients, &encrypted);
        let ratio = encrypted.operations_per_second / plain.operations_per_second;
        reports.extend([
            plain,
            encrypted.with_figure("share of the plain rate", ratio),
        ]);
        for bucket in &buckets {
            remove_bucket(client, bucket).await?;
        }
    }
    Ok(reports)
}

/// Runs both workloads in the order A B B A A B …, so that a drift of the machine affects them alike.
async fn alternate(workloads: &[Workload; 2], plan: Plan, rounds: u32) -> [Tally; 2] {
    let mut tallies = [Tally::new(), Tally::new()];
    let mut turns: Vec<_> = workloads.iter().zip(&mut tallies).collect();
    for _ in 0..rounds {
        for (workload, tally) in &mut turns {
            let workload = workload.clone();
            let round = drive(plan, move |index| {
                let workload = workload.clone();
                async move { workload.perform(index).await }
            });
            tally.add(round.await);
        }
        turns.reverse();
    }
    tallies
}

async fn create_encrypted_bucket(client: &S3Client) -> Result<String, Failure> {
    let bucket = create_bucket(client).await?;
    let put = Request::new("PUT", format!("/{bucket}"))
        .query("encryption", "")
        .body(SSE_S3);
    let what = "set the default encryption";
    expect(client.send(put).await, 200).map_err(|reason| Failure::Preparation { what, reason })?;
    Ok(bucket)
}

async fn check_encryption(
    client: &S3Client,
    workload: &Workload,
    is_expected: bool,
) -> Result<(), Failure> {
    let head = client.send(workload.middle_head()).await;
    if head.is_ok_and(|head| head.header("x-amz-server-side-encryption").is_some() == is_expected) {
        return Ok(());
    }
    Err(Failure::Check(
        "exactly one of the two buckets must be encrypted: set encryption.enabled = false"
            .to_owned(),
    ))
}
