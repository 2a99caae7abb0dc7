//! `cairn admin disk remove`, and the storage side of `node remove`.
//!
//! A disk is marked as draining before its removal. The root group keeps that mark, so a removed disk that
//! registers again takes no data until an operator cancels the drain.

use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_admin_api::status::ServerStatus;
use cairn_admin_api::units::counted;
use cairn_status::inspect::metadata::query::query_meta_nodes;
use cairn_types::id::DiskId;
use cairn_types::namespace::MaintenanceMutation;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::Admin;
use crate::manage::find::disks_of;
use crate::manage::nodes::{check_majority_without, loss_without};
pub use crate::manage::removal::Removal;
use crate::manage::removal::{NodesToRemove, check_unused};

/// Path of the endpoint that takes a [`DiskRemoval`] and returns a [`Removal`].
pub const REMOVE_DISK_PATH: &str = "/admin/v1/remove-disk";

/// Path of the endpoint that takes a [`NodeRemovalCheck`] and returns a [`Removal`]. It changes nothing.
pub const CHECK_NODE_PATH: &str = "/admin/v1/check-remove-node";

/// Time for which a removal waits for a single server's list of directories.
const RECORD_TIMEOUT: Duration = Duration::from_secs(20);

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

/// Request to remove a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeRemoval {
    /// Name or id of the node.
    pub node: String,
    /// Whether the operator has agreed to the losses that [`ChangeError::Unconfirmed`] lists.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub yes: bool,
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

pub(crate) async fn remove_disks(
    admin: &Admin,
    request: DiskRemoval,
) -> Result<Removal, ChangeError> {
    let manager = &admin.manager;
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
        removal.done = if !wait_until_unlisted(admin, &disks).await {
            format!(
                "removed {subject}, but the server has not recorded that in its directories yet"
            )
        } else if layout.is_one_server() {
            format!("removed {subject}, also after a restart")
        } else {
            format!("removed {subject} from the cluster, also after a restart")
        };
    }
    Ok(removal)
}

/// Waits until a single server has recorded the removal in its directories. A restart before that would bring the
/// disks back as draining. Returns false after a timeout.
async fn wait_until_unlisted(admin: &Admin, disks: &[DiskId]) -> bool {
    let Some(server) = &admin.monitor.inspector.server else {
        return true;
    };
    let is_open = |status: &ServerStatus, disk: DiskId| {
        status
            .directory_of(disk)
            .is_some_and(|directory| directory.is_present)
    };
    let mut changes = server.subscribe();
    let unlisted = changes.wait_for(|status| !disks.iter().any(|disk| is_open(status, *disk)));
    timeout(RECORD_TIMEOUT, unlisted).await.is_ok()
}

pub(crate) async fn check_node(
    admin: &Admin,
    request: NodeRemovalCheck,
) -> Result<Removal, ChangeError> {
    let manager = &admin.manager;
    let name = &request.node;
    let layout = manager.layout().await?;
    match manager.nodes_to_remove(&layout, name).await? {
        NodesToRemove::Storage(nodes) => {
            let disks = disks_of(layout.topology(), &nodes);
            check_unused(&layout, &disks, name, request.drains_first)
        }
        NodesToRemove::Meta(node) => {
            let mut all = layout.topology().meta_nodes.iter();
            if !all.any(|other| other.is_voter && other.id != node.id) {
                return Err(ChangeError::Refused(
                    "the last voter cannot be removed: add another metadata node first".to_owned(),
                ));
            }
            let metadata = query_meta_nodes(&manager.meta, &layout).await;
            check_majority_without(node, &metadata)?;
            Ok(Removal {
                losses: Vec::from_iter(loss_without(node, &metadata)),
                ..check_unused(&layout, &[], name, false)?
            })
        }
    }
}
