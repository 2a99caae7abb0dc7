//! Results of the queries of data groups.

use bytes::Bytes;

use super::HeldSource;
use super::{LifecycleView, ListedDataKey, WriteCondition};
use crate::account::CanonicalId;
use crate::checksum::{ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use crate::encryption::KeyFingerprint;
use crate::etag::ETag;
use crate::id::{BlobId, BucketId, Order, UploadId, VersionId};
use crate::name::ObjectKey;
use crate::namespace::feed::FeedView;
use crate::namespace::quota::Share;
use crate::object::{Content, Extent, ObjectHeaders, ObjectVersion};
use crate::replication::ReplicationState;
use crate::settings::{BucketSettings, ObjectSettings};
use crate::storage_class::StorageClass;
use crate::time::Timestamp;
use crate::version::{NamedVersion, Versioning};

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
    /// Replication state; `None` if replication has never concerned the version.
    pub replication: Option<Box<ReplicationState>>,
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
    /// Position in the held source, if the part is a slice.
    pub slice_start: Option<u64>,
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
    pub content: Content,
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

impl Counters {
    /// Returns the total length in bytes of all versions and of the parts in all open uploads.
    pub fn stored_bytes(&self) -> u64 {
        self.version_bytes.saturating_add(self.part_bytes)
    }
}

/// Clock, collection horizon and pending work of a data group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct GroupStatus {
    /// Group's clock at the last command.
    pub clock: Timestamp,
    /// Step of the system clock that the group's clock has not followed.
    pub step: Option<ClockStep>,
    /// Time at which a clock that was behind was last corrected; 1970 if never. Earlier dates are too early.
    pub corrected: Timestamp,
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

impl GroupStatus {
    /// Returns a time before which all dates are certainly older than `age_ms`.
    pub fn time_before(&self, age_ms: u64) -> Timestamp {
        let now = self
            .step
            .map_or(self.clock, |step| step.system_time.min(self.clock));
        let time = Timestamp::from_millis(now.as_millis().saturating_sub(age_ms));
        if time < self.corrected {
            return Timestamp::default();
        }
        time
    }
}

/// Difference between a group's clock and its leader's system clock. Either may be right.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockStep {
    /// System clock at the last command.
    pub system_time: Timestamp,
    /// Uptime after which the group's clock follows the step; `None` if an operator has to confirm it.
    pub accepted_in_ms: Option<u64>,
}

/// Blob that no record refers to any more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FreedBlob {
    /// Blob whose shards are to be removed.
    pub blob: BlobId,
    /// Time at which the last reference was removed.
    pub freed: Timestamp,
    /// If another copy has replaced the blob, the bytes that its group has replaced up to and including this
    /// blob; otherwise 0. A backup of the metadata with a lower count may still refer to the blob.
    pub replaced_at: u64,
}

/// Referenced blob, with the version or part that refers to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlobEntry {
    /// Extent as committed. Its `missing_shards` are empty once the blob is marked as repaired.
    pub extent: Extent,
    /// Bucket of the version or part.
    pub bucket: BucketId,
    /// Key of the version or part.
    pub key: ObjectKey,
    /// Version or part that refers to the blob.
    pub holder: BlobHolder,
    /// Whether the holder is a version that has no other blob. Always `false` for a part.
    pub is_only_blob: bool,
    /// Storage class of the version or upload.
    pub storage_class: StorageClass,
    /// Further versions or parts of the same bucket that refer to the blob.
    pub sharers: Vec<BlobSharer>,
}

impl BlobEntry {
    /// Returns every version or part that refers to the blob, with its key.
    pub fn holders(&self) -> impl Iterator<Item = (&ObjectKey, BlobHolder)> {
        std::iter::once((&self.key, self.holder)).chain(self.sharers.iter().map(BlobSharer::named))
    }
}

/// Further version or part that refers to a blob.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlobSharer {
    /// Key of the version or part.
    pub key: ObjectKey,
    /// Identity within the key.
    pub holder: BlobHolder,
    /// Storage class of the version.
    pub storage_class: StorageClass,
}

impl BlobSharer {
    fn named(&self) -> (&ObjectKey, BlobHolder) {
        (&self.key, self.holder)
    }
}

/// Version or part that refers to a blob.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum BlobHolder {
    /// Version that was not created by a multipart upload.
    Version {
        /// Id that the commit assigned; the null version has one too.
        version: VersionId,
        /// Whether this is the null version.
        is_null: bool,
    },
    /// Part of a multipart upload.
    Part {
        /// Id returned by `CreateUpload`.
        upload: UploadId,
        /// Part number, 1 to 10,000.
        number: u16,
        /// Whether the upload has become a version that still exists. Otherwise the upload is open, or its
        /// parts are about to be freed.
        is_completed: bool,
    },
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
    /// Order of the version that was the key's newest when the upload was created, or 0 if
    /// the key had no version. `None` for uploads created under apply version 1.
    pub newest_at_creation: Option<Order>,
    /// Number that counts the uploads of a key range in the order of their creation, whatever the clock does.
    /// `None` for uploads created before apply version 9.
    pub sequence: Option<u64>,
    /// Data key that the upload has adopted from the source of its first part, in place of its own.
    pub shared_key: Option<KeyFingerprint>,
    /// Source of the parts that are slices.
    pub held_source: Option<Box<HeldSource>>,
}

/// Result of a query of a data group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DataView {
    /// Version, for `Object`, `ObjectWithParts` and `ObjectHead`.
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
        /// Uploads in the order of their keys; uploads of one key in the order of their creation.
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
    /// Result of `BlobDigest`; `None` if the digest is not built yet, or its lists would be too long.
    BlobDigest(Option<crate::digest::BlobDigest>),
    /// Result of `AllCounters`.
    AllCounters {
        /// Counters of each key range, with its bucket.
        buckets: Vec<(BucketId, Counters)>,
        /// First bucket of the next page; `None` after the last page.
        next: Option<BucketId>,
    },
    /// Result of `CountBlobs`.
    BlobCount {
        /// Number of blobs on this page that a version or part refers to.
        referenced: u64,
        /// First blob of the next page; `None` after the last page.
        next: Option<BlobId>,
    },
    /// Clock, collection horizon and pending work.
    Status(GroupStatus),
    /// Referenced blobs, for `Blobs`, `BlobsById` and `DegradedBlobs`.
    Blobs {
        /// Blobs of this page.
        entries: Vec<BlobEntry>,
        /// First blob that this page does not cover; `None` after the last page.
        next: Option<BlobId>,
    },
    /// Page of sealed data keys.
    DataKeys {
        /// Data keys of this page.
        entries: Vec<ListedDataKey>,
        /// Value to pass as `from` for the next page; `None` on the last page.
        next: Option<Bytes>,
    },
    /// Part of the schedule of keys.
    Lifecycle(LifecycleView),
    /// Usage and allowance of an owner.
    Share(Share),
    /// Entries or consumers of feeds.
    Feed(FeedView),
    /// Fingerprint for each name of the query that is adopted. Outside an import, all are adopted with 0.
    Adoptions(Vec<Option<u64>>),
}
