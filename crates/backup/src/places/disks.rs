//! The backup of the metadata on the cluster's own storage disks.
//!
//! `cairn_meta` decides which files a backup has. This module encrypts each file under the master key, and cuts
//! it into erasure-coded *pieces* (`edition`). The pieces go to the members of one placement group (`placement`), so
//! they survive whatever the objects survive. Their names describe them fully, so the lists of the disks are the
//! only index (`inventory`).
//!
//! - `DiskStore` writes the backup of a running cluster, and keeps it redundant.
//! - [`FoundDisks`] reads it without any metadata, from directories or from storage nodes (`service`).

mod edition;
mod found;
mod inventory;
mod placement;
mod service;
mod store;
#[cfg(test)]
pub(super) mod tests;

pub use found::FoundDisks;
pub(crate) use found::Obstacle;
pub(crate) use placement::Placement;
pub use service::offers::{collect_offers, offer};
pub(crate) use store::DiskStore;
