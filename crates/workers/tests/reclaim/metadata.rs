//! Metadata node that leads every group: the real state machine without Raft, and with optional defects.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use cairn_catalog::APPLY_VERSION;
use cairn_runtime::{SystemClock, random};
use cairn_testkit::BTreeStore;
use cairn_testkit::metadata_service::{MetadataNode, NodeReply};
use cairn_types::id::GroupId;
use cairn_types::namespace::{
    Command, DataMutation, DataReply, Mutation, MutationRequest, Query, Reply, View,
};
use cairn_types::time::Timestamp;
use tonic::Status;

#[derive(Clone, Default)]
pub(crate) struct Metadata {
    groups: Arc<Mutex<HashMap<GroupId, BTreeStore>>>,
    index: Arc<AtomicU64>,
    /// Whether raising a horizon has no effect, as if the command had failed.
    pub(crate) loses_horizons: Arc<AtomicBool>,
    /// Whether condemning is confirmed without being applied, as if the collector left it out.
    pub(crate) skips_condemning: Arc<AtomicBool>,
}

#[tonic::async_trait]
impl MetadataNode for Metadata {
    async fn mutate(
        &self,
        group: GroupId,
        mut request: MutationRequest,
    ) -> Result<NodeReply<Reply>, Status> {
        let mut groups = self.groups.lock().unwrap();
        let index = self.index.fetch_add(1, Ordering::SeqCst) + 1;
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
                return Ok(NodeReply { result, index });
            }
            _ => {}
        }
        let command = Command {
            apply_version: APPLY_VERSION,
            request,
            proposed: SystemClock::shared().now(),
            random: random::u128(),
        };
        let applied = cairn_catalog::apply(groups.entry(group).or_default(), group, &command);
        let result = applied.unwrap().result;
        Ok(NodeReply { result, index })
    }

    async fn query(&self, group: GroupId, query: Query) -> Result<NodeReply<View>, Status> {
        let mut groups = self.groups.lock().unwrap();
        Ok(NodeReply {
            result: cairn_catalog::query(groups.entry(group).or_default(), group, &query).unwrap(),
            index: self.index.load(Ordering::SeqCst),
        })
    }
}
