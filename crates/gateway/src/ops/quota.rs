//! Early rejection of writes that cannot fit into the quota of a bucket or of its owner.
//!
//! The metadata enforces the quota when a write is committed. The check here only saves the transfer of bytes
//! that the commit would certainly reject.

use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::operations::BodyKind;
use cairn_s3::replication::is_sealed_request;
use cairn_types::settings::BucketSettings;

use super::OperationContext;
use crate::api_error::ApiError;
use crate::authorize::BucketAccess;

/// Runs `check_len` for an upload that is about to wait under a limit on bytes per second.
///
/// # Errors
/// Those of `check_len`.
pub(crate) async fn check_declared_len(context: OperationContext<'_>) -> Result<(), ApiError> {
    // A sealed replica is longer than its object.
    let is_object = matches!(context.route.operation.row().body, BodyKind::Object)
        && !is_sealed_request(&context.parts.headers);
    match context.body_declaration() {
        Ok(declaration) if is_object => {
            check_len(context.bucket_access()?, declaration.len()).await
        }
        _ => Ok(()),
    }
}

/// Rejects an object or part of `len` bytes that would not fit even if nothing else were stored. Does nothing if
/// the length is unknown. The metadata is queried only if the cached settings show that `len` is too large.
///
/// # Errors
/// `QuotaExceeded`, or the metadata is unavailable.
pub(super) async fn check_len(access: &BucketAccess, len: Option<u64>) -> Result<(), ApiError> {
    let Some(len) = len else {
        return Ok(());
    };
    let is_too_large =
        |settings: &BucketSettings| settings.quota.bytes.is_some_and(|limit| len > limit);
    let exceeds_owner_quota = access.exceeds_owner_quota(len).await?;
    if !exceeds_owner_quota && !is_too_large(&access.rules().settings) {
        return Ok(());
    }
    let engine = access.engine();
    let buckets = engine.buckets();
    // The quota may have been raised since the settings were cached.
    let current = buckets.settings(&access.entry()).await?.value;
    if !exceeds_owner_quota && !is_too_large(&current.settings) {
        return Ok(());
    }
    // A bucket that is already over its quota accepts a write that replaces at least as many bytes as it adds.
    // Only the commit can decide that case.
    let stored = buckets.counters(&current.bucket).await?;
    if len <= stored.stored_bytes() {
        return Ok(());
    }
    let message = if exceeds_owner_quota {
        "The upload alone is larger than the quota on the bytes in all buckets of this bucket's owner."
    } else {
        "The upload alone is larger than the bucket's quota on stored bytes."
    };
    Err(S3Error::with_message(Code::QuotaExceeded, message).into())
}
