//! Disks of the storage nodes, and their pools.

use std::fmt;

use cairn_types::cluster::{Device, DiskCondition, DiskState, Profile};
use cairn_types::id::{DiskId, PoolId};
use cairn_types::storage_class::StorageClass;
use cairn_types::word::Extensible;
use serde::{Deserialize, Serialize};

use super::DirectoryStatus;
use crate::json;

/// Disk of a storage node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct DiskStatus {
    /// Id of the disk, 32 hexadecimal digits.
    #[serde(with = "json")]
    pub disk: DiskId,
    /// Name of the storage node.
    pub node: String,
    /// Directory on the node; empty if the node is unreachable or does not have the disk.
    pub path: String,
    /// Directory that a single server was given for the disk, even if it is missing; empty in a cluster.
    pub directory: String,
    /// Whether the disk's node can use the disk now.
    #[serde(with = "json")]
    pub state: Extensible<ServiceState>,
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
    /// Health of the disk, or its drain.
    #[serde(with = "json")]
    pub condition: Extensible<DiskState>,
    /// Cause of the condition, or empty.
    pub condition_reason: String,
    /// Start of the condition in milliseconds since 1970; `None` if the root group has not recorded one.
    pub condition_since_ms: Option<u64>,
    /// Share of the disk's capacity that placement assumes, in percent.
    pub weight_percent: u16,
    /// Class of the disk; empty for the default class.
    pub class: String,
    /// Relation to the other disks of a cluster's node; `None` if none of them is on the same physical disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sharing: Option<Sharing>,
    /// Directory on the node while the disk last worked, even if the disk or its node is gone; empty if it was never
    /// recorded.
    pub recorded_path: String,
    /// Whole devices below the directory while the disk last worked; empty if they are unknown.
    pub devices: Vec<DeviceStatus>,
}

/// Block device below a disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceStatus {
    /// Path such as `/dev/sdb`, which may belong to another device after a reboot.
    pub name: String,
    /// Model; empty if it is unknown.
    pub model: String,
    /// Serial number; empty if it is unknown.
    pub serial: String,
}

impl From<&Device> for DeviceStatus {
    fn from(device: &Device) -> Self {
        Self {
            name: device.name.clone(),
            model: device.model.clone(),
            serial: device.serial.clone(),
        }
    }
}

impl fmt::Display for DeviceStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.name;
        match (self.model.as_str(), self.serial.as_str()) {
            ("", "") => f.write_str(name),
            (model, "") => write!(f, "{name} ({model})"),
            ("", serial) => write!(f, "{name} (serial {serial})"),
            (model, serial) => write!(f, "{name} ({model}, serial {serial})"),
        }
    }
}

impl DiskStatus {
    /// Returns the directory on the node, or else the last one; empty if it is unknown, or another disk has taken the
    /// place of this one.
    pub fn known_path(&self) -> &str {
        if self.path.is_empty() && !self.is_replaced() {
            &self.recorded_path
        } else {
            &self.path
        }
    }

    /// Describes the devices, as in `/dev/sdb (WDC WD40EFRX, serial WD-123)`; `None` if they are unknown.
    pub fn device(&self) -> Option<String> {
        let devices: Vec<_> = self.devices.iter().map(ToString::to_string).collect();
        (!devices.is_empty()).then(|| devices.join(" and "))
    }

    /// Returns whether the disk's node reports it, and can use it.
    pub fn is_in_service(&self) -> bool {
        self.state == ServiceState::InService
    }

    /// Returns whether another disk has taken the place of this one, which is listed only while blobs depend on it.
    pub fn is_replaced(&self) -> bool {
        self.reason == DiskCondition::REPLACED
    }

    /// Returns the condition; `None` if its word is unknown.
    pub fn known_condition(&self) -> Option<DiskState> {
        self.condition.known()
    }

    /// Returns the condition, unless it is that of normal use.
    pub fn unusual_condition(&self) -> Option<&Extensible<DiskState>> {
        (self.condition != DiskState::In).then_some(&self.condition)
    }

    /// Returns the name of the state. `directory` is that of the disk, on a single server.
    pub fn state_name(&self, directory: Option<&DirectoryStatus>) -> DiskStateName {
        let is_absent = self.state == ServiceState::Missing
            || self.known_condition() == Some(DiskState::Gone)
            || directory.is_some_and(|directory| !directory.is_present);
        match self.known_condition() {
            _ if self.is_replaced() => DiskStateName::Replaced,
            _ if !self.is_in_service() && is_absent => DiskStateName::Missing,
            _ if !self.is_in_service() => DiskStateName::Failed,
            Some(DiskState::Slow) => DiskStateName::Slow,
            Some(DiskState::Full) => DiskStateName::Full,
            Some(DiskState::ReadOnly) => DiskStateName::ReadOnly,
            Some(DiskState::Draining) => DiskStateName::Draining,
            Some(DiskState::In | DiskState::Failed | DiskState::Gone) | None => {
                DiskStateName::InService
            }
        }
    }

    /// Returns whether the disk is in any other state than normal use, or has damage.
    pub fn needs_attention(&self) -> bool {
        !self.is_in_service() || self.unusual_condition().is_some() || self.damaged_cells > 0
    }
}

cairn_types::words! {
    /// State of a disk as the terminal, the console, the alerts and the manual name it. JSON and metrics have the
    /// words of [`ServiceState`] and of the disk's condition instead.
    pub enum DiskStateName {
        /// The disk is in normal use.
        InService = "in service",
        /// Requests avoid the disk until it recovers.
        Slow = "slow",
        /// The disk takes no new data.
        Full = "full",
        /// The file system refuses writes.
        ReadOnly = "read-only",
        /// The disk is being emptied.
        Draining = "draining",
        /// The disk is there, but reading or writing has failed.
        Failed = "failed",
        /// The disk is unmounted or pulled, or its node is down.
        Missing = "missing",
        /// Another disk has taken the place of this one, whose data is not rebuilt yet.
        Replaced = "replaced",
    }
}

cairn_types::words! {
    /// Presence of a registered disk in the report of its node.
    pub enum ServiceState {
        /// The node reports the disk, and can use it.
        InService = "in service",
        /// The node reports the disk, but cannot use it.
        OutOfService = "out of service",
        /// The node does not report the disk, or does not respond.
        Missing = "missing",
    }
}

/// Relation of a disk to those of the same storage node that are on the same physical disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sharing {
    /// Number that these disks have in common. It has a meaning only within their node.
    pub physical_disk: u32,
    /// Number of disks that report the same free space, including this one.
    pub space_sharers: u32,
}

/// Storage pool.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PoolStatus {
    /// Number of the pool.
    #[serde(with = "json")]
    pub pool: PoolId,
    /// Name of the pool.
    pub name: String,
    /// Erasure profile, such as `4+2`.
    #[serde(with = "json")]
    pub profile: Extensible<Profile>,
    /// Number of placement groups.
    pub placement_groups: usize,
    /// Number of placement groups that have all their disks in service.
    pub whole_placement_groups: usize,
    /// Class of the pool's disks; empty for the default class.
    pub disk_class: String,
    /// Storage classes that are mapped to the pool.
    #[serde(with = "json")]
    pub storage_classes: Vec<Extensible<StorageClass>>,
    /// Whether new objects belong in other pools. This one may still have older objects.
    pub is_superseded: bool,
}
