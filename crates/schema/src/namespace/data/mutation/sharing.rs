//! Conversion of copies by reference, renames, and replacements of shared blobs.

use bytes::Bytes;
use cairn_types::encryption::KeyFingerprint;
use cairn_types::id::{BlobId, BucketId};
use cairn_types::namespace::data::{
    HeldSource, Rename, RenameTarget, RenameToken, SharedCopy, SharedKey, SharedPart, Sharers,
    SharingMutation, Slice, SourceHold,
};

use crate::field::{DecodeError, Field, bits_128, decode_all, encode_all};
use crate::object::{
    announced_id, announced_id_text, storage_class, storage_class_number, version_id,
    version_id_bytes,
};
use crate::proto::sharing_mutation::{self, Kind, replace};
use crate::{object_settings, object_settings_message, proto};

impl From<&SharingMutation> for proto::SharingMutation {
    fn from(change: &SharingMutation) -> Self {
        let kind = match change {
            SharingMutation::Copy(bucket, copy) => Kind::SharedCopy(sharing_mutation::SharedCopy {
                bucket: bucket.get(),
                from: copy.from.as_str().to_owned(),
                source: version_id_bytes(copy.source),
                to: copy.to.as_str().to_owned(),
                headers: Some((&copy.headers).into()),
                settings: object_settings_message(&copy.settings),
                condition: Some((&copy.condition).into()),
                announced_id: announced_id_text(copy.announced_id),
            }),
            SharingMutation::CopyPart(part) => Kind::SharedPart(part.as_ref().into()),
            SharingMutation::HoldSource(hold) => Kind::Hold(hold.as_ref().into()),
            SharingMutation::PutSlice(slice) => Kind::Slice(slice.as_ref().into()),
            SharingMutation::Rename(bucket, rename) => Kind::Rename(sharing_mutation::Rename {
                bucket: bucket.get(),
                from: rename.from.as_str().to_owned(),
                source: rename.source.map(version_id_bytes),
                to: rename.to.as_str().to_owned(),
                target: match rename.target {
                    RenameTarget::Any => None,
                    RenameTarget::Absent => Some(Bytes::new()),
                    RenameTarget::Is(version) => Some(version_id_bytes(version)),
                },
                token: rename.token.map(|token| sharing_mutation::Token {
                    id: bits_128(token.id),
                    parameters: bits_128(token.parameters),
                }),
                sealed_key: rename.sealed_key.clone(),
            }),
            SharingMutation::Replace { old, new, sharers } => {
                Kind::Replace(sharing_mutation::Replace {
                    old: bits_128(old.get()),
                    replacements: encode_all(new),
                    sharers: Some(match *sharers {
                        Sharers::All => replace::Sharers::All(proto::Empty {}),
                        Sharers::Class(class) => {
                            replace::Sharers::StorageClass(storage_class_number(class))
                        }
                        Sharers::Version(id) => replace::Sharers::Version(version_id_bytes(id)),
                    }),
                })
            }
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::SharingMutation> for SharingMutation {
    type Error = DecodeError;

    fn try_from(message: proto::SharingMutation) -> Result<Self, DecodeError> {
        let at = |name| Field::new("SharingMutation", name);
        Ok(match at("kind").required(message.kind)? {
            Kind::SharedCopy(copy) => Self::Copy(
                BucketId::new(copy.bucket),
                Box::new(SharedCopy {
                    from: at("from").object_key(&copy.from)?,
                    source: version_id(at("source"), &copy.source)?,
                    to: at("to").object_key(&copy.to)?,
                    headers: at("headers").decode(copy.headers)?,
                    settings: object_settings(copy.settings)?,
                    condition: at("condition").decode(copy.condition)?,
                    announced_id: announced_id(at("announced_id"), copy.announced_id.as_deref())?,
                }),
            ),
            Kind::SharedPart(part) => Self::CopyPart(Box::new(part.try_into()?)),
            Kind::Hold(hold) => Self::HoldSource(Box::new(hold.try_into()?)),
            Kind::Slice(slice) => Self::PutSlice(Box::new(slice.try_into()?)),
            Kind::Rename(rename) => Self::Rename(
                BucketId::new(rename.bucket),
                Box::new(Rename {
                    from: at("from").object_key(&rename.from)?,
                    source: rename
                        .source
                        .map(|id| version_id(at("source"), &id))
                        .transpose()?,
                    to: at("to").object_key(&rename.to)?,
                    target: match rename.target.as_deref() {
                        None => RenameTarget::Any,
                        Some([]) => RenameTarget::Absent,
                        Some(id) => RenameTarget::Is(version_id(at("target"), id)?),
                    },
                    token: match rename.token {
                        None => None,
                        Some(token) => Some(RenameToken {
                            id: at("token.id").bits_128(&token.id)?,
                            parameters: at("token.parameters").bits_128(&token.parameters)?,
                        }),
                    },
                    sealed_key: rename.sealed_key,
                }),
            ),
            Kind::Replace(change) => Self::Replace {
                old: BlobId::from_bits(at("old").bits_128(&change.old)?),
                new: decode_all(change.replacements)?,
                sharers: match at("sharers").required(change.sharers)? {
                    replace::Sharers::All(proto::Empty {}) => Sharers::All,
                    replace::Sharers::StorageClass(class) => {
                        Sharers::Class(storage_class(at("storage_class"), class)?)
                    }
                    replace::Sharers::Version(id) => {
                        Sharers::Version(version_id(at("version"), &id)?)
                    }
                },
            },
        })
    }
}

impl From<&SharedPart> for sharing_mutation::SharedPart {
    fn from(part: &SharedPart) -> Self {
        Self {
            upload: Some((&part.upload).into()),
            number: part.number.into(),
            from: part.from.as_str().to_owned(),
            source: version_id_bytes(part.source),
            checksum: part.checksum.as_ref().map(Into::into),
            key: part.key.as_ref().map(Into::into),
        }
    }
}

impl TryFrom<sharing_mutation::SharedPart> for SharedPart {
    type Error = DecodeError;

    fn try_from(message: sharing_mutation::SharedPart) -> Result<Self, DecodeError> {
        let at = |name| Field::new("SharingMutation.SharedPart", name);
        Ok(Self {
            upload: at("upload").decode(message.upload)?,
            number: at("number").narrow(message.number)?,
            from: at("from").object_key(&message.from)?,
            source: version_id(at("source"), &message.source)?,
            checksum: message.checksum.map(TryInto::try_into).transpose()?,
            key: message.key.map(Into::into),
        })
    }
}

impl From<&SharedKey> for sharing_mutation::SharedKey {
    fn from(key: &SharedKey) -> Self {
        Self {
            fingerprint: key.fingerprint.get(),
            sealed: key.sealed.clone(),
        }
    }
}

impl From<sharing_mutation::SharedKey> for SharedKey {
    fn from(message: sharing_mutation::SharedKey) -> Self {
        Self {
            fingerprint: KeyFingerprint::new(message.fingerprint),
            sealed: message.sealed,
        }
    }
}

impl From<&SourceHold> for sharing_mutation::Hold {
    fn from(hold: &SourceHold) -> Self {
        Self {
            upload: Some((&hold.upload).into()),
            from: hold.from.as_str().to_owned(),
            source: version_id_bytes(hold.source),
            key: hold.key.as_ref().map(Into::into),
        }
    }
}

impl TryFrom<sharing_mutation::Hold> for SourceHold {
    type Error = DecodeError;

    fn try_from(message: sharing_mutation::Hold) -> Result<Self, DecodeError> {
        let at = |name| Field::new("SharingMutation.Hold", name);
        Ok(Self {
            upload: at("upload").decode(message.upload)?,
            from: at("from").object_key(&message.from)?,
            source: version_id(at("source"), &message.source)?,
            key: message.key.map(Into::into),
        })
    }
}

impl From<&HeldSource> for proto::HeldSource {
    fn from(source: &HeldSource) -> Self {
        Self {
            key: source.key.as_str().to_owned(),
            version: version_id_bytes(source.version),
            len: source.len,
            parts_len: source.parts_len,
        }
    }
}

impl TryFrom<proto::HeldSource> for HeldSource {
    type Error = DecodeError;

    fn try_from(message: proto::HeldSource) -> Result<Self, DecodeError> {
        let at = |name| Field::new("HeldSource", name);
        Ok(Self {
            key: at("key").object_key(&message.key)?,
            version: version_id(at("version"), &message.version)?,
            len: message.len,
            parts_len: message.parts_len,
        })
    }
}

impl From<&Slice> for sharing_mutation::Slice {
    fn from(slice: &Slice) -> Self {
        Self {
            upload: Some((&slice.upload).into()),
            number: slice.number.into(),
            start: slice.start,
            len: slice.len,
            etag: Some((&slice.etag).into()),
            checksum: Some((&slice.checksum).into()),
        }
    }
}

impl TryFrom<sharing_mutation::Slice> for Slice {
    type Error = DecodeError;

    fn try_from(message: sharing_mutation::Slice) -> Result<Self, DecodeError> {
        let at = |name| Field::new("SharingMutation.Slice", name);
        Ok(Self {
            upload: at("upload").decode(message.upload)?,
            number: at("number").narrow(message.number)?,
            start: message.start,
            len: message.len,
            etag: at("etag").decode(message.etag)?,
            checksum: at("checksum").decode(message.checksum)?,
        })
    }
}
