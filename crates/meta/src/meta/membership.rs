//! Methods of `Meta` about the node's cluster, the cluster's members, and the groups that the node leads.

use std::collections::BTreeSet;
use std::time::Duration;

use cairn_types::id::{GroupId, NodeId};
use futures::future::BoxFuture;
use futures::future::join_all;
use openraft::async_runtime::WatchReceiver;

use super::{HAND_OVER_TIMEOUT, Meta};
use crate::label::ClusterIdentity;

/// Members of a group according to one node's log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupMembers {
    /// The root group, or a data group.
    pub group: GroupId,
    /// Term, leader and index of the entry that set the members. Newer members have a greater position.
    pub position: Option<(u64, u64, u64)>,
    /// The set of voters, or several sets while they change; none before the node has a log.
    pub voters: Vec<BTreeSet<NodeId>>,
    /// Whether the group also has members without a vote.
    pub has_learners: bool,
}

impl Meta {
    /// Waits until the voters among `nodes` have synced the logs of the groups that this node leads, for at most
    /// `timeout` per group.
    pub async fn wait_for_followers(&self, nodes: &BTreeSet<NodeId>, timeout: Duration) {
        for group in self.node.groups() {
            if let Some(node) = group.wait_for_followers(nodes, timeout).await {
                tracing::info!(%node, group = %group.id(), "a copy of the metadata lacks the last changes for now");
            }
        }
    }

    /// Returns the members of all running groups. Does not block.
    pub fn group_members(&self) -> Vec<GroupMembers> {
        let groups = self.node.groups();
        let members = groups.iter().map(|group| {
            let stored = group
                .raft()
                .metrics()
                .borrow_watched()
                .membership_config
                .clone();
            let sets = stored.membership().get_joint_config().iter();
            GroupMembers {
                group: group.id(),
                position: stored
                    .log_id()
                    .map(|id| (id.leader_id.term, id.leader_id.node_id, id.index)),
                voters: sets
                    .map(|set| set.iter().copied().map(NodeId::new).collect())
                    .collect(),
                has_learners: stored.membership().non_write_voter_ids().next().is_some(),
            }
        });
        members.collect()
    }

    /// Returns the cluster that this node created, joined or was invited to.
    pub fn cluster_identity(&self) -> Option<ClusterIdentity> {
        self.node.cluster_identity()
    }

    /// Returns the members of the root group with their addresses. They come from this node's log and may be
    /// out of date.
    pub fn members(&self) -> Vec<(NodeId, String)> {
        self.node.members()
    }

    /// Returns the time of the last restore that this node's metadata has had, in milliseconds since 1970; 0
    /// if there was none. Returns `None` if the tables cannot be read. Blocks for one read.
    pub fn restored_ms(&self) -> Option<u64> {
        crate::restore::restored_ms(self.node.root()?.tables()).ok()
    }

    /// Returns the time at which the present history began, which names the folders of its backups; 0 for the first
    /// history. Returns `None` if the tables cannot be read. Blocks for two reads.
    pub fn history_ms(&self) -> Option<u64> {
        crate::restore::history_ms(self.node.root()?.tables()).ok()
    }

    /// Whether every group has a log on this node. A node that has just joined receives the logs from the
    /// groups' leaders.
    pub async fn is_initialized(&self) -> bool {
        let groups = self.node.groups();
        for group in &groups {
            // An error means that the group has stopped, which `failed` reports.
            if !group.raft().is_initialized().await.unwrap_or(false) {
                return false;
            }
        }
        !groups.is_empty()
    }

    /// Whether this node believes that it is the leader of a group. Two nodes may believe so at the same
    /// time, so use this only to assign work that is safe to do twice. Does not block.
    pub fn leads(&self, group: GroupId) -> bool {
        self.node
            .groups()
            .iter()
            .any(|known| known.id() == group && known.is_leader())
    }

    /// Transfers the leadership of the root group to one of `candidates` that votes, responds and has the right time.
    /// Returns whether that node has taken over. Takes two seconds at most.
    pub fn hand_over_root<'a>(&'a self, candidates: &'a BTreeSet<NodeId>) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let Some(root) = self.node.root() else {
                return false;
            };
            let is_eligible = |node: u64| {
                let node = NodeId::new(node);
                candidates.contains(&node)
                    && root.responded_recently(node)
                    && !self.node.skew().differs_from(node)
            };
            let Some(successor) = root.successor(is_eligible) else {
                return false;
            };
            let transferred = root.transfer_leader(successor, HAND_OVER_TIMEOUT).await;
            transferred.is_ok()
        })
    }

    /// Transfers the leadership of each group that this node leads, if another voter responds. Returns whether
    /// all transfers succeeded. Takes two seconds at most.
    pub fn resign(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let groups = self.node.groups();
            let transfers = groups.iter().map(|group| group.resign(HAND_OVER_TIMEOUT));
            !join_all(transfers).await.contains(&false)
        })
    }
}
