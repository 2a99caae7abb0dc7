//! Surplus placement groups are emptied and removed, without harm to writes or to a restore.

use std::time::Duration;

use cairn_cluster_client::Blobs;
use cairn_cluster_client::meta::MetaBackup;
use cairn_dev_tests::body::Pattern;
use cairn_engine::Engine;
use cairn_testkit::wait::until;
use cairn_types::id::{BlobId, PlacementGroupId, PoolId};
use cairn_types::namespace::data::{SharedCopy, WriteCondition};
use cairn_types::namespace::{MaintenanceMutation, RootMutation};

use crate::cluster::Cluster;
use crate::collector::blob_of;

const LEN: u64 = 100_000;

/// Only group of a new cluster.
const FIRST: PlacementGroupId = PlacementGroupId::new(1);

impl Cluster {
    /// Adds groups, and retires the first one.
    async fn replace_first_group(&self, count: usize) {
        let groups = RootMutation::CreatePlacementGroups {
            pool: PoolId::new(1),
            topology_epoch: self.topology.current().topology().epoch,
            members: vec![self.disks.clone(); count],
        };
        self.meta.mutate_root(groups).await.unwrap();
        let retirement = MaintenanceMutation::RetirePlacementGroups {
            groups: vec![FIRST],
            topology_epoch: self.topology.refresh().await.unwrap().topology().epoch,
        };
        self.maintain(retirement).await;
    }

    async fn await_group_count(&self, count: usize) {
        let has_count = async || self.topology.current().topology().placement_groups.len() == count;
        until("groups are removed", has_count).await;
    }

    /// Checks the bytes of an object, and returns its blob.
    async fn check(&self, engine: &Engine, key: &str) -> BlobId {
        let key_name = self.target(key).key;
        let version = engine.objects().get(&self.bucket, &key_name, None).await;
        let version = version.unwrap().value;
        let mut download = engine
            .get(&self.bucket, &version, 0..LEN, None)
            .await
            .unwrap();
        let mut bytes = Vec::new();
        while let Some(piece) = download.next().await.unwrap() {
            bytes.extend_from_slice(&piece);
        }
        assert!(bytes == Pattern::of(key, 0, LEN).bytes());
        blob_of(&version)
    }
}

#[tokio::test]
async fn retiring_group_stays_for_a_write_that_is_not_committed_yet() {
    let cluster = Cluster::start(0).await;
    let engine = cluster.engine(0);
    let body = Pattern::of("late", 0, LEN);
    let mut staged = cluster.stage(&engine, &body, Duration::ZERO).await.unwrap();
    cluster.replace_first_group(20).await;
    cluster.start_workers(0, Duration::from_hours(1));
    cluster.start_leader();

    // Three disks keep twelve groups. The first group was looked at before the other surplus ones.
    cluster.await_group_count(13).await;
    let version = cluster.commit(&engine, "late", &mut staged).await.unwrap();
    assert_eq!(blob_of(&version).placement_group(), FIRST);
    cluster.await_group_count(12).await;
    assert_ne!(
        cluster.check(&engine, "late").await.placement_group(),
        FIRST
    );
}

#[tokio::test]
async fn replaced_blob_and_its_group_stay_until_the_backup_has_the_replacement() {
    let cluster = Cluster::start(0).await;
    let engine = cluster.engine(0);
    let put = async |key| {
        let version = cluster.put(&engine, key, &Pattern::of(key, 0, LEN)).await;
        blob_of(&version.unwrap())
    };
    let old = put("kept").await;
    let back_up = |saved| {
        *cluster.metadata.backup.lock() = Some(MetaBackup {
            saved_replaced_bytes: vec![saved; usize::from(old.group().get()) + 1],
            ..MetaBackup::default()
        });
    };
    // While too much is held, the object stays, so it cannot move into a group that is about to be retired.
    *cluster.metadata.backup.lock() = Some(MetaBackup {
        is_hold_full: true,
        ..MetaBackup::default()
    });
    cluster.replace_first_group(20).await;
    cluster.start_workers(0, Duration::from_hours(1));
    cluster.start_leader();
    cluster.await_group_count(13).await;
    assert_eq!(cluster.check(&engine, "kept").await, old);
    back_up(LEN);
    until("the object has moved", async || {
        cluster.check(&engine, "kept").await != old
    })
    .await;

    // Freed blobs are visited in order, so the old one has been passed over when a later one is gone.
    let later = put("other").await;
    put("other").await;
    until("the later blob is removed", async || {
        cluster.shard_count(later).await == 0
    })
    .await;
    assert_eq!(cluster.shard_count(old).await, 3);
    assert!(cluster.topology.current().is_retiring(FIRST));
    // The collector removes only the blobs that it has condemned.
    let condemned = Blobs::new(cluster.meta.clone())
        .condemn(old.group(), &[old])
        .await;
    assert_eq!(condemned.unwrap(), []);

    back_up(2 * LEN);
    cluster.await_group_count(12).await;
    assert_eq!(cluster.shard_count(old).await, 0);
    cluster.check(&engine, "kept").await;
}

#[tokio::test]
async fn shared_blob_leaves_a_retiring_group_and_stays_shared() {
    let cluster = Cluster::start(0).await;
    let engine = cluster.engine(0);
    let body = Pattern::of("copy", 0, LEN);
    let source = cluster.put(&engine, "source", &body).await.unwrap();
    let copy = SharedCopy {
        from: source.key.clone(),
        source: source.version,
        to: cluster.target("copy").key,
        headers: source.headers.clone(),
        settings: source.settings.clone(),
        condition: WriteCondition::Always,
        announced_id: None,
    };
    engine.objects().copy(&cluster.bucket, &copy).await.unwrap();
    cluster.replace_first_group(12).await;
    cluster.start_workers(0, Duration::from_hours(1));
    cluster.start_leader();

    cluster.await_group_count(12).await;
    let moved = cluster.check(&engine, "copy").await;
    assert_ne!(moved.placement_group(), FIRST);
    let after = engine
        .objects()
        .get(&cluster.bucket, &source.key, None)
        .await;
    assert_eq!(blob_of(&after.unwrap().value), moved);
}
