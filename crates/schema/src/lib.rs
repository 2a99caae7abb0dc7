//! Protobuf encoding of data types, commands and records: one schema for the Raft log, the tables
//! and the wire.
//!
//! All conversions between the types of `cairn-types` and their encoded form are in this crate.
//! `proto::X::from(&x)` cannot fail. `X::try_from(proto)` validates the fields, because bytes from
//! disks and peers are untrusted. Missing fields, unknown values, wrong lengths and invalid names
//! return a [`DecodeError`] that names the field; no input causes a panic. Limits, such as the
//! number of keys or the length of a part, are checked where a command is applied.
//!
//! Encoding does not validate. An invalid value, such as an [`Extent`](cairn_types::object::Extent)
//! with fewer roots than shards, is encoded, but cannot be decoded.
//!
//! Unknown fields are ignored, as usual in protobuf: an older release would not notice that a
//! command has a new field. Therefore a change in the meaning of a command requires a new apply
//! version, and a change in its encoding requires a new [`command::VERSION`].
//!
//! # Modules
//!
//! - `proto` is generated from `proto/cairn/schema/v1`.
//! - `command` encodes the commands in the Raft log, with their format version.
//! - `field` decodes single fields strictly, also for other crates.
//! - `namespace` converts mutations, queries and their results.
//! - `object` converts versions, uploads, parts, HTTP headers and checksums.
//! - `settings` converts owners, ACLs, tags, object lock and bucket settings.
//! - `account` converts accounts and access keys.
//! - `identity` converts identity records and their changes.
//! - `quota` converts the quotas of owners.
//! - `encryption` converts sealed data keys and cluster keys.
//! - `archive` converts the state of versions in cold tiers.
//! - `feed` converts the mutations and queries of feeds.
//! - `replication` converts the states and mutations of replication.
//! - `import` converts the mutations and queries of imports.
//! - `cluster` converts nodes, disks, pools and placement groups.
//! - `maintenance` converts the conditions of disks, moves, controls and work records.

pub mod command;
pub mod field;

mod account;
mod archive;
mod cluster;
mod encryption;
mod feed;
mod identity;
mod import;
mod maintenance;
mod namespace;
mod object;
mod quota;
mod replication;
mod settings;

pub use account::{access_key_id, canonical_id};
pub use command::{decode_command, encode_command};
pub use field::DecodeError;
pub use maintenance::{disk_health, disk_health_number};
pub use namespace::{bucket_state, bucket_state_message};
pub use object::{
    announced_id, announced_id_text, class_targets, class_targets_message, storage_class,
    storage_class_number, version_id, version_id_bytes, versioning, versioning_number,
};
pub use settings::{
    canonical_id_text, document, document_kind, document_kind_number, initial_settings,
    initial_settings_message, object_settings, object_settings_message, optional_canonical_id,
    quota_message,
};

/// Messages generated from `proto/cairn/schema/v1`. Their fields are not validated.
///
/// The module includes the messages for table rows. Their conversions are in the crate that stores the rows.
#[allow(
    clippy::all,
    clippy::pedantic,
    missing_docs,
    unreachable_pub,
    reason = "generated code; the schema determines which lints apply"
)]
pub mod proto {
    include!(concat!(env!("OUT_DIR"), "/cairn.schema.v1.rs"));
}
