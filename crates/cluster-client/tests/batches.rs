//! Concurrent metadata requests in one call, against a fake node on a loopback socket.
#![expect(
    clippy::unwrap_used,
    reason = "helpers of tests panic as the tests themselves do"
)]

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cairn_rpc::batch::BatchingClient;
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_rpc::proto::meta::meta_client::MetaClient;
use cairn_rpc::proto::meta::meta_server::MetaServer;
use cairn_rpc::proto::meta::{MutateRequest, QueryRequest};
use cairn_rpc::socket::{connect, listen};
use cairn_rpc::status;
use cairn_runtime::{Metrics, Tasks};
use cairn_testkit::metadata_service::{MetadataNode, MetadataService, NodeReply};
use cairn_types::id::{ClusterId, GroupId, NodeId};
use cairn_types::namespace::{MutationRequest, Query, Refusal, Reply, RootQuery, View};
use cairn_types::outcome::Outcome;
use futures::future::join_all;
use tonic::{Code, Status};

const TIMEOUT: Duration = Duration::from_mins(10);
const HANGING_GROUP: u16 = 1000;
const FOLLOWED_GROUP: u16 = 1001;
const LEADER: NodeId = NodeId::new(7);

/// Node that replies to a query with the number of its group as the index.
#[derive(Clone)]
struct Node {
    batches: Arc<AtomicU64>,
    metrics: Metrics,
}

#[tonic::async_trait]
impl MetadataNode for Node {
    async fn mutate(&self, _: GroupId, _: MutationRequest) -> Result<NodeReply<Reply>, Status> {
        Err(status::not_leader(None))
    }

    async fn query(&self, group: GroupId, _: Query) -> Result<NodeReply<View>, Status> {
        match group.get() {
            HANGING_GROUP => std::future::pending().await,
            FOLLOWED_GROUP => Err(status::not_leader(Some(LEADER))),
            number => Ok(NodeReply {
                result: Err(Refusal::NoSuchBucket),
                index: number.into(),
            }),
        }
    }

    fn for_batch(&self) -> Option<Self> {
        self.batches.fetch_add(1, Ordering::SeqCst);
        Some(self.clone())
    }
}

async fn start() -> (BatchingClient, Node) {
    let metrics = Metrics::new();
    let node = Node {
        batches: Arc::default(),
        metrics: metrics.clone(),
    };
    let (address, incoming) = listen("127.0.0.1:0", &metrics).await.unwrap();
    let service = MetaServer::new(MetadataService(node.clone()));
    let server = cairn_rpc::server::builder(&metrics).add_service(service);
    Tasks::new().spawn("serve", async move {
        cairn_rpc::server::serve(server, incoming).await.unwrap();
    });
    let caller = CallerIdentity::new(ClusterId::new(1), NodeId::new(100), Role::Gateway);
    let stub = MetaClient::with_interceptor(connect(&address.to_string()).unwrap(), caller);
    (BatchingClient::new(stub, false), node)
}

fn query(group: u16) -> QueryRequest {
    QueryRequest {
        group: group.into(),
        query: Some((&Query::Root(RootQuery::Cluster)).into()),
        ..QueryRequest::default()
    }
}

/// Queries `count` groups at once, and checks that each query gets its own response.
async fn query_groups(client: &BatchingClient, count: u16) {
    let queries = (0..count).map(|group| client.query(query(group), TIMEOUT));
    let responses = tokio::task::coop::unconstrained(join_all(queries)).await;
    for (group, response) in (0_u64..).zip(responses) {
        assert_eq!(response.unwrap().get_ref().index, group);
    }
}

/// Returns the number of queries according to the metric, and the number of batches.
fn counts(node: &Node) -> [u64; 2] {
    let labels = [("service", "meta"), ("method", "Query")];
    let queries = node.metrics.counter("cairn_rpc_requests_total", &labels);
    [queries.get(), node.batches.load(Ordering::SeqCst)]
}

#[tokio::test]
async fn only_concurrent_requests_share_calls() {
    let (client, node) = start().await;
    query_groups(&client, 1).await;
    assert_eq!(counts(&node), [1, 0]);
    query_groups(&client, 100).await;
    assert_eq!(counts(&node), [101, 2]);
}

#[tokio::test]
async fn items_end_independently_of_each_other() {
    let (client, node) = start().await;
    let mut hanging = [(); 2].map(|()| client.query(query(HANGING_GROUP), TIMEOUT));
    for request in &mut hanging {
        assert!(futures::poll!(request).is_pending());
    }
    let (late, followed, malformed, served) = tokio::join!(
        client.query(query(HANGING_GROUP), Duration::ZERO),
        client.query(query(FOLLOWED_GROUP), TIMEOUT),
        client.mutate(MutateRequest::default(), TIMEOUT),
        client.query(query(5), TIMEOUT),
    );
    let late = late.unwrap_err();
    let followed = followed.unwrap_err();
    assert_eq!(late.code(), Code::DeadlineExceeded);
    assert_eq!(status::outcome(&late), Outcome::Unknown);
    assert_eq!(status::outcome(&followed), Outcome::Refused);
    assert_eq!(status::leader(&followed), Some(LEADER));
    assert_eq!(malformed.unwrap_err().message(), "no request");
    assert_eq!(served.unwrap().get_ref().index, 5);
    assert_eq!(counts(&node)[1], 1);
}

#[tokio::test]
async fn batch_outlives_the_request_that_started_it() {
    let (client, _) = start().await;
    let mut requests = [1, 2, 3].map(|group| client.query(query(group), TIMEOUT));
    for request in &mut requests {
        assert!(futures::poll!(request).is_pending());
    }
    let [alone, first, second] = requests;
    drop((alone, first));
    assert_eq!(second.await.unwrap().get_ref().index, 3);
}
