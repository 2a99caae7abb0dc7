//! Creation and deletion of buckets, interrupted steps, and outdated cache entries.

use cairn_cluster_client::{Blobs, MutateError, QueryError};
use cairn_testkit::wait::soon;
use cairn_types::etag::ETag;
use cairn_types::id::{BucketId, GroupId};
use cairn_types::name::BucketName;
use cairn_types::namespace::root::{BucketEntry, BucketState};
use cairn_types::namespace::{DataMutation, Mutation, Refusal, Reply, RootMutation, RootReply};
use cairn_types::settings::{Quota, SettingChange};

use super::cluster::{Cluster, Pieces, Setup, pattern};
use super::copies::create_upload;
use super::puts::md5;

fn name(text: &str) -> BucketName {
    BucketName::parse(text).unwrap()
}

async fn mutate_root(cluster: &Cluster, mutation: RootMutation) -> RootReply {
    let mutation = Mutation::Root(mutation);
    match cluster
        .meta
        .mutate(GroupId::ROOT, mutation)
        .await
        .unwrap()
        .value
    {
        Reply::Root(reply) => reply,
        Reply::Data(_) => panic!("a data group's reply"),
    }
}

#[tokio::test]
async fn bucket_is_created_once_listed_and_deleted_only_when_empty() {
    let cluster = Cluster::start(Setup::default()).await;
    let buckets = cluster.engine.buckets();
    let made = buckets.create(&name("new"), "somebody").await.unwrap();
    assert_eq!(made.state, BucketState::Active);
    let again = buckets.create(&name("new"), "somebody").await.unwrap_err();
    assert_eq!(again, MutateError::Refused(Refusal::BucketExists));

    let page = buckets.list("", "", 10).await.unwrap().value;
    let names: Vec<_> = page
        .entries
        .iter()
        .map(|entry| entry.name.as_str())
        .collect();
    assert_eq!(names, ["bucket", "new"]);

    cluster.put("key", b"bytes").await.unwrap();
    let full = buckets.delete(&name("bucket")).await.unwrap_err();
    assert_eq!(full, MutateError::Refused(Refusal::BucketNotEmpty));
    cluster
        .put("key", b"the bucket accepts writes as before")
        .await
        .unwrap();

    let first = buckets.fetch(&name("new")).await.unwrap().value;
    let mut earlier = BucketEntry::clone(&first);
    earlier.bucket = BucketId::new(u64::MAX);
    let replaced = buckets.delete_exactly(&earlier).await.unwrap_err();
    assert_eq!(replaced, MutateError::Refused(Refusal::NoSuchBucket));
    buckets.delete_exactly(&first).await.unwrap();
    let gone = buckets.fetch(&name("new")).await.unwrap_err();
    assert_eq!(gone, QueryError::Refused(Refusal::NoSuchBucket));
    let gone = buckets.delete(&name("new")).await.unwrap_err();
    assert_eq!(gone, MutateError::Refused(Refusal::NoSuchBucket));
}

#[tokio::test]
async fn interrupted_creation_is_finished_by_the_next_client() {
    let cluster = Cluster::start(Setup::default()).await;
    let buckets = cluster.engine.buckets();
    let reserve = RootMutation::ReserveBucket {
        name: name("half"),
        owner: "somebody".to_owned(),
        initial: cairn_types::settings::InitialSettings::default(),
        candidates: Vec::new(),
    };
    mutate_root(&cluster, reserve).await;
    // A bucket is invisible until it is active.
    let unseen = buckets.fetch(&name("half")).await.unwrap_err();
    assert_eq!(unseen, QueryError::Refused(Refusal::NoSuchBucket));

    let made = buckets.create(&name("half"), "somebody").await.unwrap_err();
    assert_eq!(made, MutateError::Refused(Refusal::BucketExists));
    let entry = buckets.fetch(&name("half")).await.unwrap().value;
    assert_eq!(entry.state, BucketState::Active);
    buckets.delete(&name("half")).await.unwrap();
}

#[tokio::test]
async fn interrupted_deletion_is_finished_or_reverted_by_the_next_reader() {
    let cluster = Cluster::start(Setup::default()).await;
    let buckets = cluster.engine.buckets();
    for is_empty in [false, true] {
        let bucket = cluster.bucket.bucket;
        if is_empty {
            let key = cairn_types::name::ObjectKey::parse("key").unwrap();
            let deletion = cluster.engine.delete(&cluster.bucket, &[key.into()]).await;
            deletion.unwrap();
        } else {
            cluster.put("key", b"bytes").await.unwrap();
        }
        let epoch = buckets.fetch(&name("bucket")).await.unwrap().value.epoch;
        mutate_root(&cluster, RootMutation::BeginDeleteBucket { bucket, epoch }).await;
        let fetched = buckets.fetch(&name("bucket")).await;
        if is_empty {
            assert_eq!(fetched, Err(QueryError::Refused(Refusal::NoSuchBucket)));
            continue;
        }
        assert_eq!(fetched.unwrap().value.state, BucketState::Active);
        assert_eq!(cluster.get("key").await.unwrap(), b"bytes");
        cluster
            .put("key", b"the bucket accepts writes again")
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn fence_of_an_active_bucket_is_lifted_by_the_next_writer() {
    let cluster = Cluster::start(Setup::default()).await;
    let entry = &cluster.bucket;
    // Simulates a client that reverted a bucket's deletion and died before it removed the fence.
    let bucket = entry.bucket;
    let epoch = entry.epoch;
    let begin = RootMutation::BeginDeleteBucket { bucket, epoch };
    let RootReply::Bucket(deleting) = mutate_root(&cluster, begin).await else {
        panic!("no directory entry");
    };
    let fence = DataMutation::FenceBucket {
        bucket,
        epoch: deleting.epoch,
    };
    let group = entry.ranges[0].group;
    cluster.meta.mutate_data(group, fence).await.unwrap();
    let revive = RootMutation::ReviveBucket {
        bucket,
        epoch: deleting.epoch,
    };
    mutate_root(&cluster, revive).await;

    cluster.put("key", b"bytes").await.unwrap();
    assert_eq!(cluster.get("key").await.unwrap(), b"bytes");
}

#[tokio::test]
async fn outdated_entry_of_a_recreated_bucket_is_replaced() {
    let cluster = Cluster::start(Setup::default()).await;
    let buckets = cluster.engine.buckets();
    let stale = std::sync::Arc::clone(&cluster.bucket);
    // New buckets use the two data groups in turn, so `newer` is in the same group as the deleted bucket.
    buckets.delete(&name("bucket")).await.unwrap();
    buckets.create(&name("between"), "somebody").await.unwrap();
    let newer = buckets.create(&name("bucket"), "somebody").await.unwrap();
    assert_ne!(newer.bucket, stale.bucket);
    assert_eq!(newer.ranges[0].group, stale.ranges[0].group);

    // `cluster.put` and `cluster.get` still use the outdated entry.
    for len in [10, 300_000] {
        cluster.put("key", &pattern(len)).await.unwrap();
        assert!(cluster.get("key").await.unwrap() == pattern(len));
    }
}

#[tokio::test]
async fn staged_body_is_copied_to_the_group_of_a_recreated_bucket() {
    let cluster = Cluster::start(Setup::default()).await;
    let buckets = cluster.engine.buckets();
    buckets.delete(&name("bucket")).await.unwrap();
    let newer = buckets.create(&name("bucket"), "somebody").await.unwrap();
    assert_ne!(newer.ranges[0].group, cluster.bucket.ranges[0].group);

    // `cluster.put` and `cluster.get` still use the outdated entry.
    for len in [10, 300_000] {
        cluster.put("key", &pattern(len)).await.unwrap();
        assert!(cluster.get("key").await.unwrap() == pattern(len));
    }
    let (blob, _) = cluster.blob_of("key").await;
    assert_eq!(blob.group(), newer.ranges[0].group);
    soon("the blobs of the old group are removed", async || {
        cluster.disks.live_count() == 6
    })
    .await;

    // The upload is in the bucket's new group, but its part is staged for the old group.
    let upload = create_upload(&cluster, &newer, "parts").await;
    let target = cluster.target("parts");
    let bytes = pattern(200_000);
    let staged = cluster
        .engine
        .stage(&target, 200_000, Pieces::of(&bytes), &cluster.options);
    let mut staged = staged.await.unwrap();
    let part = cluster
        .engine
        .commit_part(&newer, &upload, 1, &mut staged)
        .await;
    assert_eq!(part.unwrap().value.etag, ETag::from_md5(md5(&bytes)));
}

#[tokio::test]
async fn bucket_recreated_by_another_owner_is_not_written_to() {
    let cluster = Cluster::start(Setup::default()).await;
    let buckets = cluster.engine.buckets();
    buckets.delete(&name("bucket")).await.unwrap();
    buckets
        .create(&name("bucket"), "somebody else")
        .await
        .unwrap();
    for len in [10, 300_000] {
        assert!(cluster.put("key", &pattern(len)).await.is_err());
        assert!(!cluster.exists("key").await);
    }
}

#[tokio::test]
async fn interrupted_purge_is_finished_by_the_next_reader() {
    let cluster = Cluster::start(Setup::default()).await;
    cluster.put("key", &pattern(300_000)).await.unwrap();
    create_upload(&cluster, &cluster.bucket, "parts").await;
    let bucket = cluster.bucket.bucket;
    let epoch = cluster.bucket.epoch;
    let begin = RootMutation::BeginDeleteBucket { bucket, epoch };
    let RootReply::Bucket(deleting) = mutate_root(&cluster, begin).await else {
        panic!("no directory entry");
    };
    let group = deleting.ranges[0].group;
    let epoch = deleting.epoch;
    let purge = DataMutation::PurgeBucket { bucket, epoch };
    cluster.meta.mutate_data(group, purge).await.unwrap();

    let fetched = cluster.engine.buckets().fetch(&name("bucket")).await;

    assert_eq!(fetched, Err(QueryError::Refused(Refusal::NoSuchBucket)));
    let blobs = Blobs::new(cluster.meta.clone());
    assert_eq!(blobs.freed(group, None, 10).await.unwrap().len(), 1);
}

#[tokio::test]
async fn purge_ends_although_writers_and_readers_race_with_it() {
    let cluster = Cluster::start(Setup::default()).await;
    let buckets = cluster.engine.buckets();
    let bucket = name("bucket");
    cluster.put("first", b"bytes").await.unwrap();
    let writer = async |key: &str| while cluster.put(key, b"bytes").await.is_ok() {};
    let reader = async || while buckets.fetch(&bucket).await.is_ok() {};

    let (purged, ..) = tokio::join!(
        buckets.purge(&bucket),
        writer("a"),
        writer("b"),
        reader(),
        reader()
    );

    purged.unwrap();
    buckets.purge(&bucket).await.unwrap();
    let created = buckets.create(&bucket, "somebody").await.unwrap();
    assert_eq!(buckets.counters(&created).await.unwrap().versions, 0);
}

#[tokio::test]
async fn shards_of_a_write_above_the_quota_are_removed() {
    let cluster = Cluster::start(Setup::default()).await;
    let quota = SettingChange::Quota(Quota {
        bytes: Some(500_000),
        objects: None,
        requests_per_second: None,
        bytes_per_second: None,
    });
    let buckets = cluster.engine.buckets();
    buckets
        .change_settings(&cluster.bucket, &quota)
        .await
        .unwrap();
    cluster.put("fits", &pattern(300_000)).await.unwrap();

    assert!(cluster.put("too-much", &pattern(300_000)).await.is_err());

    soon("the shards of the refused write are removed", async || {
        cluster.disks.live_count() == 6
    })
    .await;
}
