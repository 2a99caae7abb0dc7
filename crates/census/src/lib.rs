//! Compares the shards that disks list with the blobs that the metadata refers to, and counts the result.
//!
//! A [`Surveyor`] finds the state of each shard, a [`Tally`] adds these states up to a [`Census`], and
//! [`reports`] has the records in which the coordinator publishes its results. Nothing here changes a disk.
//!
//! The plans that the workers share with the admin API are here too: [`planning`] and [`profiles`] of pools,
//! [`placement`] of members that move, [`filling`] and [`retirement`] of groups, [`conversion`] of blobs,
//! and the mapping of [`storage_classes`]. So are the records of the store's [`history`], and those of its
//! [`restore`].

mod comparison;
pub mod conversion;
pub mod filling;
pub mod history;
mod listing;
mod pass;
pub mod placement;
pub mod planning;
mod presence;
pub mod profiles;
pub mod reports;
pub mod restore;
pub mod retirement;
mod scan;
pub mod schedule;
pub mod storage_classes;
mod survey;
mod tally;
mod totals;

pub use comparison::Comparison;
pub use pass::{PASS_RECORD, Pass};
pub use presence::{BlobSurvey, Presence, ShardSurvey};
pub use reports::{Census, RepairReport};
pub use scan::{GroupScan, Page};
pub use survey::Surveyor;
pub use tally::{BucketTotal, Tally, bucket_totals};
pub use totals::GroupTotals;
