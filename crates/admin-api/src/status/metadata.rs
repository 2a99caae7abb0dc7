//! Raft groups with their replicas, and the disks of the metadata nodes.

use cairn_types::cluster::ReplicaState;
use cairn_types::id::GroupId;
use cairn_types::word::Extensible;
use serde::{Deserialize, Serialize};

use crate::json;

/// File system that holds the metadata of a node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MetaDiskStatus {
    /// Name of the metadata node.
    pub node: String,
    /// Directory on the node.
    pub path: String,
    /// Size in bytes.
    pub capacity_bytes: u64,
    /// Free space in bytes, including the reserve.
    pub available_bytes: u64,
    /// Bytes that are kept free for deletions, elections and restarts.
    pub reserve_bytes: u64,
    /// Whether only the reserve is left.
    pub full: bool,
    /// Use and room of the metadata; `None` if the node has not reported them.
    pub rows: Option<MetaRows>,
}

/// Space of one copy of the metadata. Copies on one file system divide its free space.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetaRows {
    /// Size in bytes, with inline objects and without the log.
    pub used_bytes: u64,
    /// Growth in bytes until writes are refused.
    pub room_bytes: u64,
    /// Part of `room_bytes` before small objects go to the storage disks.
    pub inline_room_bytes: u64,
    /// Whether new small objects go to the storage disks, to spare this disk.
    pub is_crowded: bool,
    /// Cautious estimate of the further objects of any size that fit into `room_bytes`.
    pub room_objects: u64,
    /// Time until writes are refused, at the rate of the last half hour. `None` without growth, in the first
    /// minutes, and while small objects are still to leave the metadata.
    pub seconds_left: Option<u64>,
}

/// Status of a Raft group. Members are identified by their names in `ClusterStatus::nodes`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct GroupStatus {
    /// Number of the group; 0 is the root group.
    #[serde(with = "json")]
    pub group: GroupId,
    /// Name of the leader; `None` if no leader is reachable.
    pub leader: Option<String>,
    /// Newest term that any reachable member reports.
    pub term: u64,
    /// Names of the voting members.
    pub voters: Vec<String>,
    /// Names of the members that replicate the log but do not vote.
    pub learners: Vec<String>,
    /// Replicas on all reachable nodes.
    pub replicas: Vec<ReplicaStatus>,
    /// Pending work of a data group; `None` for the root group and for unreachable groups.
    #[serde(flatten)]
    pub backlog: Option<GroupBacklog>,
}

/// Replica of a group on one metadata node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ReplicaStatus {
    /// Name of the node.
    pub node: String,
    /// Role that the node reports.
    #[serde(with = "json")]
    pub state: Extensible<ReplicaState>,
    /// Newest term that the node reports.
    pub term: u64,
    /// Index of the last entry in the log.
    pub last_log_index: u64,
    /// Index of the last entry applied to the tables.
    pub applied_index: u64,
    /// Index of the last entry in the newest snapshot.
    pub snapshot_index: u64,
    /// Index of the last entry purged from the log.
    pub purged_index: u64,
    /// Hash chain over all applied entries, in hexadecimal. Equal on replicas with equal `applied_index`.
    pub state_hash: String,
}

/// Pending work of a data group.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct GroupBacklog {
    /// Clock of the group, in milliseconds since 1970.
    pub clock_ms: u64,
    /// Blobs that are no longer referenced, but not yet removed from their disks.
    pub freed_blobs: u64,
    /// Condemned blobs whose ids are still stored.
    pub condemned_blobs: u64,
    /// Committed blobs with missing shards.
    pub degraded_blobs: u64,
    /// Hash chain over all applied entries, 32 hexadecimal digits.
    pub state_hash: String,
}
