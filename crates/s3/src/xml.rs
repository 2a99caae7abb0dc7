//! XML documents: a parser that is strict for requests and tolerant for replies, and a writer.

pub mod access_control;
pub mod bucket_logging;
pub mod complete_upload;
pub mod cors;
pub mod create_bucket;
pub mod delete_objects;
pub mod encryption;
pub mod lifecycle;
pub mod lock;
pub mod metrics;
pub mod notification;
pub mod ownership_controls;
pub mod public_access_block;
pub(crate) mod reader;
pub mod replication;
pub mod restore;
pub mod switches;
pub mod tagging;
pub mod versioning;
pub mod website;
pub mod writer;

pub use reader::{Element, Reply, explain_encoding};
