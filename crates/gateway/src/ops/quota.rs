//! Early rejection of writes that cannot fit into a bucket's quota.
//!
//! The metadata enforces the quota when a write is committed. The check here only saves the transfer of bytes
//! that the commit would certainly reject.

use cairn_types::namespace::Refusal;
use cairn_types::settings::BucketSettings;

use crate::api_error::ApiError;
use crate::authorize::BucketAccess;

/// Rejects an object or part of `len` bytes that would not fit even if the bucket were empty. Does nothing if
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
    if !is_too_large(&access.rules().settings) {
        return Ok(());
    }
    let engine = access.engine();
    let buckets = engine.buckets();
    // The quota may have been raised since the settings were cached.
    let current = buckets.settings(&access.entry()).await?.value;
    if !is_too_large(&current.settings) {
        return Ok(());
    }
    // A bucket that is already over its quota accepts a write that replaces at least as many bytes as it adds.
    // Only the commit can decide that case.
    let stored = buckets.counters(&current.bucket).await?;
    if len <= stored.stored_bytes() {
        return Ok(());
    }
    Err(Refusal::QuotaExceeded.into())
}
