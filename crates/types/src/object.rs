//! Object versions and the location of their bytes.

use std::ops::Range;

use bytes::Bytes;

use crate::account::CanonicalId;
use crate::archive::Archive;
use crate::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use crate::cluster::Profile;
use crate::encryption::{Encryption, KeyFingerprint};
use crate::etag::ETag;
use crate::id::{BlobId, UploadId, VersionId};
use crate::import::ForeignId;
use crate::name::ObjectKey;
use crate::namespace::data::{PartContent, WriteCondition};
use crate::settings::ObjectSettings;
use crate::storage_class::StorageClass;
use crate::time::Timestamp;

/// HTTP headers stored with an object and returned unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ObjectHeaders {
    /// `Content-Type`; `binary/octet-stream` is returned if it is `None`.
    pub content_type: Option<String>,
    /// `Content-Encoding`, without `aws-chunked`.
    pub content_encoding: Option<String>,
    /// `Content-Language`, as sent by the client.
    pub content_language: Option<String>,
    /// `Content-Disposition`, as sent by the client.
    pub content_disposition: Option<String>,
    /// `Cache-Control`, as sent by the client.
    pub cache_control: Option<String>,
    /// `Expires`, not parsed.
    pub expires: Option<String>,
    /// `x-amz-website-redirect-location`.
    pub website_redirect: Option<String>,
    /// User metadata from the `x-amz-meta-*` headers, in the order of arrival. Names are in lowercase and
    /// lack the prefix.
    pub user: Vec<(String, String)>,
    /// `x-amz-storage-class`.
    pub storage_class: StorageClass,
    /// `x-amz-server-side-encryption*`, with the sealed data key; `None` if the bytes are not encrypted. All
    /// bodies of an encrypted version or upload are encrypted, also inline ones.
    pub encryption: Option<Box<Encryption>>,
}

/// Range of an object's bytes, stored as one blob.
///
/// A *shard number* is the position of a member in the placement group. It names the shard on disks, on the wire
/// and in frame hashes. A *cell index* is a position in a stripe, data cells first, as geometry and codec count.
/// The two are equal except in a *narrow* blob, which has shards on only some members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Extent {
    /// Blob id, which includes the placement group.
    pub blob: BlobId,
    /// Number of object bytes that the blob holds.
    pub plain_len: u64,
    /// Length of the blob before erasure coding. Equals `plain_len` unless the blob is compressed or
    /// encrypted.
    pub stored_len: u64,
    /// Erasure profile of the blob's stripes.
    pub profile: Profile,
    /// Maximum cell length in bytes.
    pub cell_len: u32,
    /// Erasure code of the parity cells; 1 = Reed–Solomon over GF(2⁸) with a Vandermonde-derived matrix.
    pub erasure_code: u8,
    /// Compression; 0 = none.
    pub codec: u8,
    /// Encryption: 0 for none, or [`AES_256_GCM`](crate::encryption::AES_256_GCM).
    pub cipher: u8,
    /// Shard numbers of a narrow blob, by cell index. Empty if every member has a shard.
    pub narrow_shards: Vec<u8>,
    /// Root hash of each shard, computed over the hashes of its frames; `profile.width()` entries, by cell index.
    pub roots: Vec<[u8; 16]>,
    /// Numbers of the shards that were not durable at the commit, ascending. Repair has to restore them.
    pub missing_shards: Vec<u8>,
}

impl Extent {
    /// Returns whether only some members of the placement group have a shard.
    pub fn is_narrow(&self) -> bool {
        !self.narrow_shards.is_empty()
    }

    /// Returns the blob's `profile.width()` shard numbers by cell index. They need not ascend.
    pub fn shards(&self) -> impl Iterator<Item = u8> + Clone {
        let cells = (0..=u8::MAX).take(self.profile.width());
        cells.map(|cell| *self.narrow_shards.get(usize::from(cell)).unwrap_or(&cell))
    }

    /// Returns the cell index of a shard; `None` if that member has no shard of the blob.
    pub fn cell_of(&self, shard: u8) -> Option<usize> {
        self.shards().position(|other| other == shard)
    }

    /// Returns the root hash of a shard; `None` if that member has no shard of the blob.
    pub fn root_of(&self, shard: u8) -> Option<[u8; 16]> {
        self.roots.get(self.cell_of(shard)?).copied()
    }

    /// Returns whether a placement group with the profile `pool` can hold the blob, with each shard on a member
    /// of its own.
    pub fn fits(&self, pool: Profile) -> bool {
        if !self.is_narrow() {
            return self.profile == pool;
        }
        let is_own =
            |(cell, shard)| usize::from(shard) < pool.width() && self.cell_of(shard) == Some(cell);
        self.profile != pool
            && self.profile == pool.narrow()
            && self.narrow_shards.len() == self.profile.width()
            && self.shards().enumerate().all(is_own)
    }

    /// Returns the profile of the blob's pool; `None` if the extent is invalid, because it fits no pool.
    pub fn pool_profile(&self) -> Option<Profile> {
        Profile::ALL.into_iter().find(|pool| self.fits(*pool))
    }
}

/// Part of a completed multipart object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartSpan {
    /// Part number, 1 to 10,000; 0 for the body of an object without parts that an upload has taken over.
    pub number: u16,
    /// Length in bytes.
    pub len: u64,
}

/// Location of a version's bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Content {
    /// Stored in the metadata record.
    Inline(Bytes),
    /// Stored in blobs, in order.
    Extents(Vec<Extent>),
    /// Stored in the parts of a multipart upload, in order. The extents remain in the records of the parts.
    Parts {
        /// Id of the upload under which the parts are stored.
        upload: UploadId,
        /// Stored parts, ascending by number.
        parts: Vec<PartSpan>,
        /// Parts that clients see, if the upload consisted of slices and `parts` are those of its source.
        /// Otherwise empty.
        slices: Vec<PartSpan>,
    },
    /// Stored only in a cold tier. A multipart version keeps `Parts`, and each of its parts has this variant.
    Archived,
}

impl Content {
    /// Returns the parts that clients see; `None` if the version was not uploaded in parts.
    pub fn shown_parts(&self) -> Option<&[PartSpan]> {
        match self {
            Self::Parts { parts, slices, .. } if slices.is_empty() => Some(parts),
            Self::Parts { slices, .. } => Some(slices),
            Self::Inline(_) | Self::Extents(_) | Self::Archived => None,
        }
    }

    /// Returns the bytes of the shown part that a request's `partNumber` selects. That is a position from 1.
    pub fn shown_range(&self, number: u16) -> Option<Range<u64>> {
        let index = usize::from(number).checked_sub(1)?;
        let parts = self.shown_parts()?;
        let len = parts.get(index)?.len;
        let start: u64 = parts.iter().take(index).map(|part| part.len).sum();
        Some(start..start + len)
    }

    /// Returns the bytes of the version that the stored part `number` has, if there is such a part.
    pub fn stored_range(&self, number: u16) -> Option<Range<u64>> {
        let Self::Parts { parts, .. } = self else {
            return None;
        };
        let len = parts.iter().find(|span| span.number == number)?.len;
        let earlier = parts.iter().take_while(|span| span.number < number);
        let start: u64 = earlier.map(|span| span.len).sum();
        Some(start..start + len)
    }

    /// Returns the number of the stored part that has exactly the bytes `range` of the version, if there is one.
    pub fn stored_number(&self, range: &Range<u64>) -> Option<u16> {
        let Self::Parts { parts, .. } = self else {
            return None;
        };
        let mut end = 0;
        let found = parts.iter().find(|span| {
            let start = end;
            end += span.len;
            (start..end) == *range
        });
        found.map(|span| span.number)
    }

    /// Whether the parts that clients see are slices, which have no rows and no checksums.
    pub fn is_sliced(&self) -> bool {
        matches!(self, Self::Parts { slices, .. } if !slices.is_empty())
    }
}

/// Version of an object with all its metadata and the location of its bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectVersion {
    /// Key that the version belongs to.
    pub key: ObjectKey,
    /// Version id. The null version has one too, which is not shown to clients.
    pub version: VersionId,
    /// Whether this is the null version, which clients name `null` or address without a version id.
    pub is_null: bool,
    /// Commit time by the data group's clock.
    pub last_modified: Timestamp,
    /// Length in bytes.
    pub len: u64,
    /// ETag, computed from the MD5.
    pub etag: ETag,
    /// Checksum in addition to the MD5, if any: sent by the client or computed by the server.
    pub checksum: Option<ObjectChecksum>,
    /// Stored HTTP headers.
    pub headers: ObjectHeaders,
    /// Owner, ACL, tags and lock.
    pub settings: ObjectSettings,
    /// Location of the bytes.
    pub content: Content,
    /// State in a cold tier; `None` if the version was never moved to one.
    pub archive: Option<Box<Archive>>,
    /// Consecutive rows of stored parts that `DataQuery::ObjectWithParts` has read together with the version.
    /// Readers must look up any other part.
    pub first_parts: Vec<PartContent>,
}

/// Version to be committed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewObject {
    /// Length in bytes; must match `content`.
    pub len: u64,
    /// ETag, computed from the MD5.
    pub etag: ETag,
    /// Checksum in addition to the MD5, if any: sent by the client or computed by the server.
    pub checksum: Option<ObjectChecksum>,
    /// HTTP headers to store.
    pub headers: ObjectHeaders,
    /// Owner, ACL, tags and lock. If no retention is set, the bucket's default retention applies. Setting a
    /// lock is refused with `NoObjectLock` if the bucket does not have object lock enabled.
    pub settings: ObjectSettings,
    /// Location of the bytes. Never `Parts`, because that variant is created only by completing an upload.
    pub content: Content,
    /// Id that a client has received already, and that all clients see instead of the version's own. The place among
    /// the versions of the key is that of the commit. Refused with `InvalidBucketState` unless versioning is enabled.
    pub announced_id: Option<ForeignId>,
}

/// Multipart upload to be created.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NewUpload {
    /// HTTP headers of the future object.
    pub headers: ObjectHeaders,
    /// Algorithm and type of the checksum that each part must have, if the client requested one.
    pub checksum: Option<(ChecksumAlgorithm, ChecksumKind)>,
    /// Owner, ACL, tags and lock of the future object; see [`NewObject::settings`].
    pub settings: ObjectSettings,
    /// Account that created the upload; `None` means the bucket owner.
    pub initiator: Option<CanonicalId>,
    /// Condition on the current object, checked when the upload is created and when it is completed.
    pub condition: WriteCondition,
}

/// Part to be committed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewPart {
    /// Length in bytes; must match `content`.
    pub len: u64,
    /// MD5 of the bytes.
    pub etag: ETag,
    /// Checksum in addition to the MD5, if any: sent by the client or computed by the server.
    pub checksum: Option<ObjectChecksum>,
    /// Location of the bytes; never `Parts`.
    pub content: Content,
    /// Additional checksum with [`ChecksumAlgorithm::DEFAULT`], for an upload created without an algorithm.
    /// The object's checksum is computed from this field, because `checksum` may use a different algorithm
    /// for each part. Clients never see this field.
    pub default_checksum: Option<Checksum>,
    /// Data key that has encrypted the bytes, if known. Must match `UploadInfo::shared_key` if that is set.
    pub key_fingerprint: Option<KeyFingerprint>,
    /// Start of the slice whose bytes these are. The commit is refused with `NotShareable` unless the part still
    /// is that slice.
    pub replaces_slice: Option<u64>,
}
