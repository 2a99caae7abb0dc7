//! CPU time of a small GET by a role session with a session policy, against that by an IAM user.

use std::time::Duration;

use cairn_cluster_tests::description::Role;
use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::policy::allow;

use super::{CLIENTS, Site, send_all};
use crate::Failure;
use crate::cluster::usage::Usage;
use crate::counters::as_float;
use crate::load::{Limit, Tally};
use crate::report::Report;

const ROUND: Limit = Limit::Time(Duration::from_secs(1));

/// Sums of the rounds of one caller.
struct Rounds {
    client: S3Client,
    tally: Tally,
    gateway_seconds: f64,
    cluster_seconds: f64,
}

/// Runs rounds in the order A B B A A B …, so that a drift of the machine affects both callers alike.
pub(super) async fn measure(site: &Site<'_>, rounds: u32) -> Result<Vec<Report>, Failure> {
    eprintln!("session tokens …");
    let policy = allow("s3:GetObject", &format!("arn:aws:s3:::{}/*", site.bucket));
    let user = site.root.create_user("reader");
    let role = site.root.create_role("reader", &user);
    for kind in ["User", "Role"] {
        site.root.put_policy(kind, "reader", &policy);
    }
    // Both gateways are warmed up, so that their memory later grows only by the users.
    Rounds::new(&user).run(site).await?;
    let user = user.at(site.reading_gateway);
    let session = user.assume_role(&role, &[("Policy", &policy)]);
    Rounds::new(&session).run(site).await?;
    let mut plain = Rounds::new(&user);
    let mut token = Rounds::new(&session);
    let mut order = [&mut plain, &mut token];
    for _ in 0..rounds {
        for caller in &mut order {
            caller.run(site).await?;
        }
        order.reverse();
    }
    Ok(vec![
        plain.report("GET 4 KiB, key", None),
        token.report("GET 4 KiB, token", Some(&plain)),
    ])
}

impl Rounds {
    fn new(caller: &Caller) -> Self {
        Self {
            client: caller.client(),
            tally: Tally::new(),
            gateway_seconds: 0.0,
            cluster_seconds: 0.0,
        }
    }

    async fn run(&mut self, site: &Site<'_>) -> Result<(), Failure> {
        let before = Usage::fetch(site.cluster)?;
        let request = (self.client.clone(), site.get());
        self.tally
            .add(send_all(ROUND, move |_| request.clone()).await);
        let after = Usage::fetch(site.cluster)?;
        self.gateway_seconds += after.cpu_seconds(&before, Some(Role::Gateway));
        self.cluster_seconds += after.cpu_seconds(&before, None);
        Ok(())
    }

    fn micros_per_request(&self) -> [f64; 2] {
        [self.gateway_seconds, self.cluster_seconds]
            .map(|seconds| seconds * 1e6 / as_float(self.tally.latency.len()))
    }

    fn report(&self, name: &str, base: Option<&Self>) -> Report {
        let [gateway, cluster] = self.micros_per_request();
        let report = Report::new(name, CLIENTS, &self.tally)
            .with_figure("CPU µs per request, gateways", gateway)
            .with_figure("CPU µs per request, all processes", cluster);
        let Some([base_gateway, base_cluster]) = base.map(Self::micros_per_request) else {
            return report;
        };
        report
            .with_figure(
                "% more CPU, gateways",
                100.0 * (gateway / base_gateway - 1.0),
            )
            .with_figure(
                "% more CPU, all processes",
                100.0 * (cluster / base_cluster - 1.0),
            )
    }
}
