//! Frozen states of all groups, and restores from their rows.

use std::cell::Cell;
use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use cairn_meta::{
    BackupError, Frontiers, FrozenMetadata, Restore, RestoreTarget, SavedGroup, SavedRows,
};
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_rpc::proto::meta::TransferLeaderRequest;
use cairn_rpc::proto::raft::HoldProposalsRequest;
use cairn_rpc::proto::raft::raft_client::RaftClient;
use cairn_runtime::SystemClock;
use cairn_types::id::{GroupId, NodeId};
use cairn_types::namespace::{
    APPLY_VERSION, DataMutation, DataQuery, DataView, MaintenanceMutation, Mutation, Query,
    RootMutation, RootQuery, RootView, View,
};
use cairn_types::object::Content;
use futures::future::{BoxFuture, join_all};

use crate::cluster::Cluster;
use crate::growth::info;
use crate::harness::{
    BUCKET, CLUSTER, DATA, Net, RetryingClient, Running, Stopwatch, config, data, eventually,
    introduced, key, mutate, now, put, single,
};

const NODES: [u64; 3] = [1, 2, 3];

/// Rows of each group in memory, in batches.
struct Batches(Vec<VecDeque<Vec<(Bytes, Bytes)>>>);

impl SavedRows for Batches {
    fn next(&mut self, group: GroupId) -> BoxFuture<'_, io::Result<Vec<(Bytes, Bytes)>>> {
        let batch = self.0[usize::from(group.get())].pop_front();
        Box::pin(std::future::ready(Ok(batch.unwrap_or_default())))
    }
}

async fn save(frozen: &FrozenMetadata) -> (Vec<SavedGroup>, Batches) {
    let mut groups = Vec::new();
    let mut all = Vec::new();
    for (group, position) in (0..).map(GroupId::new).zip(frozen.positions()) {
        let mut batches = VecDeque::new();
        let mut after = Bytes::new();
        loop {
            let rows = frozen.rows(group, after).await.unwrap();
            let Some((last, _)) = rows.last() else { break };
            after = last.clone();
            batches.push_back(rows);
        }
        groups.push(SavedGroup {
            position: position.clone(),
            row_count: batches.iter().map(Vec::len).sum::<usize>() as u64,
        });
        all.push(batches);
    }
    (groups, Batches(all))
}

/// Stores a number in the data group and then in the root group.
async fn write_both(client: &mut RetryingClient, name: &str, number: u64) {
    client.put(name, &number.to_string()).await;
    let mut request = data(DataMutation::RunCleanup);
    let record = MaintenanceMutation::PutWorkRecord {
        name: name.to_owned(),
        value: number.to_string().into(),
    };
    request.mutation = Mutation::Root(RootMutation::Maintenance(record));
    let written = client.retry(async |client| mutate(client, 0, &request).await);
    written.await.1.unwrap();
}

/// Returns the numbers of `write_both`, in the order of their writes.
async fn read_both(frozen: &FrozenMetadata, name: &str) -> [u64; 2] {
    let object = Query::Data(DataQuery::Object {
        bucket: BUCKET,
        key: key(name),
        version: None,
    });
    let object = frozen.query(GroupId::new(DATA), object).await.unwrap();
    let View::Data(DataView::Object(object)) = object else {
        panic!("{object:?}");
    };
    let Content::Inline(first) = &object.content else {
        panic!("{object:?}");
    };
    let prefix = name.to_owned();
    let records = Query::Root(RootQuery::WorkRecords { prefix });
    let records = frozen.query(GroupId::ROOT, records).await.unwrap();
    let View::Root(RootView::WorkRecords(records)) = records else {
        panic!("{records:?}");
    };
    [first, &records[0].value].map(|text| str::from_utf8(text).unwrap().parse().unwrap())
}

/// Starts three nodes, of which one leads the root group, one the data group, and one nothing.
async fn start_with_two_leaders(frontiers: Option<Frontiers>) -> Cluster {
    let cluster = Cluster::start_with(&SystemClock::shared(), 10_000, frontiers).await;
    eventually("the format is active", async || {
        info(&cluster.net, &NODES).await.apply_version == APPLY_VERSION
    })
    .await;
    eventually("the groups have different leaders", async || {
        let groups = cluster.nodes[0].meta.status().unwrap();
        let request = TransferLeaderRequest {
            group: u32::from(DATA),
            to: groups[0].leader % 3 + 1,
        };
        if groups[1].leader == request.to {
            return true;
        }
        for node in &cluster.nodes {
            // Only the leader accepts the request.
            let _ = node.client().transfer_leader(request).await;
        }
        false
    })
    .await;
    cluster
}

async fn check_order_under_load(frontiers: Option<Frontiers>) {
    let cluster = start_with_two_leaders(frontiers).await;
    let writers = ["a", "b", "c", "d"].map(|name| (name, Cell::new(0)));
    let writing = writers.iter().map(async |(name, acknowledged)| {
        let mut client = RetryingClient::new(&cluster.net, &NODES);
        for number in 1..u64::MAX {
            write_both(&mut client, name, number).await;
            acknowledged.set(number);
        }
    });
    let numbers = || writers.each_ref().map(|(_, number)| number.get());
    let freezing = async {
        let mut after = numbers();
        for node in cluster.nodes.iter().cycle().take(6) {
            eventually("all writers go on", async || {
                numbers().iter().zip(after).all(|(new, old)| *new > old + 1)
            })
            .await;
            let before = numbers();
            let frozen = node.meta.freeze().await.unwrap();
            after = numbers();
            for (at, (name, _)) in writers.iter().enumerate() {
                let [first, second] = read_both(&frozen, name).await;
                assert!(first == second || first == second + 1, "{first}, {second}");
                assert!(before[at] <= second && first <= after[at] + 1);
            }
        }
    };
    tokio::select! {
        () = freezing => {}
        _ = join_all(writing) => unreachable!("the writers never end"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn frozen_state_keeps_the_order_of_writes_to_different_groups_on_every_node() {
    check_order_under_load(None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn frozen_state_keeps_the_order_of_writes_among_replicas_in_one_process() {
    check_order_under_load(Some(Frontiers::default())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn freeze_outlasts_the_death_of_a_leader() {
    let mut cluster = start_with_two_leaders(None).await;
    write_both(&mut RetryingClient::new(&cluster.net, &NODES), "a", 7).await;
    let leader = cluster.leader().await;
    cluster.take(leader).kill();
    let frozen = cluster.nodes[0].meta.freeze().await.unwrap();
    assert_eq!(read_both(&frozen, "a").await, [7, 7]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hold_that_nobody_cancels_expires_and_fails_no_write() {
    let cluster = Cluster::start_with(&SystemClock::shared(), 10_000, None).await;
    let leader = cluster.leader().await;
    let caller = CallerIdentity::new(CLUSTER, NodeId::new(4), Role::Meta);
    let mut peer = RaftClient::with_interceptor(cluster.net.channel(leader), caller);
    let mut client = introduced(cluster.net.channel(leader));
    let writing = async {
        loop {
            let begun = Stopwatch::start();
            put(&mut client, "key", "content").await.unwrap();
            if begun.elapsed() > Duration::from_millis(300) {
                break;
            }
        }
    };
    let both = async { tokio::join!(peer.hold_proposals(HoldProposalsRequest {}), writing) };
    let ended = tokio::time::timeout(Duration::from_secs(20), both).await;
    ended.expect("a write was delayed").0.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_closes_and_opens_again_while_a_frozen_state_lives() {
    let dir = tempfile::tempdir().unwrap();
    let node = single(dir.path()).await;
    let frozen = node.meta.freeze().await.unwrap();
    node.meta.close().await;
    let error = frozen.rows(GroupId::ROOT, Bytes::new()).await.unwrap_err();
    assert_eq!(error.to_string(), "the node is closing");
    assert!(node.meta.freeze().await.is_err());
    let reopened = Running::start(config(dir.path(), 1), &Net::default()).await;
    reopened.unwrap().stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_restore_the_frozen_state_unless_one_is_missing() {
    let source = tempfile::tempdir().unwrap();
    let node = single(source.path()).await;
    let mut client = node.client();
    let content = "x".repeat(16_000);
    for number in 0..80 {
        put(&mut client, &format!("key-{number}"), &content)
            .await
            .unwrap();
    }
    let frozen = node.meta.freeze().await.unwrap();
    put(&mut client, "key-79", "later").await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let target = RestoreTarget {
        dir: dir.path().to_owned(),
        name: "m1".to_owned(),
        address: String::new(),
        root_user: |_| "root".to_owned(),
        now: now(),
    };

    let (groups, mut rows) = save(&frozen).await;
    assert!(rows.0[1].len() > 1, "the rows come in several batches");
    rows.0[1][0].pop();
    let refused = Restore::from_rows(CLUSTER, frozen.time_ms(), &groups, &mut rows, &target).await;
    assert!(
        matches!(refused, Err(BackupError::Damaged { .. })),
        "{refused:?}"
    );

    let (groups, mut rows) = save(&frozen).await;
    let draft = Restore::from_rows(CLUSTER, frozen.time_ms(), &groups, &mut rows, &target).await;
    let draft = draft.unwrap();
    assert_eq!(draft.report().until.as_millis(), frozen.time_ms());
    let id = draft.report().node.get();
    draft.install().unwrap();
    let net = Net::default();
    let _restored = Running::restart(config(dir.path(), id), &net).await;
    let mut client = RetryingClient::new(&net, &[id]);
    assert_eq!(client.get("key-79").await, Some(content));
}
