//! Points: the states that a backup of everything can restore.
//!
//! A *point* has the rows of the metadata at one instant, and all blobs that they refer to. Blobs and runs of rows are
//! stored once, and later points refer to them. Blobs are stored without erasure coding, so that a restore can write
//! them to any number of disks.
//!
//! `save` creates a point, with `blobs`. `load` restores all of its metadata, and `read` looks up single rows and
//! blobs. `list` shows the points at a place, and `selection` picks one. `stored` lets other programs check them.

mod blobs;
pub(crate) mod dependencies;
mod last_point;
mod list;
mod load;
mod read;
mod save;
mod selection;
mod stored;
#[cfg(test)]
mod tests;

pub(crate) use last_point::LastPoint;
pub(crate) use list::{Histories, lacking_given_up, lacking_imports};
pub use list::{PointListing, has_other_server, list};
pub(crate) use load::OpenPoint;
pub(crate) use read::PointReader;
pub(crate) use save::SaveProgress;
pub use save::SourceStore;
pub use stored::StoredPoint;
