//! Sealed data keys, as the rotation of a key lists and replaces them.

use bytes::Bytes;

use crate::encryption::Encryption;
use crate::id::{BucketId, UploadId, VersionId};
use crate::name::ObjectKey;

/// Version or open upload that has a data key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataKeyHolder {
    /// Bucket of the version or upload.
    pub bucket: BucketId,
    /// Key of the version or upload.
    pub key: ObjectKey,
    /// Id of the version or upload.
    pub id: HolderId,
}

/// Id of a version or of an open upload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HolderId {
    /// Version, which may be the null version.
    Version(VersionId),
    /// Open upload.
    Upload(UploadId),
}

/// Sealed data key in a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedDataKey {
    /// Version or upload that the data key belongs to.
    pub holder: DataKeyHolder,
    /// Sealed key and its parameters.
    pub encryption: Encryption,
}

/// Replacement of a sealed data key by another sealed form of the same key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResealedDataKey {
    /// Version or upload that the data key belongs to.
    pub holder: DataKeyHolder,
    /// Sealed key that must still be stored.
    pub old: Bytes,
    /// Sealed key to store.
    pub new: Bytes,
}
