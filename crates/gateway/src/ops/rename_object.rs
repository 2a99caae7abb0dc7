//! `RenameObject`.
//!
//! The gateway decides about permissions and conditions. The command names the versions that these decisions
//! refer to, and is refused if one of them has been replaced.

use std::sync::Arc;

use bytes::Bytes;
use cairn_engine::{Engine, READ_ATTEMPTS_MAX, ReadError};
use cairn_policy::Identity;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::input::RenameObjectInput;
use cairn_types::namespace::data::{Rename, RenameTarget};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::ObjectVersion;
use futures::FutureExt;
use http::Response;

use super::{OperationContext, OperationResult, with_index};
use crate::api_error::ApiError;
use crate::request_log::note;

/// Gives an object a new key in one step.
pub(super) async fn serve(context: OperationContext<'_>) -> OperationResult {
    let input = RenameObjectInput::parse(&context.request())?;
    let access = context.bucket_access()?;
    let headers = &context.parts.headers;
    note::copy_source(access, &input.source, None);
    access
        .authorize_rename_from(&input.source.key, headers)
        .await?;
    if access.fresh_rules().await?.settings.versioning.is_some() {
        // Mountpoint takes the status 501 to mean that the bucket has no renames.
        let message = "RenameObject needs a bucket that has never had versioning. Use CopyObject and DeleteObject.";
        return Err(S3Error::with_message(Code::NotImplemented, message).into());
    }
    let user = access.caller().identity().map_or("", Identity::user_id);
    let token = input.token(&format!("{}/{user}", access.entry().bucket), headers);
    for _ in 0..READ_ATTEMPTS_MAX {
        // Without a source, the command only looks up the token.
        let mut command = Rename {
            from: input.source.key.clone(),
            source: None,
            to: input.key.clone(),
            target: RenameTarget::Any,
            token,
            sealed_key: None,
        };
        let refusal = match checked_versions(context, &input).boxed().await {
            Ok((source, target)) => {
                command.source = Some(source.version);
                command.target = target;
                command.sealed_key = context.gateway.reseal_kms_key(&source.headers).await?;
                None
            }
            Err(error) if token.is_some() && may_follow_success(&error) => Some(error),
            Err(error) => return Err(error),
        };
        let command = &command;
        let rename = |engine: Engine, bucket: Arc<BucketEntry>| async move {
            Ok(engine.objects().rename(&bucket, command).await?)
        };
        match (access.retry_on_settings_change(rename).await, refusal) {
            (Ok(renamed), _) => {
                note::object_len(renamed.value.len);
                return Ok(with_index(renamed.index, Response::new(Bytes::new())));
            }
            (Err(error), _) if error.code() != Code::PreconditionFailed => return Err(error),
            (Err(_), Some(refusal)) => return Err(refusal),
            (Err(_), None) => {}
        }
    }
    Err(ReadError::Superseded.into())
}

/// Whether an earlier success of the same request can be the cause of an error.
fn may_follow_success(error: &ApiError) -> bool {
    matches!(
        error.code(),
        Code::NoSuchKey | Code::AccessDenied | Code::PreconditionFailed | Code::InvalidArgument
    )
}

/// Looks up source and target, and checks the permissions and conditions that depend on them.
async fn checked_versions(
    context: OperationContext<'_>,
    input: &RenameObjectInput,
) -> Result<(ObjectVersion, RenameTarget), ApiError> {
    let access = context.bucket_access()?;
    let from = &input.source.key;
    let to = &input.key;
    let found = access.rename_source(from).await;
    let source = found.map_err(|error| error.with_copy_source(&input.source))?;
    note::copy_source(access, &input.source, Some(source.len));
    access
        .authorize_rename_to(to, &source, &context.parts.headers)
        .await?;
    context.gateway.authorize_renamed_key(access, &source)?;
    access.check_unambiguous(&input.other_readings).await?;
    access.adopt(&[from, to]).await?;
    access.check_new_key(to).await?;
    let (replaced, target) = if input.has_target_conditions() {
        let look_up = |engine: Engine, bucket: Arc<BucketEntry>| async move {
            Ok(engine.objects().head(&bucket, to, None).await?.value)
        };
        match access.retry_on_settings_change(look_up).await {
            Ok(object) => {
                let target = RenameTarget::Is(object.version);
                (Some(object), target)
            }
            Err(error) if error.code() == Code::NoSuchKey => (None, RenameTarget::Absent),
            Err(error) => return Err(error),
        }
    } else {
        (None, RenameTarget::Any)
    };
    input.check_conditions(&source, replaced.as_ref())?;
    Ok((source, target))
}
