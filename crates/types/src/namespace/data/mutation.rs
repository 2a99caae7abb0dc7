//! Mutations of data groups, and their replies.

use super::{LifecycleMutation, ResealedDataKey, SharingMutation};
use crate::account::CanonicalId;
use crate::acl::Acl;
use crate::archive::RestoreState;
use crate::checksum::{Checksum, ObjectChecksum};
use crate::etag::ETag;
use crate::id::{BlobId, BucketId, Epoch, UploadId, VersionId};
use crate::import::{ForeignId, ImportMutation};
use crate::lock::{LegalHold, Retention};
use crate::name::{BucketName, ObjectKey};
use crate::namespace::feed::FeedMutation;
use crate::namespace::quota::AllowanceChange;
use crate::object::{Extent, NewObject, NewPart, NewUpload, PartSpan};
use crate::replication::ReplicationMutation;
use crate::settings::{InitialSettings, SettingChange};
use crate::tag::Tags;
use crate::time::Timestamp;
use crate::version::NamedVersion;

/// Precondition that the key's current object must meet for a write to succeed. It is evaluated when the
/// write is applied.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum WriteCondition {
    /// No condition.
    #[default]
    Always,
    /// `If-None-Match: *`: no current object exists.
    IfAbsent,
    /// `If-Match: *`: a current object exists; otherwise the write is refused with `NoSuchKey`.
    IfPresent,
    /// `If-Match: <etag>`: the current object has this ETag. If there is no current object, the write is
    /// refused with `NoSuchKey`.
    IfMatch(ETag),
    /// `If-None-Match: <etag>`: no current object has this ETag.
    IfNoneMatch(ETag),
}

/// Part as listed in a request to complete an upload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompletedPart {
    /// Part number, 1 to 10,000.
    pub number: u16,
    /// ETag that the client received for the part.
    pub etag: ETag,
    /// Checksum that the client received for the part, if the request includes it.
    pub checksum: Option<Checksum>,
}

/// Bucket, key and upload id, which together identify a multipart upload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UploadKey {
    /// Bucket of the upload.
    pub bucket: BucketId,
    /// Key of the future object.
    pub key: ObjectKey,
    /// Id returned by `CreateUpload`.
    pub upload: UploadId,
}

/// Key or version to be deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteTarget {
    /// Key that the client named.
    pub key: ObjectKey,
    /// Version to delete permanently. `None` deletes the current object: see [`DataMutation::DeleteObjects`]
    /// for the effect on older versions.
    pub version: Option<NamedVersion>,
    /// Whether to ignore a retention in governance mode. `true` only if the client requested the bypass and
    /// has the permission for it.
    pub bypass_governance: bool,
    /// Condition of the deletion.
    pub condition: DeleteCondition,
    /// Owner of a new delete marker; `None` means the bucket owner.
    pub marker_owner: Option<CanonicalId>,
}

impl DeleteTarget {
    /// Creates an unconditional target for one version.
    pub fn version(key: ObjectKey, version: NamedVersion) -> Self {
        Self {
            version: Some(version),
            ..Self::from(key)
        }
    }
}

impl From<ObjectKey> for DeleteTarget {
    /// Creates an unconditional target for the current object.
    fn from(key: ObjectKey) -> Self {
        Self {
            key,
            version: None,
            bypass_governance: false,
            condition: DeleteCondition::default(),
            marker_owner: None,
        }
    }
}

/// Condition for a deletion. It applies to the named version, or to the newest one if none is named. All
/// fields that are set must match. The result for a missing version is [`Deleted::Missing`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DeleteCondition {
    /// Expected ETag. A delete marker has none.
    pub etag: Option<ETagCondition>,
    /// Expected commit time, compared in whole seconds.
    pub last_modified: Option<Timestamp>,
    /// Expected length in bytes; a delete marker has length 0.
    pub len: Option<u64>,
    /// Whether the client treats [`Deleted::Missing`] as an error. If this is set and the request names no
    /// version, a key also counts as missing when its newest version is a delete marker.
    pub must_exist: bool,
}

/// Expected ETag of a version to be deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ETagCondition {
    /// `*`: any version matches, including a delete marker.
    Any,
    /// Only a version with this ETag matches.
    Is(ETag),
}

/// Version whose settings are changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VersionTarget {
    /// Bucket of the version.
    pub bucket: BucketId,
    /// Key of the version.
    pub key: ObjectKey,
    /// Version; `None` means the newest one.
    pub version: Option<NamedVersion>,
}

/// Change of a data group's state.
///
/// `OpenBucket`, `FenceBucket`, `PurgeBucket`, `UnfenceBucket` and `DrainBucket` are the steps that create
/// and delete a bucket. Repeating a completed step has no effect. A step with an outdated epoch is refused
/// with `BucketInTransition`. If the bucket no longer exists, all steps except `DrainBucket` are refused with
/// `NoSuchBucket`. After either refusal, the caller must read the bucket directory again.
///
/// `PutObject`, `PutPart`, `CompleteUpload` and `DeleteObjects` are refused with `QuotaExceeded` if they
/// would raise a count above the bucket's [`Quota`](crate::settings::Quota), and with `OwnerQuotaExceeded` if
/// they would exceed the allowance of its owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DataMutation {
    /// Creates the bucket in the data group.
    OpenBucket {
        /// Bucket to create.
        bucket: BucketId,
        /// Bucket name, stored for diagnosis only.
        name: BucketName,
        /// Epoch of the directory entry in state `Creating`.
        epoch: Epoch,
        /// Initial settings from the directory entry.
        initial: InitialSettings,
    },
    /// Blocks all later writes of objects. Refused with `BucketNotEmpty` if the bucket has versions; open
    /// uploads do not count.
    FenceBucket {
        /// Bucket to fence.
        bucket: BucketId,
        /// Epoch of the directory entry in state `Deleting`.
        epoch: Epoch,
    },
    /// Fences a bucket even if it has versions, and allows `DrainBucket` to remove those versions regardless
    /// of object lock. This step itself removes nothing, so `UnfenceBucket` can still undo it. Only the reset
    /// of a test server uses it.
    PurgeBucket {
        /// Bucket to fence.
        bucket: BucketId,
        /// Epoch of the directory entry in state `Deleting`.
        epoch: Epoch,
    },
    /// Allows writes again after the deletion of a bucket was cancelled. If a `FenceBucket` request from the
    /// cancelled deletion arrives late, it is refused.
    UnfenceBucket {
        /// Bucket to unfence.
        bucket: BucketId,
        /// Epoch of the directory entry in state `Active`.
        epoch: Epoch,
    },
    /// Removes the uploads of a fenced bucket, and then the bucket itself. After `PurgeBucket`, it removes
    /// the bucket's versions first. The caller repeats the mutation until the reply is
    /// `Drained { more: false }`, which is also the reply if the bucket no longer exists.
    DrainBucket {
        /// Bucket to remove.
        bucket: BucketId,
        /// Epoch of the directory entry in state `Draining`.
        epoch: Epoch,
        /// Value from [`BucketState::Draining`](crate::namespace::root::BucketState::Draining).
        opened_below: BucketId,
        /// Maximum number of versions, uploads and parts to remove in one command, 1 to 1,000.
        limit: u32,
    },
    /// Changes a setting of a bucket. No effect if the setting already has that value. Refused with
    /// `NoSuchBucket` if the bucket is fenced, and with `BucketInTransition` if the bucket's epoch has
    /// advanced beyond `epoch`.
    ChangeSettings {
        /// Bucket to change.
        bucket: BucketId,
        /// Epoch of the directory entry in state `Active`.
        epoch: Epoch,
        /// New value of one setting.
        change: SettingChange,
    },
    /// Commits an object as the newest version of its key. Unless versioning is enabled, the new version is
    /// the null version and replaces the previous null version.
    PutObject {
        /// Bucket of the object.
        bucket: BucketId,
        /// Key to write to.
        key: ObjectKey,
        /// Version to commit.
        object: NewObject,
        /// Condition on the current object.
        condition: WriteCondition,
    },
    /// Deletes objects and versions. A refused target does not affect the others. Missing targets count as
    /// deleted.
    ///
    /// If a target names a version, that version is removed. If it was the newest, the next older one takes
    /// its place. If a target names no version, the result depends on the bucket's versioning:
    /// - never set: the null version is removed
    /// - enabled: a delete marker becomes the newest version
    /// - suspended: the same, but the delete marker becomes the null version and replaces the previous one
    DeleteObjects {
        /// Bucket of the targets.
        bucket: BucketId,
        /// 1 to 1,000 targets.
        targets: Vec<DeleteTarget>,
    },
    /// Replaces the tags of a version.
    ///
    /// Like all mutations of a version's settings, this keeps the modification time and the order of
    /// versions. It is refused with `DeleteMarker` if the version is a delete marker.
    SetObjectTags {
        /// Version to change.
        target: VersionTarget,
        /// New tags.
        tags: Tags,
    },
    /// Replaces the ACL of a version.
    SetObjectAcl {
        /// Version to change.
        target: VersionTarget,
        /// New ACL; `None` means full control for the owner and no other grants.
        acl: Option<Acl>,
    },
    /// Replaces the retention of a version. Refused with `NoObjectLock` if the bucket has no object lock.
    /// Refused with `ObjectLocked` if a retention is in force, unless the new one has the same mode and does
    /// not end earlier.
    SetRetention {
        /// Version to change.
        target: VersionTarget,
        /// New retention; `None` removes it.
        retention: Option<Retention>,
        /// Whether to ignore a retention in governance mode. `true` only if the client requested the bypass
        /// and has the permission for it.
        bypass_governance: bool,
    },
    /// Sets the legal hold of a version. Refused with `NoObjectLock` if the bucket has no object lock.
    SetLegalHold {
        /// Version to change.
        target: VersionTarget,
        /// New legal hold.
        legal_hold: LegalHold,
    },
    /// Creates a multipart upload. Its id is made from the command's random bits.
    CreateUpload {
        /// Bucket of the future object.
        bucket: BucketId,
        /// Key of the future object.
        key: ObjectKey,
        /// Headers, checksum type and settings of the future object.
        upload: NewUpload,
    },
    /// Commits a part, replacing any earlier part with the same number. Refused with `DataKeyChanged` if the
    /// upload has adopted a data key that is not the one of the part.
    PutPart {
        /// Upload that the part belongs to.
        upload: UploadKey,
        /// Part number, 1 to 10,000.
        number: u16,
        /// Part to commit.
        part: NewPart,
    },
    /// Commits the parts as one version. As long as that version exists, repeating the request with the same
    /// parts returns the same result.
    ///
    /// A write condition can be set when the upload is created or when it is completed. In both cases, the
    /// key's newest version must not have changed since the upload was created. If it has, the request is
    /// refused with `ChangedDuringUpload`, even if the condition itself holds.
    CompleteUpload {
        /// Upload to complete.
        upload: UploadKey,
        /// 1 to 10,000 parts, ascending by number.
        parts: Vec<CompletedPart>,
        /// Condition on the current object.
        condition: WriteCondition,
        /// Checksum that the object must have, if the client sent one.
        checksum: Option<Checksum>,
        /// Object length in bytes, if the client sent `x-amz-mp-object-size`.
        declared_len: Option<u64>,
        /// Slices of a version that comes from a backup; otherwise empty. `parts` may then be part 0 alone.
        slices: Vec<PartSpan>,
        /// See [`NewObject::announced_id`]. A repetition returns the id that the version has.
        announced_id: Option<ForeignId>,
    },
    /// Removes an upload and frees the blobs of its parts.
    AbortUpload {
        /// Upload to abort.
        upload: UploadKey,
    },
    /// Condemns blobs that no record refers to. Later commits of these blobs are refused, so their shards can
    /// be removed. Referenced blobs are skipped, and so are replaced ones, which a backup may need.
    CondemnBlobs {
        /// 1 to 1,000 blobs.
        blobs: Vec<BlobId>,
    },
    /// Raises the collection horizon, so that blobs created before that time can no longer be committed. The
    /// horizon moves back only with `ConfirmClock`.
    /// Condemned blobs older than the horizon no longer need their rows, which this
    /// command and later ones delete a few at a time.
    RaiseHorizon {
        /// New horizon, compared with the creation times in blob ids. Must not be later than the group's
        /// clock.
        horizon: Timestamp,
    },
    /// Removes the rows of freed and condemned blobs after their shards were removed from all disks. The row
    /// of a condemned blob stays until the blob is older than the collection horizon, because a commit of the
    /// blob may still be in flight.
    ForgetBlobs {
        /// 1 to 1,000 blobs.
        blobs: Vec<BlobId>,
    },
    /// Removes a limited number of obsolete rows: expired request ids, condemned blobs older than the
    /// collection horizon, and parts of removed uploads. Every other command also does a little of this
    /// cleanup. The leader proposes `RunCleanup` when that is not enough, for example in an idle group.
    RunCleanup,
    /// Sets the group's clock to the system clock after a step. Does nothing without a step.
    ConfirmClock {
        /// Start of the operator's date in UTC. The mutation is refused if the system clock shows another date
        /// in every time zone.
        today: Timestamp,
        /// Whether the group's clock was behind, so that the time of a step forward has not passed. The dates
        /// from before the step then count as that much later.
        was_behind: bool,
    },
    /// Removes blobs from the list of degraded blobs, after the shards that their commit left out have been
    /// rebuilt. Blobs that are not on the list are skipped.
    MarkRepaired {
        /// 1 to 1,000 blobs.
        blobs: Vec<BlobId>,
    },
    /// Replaces a blob by other blobs with the same bytes, and frees the old blob. Nothing that clients see
    /// changes, so object lock, quotas and fences do not apply. Refused with `NoSuchVersion` if nothing
    /// refers to the old blob any more, unless the same replacement is in effect already. Refused with
    /// `InvalidObjectState` if the blob is shared: see [`SharingMutation::Replace`].
    ReplaceBlob {
        /// Blob to replace.
        old: BlobId,
        /// New blobs in the order of their bytes. None may have missing shards.
        new: Vec<Extent>,
    },
    /// Has no effect, but is refused if the group would refuse any object with this new blob.
    ProbeCommit(Extent),
    /// Replaces 1 to 1,000 sealed data keys. Skips those that no longer exist or have changed. Nothing that
    /// clients see changes, so object lock, quotas and fences do not apply.
    ResealDataKeys(Vec<ResealedDataKey>),
    /// Changes the schedule of keys, or applies the actions that are due.
    Lifecycle(LifecycleMutation),
    /// Changes the share of an owner. Refused with `PreconditionFailed` if the share has a newer revision.
    SetAllowance(AllowanceChange),
    /// Extends a feed, or changes its consumers.
    Feed(FeedMutation),
    /// Applies a change from another bucket, or records copies.
    Replication(ReplicationMutation),
    /// Applies a step of a bucket's import.
    Import(BucketId, ImportMutation),
    /// Changes which versions refer to committed blobs.
    Sharing(SharingMutation),
}

/// Committed version, as reported to the client that wrote it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committed {
    /// Id that the commit assigned.
    pub version: VersionId,
    /// Whether this is the null version.
    pub is_null: bool,
    /// ETag, computed from the MD5.
    pub etag: ETag,
    /// Length in bytes.
    pub len: u64,
    /// Checksum in addition to the MD5, if any: sent by the client or computed by the server.
    pub checksum: Option<ObjectChecksum>,
    /// Commit time by the group's clock.
    pub last_modified: Timestamp,
}

/// Result of deleting one key or version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Deleted {
    /// The key or version does not exist.
    Missing,
    /// A version was removed. It is either the version that the request named or, in a bucket that never had
    /// versioning, the null version.
    Removed {
        /// Whether the removed version was a delete marker.
        is_marker: bool,
    },
    /// A delete marker was created.
    Marked {
        /// Version id of the delete marker.
        version: VersionId,
        /// Whether the delete marker is the null version.
        is_null: bool,
    },
    /// Nothing was deleted.
    Refused(DeleteRefusal),
}

/// Reason why a key or version is not deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeleteRefusal {
    /// A retention or a legal hold protects the version.
    Locked,
    /// The condition does not hold.
    PreconditionFailed,
}

/// Result of a mutation of a data group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DataReply {
    /// The mutation was applied, or had no effect.
    Done,
    /// One step of draining a bucket was applied.
    Drained {
        /// Whether to repeat the mutation, because versions, uploads or parts remain.
        more: bool,
    },
    /// A version was committed.
    Committed(Committed),
    /// Results of a deletion, in the order of its targets.
    Deleted(Vec<Deleted>),
    /// A bucket setting was changed, or already had the requested value.
    Settings {
        /// Current epoch of the bucket's settings.
        epoch: Epoch,
    },
    /// The settings of a version were changed.
    VersionChanged {
        /// Id of the changed version.
        version: VersionId,
        /// Whether this is the null version.
        is_null: bool,
    },
    /// An upload was created.
    UploadCreated {
        /// Id that later requests for the upload must name.
        upload: UploadId,
        /// Creation time by the group's clock.
        initiated: Timestamp,
    },
    /// A part was committed.
    PartCommitted {
        /// Commit time by the group's clock.
        last_modified: Timestamp,
    },
    /// The requested blobs that can no longer be committed. The rest of the requested blobs are still
    /// referenced.
    Condemned(Vec<BlobId>),
    /// Whether each action was applied, in the order of the decisions and their actions.
    Decided(Vec<bool>),
    /// State of the temporary copy before the request for a restore.
    RestoreRequested(RestoreState),
    /// The progress of a consumer was saved.
    Saved {
        /// New revision of the consumer.
        revision: u64,
    },
}
