//! Clients for a cluster: `MetaClient` for the metadata groups, and `ShardClient` for the shards on
//! disks.
//!
//! They route each request to a group's leader or a disk's node, and decide what is retried and for
//! how long. A mutation without a reply is never treated as failed: its error marks the outcome as
//! unknown.
//!
//! # Modules
//!
//! Connections and cached state:
//!
//! - `meta` sends each metadata request to its group's leader, and retries until its deadline.
//! - `shards` reads and writes shards, and tracks which disks are slow, unavailable or full.
//! - `peers` keeps the connections to the storage nodes, separately for each disk.
//! - `outages` logs when a node stops responding and when it returns.
//! - `topology` caches the cluster's nodes, disks, pools and placement groups.
//! - `identity_follower` keeps a leased copy of all accounts and identities up to date.
//! - `paging` continues a listing across all key ranges of a bucket.
//! - `decoder` decodes compressed arrays on threads of low priority, for gateways and storage
//!   nodes.
//!
//! Typed requests to the metadata, by subject:
//!
//! - `buckets` looks buckets up, and coordinates the steps of creating and deleting them.
//! - `objects` reads and changes the records of objects.
//! - `versions` reads the versioning state of a bucket, and lists versions.
//! - `uploads` handles multipart uploads and their parts.
//! - `settings` handles the settings of buckets, and the tags, ACL and lock of versions.
//! - `blobs` handles the rows that determine which shards must stay and which may be removed.
//! - `accounts` handles accounts, their access keys and identity records.
//! - `quotas` changes the quotas of owners, and moves allowance to the data group that needs it.
//! - `sealed_keys` handles cluster keys and data keys, only in their sealed form.
//! - `schedule` handles work that becomes due with time, such as lifecycle actions and restores.
//! - `feeds` reads the feeds of data groups, and manages their consumers.
//! - `replication` stores changes that arrive from another bucket, and the states of copies.
//! - `import` sends the requests of a bucket's import.
//! - `maintenance` changes the maintenance state in the root group.
//! - `work_records` handles the records in which background work keeps its progress and results.
//! - `reports` sends and collects the reports in which running processes describe themselves.

pub mod accounts;
pub mod blobs;
pub mod buckets;
mod decoder;
mod feeds;
pub mod identity_follower;
mod import;
mod maintenance;
pub mod meta;
pub mod objects;
pub mod outages;
mod paging;
pub mod peers;
mod quotas;
mod replication;
pub mod reports;
pub mod schedule;
pub mod sealed_keys;
pub mod settings;
pub mod shards;
pub mod topology;
pub mod uploads;
pub mod versions;
pub mod work_records;

pub use accounts::{Accounts, Identities, IdentityCache};
pub use blobs::Blobs;
pub use buckets::Buckets;
pub use decoder::Decoder;
pub use feeds::{Awaited, Feeds};
pub use identity_follower::{IdentityFollower, IdentitySnapshot};
pub use meta::{
    AllGroups, Changes, Indexed, MetaClient, MutateError, QueryError, RepeatedQueries, RootGroup,
};
pub use objects::Objects;
pub use peers::Peers;
pub use quotas::Quotas;
pub use reports::Reports;
pub use schedule::{RestoreAttempt, Schedule};
pub use sealed_keys::SealedKeys;
pub use shards::{ShardClient, ShardError, ShardErrorKind};
pub use topology::TopologyCache;
pub use uploads::Uploads;
pub use work_records::WorkRecords;
