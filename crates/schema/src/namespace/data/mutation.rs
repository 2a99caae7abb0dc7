//! Conversion of data mutations.

mod lifecycle;
mod sharing;
mod version;

use cairn_types::id::{BucketId, Epoch};
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::DataMutation;
use cairn_types::namespace::data::{DeleteCondition, DeleteTarget, UploadKey, WriteCondition};
use cairn_types::object::{NewObject, NewPart, NewUpload};
use cairn_types::settings::InitialSettings;
use cairn_types::time::Timestamp;

use super::blob_id;
use crate::field::{DecodeError, Field, bits_128, decode_all, encode_all};
use crate::object::{announced_id, announced_id_text};
use crate::object::{named_version, named_version_bytes};
use crate::proto;
use crate::proto::data_mutation::{
    self, ChangeSettings, CompleteUpload, ConfirmClock, CreateUpload, DeleteObjects,
    DeleteVersions, DrainBucket, Kind, OpenBucket, PutObject, PutPart, RaiseHorizon, ReplaceBlob,
    ResealDataKeys,
};
use crate::proto::{BucketStep, Empty};
use crate::settings::{
    canonical_id_text, initial_settings, initial_settings_message, optional_canonical_id,
};

impl From<&DataMutation> for proto::DataMutation {
    #[expect(
        clippy::too_many_lines,
        reason = "a flat match with one arm per mutation"
    )]
    fn from(change: &DataMutation) -> Self {
        let kind = match change {
            DataMutation::OpenBucket {
                bucket,
                name,
                epoch,
                initial,
            } => open_bucket_message(*bucket, name, *epoch, initial),
            DataMutation::FenceBucket { bucket, epoch } => {
                Kind::FenceBucket(step_message(*bucket, *epoch))
            }
            DataMutation::PurgeBucket { bucket, epoch } => {
                Kind::PurgeBucket(step_message(*bucket, *epoch))
            }
            DataMutation::UnfenceBucket { bucket, epoch } => {
                Kind::UnfenceBucket(step_message(*bucket, *epoch))
            }
            DataMutation::DrainBucket {
                bucket,
                epoch,
                opened_below,
                limit,
            } => drain_bucket_message(*bucket, *epoch, *opened_below, *limit),
            DataMutation::PutObject {
                bucket,
                key,
                object,
                condition,
            } => put_object_message(*bucket, key, object, condition),
            DataMutation::ChangeSettings {
                bucket,
                epoch,
                change,
            } => Kind::ChangeSettings(ChangeSettings {
                bucket: bucket.get(),
                epoch: epoch.get(),
                change: Some(change.into()),
            }),
            DataMutation::SetObjectTags { .. }
            | DataMutation::SetObjectAcl { .. }
            | DataMutation::SetRetention { .. }
            | DataMutation::SetLegalHold { .. } => version::message(change),
            DataMutation::DeleteObjects { bucket, targets } => {
                delete_objects_message(*bucket, targets)
            }
            DataMutation::CreateUpload {
                bucket,
                key,
                upload,
            } => create_upload_message(*bucket, key, upload),
            DataMutation::PutPart {
                upload,
                number,
                part,
            } => put_part_message(upload, *number, part),
            DataMutation::CompleteUpload {
                upload,
                parts,
                condition,
                checksum,
                declared_len,
                slices,
                announced_id,
            } => Kind::CompleteUpload(CompleteUpload {
                upload: Some(upload.into()),
                parts: encode_all(parts),
                condition: Some(condition.into()),
                checksum: checksum.as_ref().map(Into::into),
                declared_len: *declared_len,
                slices: encode_all(slices),
                announced_id: announced_id_text(*announced_id),
            }),
            DataMutation::AbortUpload { upload } => Kind::AbortUpload(upload.into()),
            DataMutation::CondemnBlobs { blobs } => Kind::CondemnBlobs(blobs.as_slice().into()),
            DataMutation::RaiseHorizon { horizon } => Kind::RaiseHorizon(RaiseHorizon {
                horizon_ms: horizon.as_millis(),
            }),
            DataMutation::ForgetBlobs { blobs } => Kind::ForgetBlobs(blobs.as_slice().into()),
            DataMutation::ConfirmClock { today, was_behind } => Kind::ConfirmClock(ConfirmClock {
                today_ms: today.as_millis(),
                was_behind: *was_behind,
            }),
            DataMutation::RunCleanup => Kind::ExpireRequests(Empty {}),
            DataMutation::MarkRepaired { blobs } => Kind::MarkRepaired(blobs.as_slice().into()),
            DataMutation::ReplaceBlob { old, new } => Kind::ReplaceBlob(ReplaceBlob {
                old: bits_128(old.get()),
                replacements: encode_all(new),
            }),
            DataMutation::ResealDataKeys(keys) => Kind::ResealDataKeys(ResealDataKeys {
                keys: encode_all(keys),
            }),
            DataMutation::ProbeCommit(extent) => Kind::ProbeCommit(extent.into()),
            DataMutation::SetAllowance(change) => Kind::SetAllowance(change.into()),
            DataMutation::Lifecycle(change) => Kind::Lifecycle(change.into()),
            DataMutation::Sharing(change) => Kind::Sharing(change.into()),
            DataMutation::Feed(change) => Kind::Feed(change.into()),
            DataMutation::Import(bucket, step) => Kind::Import((*bucket, step).into()),
            DataMutation::Replication(change) => Kind::Replication(change.into()),
        };
        Self { kind: Some(kind) }
    }
}

fn step_message(bucket: BucketId, epoch: Epoch) -> BucketStep {
    BucketStep {
        bucket: bucket.get(),
        epoch: epoch.get(),
    }
}

fn open_bucket_message(
    bucket: BucketId,
    name: &BucketName,
    epoch: Epoch,
    initial: &InitialSettings,
) -> Kind {
    Kind::OpenBucket(OpenBucket {
        bucket: bucket.get(),
        name: name.as_str().to_owned(),
        epoch: epoch.get(),
        initial: initial_settings_message(initial),
    })
}

fn drain_bucket_message(
    bucket: BucketId,
    epoch: Epoch,
    opened_below: BucketId,
    limit: u32,
) -> Kind {
    Kind::DrainBucket(DrainBucket {
        bucket: bucket.get(),
        limit,
        epoch: epoch.get(),
        opened_below: opened_below.get(),
    })
}

fn put_object_message(
    bucket: BucketId,
    key: &ObjectKey,
    object: &NewObject,
    condition: &WriteCondition,
) -> Kind {
    Kind::PutObject(PutObject {
        bucket: bucket.get(),
        key: key.as_str().to_owned(),
        object: Some(object.into()),
        condition: Some(condition.into()),
    })
}

/// Encodes a deletion as `DeleteObjects` if all targets are plain keys, otherwise as `DeleteVersions`. A
/// release without versioning cannot decode `DeleteVersions`, so it stops instead of deleting the wrong data.
fn delete_objects_message(bucket: BucketId, targets: &[DeleteTarget]) -> Kind {
    let bucket = bucket.get();
    let is_plain = |target: &DeleteTarget| *target == DeleteTarget::from(target.key.clone());
    if !targets.iter().all(is_plain) {
        let targets = encode_all(targets);
        return Kind::DeleteVersions(DeleteVersions { bucket, targets });
    }
    let keys = targets.iter().map(|target| target.key.as_str().to_owned());
    Kind::DeleteObjects(DeleteObjects {
        bucket,
        keys: keys.collect(),
    })
}

impl From<&DeleteTarget> for data_mutation::DeleteTarget {
    fn from(target: &DeleteTarget) -> Self {
        Self {
            key: target.key.as_str().to_owned(),
            version: target.version.map(named_version_bytes),
            bypass_governance: target.bypass_governance,
            condition: (target.condition != DeleteCondition::default())
                .then(|| (&target.condition).into()),
            marker_owner: canonical_id_text(target.marker_owner.as_ref()),
        }
    }
}

impl TryFrom<data_mutation::DeleteTarget> for DeleteTarget {
    type Error = DecodeError;

    fn try_from(message: data_mutation::DeleteTarget) -> Result<Self, DecodeError> {
        let at = |name| Field::new("DataMutation.DeleteTarget", name);
        let version = message.version.as_ref();
        let condition = message.condition.map(TryInto::try_into).transpose()?;
        let owner = message.marker_owner.as_deref();
        Ok(Self {
            key: at("key").object_key(&message.key)?,
            version: version
                .map(|bytes| named_version(at("version"), bytes))
                .transpose()?,
            bypass_governance: message.bypass_governance,
            condition: condition.unwrap_or_default(),
            marker_owner: optional_canonical_id(at("marker_owner"), owner)?,
        })
    }
}

fn create_upload_message(bucket: BucketId, key: &ObjectKey, upload: &NewUpload) -> Kind {
    Kind::CreateUpload(CreateUpload {
        bucket: bucket.get(),
        key: key.as_str().to_owned(),
        upload: Some(upload.into()),
    })
}

fn put_part_message(upload: &UploadKey, number: u16, part: &NewPart) -> Kind {
    Kind::PutPart(PutPart {
        upload: Some(upload.into()),
        number: number.into(),
        part: Some(part.into()),
    })
}

impl TryFrom<proto::DataMutation> for DataMutation {
    type Error = DecodeError;

    #[expect(
        clippy::too_many_lines,
        reason = "a flat match with one arm per mutation"
    )]
    fn try_from(message: proto::DataMutation) -> Result<Self, DecodeError> {
        match Field::new("DataMutation", "kind").required(message.kind)? {
            Kind::OpenBucket(open) => Ok(Self::OpenBucket {
                bucket: BucketId::new(open.bucket),
                name: Field::new("DataMutation.OpenBucket", "name").bucket_name(&open.name)?,
                epoch: Epoch::new(open.epoch),
                initial: initial_settings(open.initial)?,
            }),
            Kind::FenceBucket(BucketStep { bucket, epoch }) => Ok(Self::FenceBucket {
                bucket: BucketId::new(bucket),
                epoch: Epoch::new(epoch),
            }),
            Kind::PurgeBucket(BucketStep { bucket, epoch }) => Ok(Self::PurgeBucket {
                bucket: BucketId::new(bucket),
                epoch: Epoch::new(epoch),
            }),
            Kind::UnfenceBucket(BucketStep { bucket, epoch }) => Ok(Self::UnfenceBucket {
                bucket: BucketId::new(bucket),
                epoch: Epoch::new(epoch),
            }),
            Kind::DrainBucket(drain) => Ok(Self::DrainBucket {
                bucket: BucketId::new(drain.bucket),
                epoch: Epoch::new(drain.epoch),
                opened_below: BucketId::new(drain.opened_below),
                limit: drain.limit,
            }),
            Kind::PutObject(put) => put_object(put),
            Kind::DeleteObjects(delete) => delete_objects(&delete),
            Kind::ChangeSettings(change) => Ok(Self::ChangeSettings {
                bucket: BucketId::new(change.bucket),
                epoch: Epoch::new(change.epoch),
                change: Field::new("DataMutation.ChangeSettings", "change")
                    .decode(change.change)?,
            }),
            Kind::SetObjectTags(set) => version::set_tags(set),
            Kind::SetObjectAcl(set) => version::set_acl(set),
            Kind::SetRetention(set) => version::set_retention(set),
            Kind::SetLegalHold(set) => version::set_legal_hold(set),
            Kind::DeleteVersions(delete) => Ok(Self::DeleteObjects {
                bucket: BucketId::new(delete.bucket),
                targets: decode_all(delete.targets)?,
            }),
            Kind::CreateUpload(create) => create_upload(create),
            Kind::PutPart(put) => put_part(put),
            Kind::CompleteUpload(complete) => complete_upload(complete),
            Kind::AbortUpload(upload) => Ok(Self::AbortUpload {
                upload: upload.try_into()?,
            }),
            Kind::CondemnBlobs(blobs) => Ok(Self::CondemnBlobs {
                blobs: blobs.try_into()?,
            }),
            Kind::RaiseHorizon(RaiseHorizon { horizon_ms }) => Ok(Self::RaiseHorizon {
                horizon: Timestamp::from_millis(horizon_ms),
            }),
            Kind::ForgetBlobs(blobs) => Ok(Self::ForgetBlobs {
                blobs: blobs.try_into()?,
            }),
            Kind::ConfirmClock(confirm) => Ok(Self::ConfirmClock {
                today: Timestamp::from_millis(confirm.today_ms),
                was_behind: confirm.was_behind,
            }),
            Kind::ExpireRequests(Empty {}) => Ok(Self::RunCleanup),
            Kind::MarkRepaired(blobs) => Ok(Self::MarkRepaired {
                blobs: blobs.try_into()?,
            }),
            Kind::ReplaceBlob(replace) => replace_blob(replace),
            Kind::ResealDataKeys(reseal) => Ok(Self::ResealDataKeys(decode_all(reseal.keys)?)),
            Kind::ProbeCommit(extent) => Ok(Self::ProbeCommit(extent.try_into()?)),
            Kind::SetAllowance(change) => Ok(Self::SetAllowance(change.try_into()?)),
            Kind::Lifecycle(change) => Ok(Self::Lifecycle(change.try_into()?)),
            Kind::Feed(change) => Ok(Self::Feed(change.try_into()?)),
            Kind::Sharing(change) => Ok(Self::Sharing(change.try_into()?)),
            Kind::Import(step) => step.try_into(),
            Kind::Replication(change) => Ok(Self::Replication(change.try_into()?)),
        }
    }
}

fn replace_blob(message: ReplaceBlob) -> Result<DataMutation, DecodeError> {
    Ok(DataMutation::ReplaceBlob {
        old: blob_id(Field::new("DataMutation.ReplaceBlob", "old"), &message.old)?,
        new: decode_all(message.replacements)?,
    })
}

fn put_object(message: PutObject) -> Result<DataMutation, DecodeError> {
    let at = |name| Field::new("DataMutation.PutObject", name);
    Ok(DataMutation::PutObject {
        bucket: BucketId::new(message.bucket),
        key: at("key").object_key(&message.key)?,
        object: at("object").decode(message.object)?,
        condition: at("condition").decode(message.condition)?,
    })
}

fn delete_objects(message: &DeleteObjects) -> Result<DataMutation, DecodeError> {
    let at = Field::new("DataMutation.DeleteObjects", "keys");
    let keys = message.keys.iter();
    Ok(DataMutation::DeleteObjects {
        bucket: BucketId::new(message.bucket),
        targets: keys
            .map(|key| at.object_key(key).map(DeleteTarget::from))
            .collect::<Result<_, _>>()?,
    })
}

fn create_upload(message: CreateUpload) -> Result<DataMutation, DecodeError> {
    let at = |name| Field::new("DataMutation.CreateUpload", name);
    Ok(DataMutation::CreateUpload {
        bucket: BucketId::new(message.bucket),
        key: at("key").object_key(&message.key)?,
        upload: at("upload").decode(message.upload)?,
    })
}

fn put_part(message: PutPart) -> Result<DataMutation, DecodeError> {
    let at = |name| Field::new("DataMutation.PutPart", name);
    Ok(DataMutation::PutPart {
        upload: at("upload").decode(message.upload)?,
        number: at("number").narrow(message.number)?,
        part: at("part").decode(message.part)?,
    })
}

fn complete_upload(message: CompleteUpload) -> Result<DataMutation, DecodeError> {
    let at = |name| Field::new("DataMutation.CompleteUpload", name);
    Ok(DataMutation::CompleteUpload {
        upload: at("upload").decode(message.upload)?,
        parts: decode_all(message.parts)?,
        condition: at("condition").decode(message.condition)?,
        checksum: message.checksum.map(TryInto::try_into).transpose()?,
        declared_len: message.declared_len,
        slices: decode_all(message.slices)?,
        announced_id: announced_id(at("announced_id"), message.announced_id.as_deref())?,
    })
}
