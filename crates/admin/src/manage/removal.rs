//! Removal of storage nodes, and the flag that keeps data off a disk.

use cairn_admin_api::ChangeError;
use cairn_cluster_client::Reports;
use cairn_cluster_client::reports::Role;
use cairn_cluster_client::topology::Layout;
use cairn_runtime::command_line_note::CommandLineNote;
use cairn_types::cluster::{MetaNode, StorageNode};
use cairn_types::id::DiskId;
use cairn_types::namespace::{MaintenanceMutation, RootMutation};
use serde::{Deserialize, Serialize};

use super::ClusterManager;
use super::find::{NodeRecord, disks_of, find, storage_nodes};
use super::outlook::groups_on;

/// Result of a removal or of its check, in the format of `--json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removal {
    /// Ids of the disks; empty for a metadata node.
    pub disks: Vec<String>,
    /// Placement groups that depend on the disks.
    pub placement_groups: u64,
    /// Ways in which the metadata survives fewer failures without the node. They need the operator's consent.
    #[serde(default)]
    pub losses: Vec<String>,
    /// One line that describes the result for humans.
    pub done: String,
}

/// Nodes that a name or id stands for in a removal.
pub(crate) enum NodesToRemove<'a> {
    Meta(&'a MetaNode),
    /// One storage node, or all with the same name.
    Storage(Vec<&'a StorageNode>),
}

/// Finds the node to remove. A name may stand for a storage node together with those that it has replaced, but
/// only if none of them is in use: otherwise the operator may mean the old one alone.
fn nodes_to_remove<'a>(layout: &'a Layout, text: &str) -> Result<NodesToRemove<'a>, ChangeError> {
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
    /// Finds the nodes to remove. The error explains that a running gateway with this name needs no removal.
    pub(crate) async fn nodes_to_remove<'a>(
        &self,
        layout: &'a Layout,
        text: &str,
    ) -> Result<NodesToRemove<'a>, ChangeError> {
        let found = nodes_to_remove(layout, text);
        let topology = layout.topology();
        let mut meta_names = topology.meta_nodes.iter().map(|node| &node.name);
        let is_node =
            meta_names.any(|name| name == text) || !storage_nodes(topology, text).is_empty();
        if found.is_ok() || is_node || self.server.is_some() {
            return found;
        }
        let list = Reports::new(self.meta.clone()).list().await;
        let mut processes = list.iter().flat_map(|list| &list.processes);
        if processes.any(|process| process.role == Role::Gateway && process.name() == text) {
            return Err(ChangeError::NoSuch(format!(
                "{text} is a gateway, which needs no removal: take it out of the load balancer, and stop it"
            )));
        }
        found
    }

    /// Starts or stops draining disks, without any check.
    pub(crate) async fn set_draining(
        &self,
        disks: &[DiskId],
        is_draining: bool,
    ) -> Result<(), ChangeError> {
        let mut attempt = 1;
        while !self
            .try_set_draining(&*self.layout().await?, disks, is_draining, attempt)
            .await?
        {
            attempt += 1;
        }
        Ok(())
    }

    /// Changes the disks if the topology is still `checked`. Returns `false` if it is not, unless this was the
    /// last attempt. So of two drains that are only safe alone, one is checked again and refused.
    pub(crate) async fn try_set_draining(
        &self,
        checked: &Layout,
        disks: &[DiskId],
        is_draining: bool,
        attempt: u32,
    ) -> Result<bool, ChangeError> {
        if disks.is_empty() {
            return Ok(true);
        }
        let topology_epoch = checked.topology().epoch;
        let mutation = MaintenanceMutation::SetDraining {
            disks: disks.to_vec(),
            is_draining,
            topology_epoch,
        };
        match self.maintain(mutation).await {
            Ok(()) => Ok(true),
            Err(ChangeError::Refused(_))
                if attempt < ATTEMPTS
                    && self.layout().await?.topology().epoch != topology_epoch =>
            {
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Removes storage nodes that no placement group uses, and returns a line for humans.
    pub(crate) async fn remove_storage(
        &self,
        layout: &Layout,
        name: &str,
        nodes: &[&StorageNode],
    ) -> Result<String, ChangeError> {
        let disks = disks_of(layout.topology(), nodes);
        check_unused(layout, &disks, name, false)?;
        self.set_draining(&disks, true).await?;
        for node in nodes {
            self.change(RootMutation::RetireStorage { node: node.id })
                .await?;
        }
        Ok(format!(
            "{name} is removed from the cluster: you can stop it and delete its directories"
        ))
    }
}

/// Refuses the removal of disks on which placement groups depend, unless `accepts_used` is set.
pub(crate) fn check_unused(
    layout: &Layout,
    disks: &[DiskId],
    subject: &str,
    accepts_used: bool,
) -> Result<Removal, ChangeError> {
    let used = groups_on(layout, disks).len();
    if used > 0 && !accepts_used {
        return Err(ChangeError::Refused(format!(
            "cannot remove {subject}: {used} of {} placement groups use the disks: drain them first{note}",
            layout.topology().placement_groups.len(),
            note = CommandLineNote("add --wait")
        )));
    }
    Ok(Removal {
        disks: disks.iter().map(DiskId::to_string).collect(),
        placement_groups: used as u64,
        losses: Vec::new(),
        done: format!("{subject} can be removed"),
    })
}

/// Number of attempts to change the disks while other changes of the topology get in between.
const ATTEMPTS: u32 = 20;
