//! Backups and restores.
//!
//! There are two backups. That of the *metadata* consists of snapshots and the Raft log.
//! `cairn_meta` writes it, because it follows the log and the tables. The backup of *everything*
//! has the metadata's rows and the objects.
//!
//! Errors that are only ever printed, in the status or by a command, are those of `anyhow`.
//!
//! # Modules
//!
//! - `places` stores the files of backups in a directory, a bucket or on the cluster's own disks.
//! - `metadata` connects the metadata's backup to the disks.
//! - `archive` names, encrypts and packs the files of a backup of everything.
//! - `points` saves, loads, lists and selects points, which are the states that can be restored.
//! - `schedule` runs the backup of everything when it is due.
//! - `site` has the place, the metadata and the published state, which all work on the backup shares.
//! - `lookout` compares the points with the place, and reports what can be restored.
//! - `service` adds the backup's state to a metadata node's status, and passes requests to `calls`.
//! - `calls` serves the admin API's requests about the backup, on the leader of the root group.
//! - `partial` lists the contents of a point, and restores a part of it into the running store.
//! - `drill` restores a point into a temporary directory, and reads its objects.
//! - `jobs` runs the long work of those two in the background.
//! - `retention` decides how long points stay, and deletes them with the files that only they need.
//! - `verification` reads all points back in daily shares, and the newest one on request.
//! - `tier_copies` finds the points that need copies in cold tiers.
//! - `histories` keeps a store and its copies from overwriting each other in a shared backup or
//!   cold tier.
//! - `restore` does the work of `cairn restore`, `cairn admin restore-metadata` and
//!   `cairn salvage`.
//! - `error` defines the error of the backup of everything.

mod archive;
mod calls;
mod drill;
mod error;
pub mod histories;
mod jobs;
mod lookout;
pub mod metadata;
mod partial;
pub mod places;
pub mod points;
pub mod restore;
mod retention;
pub mod schedule;
pub mod service;
mod site;
#[cfg(test)]
mod test_server;
pub mod tier_copies;
mod verification;
