//! Data types shared by all crates of Cairn.
//!
//! The crate has no I/O, no serialization and no async code. Types with a `parse` or `new` that
//! returns a `Result` are validated on construction, so code that receives such a value does not
//! check again.
//!
//! # Modules
//!
//! Buckets and objects:
//!
//! - `name` validates the names of buckets and the keys of objects.
//! - `object` describes versions and the location of their bytes.
//! - `version` defines the versioning state of buckets, and the version ids that clients use.
//! - `etag` defines ETags.
//! - `checksum` defines the checksums that clients send in addition to the MD5.
//! - `settings` defines the settings of buckets and versions.
//! - `tag` defines tags and their limits.
//! - `acl` defines access control lists.
//! - `lock` defines the protection of versions against deletion.
//! - `storage_class` defines storage classes, and the classes of disks that they are mapped to.
//! - `archive` describes versions whose bytes are in a cold tier.
//! - `encryption` defines sealed data keys, cluster keys and the length of encrypted bodies.
//! - `key_names` validates the names and ids of encryption keys.
//! - `replication` defines the origin of a version, and the state of its copies.
//! - `import` describes the import of a bucket from another server.
//! - `account` defines accounts and their access keys.
//!
//! The cluster and its processes:
//!
//! - `namespace` defines the mutations and queries of the metadata, with their results and
//!   refusals.
//! - `cluster` describes nodes, disks, pools and placement groups.
//! - `digest` sums up sets of shards, so that a census can compare metadata and disks cheaply.
//! - `mode` names every difference between the modes of a process, with one function for each.
//! - `console_paths` lists the paths on the console's port that the web pages must leave free.
//!
//! Basic values:
//!
//! - `id` has a newtype for each kind of identifier.
//! - `time` defines points in time.
//! - `outcome` states whether a failed write certainly had no effect.
//! - `word` keeps a value from a later release intact, instead of rejecting the report that has it.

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
