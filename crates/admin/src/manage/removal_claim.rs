//! Keeps two removals of metadata nodes from both passing a check that holds only for one of them.

use std::time::Duration;

use bytes::Bytes;
use cairn_admin_api::ChangeError;
use cairn_cluster_client::{MetaClient, MutateError, WorkRecords};
use cairn_types::cluster::MetaNode;
use cairn_types::id::NodeId;
use cairn_types::namespace::Refusal;
use cairn_types::time::Timestamp;
use serde::{Deserialize, Serialize};

/// Name of the work record with the latest claim.
const RECORD: &str = "node-removal";

/// Time after which a claimed removal whose node still exists counts as abandoned.
const CLAIM_TIMEOUT: Duration = Duration::from_mins(1);

/// Latest claim to remove a metadata node, as it was read.
///
/// The mutation that retires a node has no condition. So a removal reads the claim, then reads and checks the topology,
/// then replaces the claim, and retires its node last. Any removal that the check has missed has then either replaced
/// the claim first, or has a claim on a node of the checked topology.
pub(super) struct RemovalClaim {
    records: WorkRecords,
    stored: Bytes,
}

/// Value of the record.
#[derive(Serialize, Deserialize)]
struct ClaimRecord {
    node: u64,
    time_ms: u64,
}

impl RemovalClaim {
    pub(super) async fn read(meta: &MetaClient) -> Result<Self, ChangeError> {
        let records = WorkRecords::new(meta.clone());
        let stored = records.get(RECORD).await?.unwrap_or_default();
        Ok(Self { records, stored })
    }

    /// Claims the removal of `node`, unless another one has got in between. `checked` has the nodes of the topology.
    pub(super) async fn replace(
        self,
        node: NodeId,
        checked: &[MetaNode],
        now: Timestamp,
    ) -> Result<(), ChangeError> {
        let own = ClaimRecord {
            node: node.get(),
            time_ms: now.as_millis(),
        };
        let is_under_way = |other: ClaimRecord| {
            other.node != own.node
                && checked.iter().any(|row| row.id.get() == other.node)
                && Duration::from_millis(own.time_ms.abs_diff(other.time_ms)) < CLAIM_TIMEOUT
        };
        if serde_json::from_slice(&self.stored).is_ok_and(is_under_way) {
            return Err(overtaken());
        }
        let value = serde_json::to_vec(&own).expect("two numbers are valid JSON");
        match self
            .records
            .replace(RECORD, self.stored, value.into())
            .await
        {
            // The node to remove may be the one that holds back the format with conditional records.
            Ok(()) | Err(MutateError::Refused(Refusal::UpgradeIncomplete)) => Ok(()),
            Err(MutateError::Refused(Refusal::TopologyConflict { .. })) => Err(overtaken()),
            Err(error) => Err(error.into()),
        }
    }
}

fn overtaken() -> ChangeError {
    ChangeError::refused(
        "nothing was changed, because another removal of a metadata node is under way: try again in a minute",
    )
}

#[cfg(test)]
mod tests {
    use cairn_runtime::Tasks;
    use cairn_testkit::catalog_node::TimerClock;
    use cairn_testkit::cluster;
    use cairn_testkit::topology::meta_node;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn removal_is_refused_if_its_check_has_missed_another_one() {
        let tasks = Tasks::new();
        let meta = cluster::start(TimerClock::shared(), &tasks).await;
        let nodes = [1, 2, 3].map(|id| meta_node(NodeId::new(id)));
        let read = async || RemovalClaim::read(&meta).await.unwrap();
        let passes = async |claim: RemovalClaim, node: u64, checked: &[MetaNode], time_ms: u64| {
            let now = Timestamp::from_millis(time_ms);
            claim.replace(NodeId::new(node), checked, now).await.is_ok()
        };
        let rest = &nodes[1..];

        let outdated = read().await;
        assert!(passes(read().await, 1, &nodes, 0).await);
        assert!(!passes(outdated, 2, &nodes, 0).await, "simultaneous");
        assert!(!passes(read().await, 2, &nodes, 0).await, "under way");
        assert!(passes(read().await, 1, &nodes, 0).await, "repeated");
        assert!(passes(read().await, 2, rest, 0).await, "after the first");
        assert!(!passes(read().await, 3, rest, 59_000).await, "under way");
        assert!(passes(read().await, 3, rest, 60_000).await, "abandoned");
    }
}
