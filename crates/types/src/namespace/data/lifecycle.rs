//! Mutations and queries for work on keys that becomes due with time: expiration, transitions and restores.
//!
//! A data group does not interpret lifecycle rules. It keeps a *schedule*: keys in the order of the time at
//! which a worker has to evaluate them. A key becomes due at once when
//!
//! - its versions, their tags or locks, or its open uploads change in a bucket with a lifecycle document,
//! - it gets a version of a storage class other than `STANDARD`, which may be mapped to a cold tier,
//! - it changes in any of these ways while it is scheduled, or a restore is requested for it, or
//! - a scan of its bucket reaches it. Storing a lifecycle document starts a scan.
//!
//! The worker then sends a [`KeyDecision`] with the actions that are due and the time of the next one. A key
//! without versions and uploads leaves the schedule.

use bytes::Bytes;

use super::VersionTarget;
use crate::archive::{RemoteCopy, RestoreState};
use crate::id::{BucketId, UploadId, VersionId};
use crate::lock::ObjectLock;
use crate::name::ObjectKey;
use crate::object::Content;
use crate::replication::ReplicationState;
use crate::storage_class::StorageClass;
use crate::tag::Tags;
use crate::time::Timestamp;

/// Change of the schedule, or of the versions in it. The reply is `Done` unless another one is stated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LifecycleMutation {
    /// Starts a scan, which makes all keys of a bucket due. A running scan keeps its position and continues
    /// for one full cycle, so that frequent changes of the rules do not starve the last keys.
    StartScan {
        /// Bucket to scan.
        bucket: BucketId,
    },
    /// Makes the next keys of a scan due, including keys that only have uploads. No effect without a scan.
    ContinueScan {
        /// Bucket of the scan.
        bucket: BucketId,
        /// Maximum number of keys, 1 to 1,000.
        limit: u32,
    },
    /// Applies decisions independently of each other. The request's settings guard protects against changed
    /// rules. The reply is `Decided`.
    Decide {
        /// Bucket of the keys.
        bucket: BucketId,
        /// 1 to 1,000 decisions with at most 1,000 actions in total.
        decisions: Vec<KeyDecision>,
    },
    /// Starts the restore of an archived version, or sets the end of a finished restore. No effect on an
    /// ongoing restore. Refused with `InvalidObjectState` if the version is not archived. The reply is
    /// `RestoreRequested`.
    RequestRestore {
        /// Version to restore.
        target: VersionTarget,
        /// Lifetime of the temporary copy in days, 1 or more.
        days: u32,
        /// New end of the temporary copy, if that exists already.
        until: Timestamp,
    },
    /// Stores one body of a version whose restore is ongoing, and frees what an earlier attempt has stored for
    /// that body. Refused with `NoSuchVersion`, or with `InvalidObjectState` if the latest
    /// [`KeyAction::BeginRestore`] of an ongoing restore does not have this attempt.
    RestoreBody {
        /// Bucket of the version.
        bucket: BucketId,
        /// Key of the version.
        key: ObjectKey,
        /// Id of the version, also if it is the null version.
        version: VersionId,
        /// Id of the attempt.
        attempt: u64,
        /// Part number; 0 if the version has no parts.
        part: u16,
        /// Location of the bytes: `Inline` or `Extents`.
        content: Content,
    },
    /// Records a remote copy before it is written, so that it is removed if no version comes to refer to it.
    ReserveCopy(RemoteCopy),
    /// Marks 1 to 1,000 reserved copies as freed, so that no version can refer to them any more. Skips other ids.
    FreeCopies(Vec<u128>),
    /// Removes the rows of 1 to 1,000 freed copies after their deletion from the tier. Skips other ids.
    ForgetCopies(Vec<u128>),
}

/// Result of evaluating a scheduled key.
///
/// If the key has changed since `stamp`, or is not scheduled, `next` is ignored. The actions are then skipped
/// too, unless versions were only added and uploads only created or ended. That exception lets old versions
/// expire under a key that is written all the time. A decision itself does not change the stamp.
///
/// A key that stays scheduled is afterwards due at the group's clock or later, also if `next` was ignored. So a
/// worker can read the schedule with a cursor that only moves forward.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyDecision {
    /// Evaluated key.
    pub key: ObjectKey,
    /// Stamp of the first page of the key's history.
    pub stamp: u64,
    /// Actions in order. An action whose precondition does not hold is skipped.
    pub actions: Vec<KeyAction>,
    /// Time of the next evaluation; `None` removes the key from the schedule. Ignored if an action is skipped.
    pub next: Option<Timestamp>,
}

/// Action on one version or upload. Versions are named by id, also null versions. No action removes a locked
/// version, and none is limited by a quota.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyAction {
    /// Deletes the key as a request without a version id does, if this version is the current object.
    ExpireCurrent(VersionId),
    /// Removes this version or delete marker, if it is not the newest one.
    RemoveNoncurrent(VersionId),
    /// Removes this delete marker, if the key has no other version.
    RemoveExpiredMarker(VersionId),
    /// Aborts this upload, if it is open.
    AbortUpload(UploadId),
    /// Changes the storage class that clients see.
    SetClass {
        /// Version to change.
        version: VersionId,
        /// New class.
        class: StorageClass,
    },
    /// Changes the class of a version that is not archived, and frees its bodies in favour of a reserved copy.
    /// Removing the version later frees the copy.
    Archive {
        /// Version to archive.
        version: VersionId,
        /// New class.
        class: StorageClass,
        /// Id of the reserved copy.
        copy: u128,
        /// Digest of the copy's bytes.
        digest: [u8; 32],
    },
    /// Starts an attempt of an ongoing restore. Earlier attempts can no longer store bodies or finish.
    BeginRestore {
        /// Version to restore.
        version: VersionId,
        /// Random id of the attempt, not 0.
        attempt: u64,
    },
    /// Makes a version readable, if this is the latest attempt of its ongoing restore and all bodies are back.
    FinishRestore {
        /// Restored version.
        version: VersionId,
        /// Id of the attempt that has stored and verified all bodies.
        attempt: u64,
        /// Time from which the temporary copy may be removed.
        until: Timestamp,
    },
    /// Frees the bodies of this restored version, if the end of its temporary copy has come.
    EndRestore(VersionId),
}

/// Request that reads the schedule. The work per page is bounded, so a page may be short.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LifecycleQuery {
    /// Page of the schedule. It is empty only if no further key is due.
    Due {
        /// Last entry of the previous page; `None` for the first page.
        after: Option<ScheduledKey>,
        /// Latest due time to include.
        until: Timestamp,
        /// Maximum number of keys, 1 to 1,000.
        limit: u32,
    },
    /// Page of the history of a key.
    History {
        /// Bucket of the key.
        bucket: BucketId,
        /// Key to look up.
        key: ObjectKey,
        /// Last version of the previous page, which need not exist any more; `None` for the first page.
        after: Option<VersionId>,
    },
    /// Next bucket that has an open upload.
    BucketWithUploads {
        /// Bucket after which the search begins; 0 for the first.
        after: BucketId,
    },
    /// Up to 1,000 buckets with an unfinished scan.
    Scans,
    /// Up to 1,000 reserved and freed copies, in the order of their ids.
    UnreferencedCopies {
        /// Last id of the previous page; `None` for the first page.
        after: Option<u128>,
    },
    /// Page of the archived versions of all buckets. All pages together read every version of the group, unless it
    /// has no archived one.
    ArchivedVersions {
        /// Position from the previous page; empty for the first page.
        from: Bytes,
    },
}

/// Result of the [`LifecycleQuery`] of the same name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LifecycleView {
    /// Due keys in order, each with the first page of its history.
    Due(Vec<(ScheduledKey, KeyHistory)>),
    /// Page of a history.
    History(KeyHistory),
    /// Buckets with an unfinished scan.
    Scans(Vec<BucketId>),
    /// Next bucket that has an open upload, if there is one.
    BucketWithUploads(Option<BucketId>),
    /// Page of copies; empty after the last page.
    UnreferencedCopies(Vec<UnreferencedCopy>),
    /// Page of archived versions.
    ArchivedVersions {
        /// Versions of the page, which may be none.
        versions: Vec<ArchivedVersion>,
        /// Position of the next page; `None` after the last one.
        next: Option<Bytes>,
    },
}

/// Entry of the schedule, which is sorted by these fields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScheduledKey {
    /// Time of the next evaluation. A change lowers it to the group's clock.
    pub due: Timestamp,
    /// Bucket of the key.
    pub bucket: BucketId,
    /// Key to evaluate.
    pub key: ObjectKey,
}

/// Page of a key's versions and uploads, with the attributes that lifecycle rules depend on.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct KeyHistory {
    /// Number that grows with each change of the key and is never reused; 0 if the key is not scheduled.
    pub stamp: u64,
    /// Versions and delete markers, newest first.
    pub versions: Vec<VersionSummary>,
    /// Whether older versions follow this page.
    pub has_more_versions: bool,
    /// The 100 oldest open uploads with their creation times, oldest first; empty after the first page.
    pub uploads: Vec<(UploadId, Timestamp)>,
}

/// Version or delete marker in a [`KeyHistory`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VersionSummary {
    /// Id of the version; the null version has one too.
    pub version: VersionId,
    /// Whether this is the null version.
    pub is_null: bool,
    /// Commit time by the group's clock.
    pub last_modified: Timestamp,
    /// Attributes of the object; `None` for a delete marker.
    pub object: Option<ObjectSummary>,
    /// Replication state; `None` if replication has never concerned the version.
    pub replication: Option<Box<ReplicationState>>,
}

/// Attributes of an object that lifecycle rules depend on.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ObjectSummary {
    /// Length in bytes.
    pub len: u64,
    /// Tags; empty if none were set.
    pub tags: Tags,
    /// Retention and legal hold.
    pub lock: ObjectLock,
    /// Storage class that clients see.
    pub storage_class: StorageClass,
    /// State of the temporary copy; `None` unless the version is archived.
    pub restore: Option<RestoreState>,
}

/// Remote copy that no version refers to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnreferencedCopy {
    /// Id and tier.
    pub copy: RemoteCopy,
    /// Whether the copy can be deleted. Otherwise it is reserved, and may still be in transfer.
    pub is_freed: bool,
    /// Time at which the copy was reserved or freed.
    pub since: Timestamp,
}

/// Version whose bytes are in a cold tier.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchivedVersion {
    /// Bucket of the version.
    pub bucket: BucketId,
    /// Key of the version.
    pub key: ObjectKey,
    /// Id of the version; the null version has one too.
    pub version: VersionId,
    /// Whether this is the null version.
    pub is_null: bool,
    /// Place of the bytes.
    pub copy: RemoteCopy,
    /// Length of the copy in bytes.
    pub stored_len: u64,
    /// Whether a temporary copy on the disks makes the version readable.
    pub is_restored: bool,
}
