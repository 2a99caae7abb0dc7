//! Test support shared by several crates. Product code never depends on it.
//!
//! Each module has a Cargo feature of the same name, except `btree_store`, whose feature is `catalog`.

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

#[cfg(feature = "catalog")]
pub use btree_store::{BTreeCursor, BTreeStore, ReadCounts};
#[cfg(feature = "catalog")]
pub use cairn_catalog::audit;
