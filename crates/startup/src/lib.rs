//! Parts that every Cairn process starts, be it a single server or one role of a cluster.
//!
//! This crate turns the settings into running parts of the lower crates, and connects those parts.
//! It does not decide which parts a process has, or in which order they start:
//! `cairn-single-server` does that for `cairn serve` and `cairn dev`, and `cairn-server` for the
//! roles.
//!
//! # Modules
//!
//! - `system` handles signals, sockets, open files, the umask and the time limits of a stop.
//! - `settings` converts the settings to the types of the lower crates.
//! - `edited_file` notices that the configuration file was edited after the start.
//! - `context` holds the clock, the metrics and the tasks of the process.
//! - `keys` loads and saves the files of master keys, and prepares the cluster keys at the start.
//! - `refusal` marks the refusals of a start on which `cairn recover` acts.
//! - `certificate` loads TLS certificates, and reloads them when their files change.
//! - `clients` creates the clients of the other roles and of servers outside the cluster.
//! - `nodes` registers nodes and their disks in the root group.
//! - `services` creates the services that gateway and admin API share, and decides for
//!   `cairn admin explain`.
//! - `store_settings` passes the settings that the store keeps to the running parts, and tries new ones.
//! - `gateway` starts the S3 gateway, with websites, web pages and the consumers of feeds.
//! - `workers` starts the background workers.
//! - `backup` starts the backup of everything.
//! - `restore` sets up the source and the job of a restore of everything.
//! - `monitoring` starts the process's own metrics, the audit log and the periodic checks of the
//!   cluster.
//! - `alerts` starts the alerts that follow from those checks.

pub mod alerts;
pub mod backup;
pub mod certificate;
pub mod clients;
pub mod context;
pub mod edited_file;
pub mod gateway;
pub mod keys;
pub mod monitoring;
pub mod nodes;
pub mod refusal;
pub mod restore;
pub mod services;
pub mod settings;
pub mod store_settings;
pub mod system;
pub mod workers;
