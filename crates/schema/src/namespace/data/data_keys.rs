//! Conversion of listed and resealed data keys.

use cairn_types::id::{BucketId, UploadId};
use cairn_types::namespace::data::{DataKeyHolder, HolderId, ListedDataKey, ResealedDataKey};

use crate::field::{DecodeError, Field, bits_128};
use crate::object::{version_id, version_id_bytes};
use crate::proto;
use crate::proto::data_key_holder::Id;

impl From<&DataKeyHolder> for proto::DataKeyHolder {
    fn from(holder: &DataKeyHolder) -> Self {
        let id = match holder.id {
            HolderId::Version(version) => Id::Version(version_id_bytes(version)),
            HolderId::Upload(upload) => Id::Upload(bits_128(upload.get())),
        };
        Self {
            bucket: holder.bucket.get(),
            key: holder.key.as_str().to_owned(),
            id: Some(id),
        }
    }
}

impl TryFrom<proto::DataKeyHolder> for DataKeyHolder {
    type Error = DecodeError;

    fn try_from(message: proto::DataKeyHolder) -> Result<Self, DecodeError> {
        let at = |name| Field::new("DataKeyHolder", name);
        let id = match at("id").required(message.id)? {
            Id::Version(id) => HolderId::Version(version_id(at("version"), &id)?),
            Id::Upload(id) => HolderId::Upload(UploadId::new(at("upload").bits_128(&id)?)),
        };
        Ok(Self {
            bucket: BucketId::new(message.bucket),
            key: at("key").object_key(&message.key)?,
            id,
        })
    }
}

impl From<&ListedDataKey> for proto::ListedDataKey {
    fn from(listed: &ListedDataKey) -> Self {
        Self {
            holder: Some((&listed.holder).into()),
            encryption: Some((&listed.encryption).into()),
        }
    }
}

impl TryFrom<proto::ListedDataKey> for ListedDataKey {
    type Error = DecodeError;

    fn try_from(message: proto::ListedDataKey) -> Result<Self, DecodeError> {
        let at = |name| Field::new("ListedDataKey", name);
        Ok(Self {
            holder: at("holder").decode(message.holder)?,
            encryption: at("encryption").decode(message.encryption)?,
        })
    }
}

impl From<&ResealedDataKey> for proto::ResealedDataKey {
    fn from(resealed: &ResealedDataKey) -> Self {
        Self {
            holder: Some((&resealed.holder).into()),
            old: resealed.old.clone(),
            replacement: resealed.new.clone(),
        }
    }
}

impl TryFrom<proto::ResealedDataKey> for ResealedDataKey {
    type Error = DecodeError;

    fn try_from(message: proto::ResealedDataKey) -> Result<Self, DecodeError> {
        Ok(Self {
            holder: Field::new("ResealedDataKey", "holder").decode(message.holder)?,
            old: message.old,
            new: message.replacement,
        })
    }
}
