//! `cairn admin remove-disk`, and the storage side of `remove-node`.
//!
//! A disk is marked as draining before its removal. The root group keeps that mark, so a removed disk that
//! registers again takes no data until an operator cancels the drain.

use cairn_client::topology::Layout;
use cairn_types::cluster::{MetaNode, StorageNode};
use cairn_types::id::DiskId;
use cairn_types::namespace::{MaintenanceMutation, RootMutation};
use serde::{Deserialize, Serialize};

use crate::Admin;
use crate::collect::query_meta_nodes;
use crate::manage::find::{NodeRecord, disks_of, find, storage_nodes};
use crate::manage::outlook::groups_on;
use crate::manage::{ChangeError, ClusterManager, check_majority_without};
use crate::status::counted;

/// Path of the endpoint that takes a [`DiskRemoval`] and returns a [`Removal`].
pub const REMOVE_DISK_PATH: &str = "/admin/v1/remove-disk";

/// Path of the endpoint that takes a [`NodeRemovalCheck`] and returns a [`Removal`]. It changes nothing.
pub const CHECK_NODE_PATH: &str = "/admin/v1/check-remove-node";

/// Request to remove disks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DiskRemoval {
    /// Disks as the operator has entered them.
    pub disks: Vec<String>,
    /// Whether to check only.
    pub is_dry_run: bool,
    /// Whether a dry run accepts disks that are in use, because the caller drains them first.
    pub drains_first: bool,
}

/// Request to check the removal of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeRemovalCheck {
    /// Name or id of the node.
    pub node: String,
    /// Whether to accept disks that are in use, because the caller drains them first.
    pub drains_first: bool,
}

/// Result of a removal or of its check, in the format of `--json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removal {
    /// Ids of the disks; empty for a metadata node.
    pub disks: Vec<String>,
    /// Placement groups that depend on the disks.
    pub placement_groups: u64,
    /// One line that describes the result for humans.
    pub done: String,
}

pub(crate) async fn remove_disks(
    admin: &Admin,
    request: DiskRemoval,
) -> Result<Removal, ChangeError> {
    let manager = &admin.manager;
    manager.require_maintenance().await?;
    let layout = manager.layout().await?;
    let mut disks = Vec::new();
    for text in &request.disks {
        match manager.find_disk(&layout, text).await {
            Ok(disk) if !disks.contains(&disk) => disks.push(disk),
            Ok(_) => {}
            // A whole id that is unknown was removed before.
            Err(_) if text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit()) => {}
            Err(error) => return Err(error),
        }
    }
    let subject = counted(disks.len() as u64, "disk");
    let accepts_used = request.is_dry_run && request.drains_first;
    let mut removal = check_unused(&layout, &disks, &subject, accepts_used)?;
    if disks.is_empty() {
        "the cluster has no such disk: nothing to remove".clone_into(&mut removal.done);
    } else if !request.is_dry_run {
        manager.set_draining(&disks, true).await?;
        for &disk in &disks {
            manager
                .maintain(MaintenanceMutation::RetireDisk { disk })
                .await?;
        }
        tracing::info!(?disks, "removed disks");
        removal.done = format!(
            "removed {subject} from the cluster: take the directories out of storage.directories"
        );
    }
    Ok(removal)
}

pub(crate) async fn check_node(
    admin: &Admin,
    request: NodeRemovalCheck,
) -> Result<Removal, ChangeError> {
    let (manager, name) = (&admin.manager, &request.node);
    let layout = manager.layout().await?;
    let nodes = match nodes_to_remove(&layout, name)? {
        NodesToRemove::Storage(nodes) => nodes,
        NodesToRemove::Meta(node) => {
            check_majority_without(node, &query_meta_nodes(&manager.meta, &layout).await)?;
            Vec::new()
        }
    };
    let disks = disks_of(layout.topology(), &nodes);
    check_unused(&layout, &disks, name, request.drains_first)
}

/// Nodes that a name or id stands for in a removal.
pub(crate) enum NodesToRemove<'a> {
    Meta(&'a MetaNode),
    /// One storage node, or all with the same name.
    Storage(Vec<&'a StorageNode>),
}

/// Finds the node to remove. A name may stand for a storage node together with those that it has replaced, but
/// only if none of them is in use: otherwise the operator may mean the old one alone.
pub(crate) fn nodes_to_remove<'a>(
    layout: &'a Layout,
    text: &str,
) -> Result<NodesToRemove<'a>, ChangeError> {
    let topology = layout.topology();
    match find(topology, text) {
        Ok(NodeRecord::Meta(node)) => Ok(NodesToRemove::Meta(node)),
        Ok(NodeRecord::Storage(node)) => Ok(NodesToRemove::Storage(vec![node])),
        Err(error) => {
            let nodes = storage_nodes(topology, text);
            let is_meta = topology.meta_nodes.iter().any(|node| node.name == text);
            let is_used = !groups_on(layout, &disks_of(topology, &nodes)).is_empty();
            if nodes.len() < 2 || is_meta || is_used {
                return Err(error);
            }
            Ok(NodesToRemove::Storage(nodes))
        }
    }
}

impl ClusterManager {
    /// Removes storage nodes that no placement group uses, and returns a line for humans.
    pub(crate) async fn remove_storage(
        &self,
        layout: &Layout,
        name: &str,
        nodes: &[&StorageNode],
    ) -> Result<String, ChangeError> {
        let disks = disks_of(layout.topology(), nodes);
        check_unused(layout, &disks, name, false)?;
        let next = if self.meta.has_maintenance().await? {
            self.set_draining(&disks, true).await?;
            "you can stop it and delete its directories"
        } else {
            "stop it, and do not start it again, or it will register again"
        };
        for node in nodes {
            self.change(RootMutation::RetireStorage { node: node.id })
                .await?;
        }
        Ok(format!("{name} is removed from the cluster: {next}"))
    }
}

/// Refuses the removal of disks on which placement groups depend, unless `accepts_used` is set.
fn check_unused(
    layout: &Layout,
    disks: &[DiskId],
    subject: &str,
    accepts_used: bool,
) -> Result<Removal, ChangeError> {
    let used = groups_on(layout, disks).len();
    if used > 0 && !accepts_used {
        return Err(ChangeError::Refused(format!(
            "cannot remove {subject}: {used} of {} placement groups use the disks: add --wait to drain them first",
            layout.topology().placement_groups.len()
        )));
    }
    Ok(Removal {
        disks: disks.iter().map(DiskId::to_string).collect(),
        placement_groups: used as u64,
        done: format!("{subject} can be removed"),
    })
}
