//! Receiving side of replication: requests with the headers of `cairn_s3::replication`.
//!
//! Such a request needs all permissions of the ordinary request, so that every denial still holds, and one of
//! `s3:ReplicateObject`, `s3:ReplicateDelete` and `s3:ReplicateTags`, granted by name.

pub(super) mod refill;
pub(super) mod sealed;

use std::sync::Arc;

use cairn_cluster_client::Indexed;
use cairn_engine::Engine;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::input::{bypasses_governance, object_lock};
use cairn_s3::operations::Operation;
use cairn_s3::output::object_deleted;
use cairn_s3::replication::ReplicaHeaders;
use cairn_types::lock::LegalHold;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{DeleteCondition, DeleteTarget, Deleted};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::replication::ReplicatedChange;
use cairn_types::tag::Tags;

use super::{OperationContext, OperationResult, with_index};
use crate::api_error::ApiError;
use crate::authorize::PermissionCheck;
use crate::authorize::action::{
    BYPASS_GOVERNANCE, REPLICATE_DELETE, REPLICATE_OBJECT, REPLICATE_TAGS,
};
use crate::authorize::context::{legal_hold_conditions, retention_conditions, tag_conditions};

/// Returns the replica headers of the request; `None` for an ordinary one.
pub(super) async fn headers(
    context: OperationContext<'_>,
) -> Result<Option<ReplicaHeaders>, ApiError> {
    let Some(sent) = ReplicaHeaders::parse(&context.parts.headers)? else {
        return Ok(None);
    };
    // Permissions are decided for the version in the query.
    let named = context.route.query.get("versionId");
    let is_same = named.map(|id| id == sent.replica.version.with_foreign(None).to_string());
    let is_valid = match context.route.operation {
        Operation::PutObject | Operation::CreateMultipartUpload => true,
        Operation::DeleteObject => is_same != Some(false),
        Operation::PutObjectTagging => is_same == Some(true),
        _ => return Err(invalid("This operation cannot transfer a replica.")),
    };
    if !is_valid {
        return Err(invalid("The versionId must be that of the replica."));
    }
    // The permission for tags depends on the document: see `put_settings`.
    if context.route.operation != Operation::PutObjectTagging {
        check_sender(context).await?;
    }
    Ok(Some(sent))
}

/// Checks that the bucket accepts replicas from the caller.
pub(super) async fn check_sender(context: OperationContext<'_>) -> Result<(), ApiError> {
    let action = match context.route.operation {
        Operation::DeleteObject => REPLICATE_DELETE,
        _ => REPLICATE_OBJECT,
    };
    let key = context.route.target.key().ok_or(Code::InvalidRequest)?;
    let access = context.bucket_access()?;
    Box::pin(async move {
        access
            .authorize_sender(&PermissionCheck::on_object(action, key))
            .await
    })
    .await
}

/// Removes the version that `target` names, or otherwise inserts a delete marker.
pub(super) async fn delete(
    context: OperationContext<'_>,
    target: &DeleteTarget,
    sent: &ReplicaHeaders,
) -> OperationResult {
    if target.condition != DeleteCondition::default() {
        return Err(invalid("A replicated deletion cannot have a condition."));
    }
    let (change, outcome) = if target.version.is_some() {
        let bypass_governance = target.bypass_governance;
        (
            ReplicatedChange::Delete { bypass_governance },
            Deleted::Missing,
        )
    } else {
        let marker = ReplicatedChange::Marker {
            last_modified: sent.replica.last_modified,
            owner: target.marker_owner.clone(),
        };
        (
            marker,
            Deleted::Marked {
                version: sent.replica.version,
                is_null: false,
            },
        )
    };
    let applied = apply(context, &target.key, sent, &change).await?;
    Ok(with_index(
        applied.index,
        object_deleted(target.version, outcome),
    ))
}

/// Replaces the tags of the version, and on request its lock. The caller has authorized the tagging itself.
pub(super) async fn put_settings(
    context: OperationContext<'_>,
    key: &ObjectKey,
    tags: &Tags,
    sent: &ReplicaHeaders,
) -> Result<Indexed<()>, ApiError> {
    let lock = sent
        .replaces_lock
        .then(|| object_lock(&context.request()))
        .transpose()?;
    let bypass_governance = lock.is_some() && bypasses_governance(&context.parts.headers);
    let mut needed = vec![(REPLICATE_TAGS, tag_conditions(tags))];
    if let Some(lock) = lock {
        let retention = retention_conditions(lock.retention, context.gateway.clock.now());
        let hold = legal_hold_conditions(lock.legal_hold.unwrap_or(LegalHold::Off));
        needed.extend(bypass_governance.then(|| (BYPASS_GOVERNANCE, retention.clone())));
        needed.push((Operation::PutObjectRetention.row().action, retention));
        needed.push((Operation::PutObjectLegalHold.row().action, hold));
    }
    let access = context.bucket_access()?;
    for (action, conditions) in needed {
        let check = PermissionCheck::on_object(action, key);
        access.authorize(check.with_conditions(&conditions)).await?;
    }
    let check =
        PermissionCheck::on_object(REPLICATE_TAGS, key).with_conditions(&tag_conditions(tags));
    access.authorize_sender(&check).await?;
    let change = ReplicatedChange::Settings {
        changed: sent.settings_changed,
        tags: tags.clone(),
        lock,
        bypass_governance,
    };
    apply(context, key, sent, &change).await
}

async fn apply(
    context: OperationContext<'_>,
    key: &ObjectKey,
    sent: &ReplicaHeaders,
    change: &ReplicatedChange,
) -> Result<Indexed<()>, ApiError> {
    let apply = |engine: Engine, bucket: Arc<BucketEntry>| async move {
        let objects = engine.objects();
        Ok(objects
            .apply_replicated(&bucket, key, sent.replica.version, change)
            .await?)
    };
    context
        .bucket_access()?
        .retry_on_settings_change(apply)
        .await
}

fn invalid(message: &'static str) -> ApiError {
    S3Error::with_message(Code::InvalidRequest, message).into()
}
