//! `cluster`: benchmarks of a cluster of processes.

mod leader_loss;
mod load;
mod tls;
pub(crate) mod usage;

use cairn_cluster_tests::cluster::Cluster;

use crate::Failure;
use crate::args::{ClusterArgs, Figure, TargetArgs};
use crate::report::Report;
use crate::target::TargetError;

/// All benchmarks in order: processes are killed last.
const ALL: [Figure; 6] = [
    Figure::SmallWrites,
    Figure::LargeObjects,
    Figure::Gateways,
    Figure::Tls,
    Figure::DeadStorage,
    Figure::LeaderLoss,
];

/// Arguments for the cluster that is started by default.
const DEFAULT_CLUSTER: [&str; 8] = [
    "--meta",
    "3",
    "--storage",
    "6",
    "--gateways",
    "2",
    "--profile",
    "4+2",
];

/// Runs the selected benchmarks.
pub(crate) async fn perform(
    target: &TargetArgs,
    args: &ClusterArgs,
) -> Result<Vec<Report>, Failure> {
    let cluster = open_cluster(target)?;
    let chosen = |figure: &&Figure| args.figures.is_empty() || args.figures.contains(figure);
    let mut reports = Vec::new();
    for figure in ALL.iter().filter(chosen) {
        eprintln!("{figure:?} …");
        reports.extend(match figure {
            Figure::SmallWrites => load::small_writes(&cluster, target, args).await?,
            Figure::LargeObjects => load::large_objects(&cluster, target, args).await?,
            Figure::Gateways => load::gateways(&cluster, target, args).await?,
            Figure::Tls => tls::measure(&cluster, target, args).await?,
            Figure::DeadStorage => load::dead_storage(&cluster, target, args).await?,
            Figure::LeaderLoss => leader_loss::measure(&cluster, args).await?,
        });
    }
    Ok(reports)
}

/// Returns the cluster of `--cluster`, or starts a new one.
pub(crate) fn open_cluster(target: &TargetArgs) -> Result<Cluster, Failure> {
    let Some(file) = &target.cluster else {
        // In another scheduling group, this tool would wait for the cluster's threads of low priority, unlike a
        // client on another machine.
        let environment = |_: &_| vec![("CLUSTER_KEEP_SESSION".to_owned(), "1".to_owned())];
        let cluster =
            Cluster::start_with_environment("bench-cluster", &DEFAULT_CLUSTER, environment);
        return Ok(cluster);
    };
    let file = file.canonicalize();
    let directory = file.ok().and_then(|file| Some(file.parent()?.to_owned()));
    let directory = directory.ok_or(TargetError::NoCluster)?;
    Ok(Cluster::at(&directory))
}
