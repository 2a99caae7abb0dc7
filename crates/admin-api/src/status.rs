//! State of a cluster, in the format of `cairn admin status --json`.
//!
//! During a rolling upgrade, the command line reads the status of the previous and of the next release. So a new
//! field needs a default for one release, and a field that may get further words is `Extensible`.

mod advice;
mod alerts;
mod backup_space;
mod disks;
mod feeds;
mod finding;
mod full_backup;
mod keys;
mod kinds;
mod metadata;
mod nodes;
mod readiness;
mod safety;
mod subject;
#[cfg(test)]
mod tests;

use std::time::Duration;

use cairn_census::RepairReport;
use cairn_census::conversion::Conversion;
use cairn_census::reports::Counts;
use cairn_types::id::{ClusterId, DiskId, GroupId};
use serde::{Deserialize, Serialize};

use super::json;

pub use advice::{Advice, Rank, sentence};
pub use alerts::{AlertsStatus, ChannelStatus};
pub use alerts::{AlertsView, Edition};
pub use backup_space::BackupSpace;
pub use disks::{DeviceStatus, DiskStateName, DiskStatus, PoolStatus, ServiceState, Sharing};
pub use feeds::{ConsumerStatus, FeedsSummary};
pub use finding::Finding;
pub use full_backup::{BackupActivity, BackupGap, BackupGapKind, BackupView, FullBackup, ReadBack};
pub use keys::{CertificateStatus, EncryptionStatus, MasterKeyState, MasterKeyStatus};
pub use kinds::{FindingKind, findings_markdown};
pub use metadata::{GroupBacklog, GroupStatus, MetaDiskStatus, MetaRows, ReplicaStatus};
pub use nodes::{NodeRole, NodeState, NodeStatus};
pub use readiness::{NotReadyReason, Readiness, Writes};
pub use safety::{DirectoryStatus, DiskSleep, ServerStatus, Survival};
pub use subject::Subject;

/// Timeout for each response of a group or a node while a status is collected.
pub const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// State of a cluster. Releases may add fields, but do not change the meaning of existing ones.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ClusterStatus {
    /// Release of the server that created this status.
    pub version: String,
    /// Id of the cluster, 32 hexadecimal digits.
    #[serde(with = "json")]
    pub cluster: ClusterId,
    /// Incremented by each change of nodes, disks, pools and placement groups.
    pub topology_epoch: u64,
    /// Raft groups, the root group first.
    pub groups: Vec<GroupStatus>,
    /// Metadata nodes, then storage nodes.
    pub nodes: Vec<NodeStatus>,
    /// Gateways that have called the metadata nodes within the last ten seconds; empty if all roles run in
    /// one process.
    pub gateways: Vec<NodeStatus>,
    /// Active metadata format; `None` if the root group is unreachable.
    pub format: Option<FormatStatus>,
    /// Master keys that processes have or that seal secrets, newest first.
    pub master_keys: Vec<MasterKeyStatus>,
    /// Certificates between the roles, one for each running process; `None` for a single server, and while not all
    /// processes are known.
    pub certificates: Option<Vec<CertificateStatus>>,
    /// Encryption of new objects; `None` if no gateway runs, or if the root group is unreachable.
    pub encryption: Option<EncryptionStatus>,
    /// Disks of the storage nodes. Replaced disks and nodes are listed only while blobs depend on them.
    pub disks: Vec<DiskStatus>,
    /// Storage pools.
    pub pools: Vec<PoolStatus>,
    /// One line per problem, usually with the action to take; empty if the cluster is healthy.
    pub problems: Vec<String>,
    /// All problems and warnings, with their kinds and times.
    pub findings: Vec<Finding>,
    /// Disks of the reachable metadata nodes.
    pub meta_disks: Vec<MetaDiskStatus>,
    /// Blobs whose placement group has a disk that is not in service; `None` until they are counted.
    pub blobs_on_unavailable_disks: Option<u64>,
    /// Blobs in placement groups with more unavailable members than parity shards; `None` until they are
    /// counted.
    pub unreadable_blobs: Option<u64>,
    /// Last periodic census; `None` if there is none yet, or if the root group is unreachable.
    pub census: Option<CensusStatus>,
    /// Progress of repair and moves; `None` if the root group is unreachable.
    pub repair: Option<RepairStatus>,
    /// Conversions that are not finished, in the order in which they run.
    pub conversions: Vec<Conversion>,
    /// Optional improvements, one line each. They are neither problems nor warnings.
    pub hints: Vec<String>,
    /// Backlog of notifications, replication and access logs; `None` if a group is unreachable.
    pub feeds: Option<FeedsSummary>,
    /// Backup of the metadata; `None` if no reachable metadata node has one.
    pub backup: Option<BackupSummary>,
    /// Backup of everything; `None` if no reachable metadata node has `backup.destination`.
    pub full_backup: Option<FullBackup>,
    /// Parts of the store that no backup covers; empty if no metadata node is reachable.
    pub not_covered: Vec<BackupGap>,
    /// Channels of the alerts; `None` if no reachable metadata node has started its alerts.
    pub alerts: Option<AlertsStatus>,
    /// Further losses that all objects survive; `None` if the root group is unreachable, or there is no pool.
    pub survives: Option<Survival>,
    /// Directories of a single server; `None` for a cluster.
    pub server: Option<ServerStatus>,
}

/// Place and age of the metadata's backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSummary {
    /// Path, URL, or `the storage disks`.
    pub location: String,
    /// Time in milliseconds for which a restore may lack changes; `None` if no restore is known to be possible.
    pub age_ms: Option<u64>,
    /// Whether the place is the store's own disks. Only the process that has collected the status has this.
    #[serde(skip)]
    pub is_on_disks: bool,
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
    /// Missing disks whose data no other disk could take, so that the end of their grace starts no rebuild.
    #[serde(with = "json")]
    pub disks_without_spare: Vec<DiskId>,
}

impl RepairStatus {
    /// Returns the time at which other disks take the place of a missing disk, in milliseconds since 1970; `None`
    /// if repair does not wait for the disk, or if no disk could take its place.
    pub fn grace_end_ms(&self, disk: DiskId) -> Option<u64> {
        let end_ms = self.report.grace_ends_ms.get(&disk.to_string()).copied();
        end_ms.filter(|_| !self.disks_without_spare.contains(&disk))
    }

    /// Returns the earliest [`Self::grace_end_ms`] of all disks.
    pub fn first_grace_end_ms(&self) -> Option<u64> {
        let disks = self.report.grace_ends_ms.keys();
        let ends = disks.filter_map(|disk| self.grace_end_ms(DiskId::parse(disk).ok()?));
        ends.min()
    }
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

impl ClusterStatus {
    /// Returns whether a warning names a check that is still to be made. Such a status is not called healthy.
    pub fn is_incomplete(&self) -> bool {
        self.has_finding(&[FindingKind::CheckPending, FindingKind::CensusMissing])
    }

    /// Returns whether the root group has no reachable leader, which alone reports the state of the backups.
    pub fn lacks_root_leader(&self) -> bool {
        let mut groups = self.groups.iter();
        groups.any(|group| group.group == GroupId::ROOT && group.leader.is_none())
    }

    /// Returns the current sleep of a single server's disks.
    pub fn disk_sleep(&self) -> Option<DiskSleep> {
        self.server.as_ref()?.sleep
    }

    /// Returns whether any problem or warning is of one of these kinds.
    pub fn has_finding(&self, kinds: &[FindingKind]) -> bool {
        self.findings.iter().any(|finding| finding.is_among(kinds))
    }

    /// Returns whether a reachable data group has blobs that were committed without some of their shards.
    pub fn has_degraded_blobs(&self) -> bool {
        let mut backlogs = self
            .groups
            .iter()
            .filter_map(|group| group.backlog.as_ref());
        backlogs.any(|backlog| backlog.degraded_blobs > 0)
    }

    /// Returns the disk with this id; `None` if it is not listed.
    pub fn disk(&self, id: DiskId) -> Option<&DiskStatus> {
        self.disks.iter().find(|disk| disk.disk == id)
    }

    /// Returns the metadata disk with room for the fewest objects; `None` if no node reports its room.
    pub fn fullest_meta_disk(&self) -> Option<(&MetaDiskStatus, MetaRows)> {
        let disks = self.meta_disks.iter();
        let reported = disks.filter_map(|disk| Some((disk, disk.rows?)));
        reported.min_by_key(|(_, rows)| rows.room_objects)
    }

    /// Returns the name of a disk's state.
    pub fn state_of(&self, disk: &DiskStatus) -> DiskStateName {
        let server = self.server.as_ref();
        disk.state_name(server.and_then(|server| server.directory_of(disk.disk)))
    }

    /// Returns the reason for a disk's state, if there is one that adds to its name.
    pub fn reason_of<'a>(&self, disk: &'a DiskStatus) -> Option<&'a str> {
        let reason = match self.state_of(disk) {
            DiskStateName::InService | DiskStateName::Replaced => "",
            DiskStateName::Missing if self.server.is_some() => "",
            _ if disk.reason.is_empty() => &disk.condition_reason,
            _ => &disk.reason,
        };
        (!reason.is_empty()).then_some(reason)
    }

    /// Returns the name of a disk for people: its directory, in a cluster after `NODE:`. Without a known directory,
    /// it is the beginning of the id.
    pub fn disk_name(&self, disk: &DiskStatus) -> String {
        let id = disk.disk.to_string();
        match (&self.server, disk.directory.as_str(), disk.known_path()) {
            (Some(_), "", _) => format!("disk {id:.8}"),
            (Some(_), directory, _) => directory.to_owned(),
            (None, _, "") => format!("disk {id:.8} of {}", disk.node),
            (None, _, path) => format!("{}:{path}", disk.node),
        }
    }

    /// Returns the free bytes of a disk. Directories divide the space of a shared file system.
    pub fn free_share(&self, disk: &DiskStatus) -> u64 {
        let of_server = self.server.as_ref().and_then(|server| {
            let directory = server.directory_of(disk.disk)?;
            Some(server.sharing(directory) as u64)
        });
        let of_node = disk.sharing.map(|sharing| sharing.space_sharers.into());
        disk.available_bytes / of_server.or(of_node).unwrap_or(1).max(1)
    }
}

/// Returns a cluster with a node that is down, a group without a leader and a failed disk, for the tests of
/// this crate and of those that read a status.
pub fn example() -> ClusterStatus {
    serde_json::from_str(include_str!("status/example.json")).expect("a test parses the example")
}
