//! Processes of a cluster, with their roles.

use std::fmt;

use cairn_types::id::NodeId;
use serde::{Deserialize, Serialize};

use crate::json;

/// Metadata node, storage node or gateway.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// Name, or `node-<id>` if the node has no name.
    pub name: String,
    /// Role of the node, serialized as `meta`, `storage` or `gateway`.
    pub role: NodeRole,
    /// Random number that identifies the node.
    #[serde(with = "json")]
    pub id: NodeId,
    /// gRPC address, or the S3 address of a gateway; empty if all roles run in one process.
    pub address: String,
    /// Console address with health and metrics; empty if the node has no console of its own.
    pub admin: String,
    /// Zone, if configured. A metadata node without one has that of a storage node on its machine.
    pub zone: String,
    /// Whether the node is reachable.
    pub state: NodeState,
    /// Whether a storage node with the same name and new disks has taken the place of this node.
    pub replaced: bool,
    /// Release of the process; `None` if it is down.
    pub release: Option<String>,
    /// Newest metadata format that the process supports; `None` if it is down.
    pub format: Option<u32>,
}

/// Role of a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeRole {
    /// Stores replicas of the metadata.
    Meta,
    /// Stores shards on disks.
    Storage,
    /// Serves S3 requests. Only in `ClusterStatus::gateways`.
    Gateway,
}

/// Reachability of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeState {
    /// The node responded.
    Up,
    /// The node did not respond in time, or it is a metadata node that is ill.
    Down,
}

impl fmt::Display for NodeRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Meta => "meta",
            Self::Storage => "storage",
            Self::Gateway => "gateway",
        })
    }
}

impl fmt::Display for NodeState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Up => "up",
            Self::Down => "down",
        })
    }
}
