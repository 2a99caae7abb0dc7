//! Reads that the client confirms with the votes of the other nodes.

use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::MetaClient;
use cairn_rpc::identity::Role;
use cairn_rpc::proto::meta::{QueryRequest, QueryResponse, VotesRequest, query_response};
use cairn_runtime::{SystemClock, Tasks};
use cairn_types::id::{GroupId, NodeId};
use cairn_types::namespace::{DataQuery, DataView, Query, View};
use cairn_types::object::Content;
use tempfile::TempDir;
use tonic::{Code, Status};

use crate::cluster::Cluster;
use crate::harness::{
    BUCKET, CLUSTER, DATA, Net, RetryingClient, Running, config, introduced, key, members,
};
use crate::identities::{TIMEOUT, caller};

/// Three nodes that can be cut off from each other, but not from clients.
struct LinkedNodes {
    _nodes: Vec<(Running, TempDir)>,
    /// Network of the clients.
    net: Net,
    /// Links between the nodes, with their ends.
    links: Vec<([u64; 2], Tasks)>,
}

impl LinkedNodes {
    async fn start() -> Self {
        let nets = [1, 2, 3].map(|id| (id, Net::default()));
        let mut nodes = Vec::new();
        for (id, net) in &nets {
            let dir = tempfile::tempdir().unwrap();
            let node = Running::start(config(dir.path(), *id), net).await;
            nodes.push((node.unwrap(), dir));
        }
        let net = Net::default();
        let mut links = Vec::new();
        for (node, _) in &nodes {
            net.link(node, &Tasks::new());
            for (id, other) in nets.iter().filter(|(id, _)| *id != node.id) {
                let tasks = Tasks::new();
                other.link(node, &tasks);
                links.push(([*id, node.id], tasks));
            }
        }
        let creations = nodes.iter().map(|(node, _)| {
            node.meta
                .genesis(CLUSTER, "eu".to_owned(), members(&[1, 2, 3]))
        });
        futures::future::try_join_all(creations).await.unwrap();
        Self {
            _nodes: nodes,
            net,
            links,
        }
    }

    fn isolate(&self, node: u64) {
        for (_, tasks) in self.links.iter().filter(|(ends, _)| ends.contains(&node)) {
            tasks.stop();
        }
    }
}

fn client(net: &Net, nodes: &[u64], timeout: Duration) -> MetaClient {
    let nodes = nodes.iter().map(|id| (NodeId::new(*id), net.channel(*id)));
    MetaClient::new(
        caller(Role::Gateway),
        nodes.collect(),
        SystemClock::shared(),
        timeout,
    )
}

fn object_query() -> Query {
    Query::Data(DataQuery::Object {
        bucket: BUCKET,
        key: key("key"),
        version: None,
    })
}

fn text_of(view: View) -> String {
    match view {
        View::Data(DataView::Object(object)) => match object.content {
            Content::Inline(bytes) => String::from_utf8(bytes.to_vec()).unwrap(),
            other => panic!("inline was put, not {other:?}"),
        },
        other => panic!("unexpected {other:?}"),
    }
}

async fn read(client: &MetaClient) -> String {
    let query = object_query();
    let view = client.query(GroupId::new(DATA), &query).await;
    text_of(view.unwrap().value)
}

/// Sends the query to one node, as a caller that checks votes.
async fn read_unconfirmed(net: &Net, node: u64) -> Result<QueryResponse, Status> {
    let request = QueryRequest {
        group: DATA.into(),
        query: Some((&object_query()).into()),
        resume: Some(Bytes::new()),
        checks_votes: true,
        ..QueryRequest::default()
    };
    let response = introduced(net.channel(node)).query(request).await?;
    Ok(response.into_inner())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stale_response_of_a_deposed_leader_is_never_accepted() {
    let cluster = LinkedNodes::start().await;
    let mut writer = RetryingClient::new(&cluster.net, &[1, 2, 3]);
    writer.open_bucket().await;
    writer.put("key", "old").await;
    let reader = client(&cluster.net, &[1, 2, 3], TIMEOUT);
    assert_eq!(read(&reader).await, "old");
    let deposed = reader.leader(GroupId::new(DATA)).unwrap().get();
    let others: Vec<u64> = (1..=3).filter(|node| *node != deposed).collect();
    // This client reaches no other node, so it gets no votes at all.
    let lone_reader = client(&cluster.net, &[deposed], Duration::from_secs(1));

    cluster.isolate(deposed);
    let mut writer = RetryingClient::new(&cluster.net, &others);
    writer.put("key", "new").await;

    // The deposed leader has not learned of its successor, and offers the old object.
    let stale = read_unconfirmed(&cluster.net, deposed).await.unwrap();
    assert_eq!(stale.unconfirmed.unwrap().voter_sets[0].nodes, [1, 2, 3]);
    let Some(query_response::Result::View(view)) = stale.result else {
        panic!("unexpected {:?}", stale.result);
    };
    assert_eq!(text_of(view.try_into().unwrap()), "old");
    let query = object_query();
    let reads = futures::future::join_all((0..20).map(|_| read(&reader)));
    let (texts, lone) = tokio::join!(reads, lone_reader.query(GroupId::new(DATA), &query));
    assert_eq!(texts, ["new"; 20]);
    assert!(lone.is_err(), "{lone:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_report_the_vote_of_the_leader_which_confirms_reads_if_they_are_unreachable() {
    let cluster = Cluster::start_with(&SystemClock::shared(), 10_000, None).await;
    let mut writer = RetryingClient::new(&cluster.net, &[1, 2, 3]);
    writer.put("key", "text").await;
    let leader = cluster.leader().await;
    let leadership = read_unconfirmed(&cluster.net, leader)
        .await
        .unwrap()
        .unconfirmed;
    let expected = (leadership.unwrap().term, leader);
    let mut agreeing = 0;
    for follower in (1..=3).filter(|node| *node != leader) {
        let refused = read_unconfirmed(&cluster.net, follower).await.unwrap_err();
        assert_eq!(refused.code(), Code::Unavailable);
        let mut node = introduced(cluster.net.channel(follower));
        let groups = vec![DATA.into(), 77];
        let votes = node.votes(VotesRequest { groups }).await.unwrap();
        let votes = votes.into_inner().votes;
        assert!(!votes.contains_key(&77));
        let vote = votes.get(&DATA.into());
        agreeing += usize::from(vote.is_some_and(|vote| (vote.term, vote.node) == expected));
        let groups = vec![0; 1_025];
        let too_many = node.votes(VotesRequest { groups }).await.unwrap_err();
        assert_eq!(too_many.code(), Code::InvalidArgument);
    }
    assert!(agreeing > 0);

    let reader = client(&cluster.net, &[leader, 8, 9], TIMEOUT);
    assert_eq!(read(&reader).await, "text");
}
