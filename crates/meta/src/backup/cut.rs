//! Consistent state of all groups, at which a segment ends or a snapshot begins.

use std::io;
use std::time::Duration;

use cairn_types::id::GroupId;
use futures::future::try_join_all;
use openraft::LogIdOptionExt;

use super::coverage::Coverage;
use super::{BackupError, POLL_INTERVAL};
use crate::group::Group;
use crate::growth;
use crate::node::Node;
use crate::service::members;
use crate::state::applied_hash;

/// Timeout for this node's replicas to apply everything that was acknowledged.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);

/// State of all groups on this node at one moment. Its *sum*, the total length of all logs, orders the files
/// of a backup.
pub(super) struct Cut {
    /// Every change that was acknowledged before this time is included.
    pub(super) time_ms: u64,
    /// Number of applied entries and state hash, indexed by group.
    pub(super) groups: Vec<(u64, u128)>,
    /// Read before `groups`, so that the entries include everything that it counts.
    pub(super) coverage: Coverage,
}

impl Cut {
    pub(super) fn sum(&self) -> u64 {
        self.groups.iter().map(|(len, _)| len).sum()
    }
}

/// Waits until this node has applied all acknowledged changes, and returns its state.
///
/// The root group is read last. Because this node leads it, the cut then has every bucket, placement group
/// and version of a cluster key that its data groups refer to.
pub(super) async fn take_cut(node: &Node) -> Result<Cut, BackupError> {
    loop {
        let cut = read_running_groups(node).await?;
        // A cut has every group that its root group has added, so that a later cut never has fewer.
        if growth::latest(node).is_none_or(|(_, added)| cut.groups.len() > usize::from(added.total))
        {
            return Ok(cut);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn read_running_groups(node: &Node) -> Result<Cut, BackupError> {
    let time_ms = node.clock().now().as_millis();
    let groups = node.groups();
    try_join_all(groups.iter().map(|group| catch_up(node, group))).await?;
    if node.term_as_root_leader().is_none() {
        let group = GroupId::ROOT;
        let reason = "this node no longer leads it".to_owned();
        return Err(BackupError::Behind { group, reason });
    }
    let coverage = Coverage::read(node)?;
    let mut states = Vec::new();
    for group in groups.iter().rev() {
        let (applied, hash) = applied_hash(group.tables())?;
        states.push((applied.next_index(), hash));
    }
    if states.is_empty() {
        return Err(io::Error::other("the node is closing").into());
    }
    states.reverse();
    Ok(Cut {
        time_ms,
        groups: states,
        coverage,
    })
}

/// Waits until a group's tables have everything that was acknowledged before the call. Outlasts elections.
pub(super) async fn catch_up(node: &Node, group: &Group) -> Result<(), BackupError> {
    in_time(group, async {
        let index = wait_for_read_index(node, group).await;
        while group.tables().applied_index() < index {
            tokio::time::sleep(POLL_INTERVAL / 10).await;
        }
    })
    .await
}

/// Returns an index up to which a group's log has everything that was acknowledged or read before the call.
/// Outlasts elections.
pub(super) async fn read_index(node: &Node, group: &Group) -> Result<u64, BackupError> {
    in_time(group, wait_for_read_index(node, group)).await
}

async fn wait_for_read_index(node: &Node, group: &Group) -> u64 {
    loop {
        match group.leader() {
            Some(leader) if leader != node.id() => {
                let connection = node.peers().connection(group.id().get(), leader.get());
                if let Ok(index) = members::request_read_index(connection, group.id()).await {
                    return index;
                }
            }
            Some(_) if group.read_barrier().await.is_ok() => return group.tables().applied_index(),
            _ => {}
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn in_time<T>(group: &Group, waiting: impl Future<Output = T>) -> Result<T, BackupError> {
    let waited = tokio::time::timeout(CATCH_UP_TIMEOUT, waiting).await;
    waited.map_err(|_| BackupError::Behind {
        group: group.id(),
        reason: "the group has no leader, or this node is behind".to_owned(),
    })
}
