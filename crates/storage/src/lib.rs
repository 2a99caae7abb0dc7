//! Storage role: stores shards of blobs in segment files on disks. It is independent of buckets and
//! objects.
//!
//! Guarantees:
//!
//! - A write is acknowledged only when its bytes are durable.
//! - A failed write leaves either the complete shard or nothing.
//! - Every byte that is returned matches the hash that its writer computed.
//! - If the index is lost, every intact shard can be recovered from the segments.
//!
//! # Modules
//!
//! The node, with [`Storage`] as its entry:
//!
//! - `storage` opens, adds, removes and closes the disks of a node.
//! - `service` is the gRPC service of these disks.
//! - `config` defines the configuration of the role.
//! - `resources` sizes the memory, open files and threads of the disks to fit the machine.
//! - `identity` determines the cluster and node that the disks belong to, before any is opened.
//! - `disk_list` records the disks that were added to a running node or removed from it.
//! - `intake` admits new shards, and stops doing so before the node stops.
//! - `compute` reduces arrays that are stored in the shards.
//! - `repair` rebuilds a shard from those on other disks, when `cairn_workers::repair` orders it.
//! - `backup` stores pieces of the metadata's backup, which an [`OfflineDisk`] reads without a
//!   cluster.
//!
//! One disk, from the outermost layer to the innermost:
//!
//! - `shards` is a disk in service, with its writers, readers, garbage collector and scrub.
//! - `epochs` rejects writers whose epoch of a placement group is outdated.
//! - `registry` holds the index and the state that changes together with it, and defines the order of
//!   the steps in writes and removals.
//! - `index` maps each shard to the locations of its cells.
//! - `recovery` makes index and segments agree when a disk is opened.
//! - `scan` reads the records of a segment in order.
//! - `record` defines the format of segments.
//! - `label` defines the label that identifies a disk.
//! - `disk` is the interface to a disk's files, on a file system or in memory.
//! - `memory` accounts for the memory of `--in-memory`, and provides its temporary directory.

mod backup;
mod compute;
pub mod config;
pub mod disk;
mod disk_list;
pub mod epochs;
pub mod identity;
pub mod index;
mod intake;
pub mod label;
pub mod memory;
pub mod record;
pub mod recovery;
pub mod registry;
mod repair;
mod resources;
pub mod scan;
pub mod service;
pub mod shards;
pub mod storage;

pub use backup::{DIRECTORY as BACKUP_DIRECTORY, OfflineDisk};
pub use compute::Compute;
pub use config::StorageConfig;
pub use disk_list::DiskList;
pub use identity::{identify, identify_all};
pub use intake::{Intake, IntakeMode};
pub use repair::Repair;
pub use resources::spare_files;
pub use storage::{DiskInfo, OpenError, Storage};
