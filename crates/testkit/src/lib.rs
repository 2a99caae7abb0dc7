//! Test support shared by several crates. Product code never depends on it.
//!
//! Each module has a Cargo feature of the same name, except `btree_store`, whose feature is
//! `catalog`, and `topology`, which needs none.
//!
//! A fixture for a test without processes starts from `cluster`. It adds only what belongs to its
//! crate's subject: the service under test, and the faults that its tests need.
//!
//! This crate uses only `cairn-storage` and crates below it. A build of the workspace enables all
//! features, so a change to any dependency compiles the tests of `cairn-schema`, `cairn-catalog`
//! and `cairn-storage` again. Fixtures therefore call the constructors of the engine, the keys and
//! the identities themselves, with the clients from here.
//!
//! The unit tests of a crate that this one uses, such as `cairn-cluster-client`, cannot get that
//! crate's types from here: they belong to a second copy of the crate. Integration tests can.
//!
//! # Modules
//!
//! - `arbitrary` has proptest strategies for the types of `cairn-types`.
//! - `btree_store` stores the rows of the catalog in memory.
//! - `catalog_node` is a metadata node with the real state machine, but without Raft and RocksDB.
//! - `cluster` creates a cluster in the test's process, with its write pool, clients and buckets.
//! - `metadata_service` serves a fake metadata node whose replies the test supplies.
//! - `simulated_disk` is a disk in memory that can lose unsynced writes in a power cut.
//! - `storage_node` is a real storage node with disks in memory.
//! - `topology` has the ids of the test cluster, and builds topologies and their mutations.
//! - `wait` polls for a condition.

#[cfg(feature = "arbitrary")]
pub mod arbitrary;
#[cfg(feature = "catalog")]
mod btree_store;
#[cfg(feature = "catalog-node")]
pub mod catalog_node;
#[cfg(feature = "cluster")]
pub mod cluster;
#[cfg(feature = "metadata-service")]
pub mod metadata_service;
#[cfg(feature = "simulated-disk")]
pub mod simulated_disk;
#[cfg(feature = "storage-node")]
pub mod storage_node;
pub mod topology;
#[cfg(feature = "wait")]
pub mod wait;

#[cfg(feature = "catalog")]
pub use btree_store::{BTreeCursor, BTreeStore, ReadCounts};
#[cfg(feature = "catalog")]
pub use cairn_catalog::audit;
