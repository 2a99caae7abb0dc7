//! Conversion of referenced blobs.

use cairn_types::digest::{BlobDigest, Digest};
use cairn_types::id::{BucketId, UploadId};
use cairn_types::namespace::data::{BlobEntry, BlobHolder, BlobSharer};

use crate::field::{DecodeError, Field, bits_128, decode_all, encode_all};
use crate::object::{storage_class, storage_class_number, version_id, version_id_bytes};
use crate::proto;
use crate::proto::blob_entry::{Holder, Part, Version};

impl From<BlobHolder> for Holder {
    fn from(holder: BlobHolder) -> Self {
        match holder {
            BlobHolder::Version { version, is_null } => Self::Version(Version {
                version: version_id_bytes(version),
                is_null,
            }),
            BlobHolder::Part {
                upload,
                number,
                is_completed,
            } => Self::Part(Part {
                upload: bits_128(upload.get()),
                number: number.into(),
                is_completed,
            }),
        }
    }
}

impl From<&BlobSharer> for proto::BlobEntry {
    fn from(sharer: &BlobSharer) -> Self {
        Self {
            key: sharer.key.as_str().to_owned(),
            holder: Some(sharer.holder.into()),
            storage_class: storage_class_number(sharer.storage_class),
            ..Self::default()
        }
    }
}

impl From<&BlobEntry> for proto::BlobEntry {
    fn from(entry: &BlobEntry) -> Self {
        Self {
            extent: Some((&entry.extent).into()),
            bucket: entry.bucket.get(),
            key: entry.key.as_str().to_owned(),
            holder: Some(entry.holder.into()),
            sharers: encode_all(&entry.sharers),
            is_only_blob: entry.is_only_blob,
            storage_class: storage_class_number(entry.storage_class),
        }
    }
}

impl TryFrom<proto::BlobEntry> for BlobSharer {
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
            key: at("key").object_key(&message.key)?,
            holder,
            storage_class: storage_class(at("storage_class"), message.storage_class)?,
        })
    }
}

impl TryFrom<proto::BlobEntry> for BlobEntry {
    type Error = DecodeError;

    fn try_from(mut message: proto::BlobEntry) -> Result<Self, DecodeError> {
        let extent = Field::new("BlobEntry", "extent").decode(message.extent.take())?;
        let sharers = decode_all(std::mem::take(&mut message.sharers))?;
        let bucket = BucketId::new(message.bucket);
        let is_only_blob = message.is_only_blob;
        let BlobSharer {
            key,
            holder,
            storage_class,
        } = message.try_into()?;
        Ok(Self {
            extent,
            bucket,
            key,
            holder,
            is_only_blob,
            storage_class,
            sharers,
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
