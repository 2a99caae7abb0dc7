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
    /// `None` in the place of an unreadable claim, which may have been on any node.
    node: Option<u64>,
    time_ms: u64,
}

impl RemovalClaim {
    pub(super) async fn read(meta: &MetaClient) -> Result<Self, ChangeError> {
        let records = WorkRecords::new(meta.clone());
        let stored = records.get(RECORD).await?.unwrap_or_default();
        Ok(Self { records, stored })
    }

    /// Claims the removal of `node`, unless another one may have got in between. `checked` has the nodes of the topology.
    pub(super) async fn replace(
        self,
        node: NodeId,
        is_running: bool,
        checked: &[MetaNode],
        now: Timestamp,
    ) -> Result<(), ChangeError> {
        let time_ms = now.as_millis();
        let is_rival = |id: u64| id != node.get() && checked.iter().any(|row| row.id.get() == id);
        let is_under_way = |other: ClaimRecord| {
            other.node.is_none_or(is_rival)
                && Duration::from_millis(time_ms.abs_diff(other.time_ms)) < CLAIM_TIMEOUT
        };
        let latest = serde_json::from_slice(&self.stored);
        let is_unreadable = latest.is_err() && !self.stored.is_empty();
        if latest.is_ok_and(is_under_way) {
            return Err(overtaken());
        }
        // An unreadable claim would never expire, so one with the present time takes its place.
        let own = ClaimRecord {
            node: (!is_unreadable).then_some(node.get()),
            time_ms,
        };
        let value = serde_json::to_vec(&own).expect("two numbers are valid JSON");
        let replaced = self.records.replace(RECORD, self.stored, value.into());
        match replaced.await {
            Ok(()) if is_unreadable => Err(overtaken()),
            Ok(()) => Ok(()),
            // A store that has skipped releases cannot store a claim yet, and serves nothing until a dead node is
            // removed. Simultaneous removals of dead nodes leave every running voter, and so the majority.
            Err(MutateError::Refused(Refusal::UpgradeIncomplete)) if !is_running => Ok(()),
            Err(MutateError::Refused(Refusal::UpgradeIncomplete)) => Err(ChangeError::refused(
                "nothing was changed, because a running metadata node cannot be removed while the metadata format is \
                 too old: `cairn admin status` shows what holds the new one back; if that is this node, stop it first",
            )),
            Err(MutateError::Refused(Refusal::TopologyConflict { .. })) => Err(overtaken()),
            Err(error) => Err(error.into()),
        }
    }
}

fn overtaken() -> ChangeError {
    ChangeError::refused(
        "nothing was changed, because another removal of a metadata node may be under way: try again in a minute",
    )
}

#[cfg(test)]
mod tests {
    use cairn_runtime::Tasks;
    use cairn_testkit::catalog_node::{CatalogNode, TimerClock};
    use cairn_testkit::cluster::{self, ClusterSetup};
    use cairn_testkit::metadata_service::serve;
    use cairn_testkit::topology::meta_node;
    use cairn_types::namespace::RECORD_REPLACEMENT_VERSION;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn removal_is_refused_if_its_check_has_missed_another_one() {
        let tasks = Tasks::new();
        let meta = cluster::start(TimerClock::shared(), &tasks).await;
        let nodes = [1, 2, 3].map(|id| meta_node(NodeId::new(id)));
        let read = async || RemovalClaim::read(&meta).await.unwrap();
        let passes = async |claim: RemovalClaim, node: u64, checked: &[MetaNode], time_ms: u64| {
            let now = Timestamp::from_millis(time_ms);
            let claimed = claim.replace(NodeId::new(node), true, checked, now);
            claimed.await.is_ok()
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

    /// Reads the claim, and replaces it by one on the only node.
    async fn claim(meta: &MetaClient, is_running: bool, time_ms: u64) -> Result<(), String> {
        let node = NodeId::new(1);
        let checked = [meta_node(node)];
        let now = Timestamp::from_millis(time_ms);
        let claim = RemovalClaim::read(meta).await.unwrap();
        let claimed = claim.replace(node, is_running, &checked, now).await;
        claimed.map_err(|error| error.to_string())
    }

    #[tokio::test(start_paused = true)]
    async fn unreadable_claim_refuses_removals_for_a_minute_from_the_first_attempt() {
        let tasks = Tasks::new();
        let meta = cluster::start(TimerClock::shared(), &tasks).await;
        let records = WorkRecords::new(meta.clone());
        records.put(RECORD, "unreadable".into()).await.unwrap();

        for time_ms in [100_000, 159_000] {
            let refusal = claim(&meta, true, time_ms).await.unwrap_err();
            assert!(refusal.contains("try again in a minute"), "{refusal}");
        }
        assert_eq!(claim(&meta, true, 160_000).await, Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_dead_node_is_removed_in_a_format_without_claims() {
        let tasks = Tasks::new();
        let clock = TimerClock::shared();
        let node = CatalogNode::new(clock.clone()).with_format(RECORD_REPLACEMENT_VERSION - 1);
        let channel = serve(node, &tasks);
        let meta = ClusterSetup::default().create(channel, clock).await;

        let refusal = claim(&meta, true, 0).await.unwrap_err();
        assert!(refusal.contains("cairn admin status"), "{refusal}");
        assert_eq!(claim(&meta, false, 0).await, Ok(()));
    }
}
