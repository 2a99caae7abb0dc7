//! MinIO's admin API, policies and exports, translated onto Cairn's identities.
//!
//! # Modules
//!
//! - `admin` serves the part of MinIO's admin API that scripts use, such as the calls of
//!   `mc admin`.
//! - `dialect` translates MinIO's policies to those of AWS, which Cairn evaluates.
//! - `import` imports identities from MinIO's export.
//! - `mapping` represents MinIO's users, groups, policies and service accounts as Cairn's records.
//! - `json_memory` estimates the memory that a JSON text takes once it is parsed.

pub mod admin;
pub mod dialect;
pub mod import;
mod json_memory;
pub mod mapping;
