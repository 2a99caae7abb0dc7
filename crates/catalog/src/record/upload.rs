//! Rows of uploads.

use cairn_schema::DecodeError;
use cairn_schema::field::Field;
use cairn_schema::proto;
use cairn_schema::proto::upload_record;
use cairn_schema::{canonical_id_text, optional_canonical_id, storage_class, storage_class_number};
use cairn_types::account::CanonicalId;
use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::etag::ETag;
use cairn_types::id::Order;
use cairn_types::namespace::data::UploadInfo;
use cairn_types::object::Content;
use cairn_types::storage_class::StorageClass;
use cairn_types::time::Timestamp;

use super::Record;

#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(
    clippy::large_enum_variant,
    reason = "nearly all uploads that are read are open, and few are held at a time"
)]
pub(crate) enum UploadRow {
    Open(UploadInfo),
    /// The upload is completed, and the version that it created still exists. Completing the upload again
    /// with the same parts returns the same reply.
    Completed {
        order: Order,
    },
}

impl Record for UploadRow {
    const KIND: &'static str = "UploadRecord";
    type Message = proto::UploadRecord;

    fn to_message(&self) -> proto::UploadRecord {
        let state = match self {
            Self::Open(info) => upload_record::State::Open(info.into()),
            Self::Completed { order } => {
                upload_record::State::Completed(upload_record::Completed { order: order.get() })
            }
        };
        proto::UploadRecord { state: Some(state) }
    }

    fn from_message(message: proto::UploadRecord) -> Result<Self, DecodeError> {
        match Field::new(Self::KIND, "state").required(message.state)? {
            upload_record::State::Open(info) => Ok(Self::Open(info.try_into()?)),
            upload_record::State::Completed(completed) => Ok(Self::Completed {
                order: Order::new(completed.order),
            }),
        }
    }
}

/// Fields of an open upload that listings show.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct UploadEntryRow {
    pub(crate) checksum: Option<(ChecksumAlgorithm, ChecksumKind)>,
    /// Owner of the object after completion.
    pub(crate) owner: Option<CanonicalId>,
    pub(crate) initiator: Option<CanonicalId>,
    pub(crate) storage_class: StorageClass,
}

impl Record for UploadEntryRow {
    const KIND: &'static str = "UploadEntryRecord";
    type Message = proto::UploadEntryRecord;

    fn to_message(&self) -> proto::UploadEntryRecord {
        proto::UploadEntryRecord {
            checksum: self.checksum.as_ref().map(Into::into),
            owner: canonical_id_text(self.owner.as_ref()),
            initiator: canonical_id_text(self.initiator.as_ref()),
            storage_class: storage_class_number(self.storage_class),
        }
    }

    fn from_message(message: proto::UploadEntryRecord) -> Result<Self, DecodeError> {
        let at = |name| Field::new(Self::KIND, name);
        Ok(Self {
            checksum: message.checksum.map(TryInto::try_into).transpose()?,
            owner: optional_canonical_id(at("owner"), message.owner.as_deref())?,
            initiator: optional_canonical_id(at("initiator"), message.initiator.as_deref())?,
            storage_class: storage_class(at("storage_class"), message.storage_class)?,
        })
    }
}

/// Part of an open upload, of the source that it holds, or of a version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PartRow {
    /// Length in bytes.
    pub(crate) len: u64,
    pub(crate) etag: ETag,
    pub(crate) checksum: Option<ObjectChecksum>,
    pub(crate) last_modified: Timestamp,
    /// Location of the bytes, never `Content::Parts`.
    pub(crate) content: Content,
    /// See `NewPart::default_checksum`.
    pub(crate) default_checksum: Option<Checksum>,
    /// Position in the held source, if the part is a slice. Its content then has no extents.
    pub(crate) slice_start: Option<u64>,
}

impl Record for PartRow {
    const KIND: &'static str = "PartRecord";
    type Message = proto::PartRecord;

    fn to_message(&self) -> proto::PartRecord {
        proto::PartRecord {
            len: self.len,
            etag: Some((&self.etag).into()),
            checksum: self.checksum.as_ref().map(Into::into),
            last_modified_ms: self.last_modified.as_millis(),
            content: Some((&self.content).into()),
            default_checksum: self.default_checksum.as_ref().map(Into::into),
            slice_start: self.slice_start,
        }
    }

    fn from_message(message: proto::PartRecord) -> Result<Self, DecodeError> {
        let at = |name| Field::new(Self::KIND, name);
        let content = at("content").decode(message.content)?;
        if matches!(content, Content::Parts { .. }) {
            return Err(at("content").invalid("must not refer to parts"));
        }
        Ok(Self {
            len: message.len,
            etag: at("etag").decode(message.etag)?,
            checksum: message.checksum.map(TryInto::try_into).transpose()?,
            last_modified: Timestamp::from_millis(message.last_modified_ms),
            content,
            default_checksum: message
                .default_checksum
                .map(TryInto::try_into)
                .transpose()?,
            slice_start: message.slice_start,
        })
    }
}
