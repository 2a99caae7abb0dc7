//! Checks of storage nodes, disks and pools.
//!
//! `inventory` compares the registered disks with the reported ones, and `blob_counts` counts the blobs on those that
//! are away. From both, `report` builds the rows and findings of nodes and disks, with the help of `condition` and
//! `space`. The other modules check `pools`, the `directories` of a single server and shared `physical` disks, and
//! estimate the `capacity` for further objects.

pub(super) mod blob_counts;
pub mod capacity;
mod condition;
pub(super) mod directories;
pub(super) mod inventory;
pub(super) mod physical;
mod pools;
pub(super) mod report;
pub(super) mod space;
