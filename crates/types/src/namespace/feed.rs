//! Feeds: ordered records of what happened in a bucket, and the cursors of their consumers.
//!
//! An entry is kept until every consumer has passed it and its retention is over. Only the limits on bytes
//! remove it earlier. A feed outlives its bucket while a consumer has entries to handle, for at most
//! [`DRAIN_LIMIT`].

use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;

use crate::etag::ETag;
use crate::id::{BucketId, VersionId};
use crate::name::{BucketName, ObjectKey};
use crate::storage_class::StorageClass;
use crate::time::Timestamp;

/// Time for which a consumer may go on after its configuration or its bucket was removed.
pub const DRAIN_LIMIT: Duration = Duration::from_hours(7 * 24);

/// Time for which a lease on the consumers of a data group holds.
pub const LEASE_TIME: Duration = Duration::from_secs(6);

/// One of the two feeds of a bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stream {
    /// Changes of objects, written by the commands that make them.
    Changes,
    /// Lines of the access log, which gateways append. They have no retention.
    Requests,
}

/// Identifies a feed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FeedId {
    /// Bucket of the feed.
    pub bucket: BucketId,
    /// Which of its feeds.
    pub stream: Stream,
}

/// Place in a feed, just after an entry. The difference of two positions is an exact backlog.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// Number of the entry. Numbers are consecutive, start at 1, and are not reused in the life of a bucket.
    pub sequence: u64,
    /// Wrapping sum of the lengths of all created objects, or of all lines, up to and including the entry.
    pub bytes: u64,
}

/// Limits of a bucket's change feed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FeedLimits {
    /// Minimum time for which an entry is kept.
    pub retention_seconds: u32,
    /// Maximum stored size of all entries. Above it, the oldest ones are removed.
    pub max_bytes: u64,
}

impl Default for FeedLimits {
    /// Returns the limits of a feed that exists only because it has consumers.
    fn default() -> Self {
        Self {
            retention_seconds: 24 * 3600,
            max_bytes: 1 << 30,
        }
    }
}

/// Request that caused a change.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChangeOrigin {
    /// Id of the caller; empty if it is anonymous.
    pub principal: String,
    /// Address of the client.
    pub source_ip: Option<IpAddr>,
    /// `x-amz-request-id` of the response.
    pub request_id: String,
    /// `x-amz-id-2` of the response.
    pub host_id: String,
    /// Kind of the change, where one mutation serves several: `Post` or `Copy`.
    pub created_by: Option<ChangeKind>,
}

/// Operation on a version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangeKind {
    /// It was uploaded in one request.
    Put,
    /// It was uploaded from a browser's form.
    Post,
    /// It was copied.
    Copy,
    /// Its multipart upload was completed.
    CompleteUpload,
    /// It was removed permanently.
    Delete,
    /// It was created as a delete marker.
    DeleteMarker,
    /// A lifecycle rule removed it permanently.
    Expire,
    /// A lifecycle rule created it as a delete marker.
    ExpireMarker,
    /// A lifecycle rule moved it to a storage class.
    Transition(StorageClass),
    /// Its tags were replaced.
    PutTags,
    /// Its tags were removed.
    DeleteTags,
    /// Its ACL was replaced.
    PutAcl,
    /// Its retention was replaced.
    PutRetention,
    /// Its legal hold was set or released.
    PutLegalHold,
    /// A restore from a cold tier was requested.
    RestoreRequested,
    /// A temporary copy became readable.
    RestoreCompleted {
        /// Class of the archived version.
        class: StorageClass,
        /// End of the temporary copy.
        expires: Timestamp,
    },
    /// The temporary copy was removed.
    RestoreExpired,
    /// It was read. Appended by a gateway after the response, if a notification selects reads.
    Get,
    /// Its headers were read; appended like `Get`.
    Head,
    /// A destination has refused it. Written by the command that records the failure.
    ReplicationFailed,
}

/// Change of one version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// Operation that was applied.
    pub kind: ChangeKind,
    /// Key of the version.
    pub key: ObjectKey,
    /// Id of the version. Clients do not see that of the null version.
    pub version: VersionId,
    /// Whether it is the null version.
    pub is_null: bool,
    /// Length in bytes; 0 for a delete marker.
    pub len: u64,
    /// ETag; `None` for a delete marker.
    pub etag: Option<ETag>,
    /// Whether the change arrived by replication. Such a change is not replicated again.
    pub is_replicated: bool,
    /// Request that caused it; `None` for the cluster's own actions.
    pub origin: Option<ChangeOrigin>,
    /// State of the version's copies; only for `Delete` and `ReplicationFailed`.
    pub copies: Vec<crate::replication::CopyState>,
}

/// Content of an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Payload {
    /// Entry of [`Stream::Changes`].
    Change(Box<Change>),
    /// Entry of [`Stream::Requests`]: whole lines, at most 256 KiB.
    Lines(Bytes),
}

/// Entry of a feed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Position just after the entry.
    pub position: Position,
    /// Commit time by the group's clock.
    pub time: Timestamp,
    /// Content.
    pub payload: Payload,
}

crate::words! {
    /// Purpose of a consumer.
    #[derive(PartialOrd, Ord)]
    pub enum ConsumerKind {
        /// Sends events to one target.
        Notification = "notification",
        /// Copies versions to one destination.
        Replication = "replication",
        /// Writes changes to log objects.
        Journal = "journal",
        /// Writes requests to log objects.
        AccessLog = "access-log",
        /// Copies the bucket from another server, and ignores the entries.
        Import = "import",
    }
}

impl ConsumerKind {
    /// Whether new rules also hold for earlier entries, and so outdate a running step.
    #[must_use]
    pub const fn has_only_newest_rules(self) -> bool {
        matches!(self, Self::Replication | Self::Import)
    }
}

/// Identifies a consumer.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConsumerId {
    /// Bucket whose feed it reads.
    pub bucket: BucketId,
    /// Purpose.
    pub kind: ConsumerKind,
    /// Name, such as the ARN of a target; at most 512 bytes.
    pub name: String,
}

impl ConsumerId {
    /// Returns the feed that the consumer reads.
    pub const fn feed(&self) -> FeedId {
        FeedId {
            bucket: self.bucket,
            stream: match self.kind {
                ConsumerKind::AccessLog => Stream::Requests,
                _ => Stream::Changes,
            },
        }
    }
}

/// Consumer that a configuration document calls for.
///
/// A new consumer starts at the head of the feed. One that a new document lacks still handles the earlier
/// entries, except for replication, which ends at once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subscription {
    /// Purpose.
    pub kind: ConsumerKind,
    /// See [`ConsumerId::name`].
    pub name: String,
    /// Complete configuration, which is also used after the bucket is gone. Opaque to the metadata.
    pub rules: Bytes,
}

/// Rules of a consumer for a part of its feed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerPeriod {
    /// The rules hold for the entries with a higher sequence number, up to the next period. Those of the first
    /// period also hold for earlier entries, which are replayed.
    pub after: u64,
    /// Rules; `None` while the consumer was not configured.
    pub rules: Option<Bytes>,
}

/// Reason why a consumer does not advance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// Time of the first of the consecutive failures.
    pub since: Timestamp,
    /// Last error; at most 1 KiB.
    pub message: String,
}

/// State that a consumer saves.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Progress {
    /// All entries up to here are handled.
    pub cursor: Position,
    /// Number of entries that were removed before the consumer had handled them.
    pub missed: u64,
    /// Current obstacle, if any.
    pub failure: Option<Failure>,
    /// Further state, opaque to the metadata; at most 64 KiB.
    pub state: Bytes,
    /// Whether the consumer has work even when its cursor is at the head. `true` for a new consumer of
    /// replication, and after a change of its rules.
    pub is_busy: bool,
}

/// Consumer with its backlog.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Consumer {
    /// Identity.
    pub id: ConsumerId,
    /// Name that the bucket has or had.
    pub bucket_name: BucketName,
    /// Changes with the progress and the periods. A value is not reused in a group.
    pub revision: u64,
    /// Saved state.
    pub progress: Progress,
    /// Position of the feed's newest entry, or of the consumer's last one if it is draining.
    pub head: Position,
    /// Position just before the feed's oldest entry. A consumer whose cursor is lower has fallen behind.
    pub tail: Position,
    /// Commit time of the oldest entry after the cursor.
    pub oldest_pending: Option<Timestamp>,
    /// Whether its configuration or bucket is gone. It is then removed when its cursor reaches `head`.
    pub is_draining: bool,
}

/// Change of the feeds of a data group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FeedMutation {
    /// Appends 1 to 1,000 entries of at most 1 MiB in all. No effect if the feed is off.
    Append {
        /// Feed to extend.
        feed: FeedId,
        /// Lines, or changes of the kinds `Get` and `Head`.
        payloads: Vec<Payload>,
    },
    /// Replaces the progress of a consumer; the cursor may also move back. Refused with `PreconditionFailed`
    /// if the consumer has another revision or does not exist. The reply is `DataReply::Saved`.
    Save {
        /// Consumer to change.
        id: ConsumerId,
        /// Revision that the caller has read.
        revision: u64,
        /// New progress.
        progress: Progress,
    },
    /// Takes or renews the right to run the group's consumers, for [`LEASE_TIME`]. Refused with
    /// `PreconditionFailed` while another process has it.
    Lease {
        /// Random id of the process.
        holder: u64,
    },
    /// Removes a batch of the oldest entries of a feed that is larger than `max_bytes`, handled or not.
    Shorten {
        /// Feed to shorten.
        feed: FeedId,
        /// Stored size at which the removal ends.
        max_bytes: u64,
    },
    /// Ends the lease if the process has it.
    Release {
        /// Random id of the process.
        holder: u64,
    },
}

/// Read of the feeds of a data group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FeedQuery {
    /// Returns [`FeedView::Entries`].
    Entries {
        /// Feed to read.
        feed: FeedId,
        /// Sequence number after which to start. Removed entries are skipped.
        after: u64,
        /// Maximum number of entries, 0 to 1,000. A page also ends after 1 MiB.
        limit: u32,
    },
    /// Returns [`FeedView::Consumers`].
    Consumers {
        /// Bucket whose consumers to list; `None` for all.
        bucket: Option<BucketId>,
        /// Whether to list only those with a backlog, and busy ones.
        only_pending: bool,
        /// Consumer after which to start.
        after: Option<ConsumerId>,
    },
    /// Returns [`FeedView::Batch`].
    Batch {
        /// Consumer to read.
        id: ConsumerId,
        /// Maximum number of entries, as for `Entries`.
        limit: u32,
    },
}

/// Part of a feed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FeedPage {
    /// Entries in order.
    pub entries: Vec<Entry>,
    /// Position just before the feed's oldest entry.
    pub tail: Position,
    /// Position of its newest entry.
    pub head: Position,
    /// Stored size of all its entries.
    pub stored_bytes: u64,
}

/// Part of the list of consumers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConsumerPage {
    /// Consumers in order of their ids.
    pub consumers: Vec<Consumer>,
    /// `after` of the next page, if there is one.
    pub next: Option<ConsumerId>,
    /// Holder of the group's lease and the end of the lease, which may have passed.
    pub lease: Option<(u64, Timestamp)>,
    /// Number that increases with every entry of a feed and every change of a consumer in the group.
    pub stamp: u64,
}

/// Next work of a consumer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    /// Cursor and backlog at the time of the read.
    pub consumer: Consumer,
    /// Its periods, oldest first; at least one. Replication has only the newest.
    pub periods: Vec<ConsumerPeriod>,
    /// Entries after its cursor, up to its head.
    pub entries: Vec<Entry>,
}

/// Result of a [`FeedQuery`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FeedView {
    /// Entries; the default for a feed that was never on.
    Entries(FeedPage),
    /// One page of the list.
    Consumers(ConsumerPage),
    /// Work of a consumer; `None` if it does not exist.
    Batch(Option<Box<Batch>>),
}
