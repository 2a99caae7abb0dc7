//! MinIO's admin API, policies and exports, translated onto Cairn's identities.

pub mod admin;
pub mod dialect;
pub mod import;
pub mod mapping;
