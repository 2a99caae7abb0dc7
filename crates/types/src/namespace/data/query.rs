//! Queries of data groups.

use bytes::Bytes;

use super::{FreedBlob, LifecycleQuery, UploadKey};
use crate::account::CanonicalId;
use crate::id::{BlobId, BucketId, UploadId};
use crate::import::AdoptionQuery;
use crate::name::ObjectKey;
use crate::namespace::feed::FeedQuery;
use crate::version::NamedVersion;

/// Bytes of a version whose length is not known yet. They may reach beyond its ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestedBytes {
    /// Offsets of the first and the last byte, both inclusive.
    Range(u64, u64),
    /// Number of bytes at the end.
    Suffix(u64),
    /// Part as in `Content::shown_range`.
    Part(u16),
}

impl RequestedBytes {
    /// Whole version.
    pub const ALL: Self = Self::Range(0, u64::MAX);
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
    /// Like `Object`, and fills `ObjectVersion::first_parts` with the first page of the parts that have the requested
    /// bytes.
    ObjectWithParts {
        /// Bucket of the object.
        bucket: BucketId,
        /// Key to look up.
        key: ObjectKey,
        /// Version; `None` means the newest one.
        version: Option<NamedVersion>,
        /// Bytes that the caller is going to read.
        requested: RequestedBytes,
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
    /// read an `ObjectVersion` whose content is `Content::Parts`. From `HELD_PART_OFFSET` on, also the
    /// parts of the source that an open upload holds.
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
    /// Digest of the blobs of one placement group.
    BlobDigest {
        /// Id from which the blobs in the digest are also listed. It determines the placement group.
        recent_from: BlobId,
    },
    /// Page of the counters of the group's buckets, in the order of their ids.
    AllCounters {
        /// Lowest bucket id of the page.
        from: BucketId,
    },
    /// Scans one page of a placement group's blobs and counts those that are referenced.
    CountBlobs {
        /// Lowest blob id of the page. The id also determines the placement group.
        from: BlobId,
    },
    /// Clock, collection horizon and number of blobs that wait for removal or repair.
    Status,
    /// Page of the referenced blobs of one placement group, in the order of their ids. The work per page is
    /// bounded, so a page may be short or empty although more blobs follow.
    Blobs {
        /// Lowest blob id of the page. The id also determines the placement group.
        from: BlobId,
        /// Maximum number of blobs, 1 to 1,000.
        limit: u32,
    },
    /// Returns those of `blobs` that are referenced, in the order of the query. The work is bounded, so the
    /// reply may end early, with the first blob that was not looked up as `next`.
    BlobsById {
        /// 1 to 1,000 blobs.
        blobs: Vec<BlobId>,
    },
    /// Page of the blobs that were committed with missing shards and are not marked as repaired, in the order
    /// of their ids. A page may be short, but is empty only if no such blob follows.
    DegradedBlobs {
        /// Last blob of the previous page; `None` for the first page.
        after: Option<BlobId>,
        /// Maximum number of blobs, 1 to 1,000.
        limit: u32,
    },
    /// Page of a bucket's sealed data keys: first those of open uploads, so that an upload that is completed
    /// meanwhile is not missed, then those of versions. A page has at most 1,000 entries. The work is bounded,
    /// so it may be empty although more follow.
    DataKeys {
        /// Bucket to list.
        bucket: BucketId,
        /// Opaque position from the previous page; empty for the first page.
        from: Bytes,
    },
    /// Reads the schedule of keys.
    Lifecycle(LifecycleQuery),
    /// Returns the usage and allowance of an owner in this group.
    Share(CanonicalId),
    /// Reads feeds or their consumers.
    Feed(FeedQuery),
    /// Looks up which keys of an import are adopted.
    Adoptions(AdoptionQuery),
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

impl ListVersions {
    /// Creates the query for the page of a whole bucket that follows a position.
    pub fn of_bucket(
        bucket: BucketId,
        (after_key, after_version): (String, Option<NamedVersion>),
        limit: u32,
    ) -> Self {
        Self {
            bucket,
            prefix: String::new(),
            delimiter: String::new(),
            after_key,
            after_version,
            limit,
        }
    }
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
    /// Whether the uploads of an import are left out. Costs one more read for each upload.
    pub hides_imports: bool,
}
