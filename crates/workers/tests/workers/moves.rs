//! A move keeps its source for as long as a restore of the metadata would look for the shards there.

use cairn_census::RepairReport;
use cairn_census::reports::REPAIR_RECORD;
use cairn_cluster_client::WorkRecords;
use cairn_cluster_client::meta::MetaBackup;
use cairn_dev_tests::body::Pattern;
use cairn_testkit::topology::pool_creation;
use cairn_testkit::wait::until;
use cairn_types::cluster::Profile;
use cairn_types::id::PoolId;
use cairn_types::namespace::{MaintenanceMutation, RootMutation};

use crate::cluster::Cluster;
use crate::collector::blob_of;

impl Cluster {
    /// Lets new blobs go to a placement group that leaves the third disk free.
    async fn write_to_two_disks(&self) {
        let pool = PoolId::new(2);
        let profile = Profile::new(1, 1).unwrap();
        let creation = pool_creation(pool, profile, 64 << 10);
        self.meta.mutate_root(creation).await.unwrap();
        let group = RootMutation::CreatePlacementGroups {
            pool,
            topology_epoch: self.topology.refresh().await.unwrap().topology().epoch,
            members: vec![self.disks.iter().copied().take(2).collect()],
        };
        for mutation in [group, RootMutation::SetWritePool { pool }] {
            self.meta.mutate_root(mutation).await.unwrap();
        }
        self.topology.refresh().await.unwrap();
    }
}

#[tokio::test]
async fn move_stays_open_and_is_reported_until_the_backup_has_it() {
    let cluster = Cluster::start(0).await;
    cluster.write_to_two_disks().await;
    let body = Pattern::of("kept", 0, 100_000);
    let version = cluster.put(&cluster.engine(0), "kept", &body).await;
    let blob = blob_of(&version.unwrap());
    let group = blob.placement_group();
    *cluster.metadata.backup.lock() = Some(MetaBackup {
        log_error: "too few disks take writes".to_owned(),
        ..MetaBackup::default()
    });
    let layout = cluster.topology.current();
    let opening = MaintenanceMutation::OpenMove {
        group,
        epoch: layout.placement_group(group).unwrap().epoch,
        shard: 0,
        to: cluster.disks[2],
    };
    cluster.maintain(opening).await;
    let is_open = || !cluster.topology.current().moves_of(group).is_empty();

    cluster.start_leader();

    let records = WorkRecords::new(cluster.meta.clone());
    until("the report names the backup", async || {
        let record = records.get(REPAIR_RECORD).await.unwrap();
        let report = record.and_then(|record| RepairReport::from_record(&record));
        let mut stuck = report.iter().flat_map(|report| &report.stuck);
        stuck.any(|obstacle| obstacle.reason.contains("until the backup"))
    })
    .await;
    assert!(is_open());
    assert!(cluster.live_blobs(cluster.disks[0]).await.contains(&blob));

    *cluster.metadata.backup.lock() = Some(MetaBackup {
        saved_topology_epoch: u64::MAX,
        ..MetaBackup::default()
    });
    until("the move is closed", async || !is_open()).await;
    assert!(cluster.live_blobs(cluster.disks[2]).await.contains(&blob));
}
