//! Provisioning: accounts, users, buckets and grants that must exist, read from TOML or YAML files.
//!
//! ```toml
//! [[user]]
//! id = "alice"
//! access_key = "0555b35654ad1656d804"
//! secret_key = "…"
//!
//! [[bucket]]
//! name = "photos"
//! owner = "alice"
//! quota = "1GiB"
//! ```

pub mod document;
mod file;

pub use file::Plan;
