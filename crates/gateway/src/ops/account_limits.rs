//! Limits on the number of an owner's buckets and on their settings, which no quota counts.
//!
//! They do not bind the root keys. Concurrent requests can exceed a limit by their own number or size.

use cairn_engine::Engine;
use cairn_policy::Identity;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_types::name::BucketName;
use cairn_types::settings::SettingChange;
use futures::TryStreamExt;

use super::OperationContext;
use crate::Gateway;
use crate::api_error::ApiError;
use crate::rules::BucketRules;

/// Length up to which a document is always accepted, so that few requests read the settings of all buckets.
const SMALL_DOCUMENT_LEN: usize = 4 * 1024;

/// Length up to which a policy is always accepted, because it may take a right away.
const SMALL_POLICY_LEN: usize = 20 * 1024;

/// Checks that the signer's account may have this bucket beside its others.
///
/// # Errors
/// `TooManyBuckets`, or the metadata is unavailable.
pub(crate) async fn check_new_bucket(
    gateway: &Gateway,
    engine: &Engine,
    signer: &Identity,
    name: &BucketName,
) -> Result<(), ApiError> {
    if signer.is_root {
        return Ok(());
    }
    let limit = gateway.identities.service.limits().buckets;
    let mut buckets = engine.buckets().all(Some(signer.id.as_str()));
    let mut count = 0;
    while let Some(bucket) = buckets.try_next().await? {
        if bucket.name == *name {
            return Ok(());
        }
        count += 1;
    }
    if count < limit {
        return Ok(());
    }
    let code = Code::TooManyBuckets;
    let message = format!("{}: the setting iam.max_buckets is {limit}", code.message());
    Err(S3Error::with_message(code, message).into())
}

/// Checks that the settings of all buckets of the owner have room for a change.
pub(super) async fn check_setting(
    context: OperationContext<'_>,
    rules: &BucketRules,
    change: &SettingChange,
) -> Result<(), ApiError> {
    let is_large = match change {
        SettingChange::Policy(Some(policy)) => policy.text.text().len() > SMALL_POLICY_LEN,
        SettingChange::Document {
            document: Some(document),
            ..
        }
        | SettingChange::Subscribed {
            document: Some(document),
            ..
        } => document.text().len() > SMALL_DOCUMENT_LEN,
        _ => false,
    };
    if !is_large || context.signer().is_ok_and(|signer| signer.is_root) {
        return Ok(());
    }
    let engine = context.engine();
    let changed = context.bucket_access()?.entry().bucket;
    let mut buckets = engine.buckets().all_settings(Some(rules.owner.as_str()));
    let mut total = 0;
    let mut growth = 0;
    while let Some(read) = buckets.try_next().await? {
        total += read.settings.documents_len();
        if read.bucket.bucket == changed {
            growth = read.settings.growth(change);
        }
    }
    let limit = context
        .gateway
        .identities
        .service
        .limits()
        .bucket_settings_bytes;
    if growth == 0 || total + growth <= limit {
        return Ok(());
    }
    let message = format!(
        "The settings of the owner's buckets would exceed {limit} bytes (setting iam.max_bucket_settings_bytes)."
    );
    Err(S3Error::with_message(Code::QuotaExceeded, message).into())
}
