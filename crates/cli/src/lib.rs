//! The command line: its arguments, `cairn admin`, `cairn healthcheck`, and the manual pages.
//!
//! The commands that run a server or open its files are in the crates `single-server`, `backup` and
//! `server`.
//!
//! # Modules
//!
//! - `arguments` defines all commands and flags. Their doc comments are the help texts.
//! - `help` adds examples, groups of commands and tips to the help.
//! - `manual` generates manual pages, shell completions, and parts of the manual's reference.
//! - `configure` builds the configuration of a single server from its flags and all other sources.
//! - `operator` runs `cairn healthcheck` and the commands of `cairn admin`, and prints their
//!   results. The server's side is `cairn_admin::commands`.
//! - `ca` is `cairn admin ca`, which issues the certificates for TLS between roles.
//! - `local_server` finds the address and the keys of the server on this machine.
//! - `target` chooses the servers that `cairn admin` calls, and finds their keys.
//! - `text` prints results as lines and aligned tables.

pub mod arguments;
mod ca;
pub mod configure;
mod help;
pub mod local_server;
pub mod manual;
pub mod operator;
mod target;
mod text;
