//! Data types shared by all crates of Cairn.
//!
//! The crate has no I/O, no serialization and no async code. Types with a `parse` or `new` that returns a
//! `Result` are validated on construction, so code that receives such a value does not check again.

pub mod account;
pub mod acl;
pub mod archive;
pub mod checksum;
pub mod cluster;
pub mod console_paths;
pub mod digest;
pub mod encryption;
pub mod etag;
pub mod id;
pub mod import;
pub mod key_names;
pub mod lock;
pub mod mode;
pub mod name;
pub mod namespace;
pub mod object;
pub mod outcome;
pub mod replication;
pub mod settings;
pub mod storage_class;
pub mod tag;
pub mod time;
pub mod version;
pub mod word;
