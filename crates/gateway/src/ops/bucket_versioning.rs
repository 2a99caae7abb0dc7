//! `GetBucketVersioning` and `PutBucketVersioning`.

use std::sync::Arc;

use cairn_engine::Engine;
use cairn_replication::refill;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::output::{bucket_configured, bucket_versioning};
use cairn_s3::replication::announce_replicas;
use cairn_s3::xml::versioning::parse_versioning;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::settings::DocumentKind;
use cairn_types::version::Versioning;

use super::{OperationContext, OperationResult, bucket_settings, with_index};
use crate::request_body::RequestBody;
use crate::rules::BucketRules;

pub(super) async fn get(context: OperationContext<'_>) -> OperationResult {
    let get = |engine: Engine, bucket: Arc<BucketEntry>| async move {
        Ok(engine.buckets().versioning(&bucket).await?)
    };
    let versioning = context
        .bucket_access()?
        .retry_on_settings_change(get)
        .await?;
    let names_mfa_delete = has_mfa_delete(&context.bucket_access()?.rules());
    let mut response = bucket_versioning(versioning.value, names_mfa_delete);
    announce_replicas(response.headers_mut());
    refill::announce(response.headers_mut());
    Ok(with_index(versioning.index, response))
}

/// Enables or suspends versioning.
pub(super) async fn put(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let (versioning, names_mfa_delete) = context.read_document(body, parse_versioning).await?;
    let access = context.bucket_access()?;
    access.fresh_rules().await?;
    let replicates = || {
        access
            .rules()
            .settings
            .documents
            .contains_key(&DocumentKind::Replication)
    };
    let put = |engine: Engine, bucket: Arc<BucketEntry>| async move {
        if versioning == Versioning::Suspended && replicates() {
            return Err(Code::InvalidBucketState.into());
        }
        let buckets = engine.buckets();
        if bucket_settings::is_check(context) {
            let current = buckets.settings(&bucket).await?;
            // The metadata refuses a real change for the same reason.
            if versioning == Versioning::Suspended && current.value.settings.lock.is_some() {
                return Err(Code::InvalidBucketState.into());
            }
            return Ok(current.index);
        }
        bucket_settings::require_unchanged(context, &access.rules())?;
        Ok(buckets.set_versioning(&bucket, versioning).await?.index)
    };
    match access.retry_on_settings_change(put).await {
        Ok(index) => {
            if names_mfa_delete && !has_mfa_delete(&access.rules()) {
                return bucket_settings::put_document(
                    context,
                    DocumentKind::MfaDelete,
                    "Disabled".to_owned(),
                )
                .await;
            }
            Ok(with_index(index, bucket_configured()))
        }
        Err(error) if error.code() == Code::InvalidBucketState => {
            let obstacle = if replicates() {
                "A replication"
            } else {
                "An Object Lock"
            };
            let message = format!(
                "{obstacle} configuration is present on this bucket, so the versioning state cannot be changed."
            );
            Err(S3Error::with_message(Code::InvalidBucketState, message).into())
        }
        Err(error) => Err(error),
    }
}

/// Whether a client has ever sent `MfaDelete`. AWS returns the element only then, and Terraform compares it.
fn has_mfa_delete(rules: &BucketRules) -> bool {
    rules
        .settings
        .documents
        .contains_key(&DocumentKind::MfaDelete)
}
