//! Compares the shards that disks list with the blobs that the metadata refers to, and counts the
//! result.
//!
//! A [`Surveyor`] finds the state of each shard, a [`Tally`] adds these states up to a [`Census`],
//! and [`reports`] has the records in which the coordinator publishes its results. Nothing here
//! changes a disk.
//!
//! The plans and records that the workers share with the admin API are here too. The crate
//! `workers` carries the plans out.
//!
//! # Modules
//!
//! The census:
//!
//! - `scan` merges the blobs of one placement group with the lists of its disks.
//! - `listing` lists the shards that one disk has of one placement group.
//! - `comparison` compares a placement group by digests, so that most rows need not be read.
//! - `survey` finds the state of the shards of given blobs.
//! - `presence` defines the states that the shards of one blob can have.
//! - `given_up` records the lost blobs that an operator has given up.
//! - `tally` adds the states of blobs up to the numbers of a census.
//! - `totals` counts the versions and parts of each data group.
//! - `pass` keeps the position and counts of a periodic census across elections and restarts.
//! - `reports` defines the stored results of census and repair.
//!
//! Plans and records:
//!
//! - `planning` plans pools and placement groups that fit the cluster's disks.
//! - `profiles` decides when the write pool gets another erasure profile, and which one to offer.
//! - `placement` chooses new members of placement groups after a loss, for a drain and for balance.
//! - `filling` chooses the placement groups that are large enough to get no more blobs.
//! - `retirement` chooses the placement groups that a pool has too many of.
//! - `schedule` decides which placement groups are repaired at the same time.
//! - `conversion` finds the blobs that are due for another pool, and records their conversion.
//! - `storage_classes` maps storage classes to pools and cold tiers.
//! - `tiers` defines the records of the cold tiers' failures, and of their comparison with the metadata.
//! - `history` defines the records of a store's history and of its promotion.
//! - `restore` defines the records of a running or finished restore of everything.
//! - `backup_places` records the present and the former places that have points of the backup.
//! - `deletion` decides whether a point, an archived object or a master key may go.

pub mod backup_places;
mod comparison;
pub mod conversion;
pub mod deletion;
pub mod filling;
mod given_up;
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
pub mod tiers;
mod totals;

pub use comparison::Comparison;
pub use given_up::GivenUp;
pub use pass::{PASS_RECORD, Pass};
pub use presence::{BlobSurvey, Presence, ShardSurvey};
pub use reports::{Census, RepairReport};
pub use scan::{GroupScan, Page};
pub use survey::Surveyor;
pub use tally::{BucketTotal, Tally, bucket_totals};
pub use totals::GroupTotals;
