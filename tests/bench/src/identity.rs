//! `identity`: the cost of session tokens, and of many users with many policies, on a new cluster.

mod tokens;
mod users;

use std::net::SocketAddr;

use cairn_cluster_tests::cluster::Cluster;
use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::request::Request;
use clap::value_parser;

use crate::Failure;
use crate::load::{Completed, Limit, Plan, Tally, drive};
use crate::report::Report;
use crate::workload::{create_bucket, expect};

/// Small cluster, whose second gateway gets no IAM requests.
const CLUSTER: [&str; 8] = [
    "--meta",
    "1",
    "--storage",
    "3",
    "--gateways",
    "2",
    "--profile",
    "2+1",
];

/// Limits that allow the largest arguments.
const LIMITS: [(&str, &str); 2] = [
    ("CAIRN_IAM_MAX_USERS", "20001"),
    ("CAIRN_IAM_MAX_USER_INLINE_BYTES", "32768"),
];

/// Key of the object of 4 KiB that all users read.
const OBJECT: &str = "shared";

/// Number of concurrent requests.
const CLIENTS: u32 = 64;

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct IdentityArgs {
    /// Number of users; 0 measures only the session tokens.
    #[arg(long, default_value_t = 10_000, value_parser = value_parser!(u32).range(..=20_000))]
    users: u32,
    /// Inline policies per user, of about 400 bytes each. No two are equal.
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u32).range(1..=50))]
    policies: u32,
    /// Number of rounds, each of one second with a session token and one without.
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u32).range(1..))]
    rounds: u32,
}

/// Starts a cluster, and runs both measurements.
pub(crate) async fn perform(args: &IdentityArgs) -> Result<Vec<Report>, Failure> {
    let environment = |_: &_| {
        LIMITS
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .to_vec()
    };
    let cluster = Cluster::start_with_environment("bench-identity", &CLUSTER, environment);
    let roots = cluster.roots();
    let [root, other] = roots.as_slice() else {
        return Err(Failure::Check(
            "the cluster must have two gateways".to_owned(),
        ));
    };
    let bucket = create_bucket(&root.client()).await?;
    root.send(Request::key("PUT", &bucket, OBJECT).body(vec![0; 4096]))
        .ok();
    let site = Site {
        cluster: &cluster,
        root,
        reading_gateway: other.address,
        bucket: &bucket,
    };
    let mut reports = tokens::measure(&site, args.rounds).await?;
    if args.users > 0 {
        reports.extend(users::measure(&site, args).await?);
    }
    Ok(reports)
}

/// Running cluster with the object.
struct Site<'a> {
    cluster: &'a Cluster,
    /// Root user at the first gateway.
    root: &'a Caller,
    /// Address of the second gateway.
    reading_gateway: SocketAddr,
    bucket: &'a str,
}

impl Site<'_> {
    fn get(&self) -> Request {
        Request::key("GET", self.bucket, OBJECT)
    }
}

/// Sends the request that `request` returns for each index, in a closed loop.
async fn send_all(
    limit: Limit,
    request: impl Fn(u64) -> (S3Client, Request) + Clone + Send + 'static,
) -> Tally {
    let plan = Plan {
        clients: CLIENTS,
        rate: None,
        limit,
    };
    let sent = drive(plan, move |index| {
        let (client, request) = request(index);
        async move { expect(client.send(request).await, 200).map(|()| Completed::default()) }
    });
    sent.await
}
