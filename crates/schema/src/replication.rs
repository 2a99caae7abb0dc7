//! Conversion of replication states and mutations.

use cairn_types::id::BucketId;
use cairn_types::lock::ObjectLock;
use cairn_types::replication::{
    CopyState, RecordedCopy, Replica, ReplicatedChange, ReplicationMutation, ReplicationState,
    RestoredAs, VersionOrigin,
};
use cairn_types::time::Timestamp;

use crate::field::{DecodeError, Field, decode_all, encode_all};
use crate::import::{proof, proof_number};
use crate::object::{version_id, version_id_bytes};
use crate::proto;
use crate::proto::replicated_change::{Delete, Kind as ChangeKind, Lock, Marker, Settings};
use crate::proto::replication_mutation::{Apply, Kind, RecordCopies, RestoreMarker};
use crate::settings::{canonical_id_text, legal_hold, legal_hold_number, optional_canonical_id};

/// Rule that a state with the fields of several origins violates.
const ONE_ORIGIN: &str = "must be the only origin of the version";

impl From<&Replica> for proto::Replica {
    fn from(replica: &Replica) -> Self {
        Self {
            version: version_id_bytes(replica.version),
            last_modified_ms: replica.last_modified.as_millis(),
            etag: replica.etag.as_ref().map(Into::into),
        }
    }
}

impl TryFrom<proto::Replica> for Replica {
    type Error = DecodeError;

    fn try_from(message: proto::Replica) -> Result<Self, DecodeError> {
        Ok(Self {
            version: version_id(Field::new("Replica", "version"), &message.version)?,
            last_modified: Timestamp::from_millis(message.last_modified_ms),
            etag: message.etag.map(TryInto::try_into).transpose()?,
        })
    }
}

impl From<&CopyState> for proto::CopyState {
    fn from(copy: &CopyState) -> Self {
        Self {
            destination: copy.destination.clone(),
            change: copy.change,
            foreign_version: copy.foreign_version.clone(),
            failure: copy.failure.clone(),
        }
    }
}

impl From<proto::CopyState> for CopyState {
    fn from(message: proto::CopyState) -> Self {
        Self {
            destination: message.destination,
            change: message.change,
            foreign_version: message.foreign_version,
            failure: message.failure,
        }
    }
}

impl From<&ReplicationState> for proto::ReplicationState {
    fn from(state: &ReplicationState) -> Self {
        let mut message = Self {
            change: state.change,
            settings_changed_ms: state.settings_changed.as_millis(),
            copies: encode_all(&state.copies),
            ..Self::default()
        };
        match &state.origin {
            VersionOrigin::Written => {}
            VersionOrigin::Replicated(identity) => message.replica = Some(identity.into()),
            VersionOrigin::Imported { identity, proof } => {
                message.imported = Some(identity.into());
                message.proof = proof_number(*proof);
            }
            VersionOrigin::Restored(RestoredAs::SameVersion { identity, etag }) => {
                message.restored = Some(identity.into());
                message.restored_etag = etag.as_ref().map(Into::into);
            }
            VersionOrigin::Restored(RestoredAs::NewVersion { etag }) => {
                message.restored_etag = Some(etag.into());
            }
        }
        message
    }
}

impl TryFrom<proto::ReplicationState> for ReplicationState {
    type Error = DecodeError;

    fn try_from(message: proto::ReplicationState) -> Result<Self, DecodeError> {
        let at = |name| Field::new("ReplicationState", name);
        let origin = match (
            message.replica,
            message.imported,
            proof(at("proof"), message.proof)?,
            message.restored,
            message.restored_etag,
        ) {
            (None, None, None, None, None) => VersionOrigin::Written,
            (Some(identity), None, None, None, None) => {
                VersionOrigin::Replicated(identity.try_into()?)
            }
            (None, Some(identity), proof, None, None) => VersionOrigin::Imported {
                identity: identity.try_into()?,
                proof,
            },
            (None, None, None, Some(identity), etag) => {
                VersionOrigin::Restored(RestoredAs::SameVersion {
                    identity: identity.try_into()?,
                    etag: etag.map(TryInto::try_into).transpose()?,
                })
            }
            (None, None, None, None, Some(etag)) => {
                VersionOrigin::Restored(RestoredAs::NewVersion {
                    etag: etag.try_into()?,
                })
            }
            (_, None, Some(_), _, _) => {
                return Err(at("proof").invalid("must belong to an imported version"));
            }
            (Some(_), ..) => return Err(at("replica").invalid(ONE_ORIGIN)),
            (None, Some(_), ..) => return Err(at("imported").invalid(ONE_ORIGIN)),
        };
        Ok(Self {
            origin,
            change: message.change,
            settings_changed: Timestamp::from_millis(message.settings_changed_ms),
            copies: message.copies.into_iter().map(Into::into).collect(),
        })
    }
}

impl From<&ReplicatedChange> for proto::ReplicatedChange {
    fn from(change: &ReplicatedChange) -> Self {
        let kind = match change {
            ReplicatedChange::Marker {
                last_modified,
                owner,
            } => ChangeKind::Marker(Marker {
                last_modified_ms: last_modified.as_millis(),
                owner: canonical_id_text(owner.as_ref()),
            }),
            &ReplicatedChange::Delete { bypass_governance } => {
                ChangeKind::Delete(Delete { bypass_governance })
            }
            ReplicatedChange::Settings {
                changed,
                tags,
                lock,
                bypass_governance,
            } => ChangeKind::Settings(Settings {
                changed_ms: changed.as_millis(),
                tags: Some(tags.into()),
                lock: lock.map(|lock| Lock {
                    retention: lock.retention.as_ref().map(Into::into),
                    legal_hold: legal_hold_number(lock.legal_hold),
                }),
                bypass_governance: *bypass_governance,
            }),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<Lock> for ObjectLock {
    type Error = DecodeError;

    fn try_from(message: Lock) -> Result<Self, DecodeError> {
        let at = Field::new("ReplicatedChange.Lock", "legal_hold");
        Ok(Self {
            retention: message.retention.map(TryInto::try_into).transpose()?,
            legal_hold: legal_hold(at, message.legal_hold)?,
        })
    }
}

impl TryFrom<proto::ReplicatedChange> for ReplicatedChange {
    type Error = DecodeError;

    fn try_from(message: proto::ReplicatedChange) -> Result<Self, DecodeError> {
        let at = |name| Field::new("ReplicatedChange", name);
        Ok(match at("kind").required(message.kind)? {
            ChangeKind::Marker(marker) => Self::Marker {
                last_modified: Timestamp::from_millis(marker.last_modified_ms),
                owner: optional_canonical_id(at("owner"), marker.owner.as_deref())?,
            },
            ChangeKind::Delete(Delete { bypass_governance }) => Self::Delete { bypass_governance },
            ChangeKind::Settings(settings) => Self::Settings {
                changed: Timestamp::from_millis(settings.changed_ms),
                tags: at("tags").decode(settings.tags)?,
                lock: settings.lock.map(TryInto::try_into).transpose()?,
                bypass_governance: settings.bypass_governance,
            },
        })
    }
}

impl From<&RecordedCopy> for proto::RecordedCopy {
    fn from(copy: &RecordedCopy) -> Self {
        Self {
            key: copy.key.as_str().to_owned(),
            version: version_id_bytes(copy.version),
            state: Some((&copy.state).into()),
        }
    }
}

impl TryFrom<proto::RecordedCopy> for RecordedCopy {
    type Error = DecodeError;

    fn try_from(message: proto::RecordedCopy) -> Result<Self, DecodeError> {
        let at = |name| Field::new("RecordedCopy", name);
        Ok(Self {
            key: at("key").object_key(&message.key)?,
            version: version_id(at("version"), &message.version)?,
            state: at("state").required(message.state)?.into(),
        })
    }
}

impl From<&ReplicationMutation> for proto::ReplicationMutation {
    fn from(mutation: &ReplicationMutation) -> Self {
        let kind = match mutation {
            ReplicationMutation::Apply {
                bucket,
                key,
                version,
                change,
            } => Kind::Apply(Apply {
                bucket: bucket.get(),
                key: key.as_str().to_owned(),
                version: version_id_bytes(*version),
                change: Some(change.into()),
            }),
            ReplicationMutation::RecordCopies { bucket, copies } => {
                Kind::RecordCopies(RecordCopies {
                    bucket: bucket.get(),
                    copies: encode_all(copies),
                })
            }
            ReplicationMutation::RestoreMarker {
                bucket,
                key,
                identity,
                owner,
            } => Kind::RestoreMarker(RestoreMarker {
                bucket: bucket.get(),
                key: key.as_str().to_owned(),
                identity: Some(identity.into()),
                owner: canonical_id_text(owner.as_ref()),
            }),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::ReplicationMutation> for ReplicationMutation {
    type Error = DecodeError;

    fn try_from(message: proto::ReplicationMutation) -> Result<Self, DecodeError> {
        let at = |name| Field::new("ReplicationMutation", name);
        Ok(match at("kind").required(message.kind)? {
            Kind::Apply(apply) => Self::Apply {
                bucket: BucketId::new(apply.bucket),
                key: at("key").object_key(&apply.key)?,
                version: version_id(at("version"), &apply.version)?,
                change: at("change").decode(apply.change)?,
            },
            Kind::RecordCopies(record) => Self::RecordCopies {
                bucket: BucketId::new(record.bucket),
                copies: decode_all(record.copies)?,
            },
            Kind::RestoreMarker(marker) => Self::RestoreMarker {
                bucket: BucketId::new(marker.bucket),
                key: at("key").object_key(&marker.key)?,
                identity: at("identity").decode(marker.identity)?,
                owner: optional_canonical_id(at("owner"), marker.owner.as_deref())?,
            },
        })
    }
}
