//! XML documents: a strict parser for requests and a writer for responses.

pub mod access_control;
pub mod bucket_logging;
pub mod complete_upload;
pub mod cors;
pub mod create_bucket;
pub mod delete_objects;
pub mod encryption;
pub mod lifecycle;
pub mod lock;
pub mod notification;
pub mod ownership_controls;
pub mod public_access_block;
pub(crate) mod reader;
pub mod replication;
pub mod restore;
pub mod switches;
pub mod tagging;
pub mod versioning;
pub mod writer;

pub use reader::explain_encoding;
