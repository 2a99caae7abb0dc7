//! Metadata node with optional defects.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use cairn_cluster_client::Blobs;
use cairn_rpc::proto::meta::{BackupStatus, GroupStatus};
use cairn_runtime::{Mutex, SharedClock};
use cairn_testkit::catalog_node::CatalogNode;
use cairn_testkit::metadata_service::{MetadataNode, NodeReply};
use cairn_types::id::GroupId;
use cairn_types::namespace::data::LifecycleMutation;
use cairn_types::namespace::{
    DataMutation, DataQuery, DataReply, DataView, Mutation, MutationRequest, Query, Refusal, Reply,
    RootQuery, View,
};
use cairn_types::time::Timestamp;
use tonic::Status;

#[derive(Clone)]
pub(crate) struct Metadata {
    node: CatalogNode,
    /// Whether raising a horizon has no effect, as if the command had failed.
    pub(crate) loses_horizons: Arc<AtomicBool>,
    /// Whether condemning is confirmed without being applied, as if the collector left it out.
    pub(crate) skips_condemning: Arc<AtomicBool>,
    /// Whether condemning is refused, as on a full disk.
    pub(crate) refuses_condemning: Arc<AtomicBool>,
    /// Whether lifecycle decisions with actions are refused.
    pub(crate) refuses_actions: Arc<AtomicBool>,
    /// Number of pages of blobs, of two blobs each, after which this query is refused; `None` for no limits.
    pub(crate) pages_left: Arc<Mutex<Option<u32>>>,
    /// Time that each page of blobs takes.
    pub(crate) page_delay: Arc<Mutex<Option<Duration>>>,
    /// Whether digests are reported as not built yet.
    pub(crate) lacks_digests: Arc<AtomicBool>,
    /// Number of queries for a page of the counters of all buckets.
    pub(crate) counter_pages: Arc<AtomicU32>,
    /// Number of queries for the leases on blobs.
    pub(crate) lease_queries: Arc<AtomicU32>,
    pub(crate) backup: Arc<Mutex<Option<BackupStatus>>>,
}

impl Metadata {
    pub(crate) fn new(clock: SharedClock) -> Self {
        Self {
            node: CatalogNode::new(clock),
            loses_horizons: Arc::default(),
            skips_condemning: Arc::default(),
            refuses_condemning: Arc::default(),
            refuses_actions: Arc::default(),
            pages_left: Arc::default(),
            page_delay: Arc::default(),
            lacks_digests: Arc::default(),
            counter_pages: Arc::default(),
            lease_queries: Arc::default(),
            backup: Arc::default(),
        }
    }
}

#[tonic::async_trait]
impl MetadataNode for Metadata {
    async fn mutate(
        &self,
        group: GroupId,
        mut request: MutationRequest,
    ) -> Result<NodeReply<Reply>, Status> {
        match &mut request.mutation {
            Mutation::Data(DataMutation::RaiseHorizon { horizon })
                if self.loses_horizons.load(Ordering::SeqCst) =>
            {
                *horizon = Timestamp::from_millis(0);
            }
            Mutation::Data(DataMutation::CondemnBlobs { blobs })
                if self.skips_condemning.load(Ordering::SeqCst) =>
            {
                let result = Ok(Reply::Data(DataReply::Condemned(blobs.clone())));
                return Ok(NodeReply { result, index: 0 });
            }
            Mutation::Data(DataMutation::CondemnBlobs { .. })
                if self.refuses_condemning.load(Ordering::SeqCst) =>
            {
                let result = Err(Refusal::MetadataDiskFull);
                return Ok(NodeReply { result, index: 0 });
            }
            Mutation::Data(DataMutation::Lifecycle(LifecycleMutation::Decide {
                decisions,
                ..
            })) if self.refuses_actions.load(Ordering::SeqCst)
                && decisions.iter().any(|one| !one.actions.is_empty()) =>
            {
                let result = Err(Refusal::MetadataDiskFull);
                return Ok(NodeReply { result, index: 0 });
            }
            _ => {}
        }
        Ok(self.node.apply(group, request))
    }

    async fn query(&self, group: GroupId, mut query: Query) -> Result<NodeReply<View>, Status> {
        if let Query::Data(DataQuery::Blobs { limit, .. }) = &mut query
            && let Some(left) = self.pages_left.lock().as_mut()
        {
            *limit = if *left == 0 { 0 } else { 2 };
            *left = left.saturating_sub(1);
        }
        if matches!(query, Query::Data(DataQuery::AllCounters { .. })) {
            self.counter_pages.fetch_add(1, Ordering::SeqCst);
        }
        if matches!(&query, Query::Root(RootQuery::WorkRecords { prefix }) if prefix == Blobs::LEASE_PREFIX)
        {
            self.lease_queries.fetch_add(1, Ordering::SeqCst);
        }
        let delay = *self.page_delay.lock();
        if let Some(delay) = delay
            && matches!(query, Query::Data(DataQuery::Blobs { .. }))
        {
            tokio::time::sleep(delay).await;
        }
        let mut reply = self.node.query(group, query).await?;
        if let Ok(View::Data(DataView::BlobDigest(digest))) = &mut reply.result
            && self.lacks_digests.load(Ordering::SeqCst)
        {
            *digest = None;
        }
        Ok(reply)
    }

    async fn status(&self) -> Result<Vec<GroupStatus>, Status> {
        Ok(Vec::new())
    }

    fn backup(&self) -> Option<BackupStatus> {
        self.backup.lock().clone()
    }
}
