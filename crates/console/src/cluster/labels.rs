//! Names, links and colors of nodes and disks.

use std::borrow::Borrow;
use std::fmt::Display;

use cairn_admin::ClusterStatus;
use cairn_admin::status::{DiskStatus, NodeRole, NodeState, NodeStatus};
use cairn_types::cluster::DiskState;
use cairn_types::id::DiskId;
use cairn_types::time::Timestamp;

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

pub(super) fn disk_name(disk: &DiskStatus) -> String {
    if !disk.directory.is_empty() {
        return disk.directory.clone();
    }
    text::nodes::disk_name(short_id(disk.disk), &disk.node)
}

pub(super) fn disk_link(disk: impl Borrow<DiskId>) -> Link {
    Link::to("disk").with("id", disk.borrow())
}

/// Returns the state of a disk and its color.
pub(super) fn disk_state(disk: &DiskStatus) -> (&'static str, &'static str) {
    match disk.known_condition() {
        Some(DiskState::In) if disk.damaged_cells > 0 => (text::nodes::damaged(), "warn"),
        Some(DiskState::In) => (text::nodes::in_service(), "ok"),
        Some(DiskState::Draining) => (text::nodes::draining(), "info"),
        Some(DiskState::Slow) => (text::nodes::slow(), "warn"),
        Some(DiskState::Full) => (text::nodes::full(), "warn"),
        Some(DiskState::ReadOnly) => (text::nodes::read_only(), "warn"),
        Some(DiskState::Failed) => (text::nodes::failed(), "bad"),
        Some(DiskState::Gone) | None => (text::nodes::gone(), "bad"),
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

/// Turns a line of the admin API into a sentence. A first word that may be the name of a node stays as it is.
pub(crate) fn sentence(line: &str) -> String {
    let mut sentence = format!("{}.", crate::format::name(line.trim_end_matches('.')));
    let word = line.split(' ').next().unwrap_or_default();
    if word.bytes().all(|byte| byte.is_ascii_lowercase())
        && let Some(first) = sentence.get_mut(..1)
    {
        first.make_ascii_uppercase();
    }
    sentence
}
