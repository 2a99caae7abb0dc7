//! `DeleteObject`.

use std::sync::Arc;

use cairn_engine::Engine;
use cairn_s3::code::Code;
use cairn_s3::compatibility::Compatibility;
use cairn_s3::input::DeleteObjectInput;
use cairn_s3::output::object_deleted;
use cairn_types::namespace::data::{DeleteTarget, Deleted};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::version::NamedVersion;

use super::{OperationContext, OperationResult, replica, with_index};
use crate::api_error::ApiError;

/// Deletes an object or one of its versions.
pub(super) async fn serve(context: OperationContext<'_>) -> OperationResult {
    let input = DeleteObjectInput::parse(&context.request())?;
    let access = context.bucket_access()?;
    let target = &DeleteTarget {
        version: input.version,
        // The pipeline has already checked the permission to bypass governance retention.
        bypass_governance: input.version.is_some() && input.bypass_governance,
        condition: input.condition,
        marker_owner: access.delete_marker_owner(),
        ..input.key.into()
    };
    if let Some(sent) = replica::headers(context).await? {
        return Box::pin(replica::delete(context, target, &sent)).await;
    }
    let delete = |engine: Engine, bucket: Arc<BucketEntry>| async move {
        let targets = std::slice::from_ref(target);
        Ok(engine.delete(&bucket, targets).await?)
    };
    let deleted = access.retry_on_settings_change(delete).await?;
    let outcome = deleted.value.first().copied();
    let outcome = outcome.unwrap_or(Deleted::Missing);
    check_outcome(target, outcome, access.compatibility())?;
    let response = object_deleted(input.version, outcome);
    Ok(with_index(deleted.index, response))
}

/// Converts the outcome of a deletion to a result. A missing object or version is an error only if the
/// request's condition requires it to exist, or the version id is another server's and the bucket was not imported.
pub(super) fn check_outcome(
    target: &DeleteTarget,
    outcome: Deleted,
    compatibility: Compatibility,
) -> Result<(), ApiError> {
    let is_foreign = matches!(target.version, Some(NamedVersion::Id(id)) if id.foreign().is_some());
    let is_unknown = is_foreign && !compatibility.accepts_missing_foreign_versions();
    match outcome {
        Deleted::Refused(refusal) => Err(refusal.into()),
        Deleted::Missing if is_unknown => Err(Code::NoSuchVersion.into()),
        Deleted::Missing if target.condition.must_exist => match target.version {
            Some(_) => Err(Code::NoSuchVersion.into()),
            None => Err(Code::NoSuchKey.into()),
        },
        Deleted::Missing | Deleted::Removed { .. } | Deleted::Marked { .. } => Ok(()),
    }
}
