//! Status and headers of a `GetObject` or `HeadObject` response.

use std::sync::Arc;

use cairn_cluster_client::Indexed;
use cairn_engine::Engine;
use cairn_s3::input::{ReadObjectInput, ReadPlan};
use cairn_s3::operations::Operation;
use cairn_s3::output::{
    describes_parts, object_head, set_legal_hold, set_part_checksum, set_retention,
    set_tagging_count, set_version,
};
use cairn_types::checksum::ObjectChecksum;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::{Content, ObjectVersion};
use cairn_types::version::NamedVersion;
use http::{HeaderValue, Response};

use super::ReadFailure;
use crate::Gateway;
use crate::authorize::BucketAccess;
use crate::ops::{OperationContext, bucket_replication};

/// Returns the response without its body. Encryption, cold tiers and replication each add their headers here.
pub(super) async fn describe(
    context: OperationContext<'_>,
    input: &ReadObjectInput,
    plan: &ReadPlan,
    object: &Indexed<ObjectVersion>,
) -> Result<Response<()>, ReadFailure> {
    let gateway = context.gateway;
    let access = context.bucket_access()?;
    let version = &object.value;
    let part_checksum = if describes_parts(version, context.dialect()) {
        part_checksum(access, input, plan, version).await?
    } else {
        None
    };
    let mut head = version_head(access, input, plan, object, part_checksum.as_ref());
    let headers = head.headers_mut();
    let encryption = version.headers.encryption.as_deref();
    gateway.report_encryption(headers, encryption, input.customer_key.as_ref());
    gateway.report_restore(headers, version);
    bucket_replication::report_status(context, access, headers, version).await;
    Ok(head)
}

/// Removes the checksum from a version whose key the caller may not use, because it reveals the content.
pub(super) fn hide_forbidden_checksum(
    gateway: &Gateway,
    access: &BucketAccess,
    version: &mut ObjectVersion,
) {
    if gateway
        .authorize_checksums(access, &version.headers)
        .is_err()
    {
        version.checksum = None;
    }
}

/// Returns the checksum of the part that a request in checksum mode selects, by its position or by exactly its
/// range. Returns `None` unless the part has a checksum with the same algorithm as the object.
async fn part_checksum(
    access: &BucketAccess,
    input: &ReadObjectInput,
    plan: &ReadPlan,
    object: &ObjectVersion,
) -> Result<Option<ObjectChecksum>, ReadFailure> {
    let Content::Parts { upload, .. } = &object.content else {
        return Ok(None);
    };
    let Some(number) = selected_part(plan, object).filter(|_| input.includes_checksum) else {
        return Ok(None);
    };
    let Some(whole) = object
        .checksum
        .as_ref()
        .filter(|_| !object.content.is_sliced())
    else {
        return Ok(None);
    };
    let look_up = |engine: Engine, bucket: Arc<BucketEntry>| async move {
        let uploads = engine.uploads();
        let parts = uploads.part_contents(&bucket, &object.key, *upload, number, 1);
        Ok(parts.await?)
    };
    let parts = access.retry_on_settings_change(look_up).await?;
    let part = parts.into_iter().find(|part| part.number == number);
    let checksum = part.ok_or(ReadFailure::Replaced)?.checksum;
    Ok(checksum.filter(|sum| sum.checksum.algorithm() == whole.checksum.algorithm()))
}

/// Returns the number of the stored part that has exactly the selected bytes.
fn selected_part(plan: &ReadPlan, object: &ObjectVersion) -> Option<u16> {
    let bytes = match (plan, plan.range(object.len)) {
        (ReadPlan::NotModified | ReadPlan::Whole, _) => return None,
        (_, Some(range)) => range.start..range.start + range.len,
        // Only the last part can be empty.
        (_, None) => object.len..object.len,
    };
    object.content.stored_number(&bytes)
}

/// Returns the status, and the headers that follow from the version and the rules of its bucket.
fn version_head(
    access: &BucketAccess,
    input: &ReadObjectInput,
    plan: &ReadPlan,
    object: &Indexed<ObjectVersion>,
    part_checksum: Option<&ObjectChecksum>,
) -> Response<()> {
    let mut head = object_head(input, plan, &object.value);
    let headers = head.headers_mut();
    headers.insert("x-cairn-index", HeaderValue::from(object.index));
    // These headers need the permission of the operation that reads the same setting.
    let may =
        |operation: Operation| access.allows(operation.row().action, &object.value, input.version);
    let tags = &object.value.settings.tags;
    let lock = &object.value.settings.lock;
    if !tags.is_empty() && may(Operation::GetObjectTagging) {
        set_tagging_count(headers, tags.len());
    }
    if lock.retention.is_some() && may(Operation::GetObjectRetention) {
        set_retention(headers, lock);
    }
    if lock.legal_hold.is_some() && may(Operation::GetObjectLegalHold) {
        set_legal_hold(headers, lock);
    }
    if let Some(checksum) = part_checksum {
        set_part_checksum(headers, checksum, &object.value);
    }
    let rules = access.rules();
    let version = &object.value;
    if input.version.is_none() {
        let created = version.last_modified;
        rules.report_expiration(headers, &input.key, version.len, tags, created);
    }
    // As in S3, the version id `null` is reported only if versioning has been enabled or suspended on the
    // bucket.
    if version.is_null && rules.settings.versioning.is_some() {
        set_version(headers, NamedVersion::Null);
    }
    head
}
