//! Compares the shards that disks list with the blobs that the metadata refers to, and counts the result.
//!
//! A [`Surveyor`] finds the state of each shard, a [`Tally`] adds these states up to a [`Census`], and
//! [`reports`] has the records in which the coordinator publishes its results. Nothing here changes a disk.

pub mod conversion;
mod listing;
pub mod placement;
mod presence;
pub mod reports;
mod scan;
mod survey;
mod tally;

pub use presence::{BlobSurvey, Presence, ShardSurvey};
pub use reports::{Census, RepairReport};
pub use scan::{GroupScan, Page};
pub use survey::Surveyor;
pub use tally::{BucketTotal, Tally, bucket_totals};
