//! Re-encoding of committed blobs.

use cairn_engine::{RecodeError, Recoded};
use cairn_testkit::wait::soon;
use cairn_types::cluster::Profile;
use cairn_types::id::PoolId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::RootMutation;
use cairn_types::namespace::data::{Rename, RenameTarget, SharedCopy, WriteCondition, extents};
use cairn_types::object::{Extent, ObjectVersion};
use cairn_types::storage_class::ClassTarget;
use cairn_types::storage_class::StorageClass::{self, Standard, StandardIa};

use crate::cluster::{Cluster, Setup, disk, pattern};
use crate::disks::DiskFault;

const LEN: usize = 700_000;

/// Starts a cluster with the profile 4+2 and one object, and returns the object's extent.
async fn with_object() -> (Cluster, Extent) {
    let profile = "4+2";
    let cluster = Cluster::start(Setup {
        profile,
        ..Setup::default()
    })
    .await;
    cluster.put("key", &pattern(LEN)).await.unwrap();
    let extent = extents(&cluster.record("key").await.content)[0].clone();
    (cluster, extent)
}

/// Selects a new pool for `class`, with one placement group on the first disks.
async fn select_pool(cluster: &Cluster, profile: &str, class: StorageClass) {
    let pool = PoolId::new(2);
    let profile = Profile::parse(profile).unwrap();
    let create = RootMutation::CreatePool {
        id: pool,
        name: "second".to_owned(),
        profile,
        cell_len: 1 << 16,
        is_fallback: false,
        disk_class: (class != Standard).then(String::new),
    };
    cluster.meta.mutate_root(create).await.unwrap();
    let topology_epoch = cluster.topology.refresh().await.unwrap().topology().epoch;
    let members = vec![(0..).map(disk).take(profile.width()).collect()];
    let groups = RootMutation::CreatePlacementGroups {
        pool,
        topology_epoch,
        members,
    };
    let target = Some(ClassTarget::Pool(pool));
    let select = match class {
        Standard => RootMutation::SetWritePool { pool },
        _ => RootMutation::MapStorageClass { class, target },
    };
    for mutation in [groups, select] {
        cluster.meta.mutate_root(mutation).await.unwrap();
    }
    cluster.topology.refresh().await.unwrap();
}

async fn wait_for_shards(cluster: &Cluster, count: usize) {
    soon("the copy is removed", async || {
        cluster.disks.live_count() == count
    })
    .await;
}

#[tokio::test]
async fn recoding_changes_only_the_location_and_needs_only_k_shards() {
    let (cluster, old) = with_object().await;
    let before = cluster.record("key").await;
    cluster.disks.lose(disk(0), old.blob);
    select_pool(&cluster, "2+2", Standard).await;
    assert_eq!(
        cluster.engine.recode(&old, Standard, None).await.unwrap(),
        Recoded::Replaced
    );
    let after = cluster.record("key").await;
    let new = extents(&after.content)[0].clone();
    assert_eq!(new.profile.to_string(), "2+2");
    assert_eq!(cluster.disks.holders(new.blob).len(), 4);
    let content = before.content.clone();
    assert_eq!(ObjectVersion { content, ..after }, before);
    assert_eq!(cluster.get("key").await.unwrap(), pattern(LEN));
}

#[tokio::test]
async fn overwrite_wins_and_the_copy_is_removed() {
    let (cluster, old) = with_object().await;
    cluster.put("key", b"newer").await.unwrap();
    let shards = cluster.disks.live_count();
    assert_eq!(
        cluster.engine.recode(&old, Standard, None).await.unwrap(),
        Recoded::Superseded
    );
    assert_eq!(cluster.get("key").await.unwrap(), b"newer");
    wait_for_shards(&cluster, shards).await;
}

#[tokio::test]
async fn copy_with_a_missing_shard_or_less_parity_is_not_committed() {
    for (profile, fails_after) in [("2+2", Some(1)), ("2+1", None)] {
        let (cluster, old) = with_object().await;
        select_pool(&cluster, profile, Standard).await;
        cluster.disks.set_fault(
            disk(1),
            DiskFault {
                fails_after,
                ..DiskFault::default()
            },
        );
        let result = cluster.engine.recode(&old, Standard, None).await;
        assert!(
            matches!(result, Err(RecodeError::Unprotected)),
            "{result:?}"
        );
        assert_eq!(extents(&cluster.record("key").await.content), [old]);
        wait_for_shards(&cluster, 6).await;
    }
}

#[tokio::test]
async fn encrypted_blobs_are_written_and_moved_to_the_pool_of_their_class() {
    let mut cluster = Cluster::start(Setup::encrypted()).await;
    select_pool(&cluster, "2+1", StandardIa).await;
    cluster.put("moved", &pattern(LEN)).await.unwrap();
    let old = extents(&cluster.record("moved").await.content)[0].clone();
    assert_eq!(old.profile.to_string(), "4+2");
    let only = Some(cluster.record("moved").await.version);
    cluster.engine.recode(&old, StandardIa, only).await.unwrap();
    cluster.options.storage_class = StandardIa;
    cluster.put("written", &pattern(LEN)).await.unwrap();
    for key in ["moved", "written"] {
        let content = cluster.record(key).await.content;
        assert_eq!(extents(&content)[0].profile.to_string(), "2+1");
        assert!(cluster.get(key).await.unwrap() == pattern(LEN));
    }
}

#[tokio::test]
async fn transition_of_one_sharer_leaves_the_other_in_its_pool() {
    let (cluster, old) = with_object().await;
    let engine = &cluster.engine;
    let source = cluster.record("key").await;
    let copy = SharedCopy {
        from: source.key.clone(),
        source: source.version,
        to: ObjectKey::parse("copy").unwrap(),
        headers: source.headers.clone(),
        settings: source.settings.clone(),
        condition: WriteCondition::Always,
        announced_id: None,
    };
    engine.objects().copy(&cluster.bucket, &copy).await.unwrap();
    select_pool(&cluster, "2+1", StandardIa).await;
    let only = Some(source.version);
    engine.recode(&old, StandardIa, only).await.unwrap();
    // The blob is no longer shared, and a late conversion must not take the remaining version.
    let late = engine.recode(&old, StandardIa, None);
    assert_eq!(late.await.unwrap(), Recoded::Superseded);
    for (key, profile) in [("key", "2+1"), ("copy", "4+2")] {
        let content = cluster.record(key).await.content;
        assert_eq!(extents(&content)[0].profile.to_string(), profile);
        assert!(cluster.get(key).await.unwrap() == pattern(LEN));
    }
}

#[tokio::test]
async fn object_that_is_renamed_during_its_transition_keeps_its_blob() {
    let (cluster, old) = with_object().await;
    let engine = &cluster.engine;
    let source = cluster.record("key").await;
    let rename = Rename {
        from: source.key.clone(),
        source: Some(source.version),
        to: ObjectKey::parse("new").unwrap(),
        target: RenameTarget::Any,
        token: None,
        sealed_key: None,
    };
    engine
        .objects()
        .rename(&cluster.bucket, &rename)
        .await
        .unwrap();
    select_pool(&cluster, "2+1", StandardIa).await;
    let late = engine.recode(&old, StandardIa, Some(source.version));
    assert_eq!(late.await.unwrap(), Recoded::Superseded);
    assert_eq!(extents(&cluster.record("new").await.content), [old]);
}
