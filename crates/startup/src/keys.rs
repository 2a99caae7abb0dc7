//! Secret keys of a process. `cairn-keys` uses them to manage the keys of objects.

pub mod cluster_keys;
mod file_modes;
pub mod master_key;
