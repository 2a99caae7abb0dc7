//! Mutations and queries of the metadata, and their results.
//!
//! A `Mutation` becomes a command in the log of one Raft group. A `Query` is one linearizable read of one
//! group. Root mutations and queries go to the root group; data mutations and queries go to a data group,
//! usually the one that stores the key: see [`root::BucketEntry::group_of`].

pub mod account;
mod apply_version;
pub mod data;
pub mod feed;
pub mod identity;
pub mod maintenance;
pub mod quota;
pub mod refusal;
pub mod root;

use crate::id::{BucketId, Epoch, RequestId};
use crate::time::Timestamp;

pub use account::{AccountMutation, AccountRefusal, ResealedKey};
pub use apply_version::{
    ANNOUNCED_ID_VERSION, APPLY_VERSION, BYTE_RATE_VERSION, CLOCK_VERSION, DATA_GROUPS_VERSION,
    DATED_ORDER_VERSION, DIGEST_VERSION, DISK_SITE_VERSION, ENCRYPTION_VERSION, FEED_TOTAL_VERSION,
    FEED_VERSION, IDENTITY_RESERVE_VERSION, IDENTITY_VERSION, IMPORT_LOCK_VERSION,
    IMPORT_PROOF_VERSION, IMPORT_VERSION, LARGE_TOPOLOGY_VERSION, LIFECYCLE_VERSION,
    MAINTENANCE_VERSION, METRICS_VERSION, MFA_DELETE_VERSION, MIXED_COPY_VERSION,
    NARROW_BLOB_VERSION, OlderPeer, PART_SHARING_VERSION, PREVIOUS_RELEASE_VERSION, QUIET_VERSION,
    RECORD_REPLACEMENT_VERSION, REPLACED_BYTES_VERSION, REPLICATED_ACL_VERSION, RETIREMENT_VERSION,
    SHARING_VERSION, UPLOAD_SEQUENCE_VERSION, WRITE_PROBE_VERSION,
};
pub use data::{DataMutation, DataQuery, DataReply, DataView};
pub use maintenance::{Control, MAX_DATA_GROUPS, MaintenanceMutation, WorkRecord};
pub use refusal::Refusal;
pub use root::{RootMutation, RootQuery, RootReply, RootView};

/// Change of one Raft group's state.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(
    clippy::large_enum_variant,
    reason = "nearly all mutations are for data groups, and few exist at a time"
)]
pub enum Mutation {
    /// Change of the root group.
    Root(RootMutation),
    /// Change of a data group.
    Data(DataMutation),
}

/// Result of an applied mutation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// Result from the root group.
    Root(RootReply),
    /// Result from a data group.
    Data(DataReply),
}

/// Request that reads one Raft group's state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Query {
    /// Query to the root group.
    Root(RootQuery),
    /// Query to a data group.
    Data(DataQuery),
}

/// Result of a query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum View {
    /// Result from the root group.
    Root(RootView),
    /// Result from a data group.
    Data(DataView),
}

/// Mutation as sent by a client, before it is proposed to the Raft group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MutationRequest {
    /// Request id, equal for all attempts of one request, so that the request is applied at most once.
    pub request: RequestId,
    /// Time at which the client created the request id, by the client's clock. A group only remembers request
    /// ids for a limited time, and refuses older requests.
    pub id_created_at: Timestamp,
    /// Epoch of the bucket settings that the request depends on, if any. Always `None` for the root group.
    pub guard: Option<SettingsGuard>,
    /// S3 request behind the mutation, for the change feed; `None` while the bucket has no feed.
    pub origin: Option<Box<feed::ChangeOrigin>>,
    /// Change to apply.
    pub mutation: Mutation,
}

/// Epoch of the bucket settings that a client used to make a decision, such as authorizing a request.
///
/// If the settings have changed since, or the bucket does not exist, the request is refused with
/// `SettingsChanged`. The client must then read the settings and decide again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SettingsGuard {
    /// Bucket of the request.
    pub bucket: BucketId,
    /// Epoch of the settings that the client has read.
    pub settings: Epoch,
}

/// Entry of the Raft log: a mutation with everything that is needed to apply it, so that all replicas get the
/// same result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    /// Version of the rules by which the command must be applied. A node stops if it does not support this
    /// version.
    pub apply_version: u32,
    /// Request of the client.
    pub request: MutationRequest,
    /// Proposer's clock at the time of the proposal.
    pub proposed: Timestamp,
    /// Proposer's uptime, which shows whether its clock has made a step; `None` before apply version 9.
    pub uptime: Option<Uptime>,
    /// 128 random bits, from which the ids of new versions and uploads are made.
    pub random: u128,
}

/// Time for which a metadata node has run, measured without the system clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Uptime {
    /// System time at the start of the node. It distinguishes the runs of nodes.
    pub started: Timestamp,
    /// Milliseconds since the start.
    pub elapsed_ms: u64,
}
