//! Clients for a cluster: `MetaClient` for the metadata groups, and `ShardClient` for the shards on disks.
//!
//! They route each request to a group's leader or a disk's node, and decide what is retried and for how long.
//! A mutation without a reply is never treated as failed: its error marks the outcome as unknown.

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
pub use meta::{Changes, Indexed, MetaClient, MutateError, QueryError, RepeatedQueries};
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
