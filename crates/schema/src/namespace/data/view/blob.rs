//! Conversion of referenced blobs.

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
