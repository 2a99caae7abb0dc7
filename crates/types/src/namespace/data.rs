//! Mutations and queries of data groups: buckets, objects, uploads and blobs.

use crate::account::CanonicalId;
use crate::acl::Acl;
use crate::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use crate::etag::ETag;
use crate::id::{BlobId, BucketId, Epoch, Order, UploadId, VersionId};
use crate::lock::{LegalHold, Retention};
use crate::name::{BucketName, ObjectKey};
use crate::object::{Extent, NewObject, NewPart, NewUpload, ObjectHeaders, ObjectVersion};
use crate::settings::{BucketSettings, InitialSettings, ObjectSettings, SettingChange};
use crate::storage_class::StorageClass;
use crate::tag::Tags;
use crate::time::Timestamp;
use crate::version::{NamedVersion, Versioning};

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
/// `OpenBucket`, `FenceBucket`, `UnfenceBucket` and `DrainBucket` are the steps that create and delete a
/// bucket. Repeating a completed step has no effect. A step with an outdated epoch is refused with
/// `BucketInTransition`. If the bucket no longer exists, all steps except `DrainBucket` are refused with
/// `NoSuchBucket`. After either refusal, the caller must read the bucket directory again.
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
    /// Allows writes again after the deletion of a bucket was cancelled. If a `FenceBucket` request from the
    /// cancelled deletion arrives late, it is refused.
    UnfenceBucket {
        /// Bucket to unfence.
        bucket: BucketId,
        /// Epoch of the directory entry in state `Active`.
        epoch: Epoch,
    },
    /// Removes the uploads of a fenced bucket, and then the bucket itself. The caller repeats the mutation
    /// until the reply is `Drained { more: false }`, which is also the reply if the bucket no longer exists.
    DrainBucket {
        /// Bucket to remove.
        bucket: BucketId,
        /// Epoch of the directory entry in state `Draining`.
        epoch: Epoch,
        /// Value from [`BucketState::Draining`](super::root::BucketState::Draining).
        opened_below: BucketId,
        /// Maximum number of uploads and parts to remove in one command, 1 to 1,000.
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
    /// Commits a part, replacing any earlier part with the same number.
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
    },
    /// Removes an upload and frees the blobs of its parts.
    AbortUpload {
        /// Upload to abort.
        upload: UploadKey,
    },
    /// Condemns blobs that no record refers to. Later commits of these blobs are refused, so their shards can
    /// be removed. Referenced blobs are skipped.
    CondemnBlobs {
        /// 1 to 1,000 blobs.
        blobs: Vec<BlobId>,
    },
    /// Raises the collection horizon, so that blobs created before that time can no longer be committed. The
    /// horizon never moves back. Condemned blobs older than the horizon no longer need their rows, which this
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
        /// Whether to repeat the mutation, because uploads or parts remain.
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
}

/// Request that reads a data group's state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DataQuery {
    /// Returns a version with all its metadata and the location of its bytes. Refused with `DeleteMarker` if
    /// the version is a delete marker.
    Object {
        /// Bucket of the object.
        bucket: BucketId,
        /// Key to look up.
        key: ObjectKey,
        /// Version; `None` means the newest one.
        version: Option<NamedVersion>,
    },
    /// Like `Object`, but without inline bytes and extents: `content` is `Parts` or an empty `Extents`.
    ObjectHead {
        /// Bucket of the object.
        bucket: BucketId,
        /// Key to look up.
        key: ObjectKey,
        /// Version; `None` means the newest one.
        version: Option<NamedVersion>,
    },
    /// Page of current objects and common prefixes, in the order of their UTF-8 bytes.
    ListObjects(ListObjects),
    /// Page of versions, delete markers and common prefixes, sorted by key. The versions of each key are
    /// listed newest first.
    ListVersions(ListVersions),
    /// Metadata of an open upload. Refused with `NoSuchUpload` if the upload does not exist.
    Upload {
        /// Upload to look up.
        upload: UploadKey,
    },
    /// Page of an open upload's parts. Refused with `NoSuchUpload` if the upload does not exist.
    Parts {
        /// Upload to list.
        upload: UploadKey,
        /// Only parts with a higher number are listed.
        after: u16,
        /// Maximum number of parts, 1 to 1,000.
        limit: u32,
    },
    /// Page of open uploads and common prefixes, sorted by key. Uploads of one key are sorted by creation
    /// time.
    Uploads(ListUploads),
    /// Page of the parts of a completed multipart object, with the location of each part's bytes. Needed to
    /// read an `ObjectVersion` whose content is `Content::Parts`.
    PartContents {
        /// Upload from `Content::Parts`.
        upload: UploadKey,
        /// First part number to return.
        from: u16,
        /// Maximum number of parts, 1 to 1,000.
        limit: u32,
    },
    /// Exact number and size of a bucket's objects, versions and uploads.
    Counters {
        /// Bucket to look up.
        bucket: BucketId,
    },
    /// Versioning state of a bucket.
    Versioning {
        /// Bucket to look up.
        bucket: BucketId,
    },
    /// All settings of a bucket.
    Settings {
        /// Bucket to look up.
        bucket: BucketId,
    },
    /// Page of freed blobs, in the order in which they were freed. Their shards have to be removed from
    /// disks.
    FreedBlobs {
        /// Last blob of the previous page; `None` for the first page.
        after: Option<FreedBlob>,
        /// Maximum number of blobs, 1 to 1,000.
        limit: u32,
    },
    /// Returns the subset of `blobs` that no record refers to. A commit in flight may still add a reference,
    /// so condemn the blobs before removing any of their shards.
    UnreferencedBlobs {
        /// 1 to 1,000 blobs.
        blobs: Vec<BlobId>,
    },
    /// Scans one page of a placement group's blobs and counts those that are referenced.
    CountBlobs {
        /// Lowest blob id of the page. The id also determines the placement group.
        from: BlobId,
    },
    /// Clock, collection horizon and number of blobs that wait for removal or repair.
    Status,
}

/// Query for a page of objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListObjects {
    /// Bucket to list.
    pub bucket: BucketId,
    /// Prefix that listed keys must have.
    pub prefix: String,
    /// Keys that contain this text after the prefix are grouped by common prefix; empty disables grouping.
    pub delimiter: String,
    /// Start position: only keys and common prefixes that sort after it are listed. If the position lies
    /// within a common prefix, all keys with that prefix are skipped.
    pub after: String,
    /// Maximum number of keys and common prefixes, 0 to 1,000.
    pub limit: u32,
}

/// Query for a page of versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListVersions {
    /// Bucket to list.
    pub bucket: BucketId,
    /// Prefix that listed keys must have.
    pub prefix: String,
    /// Text that groups keys by common prefix; see [`ListObjects::delimiter`].
    pub delimiter: String,
    /// Start position: only keys that sort after it are listed. If `after_version` is set, the remaining
    /// versions of `after_key` itself are listed too. If the position lies within a common prefix, all keys
    /// with that prefix are skipped.
    pub after_key: String,
    /// Last version of `after_key` on the previous page. If that version has been removed since, the listing
    /// continues from where it was. A removed null version is the exception: its position is unknown, so all
    /// versions of the key are listed again.
    pub after_version: Option<NamedVersion>,
    /// Maximum number of versions and common prefixes, 0 to 1,000.
    pub limit: u32,
}

/// Query for a page of open uploads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListUploads {
    /// Bucket to list.
    pub bucket: BucketId,
    /// Prefix that listed keys must have.
    pub prefix: String,
    /// Text that groups keys by common prefix; see [`ListObjects::delimiter`].
    pub delimiter: String,
    /// Start position: only keys that sort after it are listed. If `after_upload` is set, the remaining
    /// uploads of `after_key` itself are listed too.
    pub after_key: String,
    /// Last upload of `after_key` on the previous page. If that upload is no longer open, all uploads of the
    /// key are listed again.
    pub after_upload: Option<UploadId>,
    /// Maximum number of uploads and common prefixes, 0 to 1,000.
    pub limit: u32,
}

/// Current object in a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedObject {
    /// Full key, including the listed prefix.
    pub key: ObjectKey,
    /// Length in bytes.
    pub len: u64,
    /// ETag, computed from the MD5.
    pub etag: ETag,
    /// Commit time by the group's clock.
    pub last_modified: Timestamp,
    /// Algorithm and type (full-object or composite) of the checksum.
    pub checksum: Option<(ChecksumAlgorithm, ChecksumKind)>,
    /// Owner; `None` means the bucket owner.
    pub owner: Option<CanonicalId>,
    /// Storage class that the client specified.
    pub storage_class: StorageClass,
}

/// Version or delete marker in a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedVersion {
    /// Full key, including the listed prefix.
    pub key: ObjectKey,
    /// Id of the version; the null version has one too.
    pub version: VersionId,
    /// Whether this is the null version.
    pub is_null: bool,
    /// Whether this is the newest version of the key.
    pub is_latest: bool,
    /// Commit time by the group's clock.
    pub last_modified: Timestamp,
    /// Owner; `None` means the bucket owner.
    pub owner: Option<CanonicalId>,
    /// Size, ETag and checksum; `None` for a delete marker.
    pub object: Option<ListedContent>,
}

/// Size, ETag and checksum of a listed version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedContent {
    /// Length in bytes.
    pub len: u64,
    /// ETag, computed from the MD5.
    pub etag: ETag,
    /// Algorithm and type (full-object or composite) of the checksum.
    pub checksum: Option<(ChecksumAlgorithm, ChecksumKind)>,
    /// Storage class that the client specified.
    pub storage_class: StorageClass,
}

/// Open upload in a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedUpload {
    /// Key of the future object.
    pub key: ObjectKey,
    /// Id returned by `CreateUpload`.
    pub upload: UploadId,
    /// Creation time by the group's clock.
    pub initiated: Timestamp,
    /// Algorithm and type of the checksum that each part must have.
    pub checksum: Option<(ChecksumAlgorithm, ChecksumKind)>,
    /// Owner of the future object; `None` means the bucket owner.
    pub owner: Option<CanonicalId>,
    /// Account that created the upload; `None` means the bucket owner.
    pub initiator: Option<CanonicalId>,
    /// Storage class that the client specified.
    pub storage_class: StorageClass,
}

/// Part in a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedPart {
    /// Part number, 1 to 10,000.
    pub number: u16,
    /// Length in bytes.
    pub len: u64,
    /// MD5 of the bytes.
    pub etag: ETag,
    /// Checksum in addition to the MD5, if any: sent by the client or computed by the server.
    pub checksum: Option<ObjectChecksum>,
    /// Commit time by the group's clock.
    pub last_modified: Timestamp,
}

/// Part of a completed object, with the location of its bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartContent {
    /// Part number, 1 to 10,000.
    pub number: u16,
    /// Length in bytes.
    pub len: u64,
    /// MD5 of the bytes.
    pub etag: ETag,
    /// Checksum in addition to the MD5, if any: sent by the client or computed by the server.
    pub checksum: Option<ObjectChecksum>,
    /// Location of the bytes; never `Parts`.
    pub content: crate::object::Content,
}

/// Exact usage of a bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counters {
    /// Number of current objects: keys whose newest version is not a delete marker.
    pub objects: u64,
    /// Total length of all current objects in bytes.
    pub bytes: u64,
    /// Number of versions, including delete markers.
    pub versions: u64,
    /// Total length of all versions in bytes; a delete marker has length 0.
    pub version_bytes: u64,
    /// Number of open uploads.
    pub uploads: u64,
    /// Number of parts in all open uploads.
    pub parts: u64,
    /// Total length of the parts in all open uploads in bytes.
    pub part_bytes: u64,
}

/// Clock, collection horizon and pending work of a data group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct GroupStatus {
    /// Group's clock: the largest timestamp of any applied command.
    pub clock: Timestamp,
    /// Collection horizon: blobs created before this time can no longer be committed.
    pub horizon: Timestamp,
    /// Number of freed blobs whose shards are not removed yet.
    pub freed_blobs: u64,
    /// Number of condemned blobs that still have a record. The record is removed once the blob is older than
    /// the collection horizon.
    pub condemned_blobs: u64,
    /// Number of committed blobs with missing shards, which repair has to restore.
    pub degraded_blobs: u64,
    /// Running hash over all applied changes. Replicas with the same applied index have the same hash.
    pub state_hash: u128,
}

/// Blob that no record refers to any more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FreedBlob {
    /// Blob whose shards are to be removed.
    pub blob: BlobId,
    /// Time at which the last reference was removed.
    pub freed: Timestamp,
}

/// Metadata of an open upload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UploadInfo {
    /// Creation time by the group's clock.
    pub initiated: Timestamp,
    /// HTTP headers of the future object.
    pub headers: ObjectHeaders,
    /// Algorithm and type of the checksum that each part must have.
    pub checksum: Option<(ChecksumAlgorithm, ChecksumKind)>,
    /// Owner, ACL, tags and lock of the future object.
    pub settings: ObjectSettings,
    /// Account that created the upload; `None` means the bucket owner.
    pub initiator: Option<CanonicalId>,
    /// Condition that the upload was created with.
    pub condition: WriteCondition,
    /// Commit sequence number of the version that was the key's newest when the upload was created, or 0 if
    /// the key had no version. `None` for uploads created under apply version 1.
    pub newest_at_creation: Option<Order>,
}

/// Result of a query of a data group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DataView {
    /// Version, for `Object` and `ObjectHead`.
    Object(Box<ObjectVersion>),
    /// Page of current objects.
    Objects {
        /// Objects in the order of their keys.
        objects: Vec<ListedObject>,
        /// Common prefixes, ascending.
        common_prefixes: Vec<String>,
        /// Value to pass as `after` for the next page; `None` on the last page.
        next: Option<String>,
    },
    /// Page of versions.
    Versions {
        /// Versions in the order of their keys; versions of one key newest first.
        versions: Vec<ListedVersion>,
        /// Common prefixes, ascending.
        common_prefixes: Vec<String>,
        /// Values to pass as `after_key` and `after_version` for the next page; `None` on the last page.
        next: Option<(String, Option<NamedVersion>)>,
    },
    /// Metadata of an open upload.
    Upload(UploadInfo),
    /// Page of an open upload's parts.
    Parts {
        /// Metadata of the upload.
        info: UploadInfo,
        /// Parts, ascending by number.
        parts: Vec<ListedPart>,
        /// Whether more parts follow this page.
        truncated: bool,
    },
    /// Page of open uploads.
    Uploads {
        /// Uploads in the order of their keys; uploads of one key by creation time.
        uploads: Vec<ListedUpload>,
        /// Common prefixes, ascending.
        common_prefixes: Vec<String>,
        /// Values to pass as `after_key` and `after_upload` for the next page; `None` on the last page.
        next: Option<(String, Option<UploadId>)>,
    },
    /// Parts with the location of their bytes, ascending by number.
    PartContents(Vec<PartContent>),
    /// Usage of a bucket.
    Counters(Counters),
    /// Versioning state of a bucket; `None` if it was never set.
    Versioning(Option<Versioning>),
    /// Consistent snapshot of a bucket's settings.
    Settings(Box<BucketSettings>),
    /// Page of freed blobs.
    FreedBlobs(Vec<FreedBlob>),
    /// Blobs that no record refers to, in the order of the query.
    UnreferencedBlobs(Vec<BlobId>),
    /// Result of `CountBlobs`.
    BlobCount {
        /// Number of blobs on this page that a version or part refers to.
        referenced: u64,
        /// First blob of the next page; `None` after the last page.
        next: Option<BlobId>,
    },
    /// Clock, collection horizon and pending work.
    Status(GroupStatus),
}

/// Returns the extents of `content`; empty for inline bytes and for parts.
pub fn extents(content: &crate::object::Content) -> &[Extent] {
    match content {
        crate::object::Content::Extents(extents) => extents,
        crate::object::Content::Inline(_) | crate::object::Content::Parts { .. } => &[],
    }
}
