//! Conversion of the entries of feeds.

use std::net::IpAddr;

use bytes::Bytes;
use cairn_types::namespace::feed::{Change, ChangeKind, ChangeOrigin, Entry, Payload, Position};
use cairn_types::time::Timestamp;

use crate::field::{DecodeError, Field, encode_all};
use crate::object::{storage_class, storage_class_number, version_id, version_id_bytes};
use crate::proto::change_kind::{Kind, RestoreCompleted};
use crate::proto::{self, Empty, feed_payload};

impl From<&Position> for proto::FeedPosition {
    fn from(&Position { sequence, bytes }: &Position) -> Self {
        Self { sequence, bytes }
    }
}

impl From<proto::FeedPosition> for Position {
    fn from(proto::FeedPosition { sequence, bytes }: proto::FeedPosition) -> Self {
        Self { sequence, bytes }
    }
}

impl From<ChangeKind> for proto::ChangeKind {
    fn from(kind: ChangeKind) -> Self {
        let kind = match kind {
            ChangeKind::Put => Kind::Put(Empty {}),
            ChangeKind::Post => Kind::Post(Empty {}),
            ChangeKind::Copy => Kind::Copy(Empty {}),
            ChangeKind::CompleteUpload => Kind::CompleteUpload(Empty {}),
            ChangeKind::Delete => Kind::Delete(Empty {}),
            ChangeKind::DeleteMarker => Kind::DeleteMarker(Empty {}),
            ChangeKind::Expire => Kind::Expire(Empty {}),
            ChangeKind::ExpireMarker => Kind::ExpireMarker(Empty {}),
            ChangeKind::PutTags => Kind::PutTags(Empty {}),
            ChangeKind::DeleteTags => Kind::DeleteTags(Empty {}),
            ChangeKind::PutAcl => Kind::PutAcl(Empty {}),
            ChangeKind::PutRetention => Kind::PutRetention(Empty {}),
            ChangeKind::PutLegalHold => Kind::PutLegalHold(Empty {}),
            ChangeKind::RestoreRequested => Kind::RestoreRequested(Empty {}),
            ChangeKind::RestoreExpired => Kind::RestoreExpired(Empty {}),
            ChangeKind::Get => Kind::Get(Empty {}),
            ChangeKind::Head => Kind::Head(Empty {}),
            ChangeKind::ReplicationFailed => Kind::ReplicationFailed(Empty {}),
            ChangeKind::Transition(class) => Kind::Transition(storage_class_number(class)),
            ChangeKind::RestoreCompleted { class, expires } => {
                Kind::RestoreCompleted(RestoreCompleted {
                    storage_class: storage_class_number(class),
                    expires_ms: expires.as_millis(),
                })
            }
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::ChangeKind> for ChangeKind {
    type Error = DecodeError;

    fn try_from(message: proto::ChangeKind) -> Result<Self, DecodeError> {
        let at = |name| Field::new("ChangeKind", name);
        Ok(match at("kind").required(message.kind)? {
            Kind::Put(Empty {}) => Self::Put,
            Kind::Post(Empty {}) => Self::Post,
            Kind::Copy(Empty {}) => Self::Copy,
            Kind::CompleteUpload(Empty {}) => Self::CompleteUpload,
            Kind::Delete(Empty {}) => Self::Delete,
            Kind::DeleteMarker(Empty {}) => Self::DeleteMarker,
            Kind::Expire(Empty {}) => Self::Expire,
            Kind::ExpireMarker(Empty {}) => Self::ExpireMarker,
            Kind::PutTags(Empty {}) => Self::PutTags,
            Kind::DeleteTags(Empty {}) => Self::DeleteTags,
            Kind::PutAcl(Empty {}) => Self::PutAcl,
            Kind::PutRetention(Empty {}) => Self::PutRetention,
            Kind::PutLegalHold(Empty {}) => Self::PutLegalHold,
            Kind::RestoreRequested(Empty {}) => Self::RestoreRequested,
            Kind::RestoreExpired(Empty {}) => Self::RestoreExpired,
            Kind::Get(Empty {}) => Self::Get,
            Kind::Head(Empty {}) => Self::Head,
            Kind::ReplicationFailed(Empty {}) => Self::ReplicationFailed,
            Kind::Transition(class) => Self::Transition(storage_class(at("transition"), class)?),
            Kind::RestoreCompleted(restore) => Self::RestoreCompleted {
                class: storage_class(at("storage_class"), restore.storage_class)?,
                expires: Timestamp::from_millis(restore.expires_ms),
            },
        })
    }
}

impl From<&ChangeOrigin> for proto::ChangeOrigin {
    fn from(origin: &ChangeOrigin) -> Self {
        Self {
            principal: origin.principal.clone(),
            source_ip: match origin.source_ip {
                None => Bytes::new(),
                Some(IpAddr::V4(address)) => Bytes::copy_from_slice(&address.octets()),
                Some(IpAddr::V6(address)) => Bytes::copy_from_slice(&address.octets()),
            },
            request_id: origin.request_id.clone(),
            host_id: origin.host_id.clone(),
            created_by: origin.created_by.map(Into::into),
        }
    }
}

impl TryFrom<proto::ChangeOrigin> for ChangeOrigin {
    type Error = DecodeError;

    fn try_from(message: proto::ChangeOrigin) -> Result<Self, DecodeError> {
        let at = Field::new("ChangeOrigin", "source_ip");
        Ok(Self {
            principal: message.principal,
            source_ip: match *message.source_ip {
                [] => None,
                [a, b, c, d] => Some([a, b, c, d].into()),
                _ => Some(at.bytes_16(&message.source_ip)?.into()),
            },
            request_id: message.request_id,
            host_id: message.host_id,
            created_by: message.created_by.map(TryInto::try_into).transpose()?,
        })
    }
}

impl From<&Change> for proto::VersionChange {
    fn from(change: &Change) -> Self {
        Self {
            kind: Some(change.kind.into()),
            key: change.key.as_str().to_owned(),
            version: version_id_bytes(change.version),
            is_null: change.is_null,
            len: change.len,
            etag: change.etag.as_ref().map(Into::into),
            is_replicated: change.is_replicated,
            origin: change.origin.as_ref().map(Into::into),
            copies: encode_all(&change.copies),
        }
    }
}

impl TryFrom<proto::VersionChange> for Change {
    type Error = DecodeError;

    fn try_from(message: proto::VersionChange) -> Result<Self, DecodeError> {
        let at = |name| Field::new("VersionChange", name);
        Ok(Self {
            kind: at("kind").decode(message.kind)?,
            key: at("key").object_key(&message.key)?,
            version: version_id(at("version"), &message.version)?,
            is_null: message.is_null,
            len: message.len,
            etag: message.etag.map(TryInto::try_into).transpose()?,
            is_replicated: message.is_replicated,
            origin: message.origin.map(TryInto::try_into).transpose()?,
            copies: message.copies.into_iter().map(Into::into).collect(),
        })
    }
}

impl From<&Payload> for proto::FeedPayload {
    fn from(payload: &Payload) -> Self {
        let kind = match payload {
            Payload::Change(change) => feed_payload::Kind::Change(change.as_ref().into()),
            Payload::Lines(lines) => feed_payload::Kind::Lines(lines.clone()),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::FeedPayload> for Payload {
    type Error = DecodeError;

    fn try_from(message: proto::FeedPayload) -> Result<Self, DecodeError> {
        match Field::new("FeedPayload", "kind").required(message.kind)? {
            feed_payload::Kind::Change(change) => Ok(Self::Change(Box::new(change.try_into()?))),
            feed_payload::Kind::Lines(lines) => Ok(Self::Lines(lines)),
        }
    }
}

impl From<&Entry> for proto::FeedEntry {
    fn from(entry: &Entry) -> Self {
        Self {
            position: Some((&entry.position).into()),
            time_ms: entry.time.as_millis(),
            payload: Some((&entry.payload).into()),
        }
    }
}

impl TryFrom<proto::FeedEntry> for Entry {
    type Error = DecodeError;

    fn try_from(message: proto::FeedEntry) -> Result<Self, DecodeError> {
        let at = |name| Field::new("FeedEntry", name);
        Ok(Self {
            position: at("position").required(message.position)?.into(),
            time: Timestamp::from_millis(message.time_ms),
            payload: at("payload").decode(message.payload)?,
        })
    }
}
