//! `GetBucketAcl` and `PutBucketAcl`.

use cairn_policy::acl::Acl;
use cairn_s3::input::PutBucketAclInput;
use cairn_s3::output::{bucket_configured, setting};
use cairn_s3::xml::access_control::parse_access_control;
use cairn_types::settings::SettingChange;

use super::bucket_settings;
use super::{OperationContext, OperationResult, with_index};
use crate::acl::RequestedAcl;
use crate::request_body::RequestBody;

/// Returns the bucket's ACL. If ACLs are disabled, returns one that only grants full control to the owner.
pub(super) async fn get(context: OperationContext<'_>) -> OperationResult {
    let current = bucket_settings::read(context).await?;
    let rules = context.bucket_access()?.rules();
    let owner_only = Acl::private(&rules.owner);
    let acl = if rules.ownership.has_acls() {
        &rules.acl
    } else {
        &owner_only
    };
    let text = context.acl_document(&rules.owner, acl);
    Ok(with_index(current.index, setting(text)))
}

/// Sets the bucket's ACL.
pub(super) async fn put(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let document = context.read_document(body, parse_access_control);
    let input = PutBucketAclInput::parse(&context.request(), document.await?)?;
    let requested = RequestedAcl::resolve(context.gateway, input.acl).await?;
    let index = bucket_settings::change(context, |rules| {
        rules.check_acl_change(&requested)?;
        let acl = requested.for_bucket(&rules.owner)?;
        let acl = acl.unwrap_or_else(|| Acl::private(&rules.owner));
        rules.check_public_acl(&acl)?;
        Ok(SettingChange::Acl(acl))
    });
    Ok(with_index(index.await?, bucket_configured()))
}
