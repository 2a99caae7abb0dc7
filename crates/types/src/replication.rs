//! Replication of versions between buckets: the origin of a version, and the state of its copies.

mod origin;

pub use self::origin::{Replica, RestoredAs, VersionOrigin};
use crate::account::CanonicalId;
use crate::id::{BucketId, VersionId};
use crate::lock::ObjectLock;
use crate::name::ObjectKey;
use crate::tag::Tags;
use crate::time::Timestamp;

/// Replication state of a version or delete marker.
///
/// A new object or upload has one only if it is imported, restored or a replica: see [`Self::new`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReplicationState {
    /// Way in which the version has come into the bucket.
    pub origin: VersionOrigin,
    /// Sequence number in the change feed of the last change that may need a copy: the creation, or a change
    /// of tags, lock or ACL. Changes count only if the bucket had a replication configuration, and if neither
    /// replication nor a lifecycle rule made them. 0 without such a change.
    pub change: u64,
    /// Time of the last change of tags or lock, on any side; 0 if they are as at the creation. It increases
    /// with each change.
    pub settings_changed: Timestamp,
    /// At most one state per destination, and at most [`Self::MAX_COPIES`]; the oldest ones give way.
    pub copies: Vec<CopyState>,
}

/// Result of copying a version to one destination.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CopyState {
    /// Name of the destination's consumer.
    pub destination: String,
    /// [`ReplicationState::change`] of the version when it was read for the copy.
    pub change: u64,
    /// Version id at a destination that assigns its own ids.
    pub foreign_version: Option<String>,
    /// Reason why the destination has refused the version; `None` if the copy is complete.
    pub failure: Option<String>,
}

/// New state of one copy of a version or delete marker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedCopy {
    /// Key of the version.
    pub key: ObjectKey,
    /// Id of the version, also if it is the null version.
    pub version: VersionId,
    /// New state.
    pub state: CopyState,
}

/// Change that arrives from another bucket. Its entry in the change feed is marked as replicated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReplicatedChange {
    /// Inserts a delete marker, under the rules for a [`Replica`].
    Marker {
        /// Commit time at the source.
        last_modified: Timestamp,
        /// Owner; `None` means the bucket owner.
        owner: Option<CanonicalId>,
    },
    /// Removes the version or delete marker, if it exists. Refused with `ObjectLocked` if it is locked.
    Delete {
        /// Whether to ignore a retention in governance mode; the sender needs the permission for it.
        bypass_governance: bool,
    },
    /// Replaces tags and lock, unless the version's are newer. Refused like a request that sets them.
    Settings {
        /// [`ReplicationState::settings_changed`] at the source.
        changed: Timestamp,
        /// New tags.
        tags: Tags,
        /// New retention and legal hold; `None` keeps them.
        lock: Option<ObjectLock>,
        /// Whether to ignore a retention in governance mode; the sender needs the permission for it.
        bypass_governance: bool,
    },
}

/// Mutation for replication. Objects arrive by `PutObject` and `CreateUpload` instead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReplicationMutation {
    /// Applies a change from another bucket. The reply is `Done`.
    Apply {
        /// Destination bucket.
        bucket: BucketId,
        /// Key of the version.
        key: ObjectKey,
        /// Id that the source assigned.
        version: VersionId,
        /// Change to apply.
        change: ReplicatedChange,
    },
    /// Stores the states of copies, except where the stored one has a higher `change`. The reply is `Decided`,
    /// with `false` for each version that no longer exists.
    RecordCopies {
        /// Source bucket.
        bucket: BucketId,
        /// 1 to 1,000 states.
        copies: Vec<RecordedCopy>,
    },
    /// Inserts a delete marker from a backup: see [`RestoredAs::SameVersion`]. The reply is `Done`.
    RestoreMarker {
        /// Bucket of the key.
        bucket: BucketId,
        /// Key of the delete marker.
        key: ObjectKey,
        /// Id and time in the backup.
        identity: Replica,
        /// Owner; `None` means the bucket owner.
        owner: Option<CanonicalId>,
    },
}

impl ReplicationState {
    /// Maximum number of destinations with a state.
    pub const MAX_COPIES: usize = 32;

    /// Creates the state with which a version of this origin is committed.
    pub fn new(origin: VersionOrigin) -> Self {
        Self {
            origin,
            ..Self::default()
        }
    }

    /// Creates the state with which a replica is committed, with the time of its settings at the source.
    pub fn of_replica(replica: Replica, settings_changed: Timestamp) -> Self {
        Self {
            settings_changed,
            ..Self::new(VersionOrigin::Replicated(replica))
        }
    }

    /// Returns the state of the copy at a destination, which may be that of an earlier change.
    pub fn copy(&self, destination: &str) -> Option<&CopyState> {
        let mut copies = self.copies.iter();
        copies.find(|copy| copy.destination == destination)
    }

    /// Returns the state of the copy at a destination, if it covers the version's last change.
    pub fn current_copy(&self, destination: &str) -> Option<&CopyState> {
        let copy = self.copy(destination);
        copy.filter(|copy| copy.change >= self.change)
    }
}

impl CopyState {
    /// Maximum length of each text in bytes.
    pub const MAX_TEXT_LEN: usize = 1024;
}
