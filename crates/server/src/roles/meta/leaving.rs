//! Keeps a metadata node that the cluster has removed running until no group depends on it.
//!
//! The root group retires a node first, and each group gives it up afterwards. That takes a majority of the group's
//! former voters, which may not exist without this node.

use std::sync::Arc;

use anyhow::Result;
use cairn_cluster_client::MetaClient;
use cairn_cluster_client::meta::ReplicaStatus;
use cairn_meta::{GroupStatus, Meta};
use cairn_runtime::threads;
use cairn_startup::clients::attempts::Attempts;
use cairn_startup::nodes::registration::load_topology;
use cairn_types::cluster::ReplicaState;
use cairn_types::id::NodeId;
use futures::future::join_all;

/// Waits until the node has left all its groups. Returns at once if its id is still registered, because it then
/// belongs to another process.
pub(super) async fn leave_groups(meta: &Arc<Meta>, client: &MetaClient) -> Result<()> {
    let layout = load_topology(client).await.current();
    let mut registered = layout.topology().meta_nodes.iter();
    if registered.any(|node| node.id == meta.node()) {
        return Ok(());
    }
    // While this node leads the root group, no other node changes any members.
    meta.keep_members();
    let mut attempts = Attempts::default();
    loop {
        let groups = remaining_groups(meta, client).await?;
        if groups.is_empty() {
            return Ok(());
        }
        if attempts.should_warn() {
            tracing::warn!(
                ?groups,
                "this node was removed or replaced, and exits once these groups have given it up. If a replacement with \
                 its name does not run, start that one, or remove it with `cairn admin node remove`"
            );
        }
        attempts.wait().await;
        // This updates the client's list of nodes, because a new node may have become a leader.
        load_topology(client).await;
    }
}

/// Returns the groups of this node whose leaders have not confirmed that it has left. Its own log cannot show that,
/// because a former member receives no more entries.
async fn remaining_groups(meta: &Arc<Meta>, client: &MetaClient) -> Result<Vec<u32>> {
    let me = meta.node();
    let meta = Arc::clone(meta);
    let mut groups = threads::spawn_blocking(move || meta.status()).await??;
    groups.retain(|own| own.voters.contains(&me.get()) || own.learners.contains(&me.get()));
    let nodes = client.nodes().into_iter();
    let statuses = join_all(nodes.map(|node| client.node_status(node))).await;
    for replica in statuses.iter().flatten().flat_map(|node| &node.replicas) {
        groups.retain(|own| !confirms_departure(replica, me, own));
    }
    Ok(groups.iter().map(|own| own.group).collect())
}

/// Returns whether `replica` shows that the node `me` has left the group of its replica `own`.
fn confirms_departure(replica: &ReplicaStatus, me: NodeId, own: &GroupStatus) -> bool {
    // An isolated former leader may have missed that this node has joined.
    let is_current =
        replica.state == ReplicaState::Leader && replica.applied_index >= own.applied_index;
    // A voter first becomes a learner, and is dropped only after that change is committed.
    let is_member = replica.voters.contains(&me) || replica.learners.contains(&me);
    u32::from(replica.group.get()) == own.group && is_current && !is_member
}

#[cfg(test)]
mod tests {
    use cairn_types::id::GroupId;

    use super::*;

    #[test]
    fn leader_that_is_behind_this_node_does_not_confirm_its_departure() {
        let own = GroupStatus {
            applied_index: 20,
            ..GroupStatus::default()
        };
        let leader = |applied_index| ReplicaStatus {
            group: GroupId::ROOT,
            state: ReplicaState::Leader.into(),
            leader: Some(NodeId::new(1)),
            term: 1,
            last_log_index: 30,
            applied_index,
            snapshot_index: 0,
            purged_index: 0,
            voters: vec![NodeId::new(1), NodeId::new(2)],
            learners: vec![NodeId::new(3)],
            state_hash: 0,
        };
        let confirmed =
            |index| [2, 3, 4].map(|me| confirms_departure(&leader(index), NodeId::new(me), &own));
        assert_eq!(confirmed(19), [false, false, false]);
        assert_eq!(confirmed(20), [false, false, true]);
    }
}
