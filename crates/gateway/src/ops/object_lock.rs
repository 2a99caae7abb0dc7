//! Retention and legal hold of versions: `GetObjectRetention`, `PutObjectRetention`, `GetObjectLegalHold` and
//! `PutObjectLegalHold`.

use std::sync::Arc;

use cairn_cluster_client::Indexed;
use cairn_engine::Engine;
use cairn_s3::code::Code;
use cairn_s3::input::{ObjectInput, PutRetentionInput, check_retention_is_in_future};
use cairn_s3::output::{object_configured, setting};
use cairn_s3::xml::lock::{parse_legal_hold, parse_retention, write_legal_hold, write_retention};
use cairn_types::lock::ObjectLock;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::root::BucketEntry;

use super::{OperationContext, OperationResult, with_index};
use crate::api_error::ApiError;
use crate::authorize::PermissionCheck;
use crate::authorize::action::BYPASS_GOVERNANCE;
use crate::authorize::context::{legal_hold_conditions, retention_conditions};
use crate::request_body::RequestBody;

pub(super) async fn get_retention(context: OperationContext<'_>) -> OperationResult {
    let lock = lock(context).await?;
    let retention = lock
        .value
        .retention
        .ok_or(Code::NoSuchObjectLockConfiguration)?;
    Ok(with_index(lock.index, setting(write_retention(retention))))
}

pub(super) async fn put_retention(
    context: OperationContext<'_>,
    body: RequestBody,
) -> OperationResult {
    let retention = context.read_document(body, parse_retention).await?;
    let input = &PutRetentionInput::parse(&context.request(), retention)?;
    let access = context.bucket_access()?;
    let now = context.gateway.clock.now();
    let conditions = retention_conditions(input.retention, now);
    let check =
        |action| PermissionCheck::on_object(action, &input.key).with_conditions(&conditions);
    access.authorize(check(context.action())).await?;
    if let Some(retention) = input.retention {
        check_retention_is_in_future(retention, now)?;
    }
    if input.bypass_governance {
        access.authorize(check(BYPASS_GOVERNANCE)).await?;
    }
    access.adopt(&[&input.key]).await?;
    let put = |engine: Engine, bucket: Arc<BucketEntry>| async move {
        let requested = (input.retention, input.bypass_governance);
        let objects = engine.objects();
        let changed = objects.set_retention(&bucket, &input.key, input.version, requested);
        Ok(changed.await?)
    };
    let changed = access.retry_on_settings_change(put).await?;
    Ok(with_index(changed.index, object_configured()))
}

pub(super) async fn get_legal_hold(context: OperationContext<'_>) -> OperationResult {
    let lock = lock(context).await?;
    let hold = lock
        .value
        .legal_hold
        .ok_or(Code::NoSuchObjectLockConfiguration)?;
    Ok(with_index(lock.index, setting(write_legal_hold(hold))))
}

pub(super) async fn put_legal_hold(
    context: OperationContext<'_>,
    body: RequestBody,
) -> OperationResult {
    let hold = context.read_document(body, parse_legal_hold).await?;
    let input = &ObjectInput::parse(&context.request())?;
    let access = context.bucket_access()?;
    let check = PermissionCheck::on_object(context.action(), &input.key);
    let check = check.with_conditions(&legal_hold_conditions(hold));
    access.authorize(check).await?;
    access.adopt(&[&input.key]).await?;
    let put = |engine: Engine, bucket: Arc<BucketEntry>| async move {
        let objects = engine.objects();
        let changed = objects.set_legal_hold(&bucket, &input.key, input.version, hold);
        Ok(changed.await?)
    };
    let changed = access.retry_on_settings_change(put).await?;
    Ok(with_index(changed.index, object_configured()))
}

/// Returns the retention and legal hold of the version that the request addresses.
///
/// # Errors
/// `InvalidRequest` if neither the version nor its bucket has a lock.
async fn lock(context: OperationContext<'_>) -> Result<Indexed<ObjectLock>, ApiError> {
    let input = ObjectInput::parse(&context.request())?;
    let access = context.bucket_access()?;
    let head = access.authorized_version(&input.key, input.version, context.action(), false);
    let head = head.await?;
    let lock = head.value.settings.lock;
    if lock.is_empty() && access.rules().settings.lock.is_none() {
        return Err(Refusal::NoObjectLock.into());
    }
    Ok(Indexed {
        value: lock,
        index: head.index,
    })
}
