//! Cost of TLS between roles: the same cluster, restarted with and without it.

use cairn_cluster_tests::cluster::Cluster;

use super::load::run;
use crate::Failure;
use crate::args::{ClusterArgs, Operation, TargetArgs};
use crate::cluster::usage::Usage;
use crate::counters::as_float;
use crate::report::Report;
use crate::target::Target;
use crate::workload::{Workload, create_bucket, remove_bucket};

const OBJECT_LEN: u64 = 64 << 20;
const CLIENTS: u32 = 2;

/// Whether each round has TLS. In this order, a machine that gets steadily slower or faster favours neither.
const ORDER: [bool; 4] = [false, true, true, false];

/// Number of rounds, which repeat `ORDER`. Single rounds differ by more than TLS costs.
const ROUNDS: usize = 12;

/// Throughput of one operation in MiB/s, summed over the rounds.
#[derive(Clone, Copy, Default)]
struct Throughput {
    plain: f64,
    tls: f64,
}

/// Writes and reads 64 MiB objects with and without TLS. The last report of each operation has the ratio.
pub(crate) async fn measure(
    cluster: &Cluster,
    args: &TargetArgs,
    figures: &ClusterArgs,
) -> Result<Vec<Report>, Failure> {
    let had_tls = cluster.description().has_tls;
    let mut sums = [Operation::Put, Operation::Get].map(|kind| (kind, Throughput::default()));
    let mut reports = Vec::new();
    for (round, has_tls) in ORDER.into_iter().cycle().take(ROUNDS).enumerate() {
        restart(cluster, has_tls);
        let target = Target::cluster(args, &cluster.description());
        let bucket = create_bucket(target.client()).await?;
        let put = Workload::new(target.client(), &bucket, Operation::Put, OBJECT_LEN);
        for (operation, sum) in &mut sums {
            let label = if has_tls { "with TLS" } else { "without TLS" };
            let workload = put.with_operation(*operation);
            let before = Usage::fetch(cluster)?;
            let report = run(&target, &workload, CLIENTS, figures.seconds, label).await;
            let cpu_seconds = Usage::fetch(cluster)?.cpu_seconds(&before, None);
            let millis = cpu_seconds / as_float(report.operations.max(1)) * 1e3;
            let mut report = report.with_figure("cpu ms per request, all", millis);
            if has_tls {
                sum.tls += report.mib_per_second;
            } else {
                sum.plain += report.mib_per_second;
            }
            if round + 1 == ROUNDS {
                let ratio = sum.tls / sum.plain.max(f64::MIN_POSITIVE);
                let figure = "throughput with TLS against without (bar: at least 0.85)";
                report = report.with_figure(figure, ratio);
            }
            reports.push(report);
        }
        remove_bucket(target.client(), &bucket).await?;
    }
    restart(cluster, had_tls);
    Ok(reports)
}

fn restart(cluster: &Cluster, has_tls: bool) {
    cluster.run(&["down"]);
    cluster.run(&[if has_tls { "enable-tls" } else { "disable-tls" }]);
    cluster.run(&["up"]);
    cluster.wait_for_status("all nodes are back", |status| status.nodes_in("down") == 0);
}
