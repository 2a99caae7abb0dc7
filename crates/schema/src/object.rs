//! Conversion of versions, uploads, parts, HTTP headers and checksums.

mod content;
mod storage_class;

use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::encryption::KeyFingerprint;
use cairn_types::etag::ETag;
use cairn_types::id::{Order, VersionId};
use cairn_types::import::ForeignId;
use cairn_types::namespace::data::WriteCondition;
use cairn_types::object::{NewObject, NewPart, NewUpload, ObjectHeaders, ObjectVersion};
use cairn_types::time::Timestamp;
use cairn_types::version::{NamedVersion, Versioning};

use bytes::Bytes;

use crate::field::{DecodeError, Field, bits_128, decode_all, encode_all};
use crate::proto;
use crate::settings::{
    canonical_id_text, object_settings, object_settings_message, optional_canonical_id,
};

pub(crate) use self::storage_class::{class_mapping, class_mapping_message};
pub use self::storage_class::{
    class_targets, class_targets_message, storage_class, storage_class_number,
};

impl From<&ObjectVersion> for proto::ObjectVersion {
    fn from(object: &ObjectVersion) -> Self {
        Self {
            key: object.key.as_str().to_owned(),
            version: version_id_bytes(object.version),
            is_null: object.is_null,
            last_modified_ms: object.last_modified.as_millis(),
            len: object.len,
            etag: Some((&object.etag).into()),
            checksum: object.checksum.as_ref().map(Into::into),
            headers: Some((&object.headers).into()),
            content: Some((&object.content).into()),
            settings: object_settings_message(&object.settings),
            archive: object.archive.as_deref().map(Into::into),
            first_parts: encode_all(&object.first_parts),
        }
    }
}

impl TryFrom<proto::ObjectVersion> for ObjectVersion {
    type Error = DecodeError;

    fn try_from(message: proto::ObjectVersion) -> Result<Self, DecodeError> {
        let at = |name| Field::new("ObjectVersion", name);
        let archive = message.archive.map(TryInto::try_into).transpose()?;
        Ok(Self {
            key: at("key").object_key(&message.key)?,
            version: version_id(at("version"), &message.version)?,
            is_null: message.is_null,
            last_modified: Timestamp::from_millis(message.last_modified_ms),
            len: message.len,
            etag: at("etag").decode(message.etag)?,
            checksum: message.checksum.map(TryInto::try_into).transpose()?,
            headers: at("headers").decode(message.headers)?,
            settings: object_settings(message.settings)?,
            content: at("content").decode(message.content)?,
            archive: archive.map(Box::new),
            first_parts: decode_all(message.first_parts)?,
        })
    }
}

impl From<&NewObject> for proto::NewObject {
    fn from(object: &NewObject) -> Self {
        Self {
            len: object.len,
            etag: Some((&object.etag).into()),
            checksum: object.checksum.as_ref().map(Into::into),
            headers: Some((&object.headers).into()),
            content: Some((&object.content).into()),
            settings: object_settings_message(&object.settings),
            announced_id: announced_id_text(object.announced_id),
        }
    }
}

impl TryFrom<proto::NewObject> for NewObject {
    type Error = DecodeError;

    fn try_from(message: proto::NewObject) -> Result<Self, DecodeError> {
        let at = |name| Field::new("NewObject", name);
        Ok(Self {
            len: message.len,
            etag: at("etag").decode(message.etag)?,
            checksum: message.checksum.map(TryInto::try_into).transpose()?,
            headers: at("headers").decode(message.headers)?,
            settings: object_settings(message.settings)?,
            content: at("content").decode(message.content)?,
            announced_id: announced_id(at("announced_id"), message.announced_id.as_deref())?,
        })
    }
}

impl From<&NewUpload> for proto::NewUpload {
    fn from(upload: &NewUpload) -> Self {
        Self {
            headers: Some((&upload.headers).into()),
            checksum: upload.checksum.as_ref().map(Into::into),
            settings: object_settings_message(&upload.settings),
            initiator: canonical_id_text(upload.initiator.as_ref()),
            condition: upload_condition_message(&upload.condition),
        }
    }
}

impl TryFrom<proto::NewUpload> for NewUpload {
    type Error = DecodeError;

    fn try_from(message: proto::NewUpload) -> Result<Self, DecodeError> {
        let at = |name| Field::new("NewUpload", name);
        Ok(Self {
            headers: at("headers").decode(message.headers)?,
            checksum: message.checksum.map(TryInto::try_into).transpose()?,
            settings: object_settings(message.settings)?,
            initiator: optional_canonical_id(at("initiator"), message.initiator.as_deref())?,
            condition: upload_condition(message.condition)?,
        })
    }
}

impl From<&NewPart> for proto::NewPart {
    fn from(part: &NewPart) -> Self {
        Self {
            len: part.len,
            etag: Some((&part.etag).into()),
            checksum: part.checksum.as_ref().map(Into::into),
            content: Some((&part.content).into()),
            default_checksum: part.default_checksum.as_ref().map(Into::into),
            key_fingerprint: part.key_fingerprint.map(KeyFingerprint::get),
            replaces_slice: part.replaces_slice,
        }
    }
}

impl TryFrom<proto::NewPart> for NewPart {
    type Error = DecodeError;

    fn try_from(message: proto::NewPart) -> Result<Self, DecodeError> {
        let at = |name| Field::new("NewPart", name);
        Ok(Self {
            len: message.len,
            etag: at("etag").decode(message.etag)?,
            checksum: message.checksum.map(TryInto::try_into).transpose()?,
            content: at("content").decode(message.content)?,
            default_checksum: message
                .default_checksum
                .map(TryInto::try_into)
                .transpose()?,
            key_fingerprint: message.key_fingerprint.map(KeyFingerprint::new),
            replaces_slice: message.replaces_slice,
        })
    }
}

impl From<&ObjectHeaders> for proto::ObjectHeaders {
    fn from(headers: &ObjectHeaders) -> Self {
        let user = headers.user.iter().map(|(name, value)| proto::UserHeader {
            name: name.clone(),
            value: value.clone(),
        });
        Self {
            content_type: headers.content_type.clone(),
            content_encoding: headers.content_encoding.clone(),
            content_language: headers.content_language.clone(),
            content_disposition: headers.content_disposition.clone(),
            cache_control: headers.cache_control.clone(),
            expires: headers.expires.clone(),
            website_redirect: headers.website_redirect.clone(),
            user: user.collect(),
            storage_class: storage_class_number(headers.storage_class),
            encryption: headers.encryption.as_deref().map(Into::into),
        }
    }
}

impl TryFrom<proto::ObjectHeaders> for ObjectHeaders {
    type Error = DecodeError;

    fn try_from(message: proto::ObjectHeaders) -> Result<Self, DecodeError> {
        let at = |name| Field::new("ObjectHeaders", name);
        let user = message.user.into_iter();
        let encryption = message.encryption.map(TryInto::try_into).transpose()?;
        Ok(Self {
            content_type: message.content_type,
            content_encoding: message.content_encoding,
            content_language: message.content_language,
            content_disposition: message.content_disposition,
            cache_control: message.cache_control,
            expires: message.expires,
            website_redirect: message.website_redirect,
            user: user.map(|header| (header.name, header.value)).collect(),
            storage_class: storage_class(at("storage_class"), message.storage_class)?,
            encryption: encryption.map(Box::new),
        })
    }
}

impl From<&ETag> for proto::ETag {
    fn from(etag: &ETag) -> Self {
        Self {
            md5: Bytes::copy_from_slice(&etag.md5()),
            part_count: etag.part_count().into(),
        }
    }
}

impl TryFrom<proto::ETag> for ETag {
    type Error = DecodeError;

    fn try_from(message: proto::ETag) -> Result<Self, DecodeError> {
        let at = |name| Field::new("ETag", name);
        let md5 = at("md5").bytes_16(&message.md5)?;
        Ok(match at("part_count").narrow(message.part_count)? {
            0 => Self::from_md5(md5),
            part_count => Self::from_parts(md5, part_count),
        })
    }
}

impl From<&Checksum> for proto::Checksum {
    fn from(checksum: &Checksum) -> Self {
        Self {
            algorithm: algorithm_number(checksum.algorithm()),
            value: Bytes::copy_from_slice(checksum.value()),
        }
    }
}

impl TryFrom<proto::Checksum> for Checksum {
    type Error = DecodeError;

    fn try_from(message: proto::Checksum) -> Result<Self, DecodeError> {
        let at = |name| Field::new("Checksum", name);
        let algorithm = algorithm(at("algorithm"), message.algorithm)?;
        Self::new(algorithm, &message.value).ok_or(DecodeError::Length {
            at: at("value"),
            len: message.value.len(),
            expected: algorithm.value_len(),
        })
    }
}

impl From<&ObjectChecksum> for proto::ObjectChecksum {
    fn from(checksum: &ObjectChecksum) -> Self {
        Self {
            checksum: Some((&checksum.checksum).into()),
            kind: kind_number(checksum.kind),
        }
    }
}

impl TryFrom<proto::ObjectChecksum> for ObjectChecksum {
    type Error = DecodeError;

    fn try_from(message: proto::ObjectChecksum) -> Result<Self, DecodeError> {
        let at = |name| Field::new("ObjectChecksum", name);
        Ok(Self {
            checksum: at("checksum").decode(message.checksum)?,
            kind: kind(at("kind"), message.kind)?,
        })
    }
}

impl From<&(ChecksumAlgorithm, ChecksumKind)> for proto::ChecksumSpec {
    fn from(&(algorithm, kind): &(ChecksumAlgorithm, ChecksumKind)) -> Self {
        Self {
            algorithm: algorithm_number(algorithm),
            kind: kind_number(kind),
        }
    }
}

impl TryFrom<proto::ChecksumSpec> for (ChecksumAlgorithm, ChecksumKind) {
    type Error = DecodeError;

    fn try_from(message: proto::ChecksumSpec) -> Result<Self, DecodeError> {
        let at = |name| Field::new("ChecksumSpec", name);
        Ok((
            algorithm(at("algorithm"), message.algorithm)?,
            kind(at("kind"), message.kind)?,
        ))
    }
}

/// Encodes the condition that an upload is created with; `None` if there is no condition.
pub(crate) fn upload_condition_message(
    condition: &WriteCondition,
) -> Option<proto::WriteCondition> {
    (*condition != WriteCondition::Always).then(|| condition.into())
}

pub(crate) fn upload_condition(
    message: Option<proto::WriteCondition>,
) -> Result<WriteCondition, DecodeError> {
    message.map_or(Ok(WriteCondition::Always), TryInto::try_into)
}

/// Encodes a version id as 16 bytes in big-endian order: the commit order, then the random bits.
/// The text of a foreign id follows.
pub fn version_id_bytes(version: VersionId) -> Bytes {
    let bits = bits_128(u128::from(version.order().get()) << 64 | u128::from(version.random()));
    match version.foreign() {
        Some(foreign) => [&bits, foreign.as_str().as_bytes()].concat().into(),
        None => bits,
    }
}

/// Decodes the result of [`version_id_bytes`].
///
/// # Errors
/// The bytes are not a version id.
pub fn version_id(at: Field, bytes: &[u8]) -> Result<VersionId, DecodeError> {
    let (own, rest) = bytes.split_at(bytes.len().min(16));
    let foreign = str::from_utf8(rest).ok().and_then(ForeignId::parse);
    let bits = at.bits_128(if foreign.is_some() { own } else { bytes })?;
    let half = |bits: u128| u64::try_from(bits & u128::from(u64::MAX)).expect("masked to 64 bits");
    Ok(VersionId::new(Order::new(half(bits >> 64)), half(bits)).with_foreign(foreign))
}

/// Encodes the id that was announced for a version.
pub fn announced_id_text(id: Option<ForeignId>) -> Option<String> {
    id.map(|id| id.as_str().to_owned())
}

/// Decodes the result of [`announced_id_text`].
///
/// # Errors
/// The text is not a foreign id.
pub fn announced_id(at: Field, text: Option<&str>) -> Result<Option<ForeignId>, DecodeError> {
    text.map(|text| ForeignId::parse(text).ok_or_else(|| at.invalid("malformed version id")))
        .transpose()
}

/// Encodes a version named by a client: its id, or no bytes for the null version.
pub(crate) fn named_version_bytes(version: NamedVersion) -> Bytes {
    match version {
        NamedVersion::Null => Bytes::new(),
        NamedVersion::Id(version) => version_id_bytes(version),
    }
}

pub(crate) fn named_version(at: Field, bytes: &[u8]) -> Result<NamedVersion, DecodeError> {
    match bytes {
        [] => Ok(NamedVersion::Null),
        bytes => version_id(at, bytes).map(NamedVersion::Id),
    }
}

/// Encodes the versioning state of a bucket; 0 if it was never set.
pub fn versioning_number(versioning: Option<Versioning>) -> i32 {
    match versioning {
        None => proto::Versioning::Unspecified,
        Some(Versioning::Enabled) => proto::Versioning::Enabled,
        Some(Versioning::Suspended) => proto::Versioning::Suspended,
    }
    .into()
}

/// Decodes the versioning state of a bucket, as encoded by [`versioning_number`].
///
/// # Errors
/// `UnknownValue`.
pub fn versioning(at: Field, number: i32) -> Result<Option<Versioning>, DecodeError> {
    Ok(match at.value(number)? {
        proto::Versioning::Unspecified => None,
        proto::Versioning::Enabled => Some(Versioning::Enabled),
        proto::Versioning::Suspended => Some(Versioning::Suspended),
    })
}

fn algorithm_number(algorithm: ChecksumAlgorithm) -> i32 {
    match algorithm {
        ChecksumAlgorithm::Crc32 => proto::ChecksumAlgorithm::Crc32,
        ChecksumAlgorithm::Crc32c => proto::ChecksumAlgorithm::Crc32c,
        ChecksumAlgorithm::Crc64Nvme => proto::ChecksumAlgorithm::Crc64Nvme,
        ChecksumAlgorithm::Sha1 => proto::ChecksumAlgorithm::Sha1,
        ChecksumAlgorithm::Sha256 => proto::ChecksumAlgorithm::Sha256,
        ChecksumAlgorithm::Sha512 => proto::ChecksumAlgorithm::Sha512,
        ChecksumAlgorithm::Md5 => proto::ChecksumAlgorithm::Md5,
        ChecksumAlgorithm::XxHash64 => proto::ChecksumAlgorithm::XxHash64,
        ChecksumAlgorithm::XxHash3 => proto::ChecksumAlgorithm::XxHash3,
        ChecksumAlgorithm::XxHash128 => proto::ChecksumAlgorithm::XxHash128,
    }
    .into()
}

fn algorithm(at: Field, number: i32) -> Result<ChecksumAlgorithm, DecodeError> {
    match at.value(number)? {
        proto::ChecksumAlgorithm::Unspecified => Err(at.unknown_value(number)),
        proto::ChecksumAlgorithm::Crc32 => Ok(ChecksumAlgorithm::Crc32),
        proto::ChecksumAlgorithm::Crc32c => Ok(ChecksumAlgorithm::Crc32c),
        proto::ChecksumAlgorithm::Crc64Nvme => Ok(ChecksumAlgorithm::Crc64Nvme),
        proto::ChecksumAlgorithm::Sha1 => Ok(ChecksumAlgorithm::Sha1),
        proto::ChecksumAlgorithm::Sha256 => Ok(ChecksumAlgorithm::Sha256),
        proto::ChecksumAlgorithm::Sha512 => Ok(ChecksumAlgorithm::Sha512),
        proto::ChecksumAlgorithm::Md5 => Ok(ChecksumAlgorithm::Md5),
        proto::ChecksumAlgorithm::XxHash64 => Ok(ChecksumAlgorithm::XxHash64),
        proto::ChecksumAlgorithm::XxHash3 => Ok(ChecksumAlgorithm::XxHash3),
        proto::ChecksumAlgorithm::XxHash128 => Ok(ChecksumAlgorithm::XxHash128),
    }
}

pub(crate) fn kind_number(kind: ChecksumKind) -> i32 {
    match kind {
        ChecksumKind::FullObject => proto::ChecksumKind::FullObject,
        ChecksumKind::Composite => proto::ChecksumKind::Composite,
    }
    .into()
}

pub(crate) fn kind(at: Field, number: i32) -> Result<ChecksumKind, DecodeError> {
    match at.value(number)? {
        proto::ChecksumKind::Unspecified => Err(at.unknown_value(number)),
        proto::ChecksumKind::FullObject => Ok(ChecksumKind::FullObject),
        proto::ChecksumKind::Composite => Ok(ChecksumKind::Composite),
    }
}
