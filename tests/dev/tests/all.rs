//! Process tests of `cairn dev` from outside: kills, damaged disks, exhausted resources, wrong configuration
//! and common tools.

#![expect(
    clippy::disallowed_methods,
    reason = "tests see the server from outside: real clocks and their own environment"
)]
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test panics if the server misbehaves, in its helpers too"
)]

mod access;
mod bad_start;
mod client_tools;
mod collect;
mod crash;
mod damage;
mod fixture;
mod install;
mod master_key;
mod metadata_damage;
mod metadata_full;
mod metrics;
mod open_files;
mod overload;
mod reclaim;
mod released;
mod shutdown;
mod start_messages;
mod status;
mod typed_files;
mod typed_settings;
mod users;
