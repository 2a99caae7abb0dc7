use std::collections::BTreeMap;
use std::sync::{Arc, Barrier};
use std::time::Duration;

use bytes::Bytes;
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_rpc::proto::meta::QueryRequest;
use cairn_rpc::proto::meta::meta_server::Meta as _;
use cairn_runtime::{Metrics, SystemClock, Tasks};
use cairn_types::etag::ETag;
use cairn_types::id::{BucketId, ClusterId, Epoch, NodeId, RequestId};
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::data::{ListObjects, UploadKey};
use cairn_types::namespace::feed::{
    ConsumerKind, FeedId, FeedMutation, Payload, Stream, Subscription,
};
use cairn_types::namespace::{
    APPLY_VERSION, DataMutation, DataQuery, DataReply, Mutation, MutationRequest, Query, Reply,
    RootMutation,
};
use cairn_types::object::{Content, NewPart, NewUpload, ObjectHeaders};
use cairn_types::settings::{Document, DocumentKind, SettingChange};
use futures::future::join_all;
use tokio::sync::RwLock;
use tokio::task::unconstrained;
use tonic::Request;
use tonic::service::Interceptor;

use super::{GenesisError, Meta};
use crate::config::MetaConfig;
use crate::consensus::Proposal;
use crate::housekeeping::expire_records;
use crate::service::MetadataService;
use crate::space::{FeedTotals, limit_feeds};

fn config(dir: &std::path::Path) -> MetaConfig {
    MetaConfig {
        data_groups: 2,
        proposed_node: Some(NodeId::new(1)),
        ..MetaConfig::new(dir)
    }
}

async fn open(dir: &std::path::Path) -> Meta {
    open_with(config(dir)).await
}

async fn open_with(config: MetaConfig) -> Meta {
    let tasks = Tasks::new();
    let metrics = Metrics::new();
    Meta::open(config, SystemClock::shared(), &tasks, &metrics)
        .await
        .unwrap()
}

async fn genesis(meta: &Meta) -> Result<(), GenesisError> {
    let members = BTreeMap::from([(NodeId::new(1), String::new())]);
    meta.genesis(ClusterId::new(1), "eu".to_owned(), members)
        .await
}

#[tokio::test]
async fn entry_that_cannot_be_applied_stops_the_node() {
    let dir = tempfile::tempdir().unwrap();
    let meta = open(dir.path()).await;
    genesis(&meta).await.unwrap();
    assert!(meta.is_ready());
    let group = meta.node.group(2).unwrap();
    let garbage = Proposal(Bytes::from_static(b"\xff not a command"));
    assert!(group.raft().client_write(garbage).await.is_err());
    drop(group);
    let failure = tokio::time::timeout(Duration::from_secs(10), meta.failed()).await;
    let failure = failure.unwrap().to_string();
    assert!(failure.contains("group 2"), "{failure}");
    assert!(!failure.contains('\n'), "{failure}");
    assert!(!meta.is_ready());
    meta.shutdown().await;
    // The entry is in the log, so a restarted node fails again.
    let meta = open(dir.path()).await;
    let failure = tokio::time::timeout(Duration::from_secs(10), meta.failed()).await;
    assert!(failure.unwrap().to_string().contains("group 2"));
    meta.shutdown().await;
}

#[tokio::test]
async fn node_stops_if_the_cluster_has_a_newer_format() {
    let dir = tempfile::tempdir().unwrap();
    let meta = open(dir.path()).await;
    genesis(&meta).await.unwrap();
    let version = APPLY_VERSION + 1;
    let request = MutationRequest {
        request: RequestId::new(1),
        id_created_at: meta.node.clock().now(),
        guard: None,
        origin: None,
        mutation: Mutation::Root(RootMutation::ActivateApplyVersion { version }),
    };
    let root = meta.node.root().unwrap();
    meta.node.propose(&root, request).await.unwrap().1.unwrap();
    drop(root);
    meta.shutdown().await;

    let meta = open(dir.path()).await;
    let failure = tokio::time::timeout(Duration::from_secs(10), meta.failed()).await;
    let failure = failure.unwrap();
    let expected = format!("the cluster uses metadata format {version}");
    assert!(failure.reason.starts_with(&expected), "{failure}");
    assert!(!failure.is_damage());
    meta.shutdown().await;
}

/// Blocks more groups in long commands than the Raft runtime has threads.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_commands_do_not_block_other_groups() {
    let dir = tempfile::tempdir().unwrap();
    let config = MetaConfig {
        data_groups: 4,
        ..config(dir.path())
    };
    let meta = open_with(config).await;
    genesis(&meta).await.unwrap();
    let (release, released) = std::sync::mpsc::channel::<()>();
    let released = std::sync::Arc::new(std::sync::Mutex::new(released));
    let mut held = Vec::new();
    let mut applying = Vec::new();
    for number in 1..=4 {
        let group = meta.node.group(number).unwrap();
        let tables = std::sync::Arc::clone(group.tables());
        let released = std::sync::Arc::clone(&released);
        let (begun, is_held) = std::sync::mpsc::channel();
        held.push(std::thread::spawn(move || {
            let _guard = tables.block_writes();
            begun.send(()).unwrap();
            let _ = released.lock().unwrap().recv();
        }));
        is_held.recv().unwrap();
        let node = std::sync::Arc::clone(&meta.node);
        applying.push(async move { node.propose(&group, expire_requests(&node)).await });
    }
    let applying = futures::future::join_all(applying);
    let mut applying = std::pin::pin!(applying);
    let root = meta.node.root().unwrap();
    let others = async {
        for _ in 0..20 {
            root.read_barrier().await.unwrap();
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::select! {
        _ = &mut applying => panic!("the tables are blocked"),
        done = tokio::time::timeout(Duration::from_secs(10), others) => done.unwrap(),
    }
    drop(release);
    for answer in applying.await {
        answer.unwrap().1.unwrap();
    }
    for thread in held {
        thread.join().unwrap();
    }
    drop(root);
    meta.shutdown().await;
}

#[tokio::test]
async fn proposals_that_wait_together_share_syncs() {
    let dir = tempfile::tempdir().unwrap();
    let metrics = Metrics::new();
    let tasks = Tasks::new();
    let opening = Meta::open(config(dir.path()), SystemClock::shared(), &tasks, &metrics);
    let meta = opening.await.unwrap();
    genesis(&meta).await.unwrap();
    change(&meta, DataMutation::RunCleanup).await;
    // Raft's threads are held, because proposals that arrive more slowly than a sync takes rightly get one each.
    let raft = meta.running.lock().await.as_ref().unwrap().runtime.handle();
    let threads = raft.metrics().num_workers();
    let barrier = Arc::new(Barrier::new(threads + 1));
    for _ in 0..threads {
        let barrier = Arc::clone(&barrier);
        raft.spawn(async move {
            barrier.wait();
            barrier.wait();
        });
    }
    barrier.wait();
    let syncs = metrics.counter("cairn_raft_log_syncs_total", &[]);
    let before = syncs.get();
    let proposal = || Box::pin(unconstrained(change(&meta, DataMutation::RunCleanup)));
    let mut proposals: Vec<_> = std::iter::repeat_with(proposal).take(64).collect();
    let mut pending = 0;
    for proposal in &mut proposals {
        pending += usize::from(futures::poll!(proposal).is_pending());
    }

    barrier.wait();

    assert_eq!(pending, 64);
    join_all(proposals).await;
    let syncs = syncs.get() - before;
    assert!(syncs <= 8, "{syncs} syncs for 64 proposals");
    meta.shutdown().await;
}

fn expire_requests(node: &crate::node::Node) -> MutationRequest {
    MutationRequest {
        request: RequestId::new(cairn_runtime::random::u128()),
        id_created_at: node.clock().now(),
        guard: None,
        origin: None,
        mutation: Mutation::Data(DataMutation::RunCleanup),
    }
}

/// Applies a mutation to group 1, which must accept it.
async fn change(meta: &Meta, mutation: DataMutation) -> DataReply {
    let group = meta.node.group(1).unwrap();
    let request = MutationRequest {
        request: RequestId::new(cairn_runtime::random::u128()),
        id_created_at: meta.node.clock().now(),
        guard: None,
        origin: None,
        mutation: Mutation::Data(mutation),
    };
    match meta.node.propose(&group, request).await.unwrap().1 {
        Ok(Reply::Data(reply)) => reply,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn parts_of_a_large_aborted_upload_expire_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let meta = open(dir.path()).await;
    genesis(&meta).await.unwrap();
    let bucket = BucketId::new(1);
    let key = ObjectKey::parse("key").unwrap();
    let open = DataMutation::OpenBucket {
        bucket,
        name: BucketName::parse("bucket").unwrap(),
        epoch: Epoch::new(1),
        initial: cairn_types::settings::InitialSettings::default(),
    };
    change(&meta, open).await;
    let create = DataMutation::CreateUpload {
        bucket,
        key: key.clone(),
        upload: NewUpload {
            settings: cairn_types::settings::ObjectSettings::default(),
            initiator: None,
            headers: ObjectHeaders::default(),
            checksum: None,
            ..NewUpload::default()
        },
    };
    let DataReply::UploadCreated { upload, .. } = change(&meta, create).await else {
        panic!("no upload was created");
    };
    let upload = UploadKey {
        bucket,
        key,
        upload,
    };
    // Creates more parts than the abort and one cleanup command can remove together.
    let puts = (1..=1_300).map(|number| {
        let part = NewPart {
            len: 1,
            etag: ETag::from_md5([0; 16]),
            checksum: None,
            content: Content::Inline(Bytes::from_static(b"x")),
            default_checksum: None,
            key_fingerprint: None,
            replaces_slice: None,
        };
        let upload = upload.clone();
        change(
            &meta,
            DataMutation::PutPart {
                upload,
                number,
                part,
            },
        )
    });
    futures::future::join_all(puts).await;
    change(&meta, DataMutation::AbortUpload { upload }).await;
    let group = meta.node.group(1).unwrap();
    let has_pending_cleanup = || {
        let now = meta.node.clock().now();
        cairn_catalog::has_pending_cleanup(&group.tables().freeze(), now).unwrap()
    };
    assert!(has_pending_cleanup());
    expire_records(&meta.node, &group).await.unwrap();
    assert!(!has_pending_cleanup());
    drop(group);
    meta.shutdown().await;
}

#[tokio::test]
async fn opening_can_be_cancelled() {
    let dir = tempfile::tempdir().unwrap();
    for polls in 0..6 {
        let tasks = Tasks::new();
        let metrics = Metrics::new();
        let dir = dir.path().join(polls.to_string());
        let opening = Meta::open(config(&dir), SystemClock::shared(), &tasks, &metrics);
        let mut opening = Box::pin(opening);
        for _ in 0..polls {
            let pause = tokio::time::sleep(Duration::from_millis(10));
            tokio::select! {
                biased;
                _ = &mut opening => break,
                () = pause => {}
            }
        }
    }
}

#[tokio::test]
async fn listing_does_not_wait_for_background_work() {
    let dir = tempfile::tempdir().unwrap();
    let meta = open(dir.path()).await;
    genesis(&meta).await.unwrap();
    let gate = Arc::new(RwLock::new(()));
    let pool = meta.node.pool();
    let closed = gate.write().await;
    let mut jobs = join_all((0..8).map(|_| {
        let gate = Arc::clone(&gate);
        pool.run(move || drop(gate.blocking_read()))
    }));
    assert!(futures::poll!(&mut jobs).is_pending());

    let query = Query::Data(DataQuery::ListObjects(ListObjects {
        bucket: BucketId::new(1),
        prefix: String::new(),
        delimiter: String::new(),
        after: String::new(),
        limit: 1,
    }));
    send_query(&meta, &query).await;

    drop(closed);
    jobs.await;
    meta.shutdown().await;
}

#[tokio::test]
async fn parts_do_not_wait_for_listings() {
    let dir = tempfile::tempdir().unwrap();
    let meta = open(dir.path()).await;
    genesis(&meta).await.unwrap();
    let gate = Arc::new(RwLock::new(()));
    let closed = gate.write().await;
    let mut listings = join_all((0..200).map(|_| {
        let gate = Arc::clone(&gate);
        let threads = meta.node.read_threads();
        threads.list(move || drop(gate.blocking_read()))
    }));
    assert!(futures::poll!(&mut listings).is_pending());

    let query = Query::Data(DataQuery::PartContents {
        upload: UploadKey {
            bucket: BucketId::new(1),
            key: ObjectKey::parse("key").unwrap(),
            upload: cairn_types::id::UploadId::new(1),
        },
        from: 1,
        limit: 1,
    });
    send_query(&meta, &query).await;

    drop(closed);
    listings.await;
    meta.shutdown().await;
}

#[tokio::test]
async fn gateway_that_is_too_old_to_report_its_format_is_refused_by_name() {
    let dir = tempfile::tempdir().unwrap();
    let meta = open(dir.path()).await;
    genesis(&meta).await.unwrap();
    let query = Query::Data(DataQuery::ListObjects(ListObjects {
        bucket: BucketId::new(1),
        prefix: String::new(),
        delimiter: String::new(),
        after: String::new(),
        limit: 1,
    }));

    let refusal = try_query(&meta, &query, None).await.unwrap_err();

    let expected = "the gateway process node-9 runs a release that is too old";
    assert!(refusal.message().starts_with(expected), "{refusal}");
    send_query(&meta, &query).await;
    meta.shutdown().await;
}

async fn send_query(meta: &Meta, query: &Query) {
    try_query(meta, query, Some(Bytes::new())).await.unwrap();
}

async fn try_query(meta: &Meta, query: &Query, resume: Option<Bytes>) -> Result<(), tonic::Status> {
    let mut caller = CallerIdentity::new(ClusterId::new(1), NodeId::new(9), Role::Gateway);
    let (metadata, extensions, ()) = caller.call(Request::new(())).unwrap().into_parts();
    let request = Request::from_parts(
        metadata,
        extensions,
        QueryRequest {
            group: 1,
            query: Some(query.into()),
            resume,
            ..QueryRequest::default()
        },
    );
    let service = MetadataService::new(Arc::clone(&meta.node));
    service.query(request).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn largest_feed_is_shortened_when_all_exceed_their_budget() {
    let dir = tempfile::tempdir().unwrap();
    let meta = open(dir.path()).await;
    genesis(&meta).await.unwrap();
    let epoch = Epoch::new(1);
    for (id, entries) in [(1, 2), (2, 50)] {
        let bucket = BucketId::new(id);
        let name = BucketName::parse(&format!("bucket-{id}")).unwrap();
        let initial = cairn_types::settings::InitialSettings::default();
        change(
            &meta,
            DataMutation::OpenBucket {
                bucket,
                name,
                epoch,
                initial,
            },
        )
        .await;
        let logging = SettingChange::Subscribed {
            kind: DocumentKind::Logging,
            document: Some(Document::new("document".into()).unwrap()),
            subscriptions: vec![Subscription {
                kind: ConsumerKind::AccessLog,
                name: "logs".to_owned(),
                rules: "rules".into(),
            }],
        };
        change(
            &meta,
            DataMutation::ChangeSettings {
                bucket,
                epoch,
                change: logging,
            },
        )
        .await;
        let feed = FeedId {
            bucket,
            stream: Stream::Requests,
        };
        let payloads = vec![Payload::Lines(vec![b'\n'; 10_000].into()); entries];
        change(
            &meta,
            DataMutation::Feed(FeedMutation::Append { feed, payloads }),
        )
        .await;
    }
    let mut totals = FeedTotals::default();
    for (budget, expected) in [(1 << 30, [2, 50]), (600_000, [2, 50]), (105_000, [2, 8])] {
        limit_feeds(&meta.node, budget, &mut totals).await.unwrap();
        // No feed is read while the entries cannot fill the budget.
        assert_eq!(totals == FeedTotals::default(), budget > 600_000);
        let group = meta.node.group(1).unwrap();
        let sizes = cairn_catalog::feed_sizes(&group.tables().freeze()).unwrap();
        let entries: Vec<_> = sizes
            .iter()
            .filter(|(feed, _)| feed.stream == Stream::Requests)
            .map(|(_, len)| len / 10_000)
            .collect();
        assert_eq!(entries, expected);
    }
    meta.shutdown().await;
}
