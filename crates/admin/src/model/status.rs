//! State of a cluster, in the format of `cairn admin status --json`.

mod finding;
mod full_backup;
mod safety;

use std::fmt;
use std::time::Duration;

use cairn_census::RepairReport;
use cairn_census::conversion::Conversion;
use cairn_census::reports::Counts;
use serde::{Deserialize, Serialize};

pub use finding::{Finding, FindingKind};
pub use full_backup::FullBackup;
pub use safety::{DirectoryStatus, ServerStatus, Sharing, Survival};

/// Timeout for each response of a group or a node while a status is collected.
pub(crate) const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// State of a cluster. Releases may add fields, but do not change the meaning of existing ones.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ClusterStatus {
    /// Release of the server that created this status.
    pub version: String,
    /// Id of the cluster, 32 hexadecimal digits.
    pub cluster: String,
    /// Incremented by each change of nodes, disks, pools and placement groups.
    pub topology_epoch: u64,
    /// Raft groups, the root group first.
    pub groups: Vec<GroupStatus>,
    /// Metadata nodes, then storage nodes.
    pub nodes: Vec<NodeStatus>,
    /// Gateways that have called the metadata nodes within the last ten seconds; empty if all roles run in
    /// one process.
    #[serde(default)]
    pub gateways: Vec<NodeStatus>,
    /// Active metadata format; `None` if the root group is unreachable.
    #[serde(default)]
    pub format: Option<FormatStatus>,
    /// Master keys that processes have or that seal secrets, newest first.
    #[serde(default)]
    pub master_keys: Vec<MasterKeyStatus>,
    /// Encryption of new objects; `None` if no gateway runs, or if the root group is unreachable.
    #[serde(default)]
    pub encryption: Option<EncryptionStatus>,
    /// Disks of the storage nodes. Replaced disks and nodes are listed only while blobs depend on them.
    pub disks: Vec<DiskStatus>,
    /// Storage pools.
    pub pools: Vec<PoolStatus>,
    /// One line per problem, usually with the action to take; empty if the cluster is healthy.
    pub problems: Vec<String>,
    /// All problems and warnings, with their kinds and times.
    #[serde(default)]
    pub findings: Vec<Finding>,
    /// Disks of the reachable metadata nodes.
    #[serde(default)]
    pub meta_disks: Vec<MetaDiskStatus>,
    /// Blobs whose placement group has a disk that is not in service; `None` until they are counted.
    pub blobs_on_unavailable_disks: Option<u64>,
    /// Blobs in placement groups with more unavailable members than parity shards; `None` until they are
    /// counted.
    pub unreadable_blobs: Option<u64>,
    /// Last periodic census; `None` if there is none yet, or if the root group is unreachable.
    #[serde(default)]
    pub census: Option<CensusStatus>,
    /// Progress of repair and moves; `None` before metadata format 5, or if the root group is unreachable.
    #[serde(default)]
    pub repair: Option<RepairStatus>,
    /// Conversions that are not finished, in the order in which they run.
    #[serde(default)]
    pub conversions: Vec<Conversion>,
    /// Optional improvements, one line each. They are neither problems nor warnings.
    #[serde(default)]
    pub hints: Vec<String>,
    /// Backlog of notifications, replication and access logs; `None` if a group is unreachable.
    #[serde(default)]
    pub feeds: Option<FeedsSummary>,
    /// Backup of the metadata; `None` if no reachable metadata node has one.
    #[serde(default)]
    pub backup: Option<BackupSummary>,
    /// Further losses that all objects survive; `None` if the root group is unreachable, or there is no pool.
    #[serde(default)]
    pub survives: Option<Survival>,
    /// Directories of a single server; `None` for a cluster.
    #[serde(default)]
    pub server: Option<ServerStatus>,
}

/// Place and age of the metadata's backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSummary {
    /// Path, URL, or `the storage disks`.
    pub location: String,
    /// Time in milliseconds for which a restore may lack changes; `None` if no restore is known to be possible.
    pub age_ms: Option<u64>,
}

/// Totals of the last periodic census.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CensusStatus {
    /// Versions and parts by their redundancy.
    #[serde(flatten)]
    pub counts: Counts,
    /// Start of the count, in milliseconds since 1970.
    pub started_ms: u64,
    /// End of the count, in milliseconds since 1970.
    pub finished_ms: u64,
    /// Age of the oldest counts in milliseconds: the time since the start, because a count can be interrupted.
    pub age_ms: u64,
    /// Whether a loss is known that the census does not include.
    pub is_outdated: bool,
}

/// Progress of repair and moves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairStatus {
    /// Last report of the coordinator.
    #[serde(flatten)]
    pub report: RepairReport,
    /// Time that the pending work takes at the last measured rate; `None` if there is no work or no rate, or
    /// if work is paused or stuck.
    pub seconds_left: Option<u64>,
    /// Whether an operator has paused repair.
    pub is_paused: bool,
    /// Whether an operator has paused rebalancing.
    pub is_rebalancing_paused: bool,
}

/// Metadata format of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormatStatus {
    /// Format that the cluster uses.
    pub active: u32,
    /// Newest format that the server that created this status supports.
    pub supported: u32,
    /// Reasons why the next format is not active yet, one line each.
    pub waiting_for: Vec<String>,
}

/// Encryption of new objects for which neither the request nor the bucket calls for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EncryptionStatus {
    /// Whether all running gateways encrypt such objects.
    pub is_on: bool,
    /// Reason why they do not, or empty.
    pub reason: String,
}

/// Use of a master key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MasterKeyStatus {
    /// Id of the key, 16 hexadecimal digits. It reveals nothing about the key.
    pub id: String,
    /// Number of stored secrets that are sealed with the key: access keys, and versions of cluster keys.
    pub secrets: u64,
    /// Whether the key is still needed.
    pub state: MasterKeyState,
    /// Explanation of the state for humans.
    pub note: String,
}

/// Result of comparing the stored secrets with the keys of the running processes, for one master key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MasterKeyState {
    /// All processes have the key first.
    Current,
    /// The key must not be removed.
    Needed,
    /// The key can be removed.
    Unused,
    /// The key seals secrets, but no running process has it.
    Missing,
}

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
}

/// Status of a Raft group. Members are identified by their names in `ClusterStatus::nodes`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct GroupStatus {
    /// Number of the group; 0 is the root group.
    pub group: u16,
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
    /// Role that the node reports: `leader`, `follower`, `candidate`, `learner` or `stopped`.
    pub state: String,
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

/// Metadata node, storage node or gateway.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// Name, or `node-<id>` if the node has no name.
    pub name: String,
    /// Role of the node, serialized as `meta`, `storage` or `gateway`.
    pub role: NodeRole,
    /// Random number that identifies the node.
    pub id: u64,
    /// gRPC address, or the S3 address of a gateway; empty if all roles run in one process.
    pub address: String,
    /// Console address with health and metrics; empty if the node has no console of its own.
    pub admin: String,
    /// Zone of a storage node, if configured; empty for metadata nodes.
    pub zone: String,
    /// Whether the node is reachable.
    pub state: NodeState,
    /// Whether a storage node with the same name and new disks has taken the place of this node.
    #[serde(default)]
    pub replaced: bool,
    /// Release of the process; `None` if it is down, or runs a release that does not report it.
    #[serde(default)]
    pub release: Option<String>,
    /// Newest metadata format that the process supports; `None` as for `release`.
    #[serde(default)]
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
    /// Serves S3 requests. Only in `ClusterStatus::gateways`, because earlier releases cannot parse this
    /// role.
    Gateway,
}

/// Reachability of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeState {
    /// The node responded.
    Up,
    /// The node did not respond, or not in time.
    Down,
}

/// Disk of a storage node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct DiskStatus {
    /// Id of the disk, 32 hexadecimal digits.
    pub disk: String,
    /// Name of the storage node.
    pub node: String,
    /// Directory on the node; empty if the node is unreachable or does not have the disk.
    pub path: String,
    /// Directory that a single server was given for the disk, even if it is missing; empty in a cluster.
    #[serde(default)]
    pub directory: String,
    /// `in service`, `out of service` or `missing`. A missing disk is registered, but its node does not
    /// report it.
    pub state: String,
    /// Reason why the disk is not in service, or empty.
    pub reason: String,
    /// Size in bytes.
    pub capacity_bytes: u64,
    /// Free space in bytes.
    pub available_bytes: u64,
    /// Bytes of shards in use.
    pub live_bytes: u64,
    /// Bytes of removed shards whose space is not free yet.
    pub removed_bytes: u64,
    /// Stored cells that reads or the scrub have found damaged, and that are not repaired yet.
    pub damaged_cells: u64,
    /// Blobs whose placement group lacks a member because the disk is not in service; `None` until they are counted.
    pub affected_blobs: Option<u64>,
    /// `in`, `slow`, `full`, `readonly`, `failed`, `draining` or `gone`.
    #[serde(default)]
    pub condition: String,
    /// Cause of the condition, or empty.
    #[serde(default)]
    pub condition_reason: String,
    /// Start of the condition in milliseconds since 1970; `None` if the root group has not recorded one.
    #[serde(default)]
    pub condition_since_ms: Option<u64>,
    /// Share of the disk's capacity that placement assumes, in percent; `None` from earlier releases.
    #[serde(default)]
    pub weight_percent: Option<u16>,
    /// Class of the disk; empty for the default class.
    #[serde(default)]
    pub class: String,
    /// Relation to the other disks of a cluster's node; `None` if none of them is on the same physical disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sharing: Option<Sharing>,
}

/// Storage pool.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PoolStatus {
    /// Number of the pool.
    pub pool: u32,
    /// Name of the pool.
    pub name: String,
    /// Erasure profile, such as `4+2`.
    pub profile: String,
    /// Number of placement groups.
    pub placement_groups: usize,
    /// Number of placement groups that have all their disks in service.
    pub whole_placement_groups: usize,
    /// Class of the pool's disks; empty for the default class.
    #[serde(default)]
    pub disk_class: String,
    /// Storage classes that are mapped to the pool.
    #[serde(default)]
    pub storage_classes: Vec<String>,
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

impl ClusterStatus {
    /// Returns whether a warning names a check that is still to be made. Such a status is not called healthy.
    pub fn is_incomplete(&self) -> bool {
        let mut kinds = self.findings.iter().filter_map(FindingKind::of);
        kinds.any(|kind| matches!(kind, FindingKind::CheckPending | FindingKind::CensusMissing))
    }
}

impl DiskStatus {
    /// Returns whether the disk's node reports it, and can use it.
    pub fn is_in_service(&self) -> bool {
        self.state == "in service"
    }

    /// Returns whether the disk is in any other state than normal use, or has damage.
    pub fn needs_attention(&self) -> bool {
        !self.is_in_service()
            || !matches!(self.condition.as_str(), "in" | "")
            || self.damaged_cells > 0
    }
}

/// Returns a cluster with a node that is down, a group without a leader and a failed disk.
#[cfg(test)]
pub(crate) fn example() -> ClusterStatus {
    serde_json::from_str(include_str!("status/example.json")).unwrap()
}

/// Returns a topology with 100 nodes, 2,400 disks, and placement groups of 12 members.
#[cfg(test)]
pub(crate) fn large_topology(groups: u32) -> cairn_types::cluster::Topology {
    use cairn_types::cluster::{
        Disk, Location, Maintenance, PlacementGroup, StorageNode, Topology,
    };
    use cairn_types::id::{ClusterId, DiskId, Epoch, NodeId, PlacementGroupId, PoolId};

    let node = |id: u64| StorageNode {
        id: NodeId::new(id),
        name: format!("storage-{id}"),
        address: String::new(),
        admin_address: String::new(),
        incarnation: 0,
        location: Location::default(),
    };
    let disk = |id: u64| Disk {
        id: DiskId::new(id.into()),
        node: NodeId::new(id % 100),
        capacity_bytes: 1,
        class: String::new(),
    };
    let group = |id: u32| PlacementGroup {
        id: PlacementGroupId::new(id),
        pool: PoolId::new(1),
        epoch: Epoch::new(1),
        members: (id..id + 12)
            .map(|at| DiskId::new((at % 2_400).into()))
            .collect(),
        is_retiring: false,
        is_filled: false,
    };
    Topology {
        cluster: ClusterId::new(1),
        epoch: Epoch::new(1),
        data_groups: Vec::new(),
        nodes: (0..100).map(node).collect(),
        disks: (0..2_400).map(disk).collect(),
        pools: Vec::new(),
        placement_groups: (1..=groups).map(group).collect(),
        meta_nodes: Vec::new(),
        write_pool: PoolId::new(1),
        storage_classes: std::collections::BTreeMap::new(),
        maintenance: Maintenance::default(),
    }
}

/// Result of a health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Readiness {
    /// The process can serve requests.
    Ready,
    /// The process cannot serve requests. Contains a one-word reason for scripts, such as `starting`.
    NotReady(&'static str),
}

/// Way in which objects that are not inline are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Writes {
    /// With all shards of their pool's profile.
    Full,
    /// Without some shards, or with a smaller profile.
    Reduced,
    /// Not at all.
    Stopped,
}

/// Totals of all consumers, in the format of `cairn admin status --json`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedsSummary {
    /// Number of consumers.
    pub consumers: u64,
    /// Number of those with an error.
    pub failing: u64,
    /// Sum of the backlogs of notifications and replication.
    pub pending_changes: u64,
    /// Age of the oldest change in these backlogs.
    pub seconds_behind: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_can_be_parsed_from_its_json_and_root_group_has_no_backlog() {
        let mut status = example();
        let json = serde_json::to_string_pretty(&status).unwrap();
        assert_eq!(json.matches("freed_blobs").count(), 1, "{json}");
        for part in [
            "\"leader\": null",
            "\"role\": \"meta\"",
            "\"state\": \"down\"",
            "\"condemned_blobs\": 0,",
        ] {
            assert!(json.contains(part), "{part} in {json}");
        }
        assert_eq!(
            serde_json::from_str::<ClusterStatus>(&json).unwrap(),
            status
        );
        status.groups.clear();
        assert_ne!(
            serde_json::from_str::<ClusterStatus>(&json).unwrap(),
            status
        );
    }
}
