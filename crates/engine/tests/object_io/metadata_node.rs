//! Metadata node that logs its mutations, and can be unavailable or lose its replies.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use cairn_runtime::SharedClock;
use cairn_testkit::catalog_node::CatalogNode;
use cairn_testkit::metadata_service::{MetadataNode, NodeReply};
use cairn_types::id::GroupId;
use cairn_types::namespace::{DataMutation, Mutation, MutationRequest, Query, Reply, View};
use tonic::Status;

#[derive(Clone)]
pub(crate) struct InMemoryMetadata {
    shared: Arc<SharedNode>,
}

struct SharedNode {
    catalog: CatalogNode,
    /// Kinds of the received mutations, in order.
    log: Mutex<Vec<&'static str>>,
    loses_replies: AtomicBool,
    is_unavailable: AtomicBool,
}

impl InMemoryMetadata {
    pub(crate) fn new(clock: SharedClock) -> Self {
        Self {
            shared: Arc::new(SharedNode {
                catalog: CatalogNode::new(clock),
                log: Mutex::default(),
                loses_replies: AtomicBool::new(false),
                is_unavailable: AtomicBool::new(false),
            }),
        }
    }

    /// Sets whether the node drops its replies to mutations after applying them.
    pub(crate) fn lose_replies(&self, loses_replies: bool) {
        let flag = &self.shared.loses_replies;
        flag.store(loses_replies, Ordering::SeqCst);
    }

    /// Sets whether all requests are refused.
    pub(crate) fn set_unavailable(&self, is_unavailable: bool) {
        let flag = &self.shared.is_unavailable;
        flag.store(is_unavailable, Ordering::SeqCst);
    }

    /// Returns and clears the log of mutation kinds.
    pub(crate) fn take_log(&self) -> Vec<&'static str> {
        std::mem::take(&mut self.shared.log.lock().unwrap())
    }

    /// Returns whether the log contains a mutation of this kind.
    pub(crate) fn has_received(&self, kind: &str) -> bool {
        self.shared.log.lock().unwrap().contains(&kind)
    }

    fn check_available(&self) -> Result<(), Status> {
        if self.shared.is_unavailable.load(Ordering::SeqCst) {
            return Err(cairn_rpc::status::not_leader(None));
        }
        Ok(())
    }
}

#[tonic::async_trait]
impl MetadataNode for InMemoryMetadata {
    async fn mutate(
        &self,
        group: GroupId,
        request: MutationRequest,
    ) -> Result<NodeReply<Reply>, Status> {
        self.check_available()?;
        let mut log = self.shared.log.lock().unwrap();
        log.push(kind(&request.mutation));
        drop(log);
        let reply = self.shared.catalog.apply(group, request);
        if self.shared.loses_replies.load(Ordering::SeqCst) {
            return Err(Status::internal("the reply is lost"));
        }
        Ok(reply)
    }

    async fn query(&self, group: GroupId, query: Query) -> Result<NodeReply<View>, Status> {
        self.check_available()?;
        Ok(self.shared.catalog.read(group, &query))
    }
}

fn kind(mutation: &Mutation) -> &'static str {
    match mutation {
        Mutation::Root(_) => "root",
        Mutation::Data(DataMutation::PutObject { .. }) => "put",
        Mutation::Data(DataMutation::PutPart { .. }) => "put part",
        Mutation::Data(DataMutation::CondemnBlobs { .. }) => "condemn",
        Mutation::Data(_) => "other",
    }
}
