//! Writes to a data group whose leader has not yet applied the activation of the newest format.

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_rpc::proto::meta::meta_client::MetaClient;
use cairn_rpc::proto::meta::{MutateRequest, mutate_response};
use cairn_rpc::socket::{connect, listen};
use cairn_runtime::{Metrics, SystemClock, Tasks, random};
use cairn_types::id::{ClusterId, NodeId, RequestId};
use cairn_types::namespace::data::LifecycleMutation;
use cairn_types::namespace::{APPLY_VERSION, DataMutation, Mutation, MutationRequest};
use futures::future::{join_all, try_join_all};
use tempfile::TempDir;

use crate::Meta;
use crate::config::MetaConfig;
use crate::service::members;

const CLUSTER: ClusterId = ClusterId::new(1);
const TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

struct TestNode {
    meta: Meta,
    address: String,
    _dir: TempDir,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_leader_that_lags_behind_an_activation_accepts_the_new_format() {
    let tasks = Tasks::new();
    let nodes = join_all([start(1, &tasks), start(2, &tasks)]).await;
    let members = nodes
        .iter()
        .map(|node| (node.meta.node(), node.address.clone()));
    let members: BTreeMap<_, _> = members.collect();
    let creations = nodes
        .iter()
        .map(|node| node.meta.genesis(CLUSTER, "eu".to_owned(), members.clone()));
    try_join_all(creations).await.unwrap();

    // One of the nodes also leads the root group, and the other one has to call it.
    for node in &nodes {
        let result = tokio::time::timeout(TIMEOUT, write_while_lagging(node, &nodes)).await;
        assert!(
            matches!(result, Ok(mutate_response::Result::Reply(_))),
            "{result:?}"
        );
    }
    join_all(nodes.iter().map(|node| node.meta.shutdown())).await;
}

async fn start(id: u64, tasks: &Tasks) -> TestNode {
    let dir = tempfile::tempdir().unwrap();
    let metrics = Metrics::new();
    let config = MetaConfig {
        data_groups: 1,
        proposed_node: Some(NodeId::new(id)),
        ..MetaConfig::new(dir.path())
    };
    let meta = Meta::open(config, SystemClock::shared(), tasks, &metrics);
    let meta = meta.await.unwrap();
    let (address, incoming) = listen("127.0.0.1:0", &metrics).await.unwrap();
    let (metadata, raft) = meta.services();
    let router = cairn_rpc::server::builder(&metrics)
        .add_service(metadata)
        .add_service(raft);
    tasks.spawn("server", async move {
        router.serve_with_incoming(incoming).await.unwrap();
    });
    TestNode {
        meta,
        address: address.to_string(),
        _dir: dir,
    }
}

/// Makes `lagging` the leader of the data group, and returns its result for a mutation of format 6.
async fn write_while_lagging(lagging: &TestNode, nodes: &[TestNode]) -> mutate_response::Result {
    let node = &lagging.meta.node;
    while node.apply_version() < APPLY_VERSION {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let gateway = CallerIdentity::new(CLUSTER, NodeId::new(1_000), Role::Gateway);
    let mut client = MetaClient::with_interceptor(connect(&lagging.address).unwrap(), gateway);
    let forget = LifecycleMutation::ForgetCopies(vec![1]);
    let request = MutationRequest {
        request: RequestId::new(random::u128()),
        id_created_at: node.clock().now(),
        guard: None,
        origin: None,
        mutation: Mutation::Data(DataMutation::Lifecycle(forget)),
    };
    loop {
        for other in nodes {
            // Only the leader's call can succeed.
            let _ = members::transfer(&other.meta.node.group(1).unwrap(), node.id()).await;
        }
        node.forget_activations();
        let message = MutateRequest {
            group: 1,
            request: Some((&request).into()),
            is_unapplied: true,
        };
        if let Ok(response) = client.mutate(message).await {
            return response.into_inner().result.unwrap();
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
