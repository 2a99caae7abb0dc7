//! Conversion of the mutations of the schedule.

use bytes::Bytes;
use cairn_types::id::{BucketId, UploadId};
use cairn_types::namespace::data::{KeyAction, KeyDecision, LifecycleMutation};
use cairn_types::time::Timestamp;

use crate::field::{DecodeError, Field, bits_128, decode_all, encode_all};
use crate::object::{storage_class, storage_class_number, version_id, version_id_bytes};
use crate::proto;
use crate::proto::BucketTarget;
use crate::proto::key_action::{self, ArchiveVersion, BeginRestore, FinishRestore, SetClass};
use crate::proto::lifecycle_mutation::{
    self, ContinueScan, CopyList, Decide, RequestRestore, RestoreBody,
};

impl From<&LifecycleMutation> for proto::LifecycleMutation {
    fn from(change: &LifecycleMutation) -> Self {
        use lifecycle_mutation::Kind;
        let kind = match change {
            LifecycleMutation::StartScan { bucket } => Kind::StartScan(BucketTarget {
                bucket: bucket.get(),
            }),
            LifecycleMutation::ContinueScan { bucket, limit } => Kind::ContinueScan(ContinueScan {
                bucket: bucket.get(),
                limit: *limit,
            }),
            LifecycleMutation::Decide { bucket, decisions } => Kind::Decide(Decide {
                bucket: bucket.get(),
                decisions: encode_all(decisions),
            }),
            LifecycleMutation::RequestRestore {
                target,
                days,
                until,
            } => Kind::RequestRestore(RequestRestore {
                target: Some(target.into()),
                days: *days,
                until_ms: until.as_millis(),
            }),
            LifecycleMutation::RestoreBody {
                bucket,
                key,
                version,
                attempt,
                part,
                content,
            } => Kind::RestoreBody(RestoreBody {
                bucket: bucket.get(),
                key: key.as_str().to_owned(),
                version: version_id_bytes(*version),
                attempt: *attempt,
                part: (*part).into(),
                content: Some(content.into()),
            }),
            LifecycleMutation::ReserveCopy(copy) => Kind::ReserveCopy(copy.into()),
            LifecycleMutation::FreeCopies(ids) => Kind::FreeCopies(copy_list(ids)),
            LifecycleMutation::ForgetCopies(ids) => Kind::ForgetCopies(copy_list(ids)),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::LifecycleMutation> for LifecycleMutation {
    type Error = DecodeError;

    fn try_from(message: proto::LifecycleMutation) -> Result<Self, DecodeError> {
        use lifecycle_mutation::Kind;
        let at = |name| Field::new("LifecycleMutation", name);
        Ok(match at("kind").required(message.kind)? {
            Kind::StartScan(scan) => Self::StartScan {
                bucket: BucketId::new(scan.bucket),
            },
            Kind::ContinueScan(scan) => Self::ContinueScan {
                bucket: BucketId::new(scan.bucket),
                limit: scan.limit,
            },
            Kind::Decide(decide) => Self::Decide {
                bucket: BucketId::new(decide.bucket),
                decisions: decode_all(decide.decisions)?,
            },
            Kind::RequestRestore(request) => Self::RequestRestore {
                target: at("request_restore.target").decode(request.target)?,
                days: request.days,
                until: Timestamp::from_millis(request.until_ms),
            },
            Kind::RestoreBody(body) => Self::RestoreBody {
                bucket: BucketId::new(body.bucket),
                key: at("restore_body.key").object_key(&body.key)?,
                version: version_id(at("restore_body.version"), &body.version)?,
                attempt: body.attempt,
                part: at("restore_body.part").narrow(body.part)?,
                content: at("restore_body.content").decode(body.content)?,
            },
            Kind::ReserveCopy(copy) => Self::ReserveCopy(copy.try_into()?),
            Kind::FreeCopies(list) => Self::FreeCopies(copy_ids(&list)?),
            Kind::ForgetCopies(list) => Self::ForgetCopies(copy_ids(&list)?),
        })
    }
}

impl From<&KeyDecision> for proto::KeyDecision {
    fn from(decision: &KeyDecision) -> Self {
        Self {
            key: decision.key.as_str().to_owned(),
            stamp: decision.stamp,
            actions: encode_all(&decision.actions),
            next_ms: decision.next.map(Timestamp::as_millis),
        }
    }
}

impl TryFrom<proto::KeyDecision> for KeyDecision {
    type Error = DecodeError;

    fn try_from(message: proto::KeyDecision) -> Result<Self, DecodeError> {
        Ok(Self {
            key: Field::new("KeyDecision", "key").object_key(&message.key)?,
            stamp: message.stamp,
            actions: decode_all(message.actions)?,
            next: message.next_ms.map(Timestamp::from_millis),
        })
    }
}

impl From<&KeyAction> for proto::KeyAction {
    fn from(action: &KeyAction) -> Self {
        use key_action::Kind;
        let kind = match action {
            KeyAction::ExpireCurrent(id) => Kind::ExpireCurrent(version_id_bytes(*id)),
            KeyAction::RemoveNoncurrent(id) => Kind::RemoveNoncurrent(version_id_bytes(*id)),
            KeyAction::RemoveExpiredMarker(id) => Kind::RemoveExpiredMarker(version_id_bytes(*id)),
            KeyAction::AbortUpload(id) => Kind::AbortUpload(bits_128(id.get())),
            KeyAction::SetClass { version, class } => Kind::SetClass(SetClass {
                version: version_id_bytes(*version),
                storage_class: storage_class_number(*class),
            }),
            KeyAction::Archive {
                version,
                class,
                copy,
                digest,
            } => Kind::Archive(ArchiveVersion {
                version: version_id_bytes(*version),
                storage_class: storage_class_number(*class),
                copy: bits_128(*copy),
                digest: Bytes::copy_from_slice(digest),
            }),
            KeyAction::BeginRestore { version, attempt } => Kind::BeginRestore(BeginRestore {
                version: version_id_bytes(*version),
                attempt: *attempt,
            }),
            KeyAction::FinishRestore {
                version,
                attempt,
                until,
            } => Kind::FinishRestore(FinishRestore {
                version: version_id_bytes(*version),
                attempt: *attempt,
                until_ms: until.as_millis(),
            }),
            KeyAction::EndRestore(id) => Kind::EndRestore(version_id_bytes(*id)),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::KeyAction> for KeyAction {
    type Error = DecodeError;

    fn try_from(message: proto::KeyAction) -> Result<Self, DecodeError> {
        use key_action::Kind;
        let at = |name| Field::new("KeyAction", name);
        Ok(match at("kind").required(message.kind)? {
            Kind::ExpireCurrent(id) => Self::ExpireCurrent(version_id(at("expire_current"), &id)?),
            Kind::RemoveNoncurrent(id) => {
                Self::RemoveNoncurrent(version_id(at("remove_noncurrent"), &id)?)
            }
            Kind::RemoveExpiredMarker(id) => {
                Self::RemoveExpiredMarker(version_id(at("remove_expired_marker"), &id)?)
            }
            Kind::AbortUpload(id) => {
                Self::AbortUpload(UploadId::new(at("abort_upload").bits_128(&id)?))
            }
            Kind::SetClass(set) => Self::SetClass {
                version: version_id(at("set_class.version"), &set.version)?,
                class: storage_class(at("set_class.storage_class"), set.storage_class)?,
            },
            Kind::Archive(archive) => Self::Archive {
                version: version_id(at("archive.version"), &archive.version)?,
                class: storage_class(at("archive.storage_class"), archive.storage_class)?,
                copy: at("archive.copy").bits_128(&archive.copy)?,
                digest: at("archive.digest").bytes_32(&archive.digest)?,
            },
            Kind::BeginRestore(begin) => Self::BeginRestore {
                version: version_id(at("begin_restore.version"), &begin.version)?,
                attempt: begin.attempt,
            },
            Kind::FinishRestore(finish) => Self::FinishRestore {
                version: version_id(at("finish_restore.version"), &finish.version)?,
                attempt: finish.attempt,
                until: Timestamp::from_millis(finish.until_ms),
            },
            Kind::EndRestore(id) => Self::EndRestore(version_id(at("end_restore"), &id)?),
        })
    }
}

fn copy_list(ids: &[u128]) -> CopyList {
    CopyList {
        ids: ids.iter().copied().map(bits_128).collect(),
    }
}

fn copy_ids(list: &CopyList) -> Result<Vec<u128>, DecodeError> {
    let at = Field::new("LifecycleMutation.CopyList", "ids");
    list.ids.iter().map(|id| at.bits_128(id)).collect()
}
