//! Names, links and colors of nodes and disks.

use std::borrow::Borrow;
use std::fmt::Display;

use cairn_admin_api::printable::in_words;
use cairn_admin_api::status::{
    ClusterStatus, DiskStateName, DiskStatus, NodeRole, NodeState, NodeStatus, PoolStatus,
};
use cairn_types::id::DiskId;
use cairn_types::time::Timestamp;

pub(crate) use crate::error::admin_prose as sentence;
use crate::format::Number;
use crate::{Link, text};

pub(crate) fn time(millis: impl Number) -> Timestamp {
    Timestamp::from_millis(millis.widen())
}

/// Returns the beginning of a disk's id, which `cairn admin` accepts too.
pub(super) fn short_id(disk: impl Display) -> String {
    let disk = disk.to_string();
    format!("{disk:.8}")
}

pub(super) fn disk_name(status: &ClusterStatus, disk: &DiskStatus) -> String {
    match status.server {
        Some(_) => status.disk_name(disk),
        None => text::nodes::disk_name(short_id(disk.disk), &disk.node),
    }
}

/// Returns the name of a disk for `cairn admin`: its directory on a single server, otherwise its id.
pub(super) fn disk_target(disk: &DiskStatus) -> String {
    if disk.directory.is_empty() {
        disk.disk.to_string()
    } else {
        disk.directory.clone()
    }
}

pub(super) fn disk_link(disk: impl Borrow<DiskId>) -> Link {
    Link::to("disk").with("id", disk.borrow())
}

/// Returns the state of a disk and its color.
pub(super) fn disk_state(status: &ClusterStatus, disk: &DiskStatus) -> (String, &'static str) {
    let state = status.state_of(disk);
    let tone = match state {
        DiskStateName::InService if disk.damaged_cells > 0 => {
            return (text::nodes::damaged().to_owned(), "warn");
        }
        DiskStateName::InService => "ok",
        DiskStateName::Draining | DiskStateName::Replaced => "info",
        DiskStateName::Slow | DiskStateName::Full | DiskStateName::ReadOnly => "warn",
        DiskStateName::Failed | DiskStateName::Missing => "bad",
    };
    let mut name = state.to_string();
    if let Some(first) = name.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    (name, tone)
}

/// Returns the reason for a disk's state; empty if there is none.
pub(super) fn disk_reason(status: &ClusterStatus, disk: &DiskStatus) -> String {
    in_words(status.reason_of(disk).unwrap_or_default())
}

/// Returns what the name of a pool leaves out: its erasure profile, or the purpose of a fallback.
pub(super) fn pool_remark(pool: &PoolStatus) -> String {
    let profile = pool.profile.to_string();
    match pool.name.strip_suffix(profile.as_str()) {
        Some("") => String::new(),
        Some("fallback ") => text::nodes::fallback().to_owned(),
        _ => profile,
    }
}

pub(super) fn disks_of<'a>(status: &'a ClusterStatus, node: &NodeStatus) -> Vec<&'a DiskStatus> {
    let is_own = |disk: &&DiskStatus| node.role == NodeRole::Storage && disk.node == node.name;
    status.disks.iter().filter(is_own).collect()
}

pub(super) fn node_link(node: &NodeStatus) -> Link {
    Link::to("node").with("role", node.role).with("id", node.id)
}

/// Returns the state of a node and its color.
pub(super) fn node_state(node: &NodeStatus) -> (&'static str, &'static str) {
    match node.state {
        _ if node.replaced => (text::nodes::replaced(), ""),
        NodeState::Up => (text::nodes::up(), "ok"),
        NodeState::Down => (text::nodes::down(), "bad"),
    }
}

pub(super) fn role(node: &NodeStatus) -> &'static str {
    match node.role {
        NodeRole::Meta => text::nodes::metadata_node(),
        NodeRole::Storage => text::nodes::storage_node(),
        NodeRole::Gateway => text::nodes::gateway(),
    }
}

/// Returns the name of a node for `cairn admin`, or its id if the name is not unique.
pub(super) fn node_target(status: &ClusterStatus, node: &NodeStatus) -> String {
    let mut others = status.nodes.iter().filter(|other| other.id != node.id);
    if others.any(|other| other.name == node.name) {
        node.id.to_string()
    } else {
        node.name.clone()
    }
}
