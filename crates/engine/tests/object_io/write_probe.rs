//! The write probe reports lasting failures, and does not affect the writes of clients.

use std::time::Duration;

use cairn_cluster_client::reports::WriteHealth;
use cairn_engine::WriteProbe;
use cairn_runtime::Tasks;
use cairn_types::id::DiskId;
use tokio::sync::watch;

use super::cluster::{Cluster, Setup};
use super::disks::DiskFault;

fn start_probe(cluster: &Cluster, tasks: &Tasks) -> watch::Receiver<WriteHealth> {
    let (sender, health) = watch::channel(WriteHealth::default());
    tasks.spawn("probe", WriteProbe::new(&cluster.engine, sender).run());
    health
}

/// Waits until no probe is running, and returns the published failure.
async fn failure(health: &mut watch::Receiver<WriteHealth>) -> String {
    let ended = health.wait_for(|health| *health != WriteHealth::Probing);
    ended.await.unwrap().failure()
}

fn set_unavailable(cluster: &Cluster, disks: &[u128], is_unavailable: bool) {
    for disk in disks {
        let fault = DiskFault {
            is_unavailable,
            ..DiskFault::default()
        };
        cluster.disks.set_fault(DiskId::new(*disk), fault);
    }
}

#[tokio::test]
async fn probe_commits_in_every_data_group() {
    let cluster = Cluster::start(Setup::default()).await;
    let tasks = Tasks::new();
    cluster.metadata.take_log();
    assert_eq!(failure(&mut start_probe(&cluster, &tasks)).await, "");
    assert_eq!(cluster.metadata.take_log(), ["other", "other"]);
}

#[tokio::test]
async fn failing_disks_are_reported_once_that_has_lasted_and_until_it_ends() {
    let mut setup = Setup::default();
    setup.config.disk_timeout = Duration::from_millis(1);
    let cluster = Cluster::start(setup).await;
    let tasks = Tasks::new();
    set_unavailable(&cluster, &[1, 2], true);
    let mut health = start_probe(&cluster, &tasks);
    assert_eq!(failure(&mut health).await, "");

    let failing = health.wait_for(|health| matches!(health, WriteHealth::Failing(_)));
    let reason = failing.await.unwrap().failure();
    assert!(reason.starts_with("write the shards"), "{reason}");
    assert!(cluster.shards.is_writable(DiskId::new(1)));

    set_unavailable(&cluster, &[1, 2], false);
    let ended = health.wait_for(|health| *health == WriteHealth::Unsuspected);
    ended.await.unwrap();
}

#[tokio::test]
async fn probe_creates_no_fallback_group() {
    let cluster = Cluster::start(Setup::default()).await;
    let tasks = Tasks::new();
    for disk in [1, 2] {
        cluster.shards.report_late_write(DiskId::new(disk));
    }
    cluster.metadata.take_log();
    assert_eq!(failure(&mut start_probe(&cluster, &tasks)).await, "");
    assert!(cluster.metadata.take_log().is_empty());
}
