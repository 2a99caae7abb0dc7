//! `GetBucketAcl` and `PutBucketAcl`.

use cairn_policy::acl::Acl;
use cairn_s3::compatibility::Compatibility;
use cairn_s3::error::S3Error;
use cairn_s3::input::PutBucketAclInput;
use cairn_s3::output::{bucket_configured, setting};
use cairn_s3::xml::access_control::parse_access_control;
use cairn_types::settings::SettingChange;

use super::bucket_settings;
use super::{OperationContext, OperationResult, with_index};
use crate::acl::RequestedAcl;
use crate::api_error::ApiError;
use crate::request_body::RequestBody;
use crate::rules::BucketRules;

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
        check_change(rules, &requested, context.compatibility())?;
        let acl = requested.for_bucket(&rules.owner)?;
        let acl = acl.unwrap_or_else(|| Acl::private(&rules.owner));
        rules.check_public_acl(&acl)?;
        Ok(SettingChange::Acl(acl))
    });
    Ok(with_index(index.await?, bucket_configured()))
}

/// Rejects an ACL if the bucket has disabled them. As on AWS, a wrong owner in the document is reported first.
pub(super) fn check_change(
    rules: &BucketRules,
    requested: &RequestedAcl,
    compatibility: Compatibility,
) -> Result<(), ApiError> {
    rules
        .check_acl_change(requested, compatibility)
        .map_err(|error| match requested {
            RequestedAcl::Explicit {
                owner: Some(owner), ..
            } if owner != rules.owner.as_str() => {
                S3Error::invalid_argument("CanonicalUser/ID", owner, "Invalid id").into()
            }
            _ => error,
        })
}
