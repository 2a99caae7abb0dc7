//! Conversion of referenced blobs.

use cairn_types::digest::{BlobDigest, Digest};
use cairn_types::id::{BucketId, UploadId};
use cairn_types::namespace::data::{BlobEntry, BlobHolder};

use crate::field::{DecodeError, Field, bits_128};
use crate::object::{storage_class, storage_class_number, version_id, version_id_bytes};
use crate::proto;
use crate::proto::blob_entry::{Holder, Part, Version};

impl From<&BlobEntry> for proto::BlobEntry {
    fn from(entry: &BlobEntry) -> Self {
        let holder = match entry.holder {
            BlobHolder::Version { version, is_null } => Holder::Version(Version {
                version: version_id_bytes(version),
                is_null,
            }),
            BlobHolder::Part {
                upload,
                number,
                is_completed,
            } => Holder::Part(Part {
                upload: bits_128(upload.get()),
                number: number.into(),
                is_completed,
            }),
        };
        Self {
            extent: Some((&entry.extent).into()),
            bucket: entry.bucket.get(),
            key: entry.key.as_str().to_owned(),
            holder: Some(holder),
            is_only_blob: entry.is_only_blob,
            storage_class: storage_class_number(entry.storage_class),
        }
    }
}

impl TryFrom<proto::BlobEntry> for BlobEntry {
    type Error = DecodeError;

    fn try_from(message: proto::BlobEntry) -> Result<Self, DecodeError> {
        let at = |name| Field::new("BlobEntry", name);
        let holder = match at("holder").required(message.holder)? {
            Holder::Version(holder) => BlobHolder::Version {
                version: version_id(at("version.version"), &holder.version)?,
                is_null: holder.is_null,
            },
            Holder::Part(holder) => BlobHolder::Part {
                upload: UploadId::new(at("part.upload").bits_128(&holder.upload)?),
                number: at("part.number").narrow(holder.number)?,
                is_completed: holder.is_completed,
            },
        };
        Ok(Self {
            extent: at("extent").decode(message.extent)?,
            bucket: BucketId::new(message.bucket),
            key: at("key").object_key(&message.key)?,
            holder,
            is_only_blob: message.is_only_blob,
            storage_class: storage_class(at("storage_class"), message.storage_class)?,
        })
    }
}

impl From<&Digest> for proto::Digest {
    fn from(digest: &Digest) -> Self {
        Self {
            blobs: digest.blobs,
            shard_bytes: digest.shard_bytes,
            sum: bits_128(digest.sum),
        }
    }
}

impl TryFrom<proto::Digest> for Digest {
    type Error = DecodeError;

    fn try_from(message: proto::Digest) -> Result<Self, DecodeError> {
        Ok(Self {
            blobs: message.blobs,
            shard_bytes: message.shard_bytes,
            sum: Field::new("Digest", "sum").bits_128(&message.sum)?,
        })
    }
}

impl From<&BlobDigest> for proto::BlobDigest {
    fn from(view: &BlobDigest) -> Self {
        Self {
            digest: Some((&view.digest).into()),
            recent: Some(view.recent.as_slice().into()),
            freed: Some(view.freed.as_slice().into()),
            degraded: Some(view.degraded.as_slice().into()),
        }
    }
}

impl TryFrom<proto::BlobDigest> for BlobDigest {
    type Error = DecodeError;

    fn try_from(message: proto::BlobDigest) -> Result<Self, DecodeError> {
        let at = |name| Field::new("BlobDigest", name);
        Ok(Self {
            digest: at("digest").decode(message.digest)?,
            recent: at("recent").decode(message.recent)?,
            freed: at("freed").decode(message.freed)?,
            degraded: at("degraded").decode(message.degraded)?,
        })
    }
}
