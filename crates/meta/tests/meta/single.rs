//! A cluster of a single node.

use std::time::Duration;

use cairn_meta::{DatabaseError, GenesisError, OpenError};
use cairn_rpc::status::{leader, outcome};
use cairn_types::id::{ClusterId, Epoch};
use cairn_types::namespace::data::Deleted;
use cairn_types::namespace::{
    DataMutation, DataReply, Query, Refusal, Reply, RootQuery, RootView, View,
};
use cairn_types::outcome::Outcome;

use crate::harness::{
    BUCKET, CLUSTER, DATA, Net, Running, Stopwatch, config, data, get, key, members, mutate, now,
    put, put_request, query, single,
};

#[tokio::test]
async fn objects_survive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let node = single(dir.path()).await;
    let mut client = node.client();
    for n in 0..20 {
        put(&mut client, &format!("key-{n}"), &format!("content {n}"))
            .await
            .unwrap();
        let read = get(&mut client, &format!("key-{n}")).await.unwrap();
        assert_eq!(read, Some(format!("content {n}")));
    }
    node.stop().await;
    let node = Running::start(config(dir.path(), 1), &Net::default())
        .await
        .unwrap();
    node.meta
        .genesis(CLUSTER, "eu".to_owned(), members(&[1]))
        .await
        .unwrap();
    let mut client = node.client();
    for n in 0..20 {
        let read = get(&mut client, &format!("key-{n}")).await.unwrap();
        assert_eq!(read, Some(format!("content {n}")));
    }
    assert_eq!(get(&mut client, "another").await.unwrap(), None);
    node.stop().await;
}

#[tokio::test]
async fn retried_request_is_applied_once() {
    let dir = tempfile::tempdir().unwrap();
    let node = single(dir.path()).await;
    let mut client = node.client();
    let first = put_request("key", "first");
    let (_, committed) = mutate(&mut client, DATA, &first).await.unwrap();
    put(&mut client, "key", "second").await.unwrap();
    let (_, again) = mutate(&mut client, DATA, &first).await.unwrap();
    assert_eq!(again, committed, "the same result");
    let read = get(&mut client, "key").await.unwrap();
    assert_eq!(read.as_deref(), Some("second"), "no second effect");
    let mut old = put_request("key", "old");
    old.id_created_at = cairn_types::time::Timestamp::from_millis(now().as_millis() - 3_600_000);
    let (_, refused) = mutate(&mut client, DATA, &old).await.unwrap();
    assert!(matches!(refused, Err(Refusal::RequestTooOld { .. })));
    node.stop().await;
}

#[tokio::test]
async fn long_deletion_reads_its_rows_before_the_log_and_takes_effect_once() {
    let dir = tempfile::tempdir().unwrap();
    let node = single(dir.path()).await;
    let mut client = node.client();
    let names: Vec<String> = (0..20).map(|n| format!("key-{n}")).collect();
    for name in &names {
        put(&mut client, name, "content").await.unwrap();
    }
    // Reads inside the log are not counted.
    let gets_before = node.count("cairn_meta_gets_total");

    let deletion = data(DataMutation::DeleteObjects {
        bucket: BUCKET,
        targets: names.iter().map(|name| key(name).into()).collect(),
    });
    let (_, reply) = mutate(&mut client, DATA, &deletion).await.unwrap();

    assert!(node.count("cairn_meta_gets_total") >= gets_before + 2 * 20);
    let Ok(Reply::Data(DataReply::Deleted(outcomes))) = reply else {
        panic!("{reply:?}");
    };
    let is_removed = |outcome: &&Deleted| matches!(outcome, Deleted::Removed { .. });
    assert_eq!(outcomes.iter().filter(is_removed).count(), 20);
    node.stop().await;
}

#[tokio::test]
async fn purge_is_refused_unless_the_configuration_allows_it() {
    let dir = tempfile::tempdir().unwrap();
    let node = single(dir.path()).await;
    let mut client = node.client();
    let bucket = BUCKET;
    let epoch = Epoch::new(9);
    let purge = data(DataMutation::PurgeBucket { bucket, epoch });
    let (_, refused) = mutate(&mut client, DATA, &purge).await.unwrap();
    assert!(matches!(refused, Err(Refusal::Malformed { .. })));
    put(&mut client, "key", "still writable").await.unwrap();
    node.stop().await;
}

#[tokio::test]
async fn genesis_is_quick_and_idempotent() {
    let dir = tempfile::tempdir().unwrap();
    let begun = Stopwatch::start();
    let node = Running::start(config(dir.path(), 1), &Net::default())
        .await
        .unwrap();
    assert!(!node.meta.is_ready());
    node.meta
        .genesis(CLUSTER, "eu".to_owned(), members(&[1]))
        .await
        .unwrap();
    // The target is 150 ms. The limit is much higher, because the machine may be busy with other tests.
    let took = begun.elapsed();
    eprintln!("genesis took {took:?}");
    assert!(took < Duration::from_secs(2), "{took:?}");
    assert!(node.meta.is_ready());
    let syncs = node.count("cairn_raft_log_syncs_total");
    node.meta
        .genesis(CLUSTER, "eu".to_owned(), members(&[1]))
        .await
        .unwrap();
    assert_eq!(
        node.count("cairn_raft_log_syncs_total"),
        syncs,
        "nothing is proposed again"
    );
    let other = node
        .meta
        .genesis(ClusterId::new(2), "eu".to_owned(), members(&[1]))
        .await;
    assert!(
        matches!(other, Err(GenesisError::Conflict { .. })),
        "{other:?}"
    );
    let moved = node
        .meta
        .genesis(CLUSTER, "us".to_owned(), members(&[1]))
        .await;
    assert!(
        matches!(moved, Err(GenesisError::Conflict { .. })),
        "{moved:?}"
    );
    let cluster = query(&mut node.client(), 0, &Query::Root(RootQuery::Cluster))
        .await
        .unwrap();
    let Ok(View::Root(RootView::Cluster(Some(info)))) = cluster else {
        panic!("{cluster:?}");
    };
    assert_eq!((info.cluster, info.data_group_count), (CLUSTER, 1));
    node.stop().await;
}

#[tokio::test]
async fn directory_of_another_node_is_refused_with_one_line() {
    let dir = tempfile::tempdir().unwrap();
    let node = single(dir.path()).await;
    let second = Running::start(config(dir.path(), 1), &Net::default()).await;
    let Err(error @ OpenError::Database(DatabaseError::Locked { .. })) = second else {
        panic!("two nodes in one directory");
    };
    assert!(!error.to_string().contains('\n'), "{error}");
    node.stop().await;
    let Err(error) = Running::start(config(dir.path(), 2), &Net::default()).await else {
        panic!("another node's directory");
    };
    assert!(matches!(error, OpenError::OtherNode { .. }), "{error}");
}

#[tokio::test]
async fn mutations_before_genesis_and_after_shutdown_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let node = Running::start(config(dir.path(), 1), &Net::default())
        .await
        .unwrap();
    let mut client = node.client();
    let early = mutate(&mut client, DATA, &put_request("key", "x"))
        .await
        .unwrap_err();
    assert_eq!(outcome(&early), Outcome::Refused);
    assert_eq!(leader(&early), None);
    node.meta.shutdown().await;
    let late = mutate(&mut client, DATA, &put_request("key", "x"))
        .await
        .unwrap_err();
    assert_eq!(outcome(&late), Outcome::Refused);
    assert!(!node.meta.is_ready());
    node.stop().await;
}

#[tokio::test]
async fn concurrent_mutations_write_the_watermark_only_once_per_interval() {
    let dir = tempfile::tempdir().unwrap();
    let node = single(dir.path()).await;
    let watermarks = node.count("cairn_watermark_syncs_total");
    let begun = Stopwatch::start();
    let clients = (0..64).map(|n| {
        let mut client = node.client();
        async move {
            for round in 0..16 {
                let request = put_request(&format!("key-{n}-{round}"), "content");
                let (_, result) = mutate(&mut client, DATA, &request).await.unwrap();
                assert!(
                    matches!(result, Ok(Reply::Data(DataReply::Committed(_)))),
                    "{result:?}"
                );
            }
        }
    });
    futures::future::join_all(clients).await;
    let watermarks = node.count("cairn_watermark_syncs_total") - watermarks;
    let took = begun.elapsed();
    let intervals = u64::try_from(took.as_millis()).unwrap() / 100;
    assert!(watermarks <= intervals + 2, "{watermarks} in {took:?}");
    node.stop().await;
}

#[tokio::test]
async fn too_long_command_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let node = single(dir.path()).await;
    let mut client = node.client();
    let long = put_request("long", &"x".repeat(2 * 1024 * 1024));
    let refused = mutate(&mut client, DATA, &long).await.unwrap_err();
    assert_eq!(outcome(&refused), Outcome::Refused);
    assert_eq!(refused.code(), tonic::Code::InvalidArgument);
    put(&mut client, "short", "x").await.unwrap();
    node.stop().await;
}

#[tokio::test]
async fn retry_is_never_reported_as_without_effect_because_of_a_full_disk() {
    let dir = tempfile::tempdir().unwrap();
    let node = single(dir.path()).await;
    let request = put_request("key", "content");
    let applied = mutate(&mut node.client(), DATA, &request).await;
    applied.unwrap().1.unwrap();
    node.stop().await;

    // Pretending that this many nodes share the disk makes any disk count as full.
    let mut crowded = config(dir.path(), 1);
    crowded.nodes_on_disk = 1 << 38;
    let node = Running::start(crowded, &Net::default()).await.unwrap();
    let started = node.meta.genesis(CLUSTER, "eu".to_owned(), members(&[1]));
    started.await.unwrap();
    let repeated = mutate(&mut node.client(), DATA, &request).await;
    let status = repeated.expect_err("a refusal would deny the first attempt's effect");
    assert!(status.message().contains("full"), "{status}");
    node.stop().await;
}
