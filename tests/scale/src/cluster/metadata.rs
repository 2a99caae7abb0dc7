//! Root group in memory, behind the real client, with a record of the largest messages.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::MetaClient;
use cairn_runtime::{Mutex, SystemClock, Tasks};
use cairn_schema::proto;
use cairn_testkit::catalog_node::CatalogNode;
use cairn_testkit::cluster::ClusterSetup;
use cairn_testkit::metadata_service::{MetadataNode, NodeReply, serve};
use cairn_types::id::GroupId;
use cairn_types::namespace::{
    MaintenanceMutation, Mutation, MutationRequest, Query, Reply, RootMutation, RootView, View,
};
use prost::Message;
use tonic::Status;

/// Encoded lengths of all messages in bytes, by kind.
pub(super) type Messages = BTreeMap<&'static str, Vec<usize>>;

struct MeasuredNode {
    node: CatalogNode,
    messages: Arc<Mutex<Messages>>,
}

/// Starts the root group, creates the cluster, and returns its client.
pub(super) async fn start(tasks: &Tasks, messages: Arc<Mutex<Messages>>) -> MetaClient {
    let clock = SystemClock::shared();
    let node = CatalogNode::new(clock.clone());
    let channel = serve(MeasuredNode { node, messages }, tasks);
    let setup = ClusterSetup {
        request_timeout: Duration::from_mins(5),
        ..ClusterSetup::default()
    };
    setup.create(channel, clock).await
}

#[tonic::async_trait]
impl MetadataNode for MeasuredNode {
    async fn mutate(
        &self,
        group: GroupId,
        request: MutationRequest,
    ) -> Result<NodeReply<Reply>, Status> {
        let kind = match &request.mutation {
            Mutation::Root(RootMutation::RegisterStorage { .. }) => "registration",
            Mutation::Root(RootMutation::CreatePlacementGroups { .. }) => "new groups",
            Mutation::Root(RootMutation::Maintenance(MaintenanceMutation::PutWorkRecord {
                ..
            })) => "census record",
            Mutation::Root(RootMutation::Maintenance(_)) => "health, moves, marks",
            _ => "other commands",
        };
        let len = proto::MutationRequest::from(&request).encoded_len();
        self.messages.lock().entry(kind).or_default().push(len);
        Ok(self.node.apply(group, request))
    }

    async fn query(&self, group: GroupId, query: Query) -> Result<NodeReply<View>, Status> {
        let reply = self.node.query(group, query).await?;
        if let Ok(View::Root(view)) = &reply.result {
            let kind = match view {
                RootView::TopologyChanges { .. } => "topology changes",
                RootView::Topology(Some(_)) | RootView::TopologyPage { .. } => "topology page",
                _ => "other replies",
            };
            let len = proto::RootView::from(view).encoded_len();
            self.messages.lock().entry(kind).or_default().push(len);
        }
        Ok(reply)
    }
}
