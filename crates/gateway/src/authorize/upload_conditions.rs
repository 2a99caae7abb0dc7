//! Condition keys that the parts and the completion of an upload inherit from the upload.
//!
//! Clients name the encryption only when they create an upload. Without these keys, a policy that requires an
//! encryption would deny all parts.

use std::sync::Arc;

use cairn_engine::Engine;
use cairn_policy::context::Context;
use cairn_s3::code::Code;
use cairn_s3::encryption::{AES256, AWS_KMS};
use cairn_s3::input::UploadInput;
use cairn_s3::operations::Operation;
use cairn_s3::route::Route;
use cairn_types::encryption::EncryptionMode;
use cairn_types::id::UploadId;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::{Content, ObjectVersion};
use cairn_types::version::NamedVersion;

use super::upload_key;
use crate::api_error::ApiError;

const ALGORITHM: &str = "s3:x-amz-server-side-encryption";
const KEY_ID: &str = "s3:x-amz-server-side-encryption-aws-kms-key-id";
const CUSTOMER_ALGORITHM: &str = "s3:x-amz-server-side-encryption-customer-algorithm";

/// Condition keys whose values come from the upload, not from the request's headers.
pub(super) const INHERITED_KEYS: [&str; 3] = [ALGORITHM, KEY_ID, CUSTOMER_ALGORITHM];

/// Returns the upload that a request adds a part to or completes.
pub(super) fn continued_upload(route: &Route) -> Option<UploadInput> {
    match route.operation {
        Operation::UploadPart | Operation::UploadPartCopy | Operation::CompleteMultipartUpload => {
            Some(UploadInput {
                bucket: route.target.bucket()?.clone(),
                key: route.target.key()?.clone(),
                upload: UploadId::parse(route.query.get("uploadId")?).ok()?,
            })
        }
        _ => None,
    }
}

/// Returns the values of `INHERITED_KEYS`; none if the upload is neither open nor the key's current version.
///
/// # Errors
/// The metadata is unavailable.
pub(super) async fn inherited_conditions(
    engine: &Engine,
    bucket: &Arc<BucketEntry>,
    input: &UploadInput,
) -> Result<Context, ApiError> {
    let info = engine
        .uploads()
        .info(bucket, &upload_key(bucket, input))
        .await;
    let encryption = match info.map_err(ApiError::from) {
        Ok(info) => info.value.headers.encryption,
        Err(error) if error.code() == Code::NoSuchUpload => {
            let version = completed_version(engine, bucket, input, None).await?;
            version.and_then(|version| version.headers.encryption)
        }
        Err(error) => return Err(error),
    };
    let mut context = Context::new();
    match encryption.map(|encryption| encryption.mode) {
        None | Some(EncryptionMode::ClusterDefault) => {}
        Some(EncryptionMode::S3) => context.add_text(ALGORITHM, AES256),
        Some(EncryptionMode::Kms(kms)) => {
            context.add_text(ALGORITHM, AWS_KMS);
            context.add_text(KEY_ID, &kms.key_id);
        }
        Some(EncryptionMode::Customer) => context.add_text(CUSTOMER_ALGORITHM, AES256),
    }
    Ok(context)
}

/// Returns `version`, or the current version for `None`, if it exists and the upload has created it. It
/// stands in for the upload when a client repeats the completion.
///
/// # Errors
/// The metadata is unavailable.
pub(crate) async fn completed_version(
    engine: &Engine,
    bucket: &Arc<BucketEntry>,
    input: &UploadInput,
    version: Option<NamedVersion>,
) -> Result<Option<ObjectVersion>, ApiError> {
    let is_of_upload = |version: &ObjectVersion| matches!(version.content, Content::Parts { upload, .. } if upload == input.upload);
    let found = engine.objects().head(bucket, &input.key, version).await;
    match found.map_err(ApiError::from) {
        Ok(found) => Ok(Some(found.value).filter(is_of_upload)),
        Err(error) if matches!(error.code(), Code::NoSuchKey | Code::NoSuchVersion) => Ok(None),
        Err(error) => Err(error),
    }
}
