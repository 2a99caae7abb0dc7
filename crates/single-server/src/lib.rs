//! A single server: `cairn serve` and `cairn dev`, which run all roles of a cluster in one process.
//!
//! The parts that a role of a cluster starts too, such as clients, keys and the gateway, are in
//! `cairn-startup`. The roles themselves are in `cairn-server`.
//!
//! # Modules
//!
//! - `start` runs the two commands, and defines the order of the start and the stop.
//! - `composition` wires the metadata, the storage and the engine of the process together.
//! - `directories` finds the server's directories, and detects missing, outdated and copied ones.
//! - `replicas` opens the copies of the metadata in these directories, and chooses those that vote.
//! - `supervisor` follows directories and disks as they come and go, and lets idle disks sleep.
//! - `test_controls` serves the HTTP calls with which tests reset `cairn dev` and set fault rules.
//!   The faults take effect in `cairn_gateway::faults`.
//! - `restore` starts a server to fill it from a backup, for `cairn restore` and
//!   `backup.restore_point`.
//! - `recover` is `cairn recover`, which finds out what has happened to a store, and brings it back.
//! - `service` is `cairn setup`, which installs the server as a service of systemd.

mod composition;
pub mod directories;
pub mod recover;
pub mod replicas;
pub mod restore;
pub mod service;
pub mod start;
mod supervisor;
pub mod test_controls;
