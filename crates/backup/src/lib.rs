//! Backups and restores.
//!
//! There are two backups. That of the *metadata* consists of snapshots and the Raft log. `cairn_meta` writes it,
//! because it follows the log and the tables. The backup of *everything* has the metadata's rows and the objects.
//!
//! | module | subject |
//! |---|---|
//! | [`places`] | storage for the files: a directory, a bucket, or the cluster's own disks |
//! | [`metadata`] | choice of the place for the metadata's backup |
//! | `archive` | names, encryption and packing of the files of a backup of everything |
//! | [`points`] | states that can be restored: saving, loading, listing and selecting them |
//! | [`schedule`] | the task that makes points, and reports what can be restored |
//! | [`service`] | the schedule's part of a metadata node's status, and the entry of `calls` |
//! | `calls` | requests of the admin API, which the leader of the root group serves |
//! | `partial` | listing the contents of a point, and restoring a part of it into the running store |
//! | `retention` | deletion of old points |
//! | `verification` | reading points back, daily or on request |
//! | [`histories`] | copies of a store: new histories, marks in shared places, and the choice between histories |
//! | [`restore`] | `cairn restore`, `cairn admin restore-metadata` and `cairn salvage` |
//!
//! Errors that are only ever printed, in the status or by a command, are those of `anyhow`.

mod archive;
mod calls;
mod error;
pub mod histories;
pub mod metadata;
mod partial;
pub mod places;
pub mod points;
pub mod restore;
mod retention;
pub mod schedule;
pub mod service;
#[cfg(test)]
mod test_server;
mod verification;
