//! Commit of staged objects and parts, under the settings guard.

use cairn_client::{Indexed, MutateError};
use cairn_engine::{CommittedPart, CopyFrom, ObjectMetadata, StagedBody, Target};
use cairn_s3::input::UploadInput;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{Committed, SharedCopy, WriteCondition};
use cairn_types::object::ObjectHeaders;
use http::HeaderMap;

use crate::acl::RequestedSettings;
use crate::api_error::ApiError;
use crate::authorize::{BucketAccess, SettingsRetries, upload_key};
use crate::encryption::ChosenEncryption;
use crate::request_log::note;
use crate::rules::BucketRules;

/// Object whose bytes are staged and that is ready to be committed.
pub(super) struct NewObject {
    pub(super) key: ObjectKey,
    /// Headers to store, except for the encryption.
    pub(super) headers: ObjectHeaders,
    pub(super) encryption: ChosenEncryption,
    /// Requested ACL, tags and lock.
    pub(super) settings: RequestedSettings,
    /// Condition on the current version of the key, such as `If-None-Match`.
    pub(super) condition: WriteCondition,
}

impl NewObject {
    /// Adds `x-amz-expiration` if a lifecycle rule expires the version that the object has become.
    pub(super) fn report_expiration(
        &self,
        headers: &mut HeaderMap,
        rules: &BucketRules,
        version: &Committed,
    ) {
        let tags = &self.settings.tags;
        rules.report_expiration(headers, &self.key, version.len, tags, version.last_modified);
    }
}

/// Commits an object. If the bucket's settings have changed since the request was authorized, authorizes the
/// request again and derives the object's owner, ACL and encryption from the new settings.
pub(super) async fn commit(
    access: &BucketAccess,
    object: &mut NewObject,
    mut staged: StagedBody,
) -> Result<Indexed<Committed>, ApiError> {
    let mut retries = SettingsRetries::default();
    loop {
        let (engine, bucket) = access.guarded_engine();
        let target = Target {
            bucket,
            key: object.key.clone(),
        };
        let rules = access.rules();
        object
            .encryption
            .revise(access, &rules.encryption, &mut staged)
            .await?;
        let described = ObjectMetadata {
            headers: ObjectHeaders {
                encryption: object.encryption.stored(),
                ..object.headers.clone()
            },
            settings: access.new_object_settings(&object.settings).await?,
        };
        let committed = engine.commit(&target, &mut staged, &described, &object.condition);
        match committed.await {
            Ok(committed) => {
                note::object_len(committed.value.len);
                return Ok(committed);
            }
            Err(error) => retries.reauthorize(access, error.into()).await?,
        }
    }
}

/// Like [`commit`] for a copy by reference. Returns `None` if the bytes have to be copied instead.
pub(super) async fn commit_shared(
    access: &BucketAccess,
    object: &NewObject,
    from: &CopyFrom,
) -> Result<Option<Indexed<Committed>>, ApiError> {
    let chosen = &object.encryption;
    let source = &from.version;
    let mut retries = SettingsRetries::default();
    loop {
        let (engine, bucket) = access.guarded_engine();
        let is_possible = bucket.bucket == from.bucket.bucket
            && object.headers.storage_class == source.headers.storage_class
            && chosen.can_share(source.headers.encryption.as_deref())
            && chosen.is_current(&access.rules().encryption);
        if !is_possible {
            return Ok(None);
        }
        let encryption = chosen
            .seal_shared(access.caller(), from.key.as_ref())
            .await?;
        let copy = SharedCopy {
            from: source.key.clone(),
            source: source.version,
            to: object.key.clone(),
            headers: ObjectHeaders {
                encryption,
                ..object.headers.clone()
            },
            settings: access.new_object_settings(&object.settings).await?,
            condition: object.condition.clone(),
        };
        match engine.objects().copy(&bucket, &copy).await {
            Ok(committed) => {
                note::object_len(committed.value.len);
                return Ok(Some(committed));
            }
            Err(MutateError::Refused(Refusal::NotShareable | Refusal::UpgradeIncomplete)) => {
                return Ok(None);
            }
            Err(error) => retries.reauthorize(access, error.into()).await?,
        }
    }
}

/// Commits a part of an upload. If the bucket's settings have changed, authorizes the request again.
pub(super) async fn commit_part(
    access: &BucketAccess,
    input: &UploadInput,
    number: u16,
    mut staged: StagedBody,
) -> Result<Indexed<CommittedPart>, ApiError> {
    let mut retries = SettingsRetries::default();
    loop {
        let (engine, bucket) = access.guarded_engine();
        let upload = upload_key(&bucket, input);
        let committed = engine.commit_part(&bucket, &upload, number, &mut staged);
        match committed.await {
            Ok(committed) => return Ok(committed),
            Err(error) => retries.reauthorize(access, error.into()).await?,
        }
    }
}
