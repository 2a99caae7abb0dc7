//! Feeds, their long poll and the calls for replication, with the real client.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::{Awaited, Buckets, Feeds, Objects};
use cairn_rpc::identity::Role;
use cairn_rpc::proto::meta::WatchFeedsRequest;
use cairn_rpc::proto::meta::meta_client::MetaClient;
use cairn_runtime::SystemClock;
use cairn_types::id::{GroupId, Order, VersionId};
use cairn_types::name::BucketName;
use cairn_types::namespace::feed::{
    ChangeOrigin, ConsumerId, ConsumerKind, ConsumerPage, Payload, Progress, Subscription,
};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::replication::{CopyState, RecordedCopy, ReplicatedChange};
use cairn_types::settings::{Document, DocumentKind, SettingChange};
use cairn_types::version::Versioning;
use tokio::time::timeout;
use tonic::Code;

use crate::cluster::Cluster;
use crate::harness::{DATA, key, now};
use crate::identities::{TIMEOUT, caller, client};

const GROUP: GroupId = GroupId::new(DATA);

/// Versioned bucket with one consumer.
struct Watched {
    cluster: Cluster,
    objects: Objects,
    feeds: Feeds,
    bucket: Arc<BucketEntry>,
    consumer: ConsumerId,
}

impl Watched {
    async fn start() -> Self {
        let cluster = Cluster::start_with(&SystemClock::shared(), 10_000, None).await;
        let buckets = Buckets::new(client(&cluster));
        buckets.meta().wait_for_format().await;
        let name = BucketName::parse("bucket").unwrap();
        let bucket = buckets.create(&name, "owner").await.unwrap();
        let kind = ConsumerKind::Replication;
        let name = "far".to_owned();
        let subscribe = SettingChange::Subscribed {
            kind: DocumentKind::Replication,
            document: Document::new(Bytes::from_static(b"rules")).ok(),
            subscriptions: vec![Subscription {
                kind,
                name: name.clone(),
                rules: Bytes::new(),
            }],
        };
        for change in [SettingChange::Versioning(Versioning::Enabled), subscribe] {
            buckets.change_settings(&bucket, &change).await.unwrap();
        }
        Self {
            cluster,
            feeds: buckets.feeds(),
            objects: Objects::new(buckets),
            consumer: ConsumerId {
                bucket: bucket.bucket,
                kind,
                name,
            },
            bucket,
        }
    }

    /// Inserts a replica of a delete marker.
    async fn insert(&self, order: u64) {
        let marker = ReplicatedChange::Marker {
            last_modified: now(),
            owner: None,
        };
        let objects = &self.objects;
        let key = key("a");
        let applied = objects.apply_replicated(&self.bucket, &key, version(order), &marker);
        applied.await.unwrap();
    }
}

fn version(order: u64) -> VersionId {
    VersionId::new(Order::new(order), 7)
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_ends_with_a_change_also_under_a_new_leader() {
    let mut test = Watched::start().await;
    let feeds = test.feeds.clone();
    let stamp = feeds.consumers(GROUP, None, false).await.unwrap().stamp;
    let wait = |awaited| feeds.wait(GROUP, awaited, Duration::from_hours(1));
    let mut for_stamp = pin!(wait(Awaited::Stamp(stamp)));
    let mut for_second = pin!(wait(Awaited::Entry(test.consumer.feed(), 1)));

    // Longer than one call, which the client has to repeat.
    let early = timeout(Duration::from_millis(1_300), &mut for_stamp).await;
    assert!(early.is_err());
    test.insert(1).await;
    timeout(TIMEOUT, for_stamp).await.unwrap();
    let early = timeout(Duration::from_millis(300), &mut for_second).await;
    assert!(early.is_err());

    let leader = test.cluster.leader().await;
    test.cluster.take(leader).stop().await;
    test.insert(2).await;
    timeout(TIMEOUT / 2, for_second).await.unwrap();

    let channel = test.cluster.net.channel(test.cluster.leader().await);
    let mut storage = MetaClient::with_interceptor(channel, caller(Role::Storage));
    let denied = storage.watch_feeds(WatchFeedsRequest::default()).await;
    assert_eq!(denied.unwrap_err().code(), Code::FailedPrecondition);
}

#[tokio::test(flavor = "multi_thread")]
async fn refresh_reads_idle_consumers_only_after_a_change_in_their_group() {
    let test = Watched::start().await;
    let feeds = &test.feeds;
    let mut known = ConsumerPage::default();
    // Marks the known consumer with an impossible revision, which a read replaces.
    let is_read = async |page: &mut ConsumerPage| {
        page.consumers[0].revision = 0;
        feeds.refresh(GROUP, page).await.unwrap();
        page.consumers[0].revision > 0
    };
    feeds.refresh(GROUP, &mut known).await.unwrap();
    assert!(is_read(&mut known).await, "a new consumer is busy");

    let revision = known.consumers[0].revision;
    let saved = feeds.save(GROUP, &test.consumer, revision, Progress::default());
    saved.await.unwrap().unwrap();
    assert!(is_read(&mut known).await);
    assert!(!is_read(&mut known).await);

    test.insert(1).await;
    assert!(is_read(&mut known).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_reads_origins_and_loses_against_a_rival() {
    let mut test = Watched::start().await;
    let origin = ChangeOrigin {
        principal: "alice".to_owned(),
        ..ChangeOrigin::default()
    };
    test.objects = test.objects.with_origin(Arc::new(origin.clone()));
    test.insert(1).await;
    let feeds = &test.feeds;
    let id = &test.consumer;

    let batch = feeds.batch(GROUP, id, 10).await.unwrap().unwrap();
    let entry = &batch.entries[0];
    assert!(matches!(&entry.payload, Payload::Change(change) if change.origin == Some(origin)));

    let progress = Progress {
        cursor: entry.position,
        ..Progress::default()
    };
    for is_first in [true, false] {
        let saved = feeds.save(GROUP, id, batch.consumer.revision, progress.clone());
        assert_eq!(saved.await.unwrap().is_some(), is_first);
    }
    assert!(feeds.lease(GROUP, 1).await.unwrap());
    assert!(!feeds.lease(GROUP, 2).await.unwrap());
    feeds.release(GROUP, 1).await.unwrap();
    assert!(feeds.lease(GROUP, 2).await.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_that_exceed_one_command_are_recorded_and_found_by_id() {
    let test = Watched::start().await;
    let existing = [999, 3, 4];
    for order in existing {
        test.insert(order).await;
    }
    let longest = || Some("x".repeat(CopyState::MAX_TEXT_LEN));
    let state = CopyState {
        destination: "d".repeat(512),
        change: 0,
        foreign_version: longest(),
        failure: longest(),
    };
    let copies = (0..1_000).map(|order| RecordedCopy {
        key: key("a"),
        version: version(order),
        state: state.clone(),
    });

    let objects = &test.objects;
    let key = key("a");
    let found = objects.record_copies(GROUP, test.bucket.bucket, copies.collect());

    let expected: Vec<_> = (0..1_000).map(|order| existing.contains(&order)).collect();
    assert_eq!(found.await.unwrap(), expected);
    for order in [2, 3, 4, 5, 999, 1_000] {
        let listed = objects.listed_version(&test.bucket, &key, version(order));
        let copies = listed
            .await
            .unwrap()
            .map(|row| row.replication.unwrap().copies);
        let expected = existing.contains(&order).then(|| vec![state.clone()]);
        assert_eq!(copies, expected, "{order}");
    }
}
