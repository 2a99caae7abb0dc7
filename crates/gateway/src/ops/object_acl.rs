//! `GetObjectAcl` and `PutObjectAcl`.

use std::sync::Arc;

use cairn_engine::Engine;
use cairn_policy::acl::Acl;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::input::{ObjectInput, PutObjectAclInput};
use cairn_s3::output::{object_configured, setting};
use cairn_s3::xml::access_control::parse_access_control;
use cairn_types::account::CanonicalId;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::ObjectVersion;
use cairn_types::version::NamedVersion;

use super::{OperationContext, OperationResult, bucket_acl, with_index};
use crate::acl::RequestedAcl;
use crate::api_error::ApiError;
use crate::request_body::RequestBody;
use crate::rules::BucketRules;

/// Returns a version's ACL. If ACLs are disabled, returns one that only grants full control to the bucket
/// owner.
pub(super) async fn get(context: OperationContext<'_>) -> OperationResult {
    let input = ObjectInput::parse(&context.request())?;
    let access = context.bucket_access()?;
    let object = access.authorized_version(&input.key, input.version, context.action(), false);
    let object = object.await?;
    let rules = access.rules();
    let owner = owner_of(&object.value, &rules);
    let acl = object.value.settings.acl.clone();
    let acl = acl.filter(|_| rules.ownership.has_acls());
    let acl = acl.unwrap_or_else(|| Acl::private(owner));
    let text = context.acl_document(owner, &acl);
    Ok(with_index(object.index, setting(text)))
}

/// Sets a version's ACL.
pub(super) async fn put(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let document = context.read_document(body, parse_access_control);
    let input = PutObjectAclInput::parse(&context.request(), document.await?)?;
    let key = &input.key;
    let access = context.bucket_access()?;
    // Fetch the current rules first, because outdated cached rules could reject a valid ACL.
    access.refresh_rules().await?;
    let object = access.authorized_version(key, input.version, context.action(), false);
    let object = &object.await.map_err(reject_delete_marker)?.value;
    // Only after the authorization, because the result shows which users exist.
    let requested = &RequestedAcl::resolve(context.gateway, input.acl).await?;
    access.adopt(&[key]).await?;
    let set = |engine: Engine, bucket: Arc<BucketEntry>| async move {
        let rules = access.rules();
        bucket_acl::check_change(&rules, requested, context.compatibility())?;
        let acl = requested.for_object(owner_of(object, &rules), &rules.owner)?;
        if let Some(acl) = &acl {
            rules.check_public_acl(acl)?;
        }
        // Changes exactly the version that was authorized, because the new ACL depends on the version's
        // owner.
        let version = NamedVersion::of(object.version, object.is_null);
        let objects = engine.objects();
        Ok(objects
            .set_acl(&bucket, key, Some(version), acl.as_ref())
            .await?)
    };
    let changed = access.retry_on_settings_change(set).await?;
    Ok(with_index(changed.index, object_configured()))
}

/// Returns `MethodNotAllowed` for a delete marker, even if the request names no version, as AWS does.
fn reject_delete_marker(mut error: ApiError) -> ApiError {
    if error.delete_marker.is_some() {
        error.s3_error = S3Error::new(Code::MethodNotAllowed)
            .detail("Method", "PUT")
            .detail("ResourceType", "DeleteMarker");
    }
    error
}

/// Returns the owner of a version according to the bucket's object ownership.
fn owner_of<'a>(object: &'a ObjectVersion, rules: &'a BucketRules) -> &'a CanonicalId {
    let stored = object.settings.owning_account().unwrap_or(&rules.owner);
    rules.ownership.owner_of_stored(stored, &rules.owner)
}
