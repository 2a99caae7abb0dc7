//! Settings of the components that store data: the sections `[meta]`, `[storage]`, `[engine]` and `[workers]`.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::Period;
use crate::declaration::section;

section! {
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct MetaSection {
        /// Data directory of `cairn meta`.
        #[setting(Node, Public)]
        pub directory: PathBuf,
        /// Number of data groups over which buckets are spread, 1 to 1,000. Read when the cluster is created.
        #[setting(Node, Public)]
        pub data_groups: u16,
        /// Number of log entries after which a group takes a snapshot, 10 or more.
        #[setting(Node, Public)]
        pub snapshot_entries: u64,
        /// Bytes of log that a metadata node keeps for nodes that have fallen behind. Nodes that need older
        /// entries receive snapshots instead.
        #[setting(Node, Public)]
        pub log_bytes: u64,
        /// Share of its space, 0 to 100 percent, up to which the metadata takes small objects. Above it, they go to
        /// the storage disks.
        #[setting(Node, Public)]
        pub inline_percent: u8,
        /// Memory in bytes for the caches and write buffers of all copies of the metadata in the process, 33,554,432
        /// (32 MiB) or more. 0 means a share of the machine's or the container's memory.
        #[setting(Node, Public)]
        pub memory_bytes: u64,
        /// Number of threads that write and compact the metadata's files, 2 to 64. 0 means half of the cores, from 2
        /// to 8.
        #[setting(Node, Public)]
        pub compaction_threads: u16,
        /// Election timeout in milliseconds, 600 to 4,000. A node that has no leader starts an election after
        /// this time at the latest.
        #[setting(Node, Public)]
        pub election_timeout_ms: u64,
        /// Time within which a metadata node verifies all its files; 0 verifies them only on request.
        #[setting(Node, Public)]
        pub scrub_period: super::Period,
    }
}

section! {
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct StorageSection {
        /// Data directories of `cairn storage`, one per disk.
        #[setting(Node, Public)]
        pub directories: Vec<PathBuf>,
        /// Class of this node's disks, such as `hdd`; empty for the default class.
        #[setting(Node, Public)]
        pub disk_class: String,
        /// Exceptions to `storage.disk_class`, each as `directory=class`.
        #[setting(Node, Public)]
        pub disk_classes: Vec<String>,
        /// Whether an empty directory becomes a new disk even if a disk of this node is missing. Set it to
        /// replace a lost disk.
        #[setting(Node, Public)]
        pub replace_lost: bool,
        /// Like `storage.replace_lost`, but only for new volumes of `cairn storage`: directories that are a whole file
        /// system, or were created after the node's last start.
        #[setting(Node, Public)]
        pub replace_lost_if_new: bool,
        /// Time in milliseconds for which removed data stays readable, so that reads in progress can finish.
        #[setting(Node, Public)]
        pub read_grace_ms: u64,
        /// Time within which all data on a disk is read and verified once. 0 means only on request.
        #[setting(Node, Public)]
        pub scrub_period: Period,
        /// Existing directory on an SSD for the indexes of the disks. Without the setting, each index is on its disk. A
        /// start moves the indexes.
        #[setting(Node, Public)]
        pub index_directory: PathBuf,
        /// Cache of all indexes in bytes, 8,388,608 (8 MiB) or more. 0 means up to a sixteenth of the memory.
        #[setting(Node, Public)]
        pub index_cache_bytes: u64,
        /// Maximum number of open files per disk, 160 or more. 0 means as many as the limit of open files allows.
        #[setting(Node, Public)]
        pub open_files: usize,
        /// Threads that read each disk, 3 to 64. 0 derives the number from cores, memory and device.
        #[setting(Node, Public)]
        pub disk_threads: usize,
    }
}

section! {
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct EngineSection {
        /// Maximum size in bytes of objects that are stored inside their metadata record, 0 to 65,536.
        #[setting(Node, Public)]
        pub inline_limit_bytes: u32,
        /// Maximum size in bytes of objects and parts that get only two data shards, up to 1,048,576; 0 for none. They
        /// are read from two disks, but take twice their size with the profile 4+2, and three times with 8+4.
        #[setting(Node, Public)]
        pub small_limit_bytes: u64,
        /// Memory in bytes for object data in flight, 33,554,432 (32 MiB) or more. 0 means a quarter of the memory up
        /// to 512 MiB, or an eighth up to 512 MiB per core if that is more. One server below 1 GiB takes an eighth.
        #[setting(Node, Public)]
        pub budget_bytes: u64,
        /// Directory of the spool: a temporary file that buffers slow uploads when the memory for object data
        /// runs low.
        #[setting(Node, Public)]
        pub spool_directory: PathBuf,
    }
}

section! {
    #[expect(clippy::struct_field_names, reason = "units stand last")]
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct WorkersSection {
        /// Interval in milliseconds at which data of deleted objects is removed, 10 or more.
        #[setting(Node, Public)]
        pub reclaim_interval_ms: u64,
        /// Interval in milliseconds at which disks are searched for orphaned data, 10 or more.
        #[setting(Node, Public)]
        pub collect_interval_ms: u64,
        /// Minimum age in milliseconds of orphaned data before removal. Must exceed the duration of any upload.
        #[setting(Node, Public)]
        pub collect_age_ms: u64,
    }
}

impl Default for MetaSection {
    fn default() -> Self {
        Self {
            directory: PathBuf::new(),
            data_groups: 8,
            snapshot_entries: 10_000,
            log_bytes: 256 * 1024 * 1024,
            inline_percent: 20,
            memory_bytes: 0,
            compaction_threads: 0,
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
            replace_lost_if_new: false,
            read_grace_ms: 30_000,
            index_directory: PathBuf::new(),
            index_cache_bytes: 0,
            open_files: 0,
            disk_threads: 0,
            scrub_period: Period::from_secs(14 * 86_400),
        }
    }
}

impl Default for EngineSection {
    fn default() -> Self {
        Self {
            inline_limit_bytes: 16 * 1024,
            small_limit_bytes: 1024 * 1024,
            budget_bytes: 0,
            spool_directory: PathBuf::from("/var/tmp"),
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
