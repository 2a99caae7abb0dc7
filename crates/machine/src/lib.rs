//! A single server: `cairn serve` and `cairn dev`, which run all roles of a cluster in one process.
//!
//! | module | subject |
//! |---|---|
//! | [`start`] | the two commands, and the order of the start and the stop |
//! | `composition` | the metadata, storage and engine of the process, wired together |
//! | [`directories`] | the server's directories, and the roster that lists them |
//! | [`replicas`] | the copies of the metadata in these directories |
//! | `supervisor` | the rounds that follow directories and disks as they come and go |
//! | [`test_controls`] | the HTTP calls with which tests reset `cairn dev` and inject faults |
//! | [`restore`] | `cairn restore` and `backup.restore_point`, which start a server to fill it from a backup |
//!
//! The parts that a role of a cluster starts too, such as clients, keys and the gateway, are in `cairn-process`.
//! The roles themselves are in `cairn-server`.

mod composition;
pub mod directories;
pub mod replicas;
pub mod restore;
pub mod start;
mod supervisor;
pub mod test_controls;
