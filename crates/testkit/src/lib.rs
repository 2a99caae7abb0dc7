//! Test support shared by several crates. Product code never depends on it.
//!
//! Each module has a Cargo feature of the same name, except `btree_store`, whose feature is
//! `catalog`, and `topology`, which needs none.
//!
//! # Modules
//!
//! - `arbitrary` has proptest strategies for the types of `cairn-types`.
//! - `btree_store` stores the rows of the catalog in memory.
//! - `catalog_node` is a metadata node with the real state machine, but without Raft and RocksDB.
//! - `metadata_service` is a fake metadata node whose replies the test supplies.
//! - `simulated_disk` is a disk in memory that can lose unsynced writes in a power cut.
//! - `storage_node` is a storage node in the test's process, with one disk in memory.
//! - `topology` builds the topology of a large cluster.

#[cfg(feature = "arbitrary")]
pub mod arbitrary;
#[cfg(feature = "catalog")]
mod btree_store;
#[cfg(feature = "catalog-node")]
pub mod catalog_node;
#[cfg(feature = "metadata-service")]
pub mod metadata_service;
#[cfg(feature = "simulated-disk")]
pub mod simulated_disk;
#[cfg(feature = "storage-node")]
pub mod storage_node;
pub mod topology;

#[cfg(feature = "catalog")]
pub use btree_store::{BTreeCursor, BTreeStore, ReadCounts};
#[cfg(feature = "catalog")]
pub use cairn_catalog::audit;
