//! Storage role: stores shards of blobs in segment files on disks. It is independent of buckets and objects.
//!
//! The layers, from the outermost to the innermost:
//!
//! - [`Storage`]: all disks of a node, and their gRPC [`service`].
//! - [`Compute`]: reduces arrays that are stored in the shards.
//! - [`Repair`]: rebuilds shards from those on other disks.
//! - `backup`: pieces of the metadata's backup, which an [`OfflineDisk`] reads without a cluster.
//! - [`shards`]: one disk in service, with its writers, readers, garbage collector and scrub.
//! - [`ledger`]: the [`index`] and the state that changes together with it. Defines the order of the steps in
//!   writes and removals.
//! - [`recovery`]: makes index and segments agree when a disk is opened.
//! - [`scan`]: reads a segment, whose format is defined in [`record`].
//! - [`disk`]: abstracts the file system. [`memory`] replaces the file system for `--in-memory`.
//!
//! Guarantees:
//!
//! - A write is acknowledged only when its bytes are durable.
//! - A failed write leaves either the complete shard or nothing.
//! - Every byte that is returned matches the hash that its writer computed.
//! - If the index is lost, every intact shard can be recovered from the segments.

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
pub mod ledger;
pub mod memory;
pub mod record;
pub mod recovery;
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
