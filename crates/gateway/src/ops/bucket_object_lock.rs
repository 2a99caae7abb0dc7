//! `GetObjectLockConfiguration` and `PutObjectLockConfiguration`.

use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::input::PutObjectLockInput;
use cairn_s3::output::{bucket_configured, setting};
use cairn_s3::xml::lock::{parse_object_lock, write_object_lock};
use cairn_types::settings::SettingChange;
use cairn_types::version::Versioning;

use super::{OperationContext, OperationResult, bucket_settings, with_index};
use crate::request_body::RequestBody;

/// Returns the bucket's Object Lock configuration, including its default retention.
pub(super) async fn get(context: OperationContext<'_>) -> OperationResult {
    let current = bucket_settings::read(context).await?;
    let lock = current.value.settings.lock.ok_or_else(|| {
        S3Error::new(Code::ObjectLockConfigurationNotFoundError)
            .detail("BucketName", current.value.bucket.name.as_str())
    })?;
    Ok(with_index(current.index, setting(write_object_lock(&lock))))
}

/// Enables object lock in a bucket with versioning, or changes the default retention.
pub(super) async fn put(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let default = context.read_document(body, parse_object_lock).await?;
    let input = PutObjectLockInput::parse(&context.request(), default)?;
    let changed = bucket_settings::change(context, |rules| {
        // The metadata refuses a real change for the same reason.
        let is_versioned = rules.settings.versioning == Some(Versioning::Enabled);
        if bucket_settings::is_check(context) && !is_versioned {
            return Err(Code::InvalidBucketState.into());
        }
        Ok(SettingChange::Lock(input.lock))
    });
    match changed.await {
        Ok(index) => Ok(with_index(index, bucket_configured())),
        Err(error) if error.code() == Code::InvalidBucketState => Err(S3Error::with_message(
            Code::InvalidBucketState,
            "Versioning must be 'Enabled' on the bucket to apply a Object Lock configuration",
        )
        .into()),
        Err(error) => Err(error),
    }
}
