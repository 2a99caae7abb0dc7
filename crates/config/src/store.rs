//! Settings of the components that store data: the sections `[meta]`, `[storage]`, `[engine]` and `[workers]`.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::Period;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct MetaSection {
    /// Data directory of `cairn meta`.
    pub directory: PathBuf,
    /// Number of data groups over which buckets are spread, 1 to 1,000. Fixed when the cluster is created.
    pub data_groups: u16,
    /// Number of log entries after which a group takes a snapshot, 10 or more.
    pub snapshot_entries: u64,
    /// Bytes of log that a metadata node keeps for nodes that have fallen behind. Nodes that need older
    /// entries receive snapshots instead.
    pub log_bytes: u64,
    /// Election timeout in milliseconds, 600 to 4,000. A node that has no leader starts an election after
    /// this time at the latest.
    pub election_timeout_ms: u64,
    /// Time within which a metadata node verifies all its files; 0 verifies them only on request.
    pub scrub_period: super::Period,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct StorageSection {
    /// Data directories of `cairn storage`, one per disk.
    pub directories: Vec<PathBuf>,
    /// Class of this node's disks, such as `hdd`; empty for the default class.
    pub disk_class: String,
    /// Exceptions to `storage.disk_class`, each as `directory=class`.
    pub disk_classes: Vec<String>,
    /// Whether an empty directory becomes a new disk even if a disk of this node is missing. Set it to
    /// replace a lost disk.
    pub replace_lost: bool,
    /// Time in milliseconds for which removed data stays readable, so that reads in progress can finish.
    pub read_grace_ms: u64,
    /// Time within which all data on a disk is read and verified once. 0 means only on request.
    pub scrub_period: Period,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct EngineSection {
    /// Maximum size in bytes of objects that are stored inside their metadata record, 0 to 65,536.
    pub inline_limit_bytes: u32,
    /// Memory in bytes for object data in flight, 33,554,432 (32 MiB) or more. 0 means a quarter of the
    /// process's memory limit, but at least 32 MiB and at most 512 MiB.
    pub budget_bytes: u64,
    /// Directory of the spool: a temporary file that buffers slow uploads when the memory for object data
    /// runs low.
    pub spool_directory: PathBuf,
}

#[expect(clippy::struct_field_names, reason = "units stand last")]
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct WorkersSection {
    /// Interval in milliseconds at which data of deleted objects is removed, 10 or more.
    pub reclaim_interval_ms: u64,
    /// Interval in milliseconds at which disks are searched for orphaned data, 10 or more.
    pub collect_interval_ms: u64,
    /// Minimum age in milliseconds of orphaned data before removal. Must exceed the duration of any upload.
    pub collect_age_ms: u64,
}

impl Default for MetaSection {
    fn default() -> Self {
        Self {
            directory: PathBuf::new(),
            data_groups: 8,
            snapshot_entries: 10_000,
            log_bytes: 256 * 1024 * 1024,
            scrub_period: super::Period::from_secs(14 * 86_400),
            election_timeout_ms: 600,
        }
    }
}

impl Default for StorageSection {
    fn default() -> Self {
        Self {
            directories: Vec::new(),
            disk_class: String::new(),
            disk_classes: Vec::new(),
            replace_lost: false,
            read_grace_ms: 30_000,
            scrub_period: Period::from_secs(14 * 86_400),
        }
    }
}

impl Default for EngineSection {
    fn default() -> Self {
        Self {
            inline_limit_bytes: 16 * 1024,
            budget_bytes: 0,
            spool_directory: cairn_engine::Config::default().spool_directory,
        }
    }
}

impl Default for WorkersSection {
    fn default() -> Self {
        Self {
            reclaim_interval_ms: 5_000,
            collect_interval_ms: 3_600_000,
            collect_age_ms: 24 * 3_600_000,
        }
    }
}
