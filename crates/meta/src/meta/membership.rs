//! Methods of `Meta` about the node's cluster, the cluster's members, and the groups that the node leads.

use cairn_types::id::{GroupId, NodeId};
use futures::future::BoxFuture;
use futures::future::join_all;

use super::{HAND_OVER_TIMEOUT, Meta};
use crate::label::ClusterIdentity;

impl Meta {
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
