//! Conversion of the rows in results of data queries.

use cairn_types::encryption::KeyFingerprint;
use cairn_types::id::{BlobId, Order, UploadId};
use cairn_types::namespace::data::{
    ClockStep, Counters, FreedBlob, GroupStatus, ListedContent, ListedObject, ListedPart,
    ListedUpload, ListedVersion, PartContent, UploadInfo,
};
use cairn_types::time::Timestamp;

use crate::field::{DecodeError, Field, bits_128, decode_boxed, encode_boxed};
use crate::object::{
    storage_class, storage_class_number, upload_condition, upload_condition_message, version_id,
    version_id_bytes,
};
use crate::proto;
use crate::settings::{
    canonical_id_text, object_settings, object_settings_message, optional_canonical_id,
};

impl From<&ListedObject> for proto::ListedObject {
    fn from(row: &ListedObject) -> Self {
        Self {
            key: row.key.as_str().to_owned(),
            len: row.len,
            etag: Some((&row.etag).into()),
            last_modified_ms: row.last_modified.as_millis(),
            checksum: row.checksum.as_ref().map(Into::into),
            owner: canonical_id_text(row.owner.as_ref()),
            storage_class: storage_class_number(row.storage_class),
        }
    }
}

impl TryFrom<proto::ListedObject> for ListedObject {
    type Error = DecodeError;

    fn try_from(message: proto::ListedObject) -> Result<Self, DecodeError> {
        let at = |name| Field::new("ListedObject", name);
        Ok(Self {
            key: at("key").object_key(&message.key)?,
            len: message.len,
            etag: at("etag").decode(message.etag)?,
            last_modified: Timestamp::from_millis(message.last_modified_ms),
            checksum: message.checksum.map(TryInto::try_into).transpose()?,
            owner: optional_canonical_id(at("owner"), message.owner.as_deref())?,
            storage_class: storage_class(at("storage_class"), message.storage_class)?,
        })
    }
}

impl From<&ListedVersion> for proto::ListedVersion {
    fn from(row: &ListedVersion) -> Self {
        Self {
            key: row.key.as_str().to_owned(),
            version: version_id_bytes(row.version),
            is_null: row.is_null,
            is_latest: row.is_latest,
            last_modified_ms: row.last_modified.as_millis(),
            object: row.object.as_ref().map(Into::into),
            replication: encode_boxed(row.replication.as_deref()),
            owner: canonical_id_text(row.owner.as_ref()),
        }
    }
}

impl TryFrom<proto::ListedVersion> for ListedVersion {
    type Error = DecodeError;

    fn try_from(message: proto::ListedVersion) -> Result<Self, DecodeError> {
        let at = |name| Field::new("ListedVersion", name);
        Ok(Self {
            key: at("key").object_key(&message.key)?,
            version: version_id(at("version"), &message.version)?,
            is_null: message.is_null,
            is_latest: message.is_latest,
            last_modified: Timestamp::from_millis(message.last_modified_ms),
            owner: optional_canonical_id(at("owner"), message.owner.as_deref())?,
            object: message.object.map(TryInto::try_into).transpose()?,
            replication: decode_boxed(message.replication)?,
        })
    }
}

impl From<&ListedContent> for proto::ListedContent {
    fn from(content: &ListedContent) -> Self {
        Self {
            len: content.len,
            etag: Some((&content.etag).into()),
            checksum: content.checksum.as_ref().map(Into::into),
            storage_class: storage_class_number(content.storage_class),
        }
    }
}

impl TryFrom<proto::ListedContent> for ListedContent {
    type Error = DecodeError;

    fn try_from(message: proto::ListedContent) -> Result<Self, DecodeError> {
        let at = |name| Field::new("ListedContent", name);
        Ok(Self {
            len: message.len,
            etag: at("etag").decode(message.etag)?,
            checksum: message.checksum.map(TryInto::try_into).transpose()?,
            storage_class: storage_class(at("storage_class"), message.storage_class)?,
        })
    }
}

impl From<&ListedUpload> for proto::ListedUpload {
    fn from(row: &ListedUpload) -> Self {
        Self {
            key: row.key.as_str().to_owned(),
            upload: bits_128(row.upload.get()),
            initiated_ms: row.initiated.as_millis(),
            checksum: row.checksum.as_ref().map(Into::into),
            owner: canonical_id_text(row.owner.as_ref()),
            initiator: canonical_id_text(row.initiator.as_ref()),
            storage_class: storage_class_number(row.storage_class),
        }
    }
}

impl TryFrom<proto::ListedUpload> for ListedUpload {
    type Error = DecodeError;

    fn try_from(message: proto::ListedUpload) -> Result<Self, DecodeError> {
        let at = |name| Field::new("ListedUpload", name);
        Ok(Self {
            key: at("key").object_key(&message.key)?,
            upload: UploadId::new(at("upload").bits_128(&message.upload)?),
            initiated: Timestamp::from_millis(message.initiated_ms),
            checksum: message.checksum.map(TryInto::try_into).transpose()?,
            owner: optional_canonical_id(at("owner"), message.owner.as_deref())?,
            initiator: optional_canonical_id(at("initiator"), message.initiator.as_deref())?,
            storage_class: storage_class(at("storage_class"), message.storage_class)?,
        })
    }
}

impl From<&ListedPart> for proto::ListedPart {
    fn from(row: &ListedPart) -> Self {
        Self {
            number: row.number.into(),
            len: row.len,
            etag: Some((&row.etag).into()),
            checksum: row.checksum.as_ref().map(Into::into),
            last_modified_ms: row.last_modified.as_millis(),
            slice_start: row.slice_start,
        }
    }
}

impl TryFrom<proto::ListedPart> for ListedPart {
    type Error = DecodeError;

    fn try_from(message: proto::ListedPart) -> Result<Self, DecodeError> {
        let at = |name| Field::new("ListedPart", name);
        Ok(Self {
            number: at("number").narrow(message.number)?,
            len: message.len,
            etag: at("etag").decode(message.etag)?,
            checksum: message.checksum.map(TryInto::try_into).transpose()?,
            last_modified: Timestamp::from_millis(message.last_modified_ms),
            slice_start: message.slice_start,
        })
    }
}

impl From<&PartContent> for proto::PartContent {
    fn from(part: &PartContent) -> Self {
        Self {
            number: part.number.into(),
            len: part.len,
            etag: Some((&part.etag).into()),
            checksum: part.checksum.as_ref().map(Into::into),
            content: Some((&part.content).into()),
        }
    }
}

impl TryFrom<proto::PartContent> for PartContent {
    type Error = DecodeError;

    fn try_from(message: proto::PartContent) -> Result<Self, DecodeError> {
        let at = |name| Field::new("PartContent", name);
        Ok(Self {
            number: at("number").narrow(message.number)?,
            len: message.len,
            etag: at("etag").decode(message.etag)?,
            checksum: message.checksum.map(TryInto::try_into).transpose()?,
            content: at("content").decode(message.content)?,
        })
    }
}

impl From<&Counters> for proto::Counters {
    fn from(counters: &Counters) -> Self {
        Self {
            objects: counters.objects,
            bytes: counters.bytes,
            versions: counters.versions,
            version_bytes: counters.version_bytes,
            uploads: counters.uploads,
            parts: counters.parts,
            part_bytes: counters.part_bytes,
        }
    }
}

impl From<proto::Counters> for Counters {
    fn from(message: proto::Counters) -> Self {
        Self {
            objects: message.objects,
            bytes: message.bytes,
            versions: message.versions,
            version_bytes: message.version_bytes,
            uploads: message.uploads,
            parts: message.parts,
            part_bytes: message.part_bytes,
        }
    }
}

impl From<&GroupStatus> for proto::GroupStatus {
    fn from(status: &GroupStatus) -> Self {
        Self {
            clock_ms: status.clock.as_millis(),
            step: status.step.map(|step| proto::ClockStep {
                system_time_ms: step.system_time.as_millis(),
                accepted_in_ms: step.accepted_in_ms,
            }),
            corrected_ms: status.corrected.as_millis(),
            horizon_ms: status.horizon.as_millis(),
            freed_blobs: status.freed_blobs,
            condemned_blobs: status.condemned_blobs,
            degraded_blobs: status.degraded_blobs,
            state_hash: bits_128(status.state_hash),
        }
    }
}

impl TryFrom<proto::GroupStatus> for GroupStatus {
    type Error = DecodeError;

    fn try_from(message: proto::GroupStatus) -> Result<Self, DecodeError> {
        let state_hash = Field::new("GroupStatus", "state_hash");
        Ok(Self {
            clock: Timestamp::from_millis(message.clock_ms),
            step: message.step.map(|step| ClockStep {
                system_time: Timestamp::from_millis(step.system_time_ms),
                accepted_in_ms: step.accepted_in_ms,
            }),
            corrected: Timestamp::from_millis(message.corrected_ms),
            horizon: Timestamp::from_millis(message.horizon_ms),
            freed_blobs: message.freed_blobs,
            condemned_blobs: message.condemned_blobs,
            degraded_blobs: message.degraded_blobs,
            state_hash: state_hash.bits_128(&message.state_hash)?,
        })
    }
}

impl From<&FreedBlob> for proto::FreedBlob {
    fn from(row: &FreedBlob) -> Self {
        Self {
            blob: bits_128(row.blob.get()),
            freed_ms: row.freed.as_millis(),
            replaced_at: row.replaced_at,
        }
    }
}

impl TryFrom<proto::FreedBlob> for FreedBlob {
    type Error = DecodeError;

    fn try_from(message: proto::FreedBlob) -> Result<Self, DecodeError> {
        Ok(Self {
            blob: BlobId::from_bits(Field::new("FreedBlob", "blob").bits_128(&message.blob)?),
            freed: Timestamp::from_millis(message.freed_ms),
            replaced_at: message.replaced_at,
        })
    }
}

impl From<&UploadInfo> for proto::UploadInfo {
    fn from(info: &UploadInfo) -> Self {
        Self {
            initiated_ms: info.initiated.as_millis(),
            headers: Some((&info.headers).into()),
            checksum: info.checksum.as_ref().map(Into::into),
            settings: object_settings_message(&info.settings),
            initiator: canonical_id_text(info.initiator.as_ref()),
            condition: upload_condition_message(&info.condition),
            newest_at_creation: info.newest_at_creation.map(Order::get),
            sequence: info.sequence,
            shared_key: info.shared_key.map(KeyFingerprint::get),
            held_source: info.held_source.as_deref().map(Into::into),
        }
    }
}

impl TryFrom<proto::UploadInfo> for UploadInfo {
    type Error = DecodeError;

    fn try_from(message: proto::UploadInfo) -> Result<Self, DecodeError> {
        let at = |name| Field::new("UploadInfo", name);
        Ok(Self {
            initiated: Timestamp::from_millis(message.initiated_ms),
            headers: at("headers").decode(message.headers)?,
            checksum: message.checksum.map(TryInto::try_into).transpose()?,
            settings: object_settings(message.settings)?,
            initiator: optional_canonical_id(at("initiator"), message.initiator.as_deref())?,
            condition: upload_condition(message.condition)?,
            newest_at_creation: message.newest_at_creation.map(Order::new),
            sequence: message.sequence,
            shared_key: message.shared_key.map(KeyFingerprint::new),
            held_source: message
                .held_source
                .map(TryInto::try_into)
                .transpose()?
                .map(Box::new),
        })
    }
}
