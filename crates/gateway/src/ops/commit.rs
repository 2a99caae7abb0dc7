//! Commit of staged objects and parts, under the settings guard.

use cairn_cluster_client::{Indexed, MutateError};
use cairn_engine::{CommittedPart, CopyFrom, ObjectMetadata, StagedBody, Target};
use cairn_keys::Keys;
use cairn_s3::input::UploadInput;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{Committed, SharedCopy, WriteCondition};
use cairn_types::object::ObjectHeaders;
use futures::FutureExt;
use http::HeaderMap;

use super::announcement::{Announcement, CommitAttempt};
use crate::acl::RequestedSettings;
use crate::api_error::ApiError;
use crate::authorize::{BucketAccess, SettingsRetries, upload_key};
use crate::encryption::{ChosenEncryption, key_failure};
use crate::recheck::Recheck;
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
    /// `None` if the response cannot begin before the commit.
    pub(super) announcement: Option<Announcement>,
}

impl NewObject {
    /// Whether the object can share the blobs of `from`, as far as that shows without a commit.
    pub(super) fn can_share(&self, access: &BucketAccess, from: &CopyFrom) -> bool {
        let source = &from.version;
        access.entry().bucket == from.bucket.bucket
            && source.archive.is_none()
            && self.headers.storage_class == source.headers.storage_class
            && self
                .encryption
                .can_share(source.headers.encryption.as_deref())
            && self.encryption.is_current(&access.rules().encryption)
    }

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

    /// See `Announcement::attempt`.
    async fn attempt(&self, access: &BucketAccess) -> Result<Option<CommitAttempt>, ApiError> {
        match &self.announcement {
            Some(announcement) => Ok(Some(announcement.attempt(&access.rules()).await?)),
            None => Ok(None),
        }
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
        let settings = access.new_object_settings(&object.settings).await?;
        let attempt = object.attempt(access).await?;
        let described = ObjectMetadata {
            headers: ObjectHeaders {
                encryption: object.encryption.stored(),
                ..object.headers.clone()
            },
            settings,
            announced_id: attempt.as_ref().and_then(CommitAttempt::announced_id),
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
        if bucket.bucket != from.bucket.bucket || !object.can_share(access, from) {
            return Ok(None);
        }
        let encryption = chosen
            .seal_shared(access.caller(), from.key.as_ref())
            .await?;
        let settings = access.new_object_settings(&object.settings).await?;
        let attempt = object.attempt(access).await?;
        let copy = SharedCopy {
            from: source.key.clone(),
            source: source.version,
            to: object.key.clone(),
            headers: ObjectHeaders {
                encryption,
                ..object.headers.clone()
            },
            settings,
            announced_id: attempt.as_ref().and_then(CommitAttempt::announced_id),
            condition: object.condition.clone(),
        };
        match engine.objects().copy(&bucket, &copy).await {
            Ok(committed) => {
                note::object_len(committed.value.len);
                return Ok(Some(committed));
            }
            Err(MutateError::Refused(Refusal::NotShareable)) => {
                return Ok(None);
            }
            Err(error) => retries.reauthorize(access, error.into()).await?,
        }
    }
}

/// Prepares another attempt after a copy by reference was refused: see `Engine::make_room_for_sharers`. Returns
/// whether the attempt can succeed.
///
/// # Errors
/// The request is denied meanwhile.
pub(super) async fn make_room_for_sharers(
    access: &BucketAccess,
    recheck: &mut Recheck,
    from: &CopyFrom,
    part: Option<u16>,
) -> Result<bool, ApiError> {
    let engine = access.engine();
    let making = engine.make_room_for_sharers(from, part);
    let made = recheck.during(making.map(Ok::<_, ApiError>)).await?;
    if let Err(error) = &made {
        tracing::debug!(?error, "failed to give the source of a copy new blobs");
    }
    Ok(made.is_ok())
}

/// Commits a part of an upload. If the bucket's settings have changed, authorizes the request again. If the
/// upload has adopted another data key meanwhile, encrypts the part again.
pub(super) async fn commit_part(
    keys: &Keys,
    access: &BucketAccess,
    input: &UploadInput,
    number: u16,
    mut staged: StagedBody,
) -> Result<Indexed<CommittedPart>, ApiError> {
    let mut retries = SettingsRetries::default();
    // The key of an upload changes at most once.
    let mut has_first_key = true;
    loop {
        let (engine, bucket) = access.guarded_engine();
        let upload = upload_key(&bucket, input);
        let committed = engine.commit_part(&bucket, &upload, number, &mut staged);
        match committed.await {
            Ok(committed) => return Ok(committed),
            Err(MutateError::Refused(Refusal::DataKeyChanged)) if has_first_key => {
                has_first_key = false;
                staged = reencrypt(keys, access, input, staged).boxed().await?;
            }
            Err(error) => retries.reauthorize(access, error.into()).await?,
        }
    }
}

/// Encrypts a staged part with the data key that its upload has now. The caller was authorized for that key,
/// because only the data key has changed and not the key that seals it.
async fn reencrypt(
    keys: &Keys,
    access: &BucketAccess,
    input: &UploadInput,
    staged: StagedBody,
) -> Result<StagedBody, ApiError> {
    let engine = access.engine();
    let target = Target {
        bucket: access.entry(),
        key: input.key.clone(),
    };
    let upload = upload_key(&target.bucket, input);
    let info = engine.uploads().info(&target.bucket, &upload).await?.value;
    let encryption = info.headers.encryption.ok_or(Refusal::DataKeyChanged)?;
    let key = keys.open(&encryption, None).await;
    let key = key.map_err(|error| key_failure(access.caller().region(), error))?;
    let staged_again = engine.reencrypt(&target, &staged, (key, *encryption));
    let staged_again = staged_again.await?;
    Ok(staged_again)
}
