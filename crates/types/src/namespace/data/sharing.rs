//! Mutations of blobs that several versions of one bucket share: copies by reference, renames and replacements.

use bytes::Bytes;

use super::{UploadKey, WriteCondition};
use crate::checksum::Checksum;
use crate::encryption::KeyFingerprint;
use crate::etag::ETag;
use crate::id::{BlobId, BucketId, VersionId};
use crate::import::ForeignId;
use crate::name::ObjectKey;
use crate::object::{Extent, ObjectHeaders};
use crate::settings::ObjectSettings;
use crate::storage_class::StorageClass;

/// Maximum number of versions that share a blob. The blob's row lists them all, and one command rewrites them all.
pub const MAX_SHARERS: usize = 16;

/// Added to the part numbers of a held source, which puts its rows behind the parts of the upload.
pub const HELD_PART_OFFSET: u16 = 20_000;

/// Change of the versions that refer to committed blobs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SharingMutation {
    /// Commits a version like `PutObject`, with the bytes, parts, ETag and checksum of another one. Refused with
    /// `NotShareable` if the source is gone, archived, of another class, or has [`MAX_SHARERS`] already.
    Copy(BucketId, Box<SharedCopy>),
    /// Commits a part like `PutPart`, with the bytes and the ETag of the source's part of the same number. Refused
    /// with `NotShareable` in the same cases as `Copy`, if the checksum that the upload needs is neither stored nor
    /// given, or if the upload has parts under another data key.
    CopyPart(Box<SharedPart>),
    /// Makes an upload a sharer of all blobs of a version, so that its parts can be slices of that version. Refused
    /// with `NotShareable` in the same cases as `Copy`, or if the upload holds another source or has parts under
    /// another data key. The source counts toward quotas: see [`HeldSource::reserved_len`].
    HoldSource(Box<SourceHold>),
    /// Commits a part like `PutPart`, as a range of the held source. Refused with `NotShareable` if the upload holds
    /// no source, or needs another kind of checksum.
    PutSlice(Box<Slice>),
    /// Moves an object to another key. Refused with `PreconditionFailed` if source or target are not as expected,
    /// with `InvalidBucketState` if the bucket ever had versioning, and with `InvalidObjectState` if the source is
    /// archived.
    Rename(BucketId, Box<Rename>),
    /// Like `ReplaceBlob`, for some of the blob's versions. The others keep the old blob.
    Replace {
        /// Blob to replace.
        old: BlobId,
        /// New blobs in the order of their bytes.
        new: Vec<Extent>,
        /// Versions that get the new blobs.
        sharers: Sharers,
    },
}

/// Selection among the versions that share a blob.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sharers {
    /// All versions.
    All,
    /// All versions of this storage class.
    Class(StorageClass),
    /// Only the sharer with this id, as in a transition.
    Version(VersionId),
}

/// New version that refers to the bytes of an existing one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SharedCopy {
    /// Key of the source.
    pub from: ObjectKey,
    /// Version of `from` that was authorized. The copy is refused if it is gone.
    pub source: VersionId,
    /// Key to write to, which may equal `from`.
    pub to: ObjectKey,
    /// Headers to store. Their encryption must seal the data key of the source.
    pub headers: ObjectHeaders,
    /// Owner, ACL, tags and lock of the copy.
    pub settings: ObjectSettings,
    /// Condition on the current object of `to`.
    pub condition: WriteCondition,
    /// See [`NewObject::announced_id`](crate::object::NewObject::announced_id).
    pub announced_id: Option<ForeignId>,
}

/// New part that refers to the bytes of a part of an existing version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SharedPart {
    /// Upload that the new part belongs to.
    pub upload: UploadKey,
    /// Number of both parts. Encrypted bytes are valid only under the number that they were written for.
    pub number: u16,
    /// Key of the source, in the bucket of the upload.
    pub from: ObjectKey,
    /// Version of `from` that was authorized. The copy is refused if it is gone.
    pub source: VersionId,
    /// Checksum of the bytes, for a source that has none with the algorithm of the upload.
    pub checksum: Option<Checksum>,
    /// Data key of the source; `None` if source and upload are not encrypted.
    pub key: Option<SharedKey>,
}

/// Source that an upload is to hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceHold {
    /// Upload that holds the source until it is completed or aborted.
    pub upload: UploadKey,
    /// Key of the source, in the bucket of the upload.
    pub from: ObjectKey,
    /// Version of `from` that was authorized. The hold is refused if it is gone.
    pub source: VersionId,
    /// Data key of the source; `None` if source and upload are not encrypted.
    pub key: Option<SharedKey>,
}

/// Version whose bytes an open upload keeps, also after the version is gone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeldSource {
    /// Key of the version.
    pub key: ObjectKey,
    /// Version of `key`, which may be gone.
    pub version: VersionId,
    /// Length in bytes.
    pub len: u64,
    /// Total length in bytes of the upload's own parts, including its slices.
    pub parts_len: u64,
}

impl HeldSource {
    /// Returns the bytes that count for the upload in addition to its parts. So an upload counts at least as much as
    /// its source, and cannot keep deleted bytes outside of all quotas.
    pub const fn reserved_len(&self) -> u64 {
        self.len.saturating_sub(self.parts_len)
    }
}

/// New part that has no bytes of its own, but names a range of the source that its upload holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Slice {
    /// Upload that the new part belongs to.
    pub upload: UploadKey,
    /// Number of the new part.
    pub number: u16,
    /// Position of the first byte in the source.
    pub start: u64,
    /// Length in bytes.
    pub len: u64,
    /// ETag that the bytes would have as a written part.
    pub etag: ETag,
    /// Checksum of the bytes with the default algorithm.
    pub checksum: Checksum,
}

/// Data key of a source, which an upload without parts adopts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SharedKey {
    /// Value for `UploadInfo::shared_key`.
    pub fingerprint: KeyFingerprint,
    /// Key, sealed as the encryption of the upload requires. Ignored if the upload has adopted the key already.
    pub sealed: Bytes,
}

/// Move of an object with all its metadata, including the modification time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rename {
    /// Old key.
    pub from: ObjectKey,
    /// Expected object of `from`. With `None`, only the repetition of a token succeeds.
    pub source: Option<VersionId>,
    /// New key. If it equals `from`, nothing changes.
    pub to: ObjectKey,
    /// Expected object of `to`.
    pub target: RenameTarget,
    /// Token under which a success is remembered for ten minutes.
    pub token: Option<RenameToken>,
    /// Data key of the source, sealed anew, because a running rotation may have passed `to` already.
    pub sealed_key: Option<Bytes>,
}

/// Object that a rename may replace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RenameTarget {
    /// Any object, or none.
    Any,
    /// No object.
    Absent,
    /// Only this version.
    Is(VersionId),
}

/// Cryptographic hashes that identify the repetitions of a client's request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RenameToken {
    /// Hash of bucket, caller and token.
    pub id: u128,
    /// Hash of the same values together with the parameters of the request.
    pub parameters: u128,
}
