//! MinIO's admin API, policies and exports, translated onto Cairn's identities.

pub mod admin;
pub mod dialect;
pub mod import;
mod json_memory;
pub mod mapping;
