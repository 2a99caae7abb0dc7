//! Keeps a metadata node that the cluster has removed running until no group depends on it.
//!
//! The root group retires a node first, and each group gives it up afterwards. That takes a majority of the group's
//! former voters, which may not exist without this node.

use std::sync::Arc;

use anyhow::Result;
use cairn_client::MetaClient;
use cairn_meta::Meta;
use cairn_runtime::threads;
use futures::future::join_all;

use crate::roles::discovery::Attempts;
use crate::roles::registration;

/// Waits until the node has left all its groups. Returns at once if its id is still registered, because it then
/// belongs to another process.
pub(super) async fn leave_groups(meta: &Arc<Meta>, client: &MetaClient) -> Result<()> {
    let layout = registration::topology(client).await.current();
    let mut registered = layout.topology().meta_nodes.iter();
    if registered.any(|node| node.id == meta.node()) {
        return Ok(());
    }
    // While this node leads the root group, no other node changes any members.
    meta.keep_members();
    let mut attempts = Attempts::new();
    loop {
        let groups = remaining_groups(meta, client).await?;
        if groups.is_empty() {
            return Ok(());
        }
        if attempts.should_warn() {
            tracing::warn!(
                ?groups,
                "this node was removed or replaced, and exits once these groups have given it up. If a replacement with \
                 its name does not run, start that one, or remove it with `cairn admin remove-node`"
            );
        }
        attempts.wait().await;
        // This updates the client's list of nodes, because a new node may have become a leader.
        registration::topology(client).await;
    }
}

/// Returns the groups of this node whose leaders have not confirmed that it has left. Its own log cannot show that,
/// because a former member receives no more entries.
async fn remaining_groups(meta: &Arc<Meta>, client: &MetaClient) -> Result<Vec<u32>> {
    let (me, meta) = (meta.node(), Arc::clone(meta));
    let mut groups = threads::spawn_blocking(move || meta.status()).await??;
    groups.retain(|own| own.voters.contains(&me.get()) || own.learners.contains(&me.get()));
    let nodes = client.nodes().into_iter();
    let statuses = join_all(nodes.map(|node| client.node_status(node))).await;
    for replica in statuses.iter().flatten().flat_map(|node| &node.replicas) {
        // A voter first becomes a learner, and is dropped only after that change is committed.
        let is_member = replica.voters.contains(&me) || replica.learners.contains(&me);
        if replica.state == "leader" && !is_member {
            groups.retain(|own| own.group != u32::from(replica.group.get()));
        }
    }
    Ok(groups.iter().map(|own| own.group).collect())
}
