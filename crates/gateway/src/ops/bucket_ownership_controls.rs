//! `GetBucketOwnershipControls`, `PutBucketOwnershipControls` and `DeleteBucketOwnershipControls`.

use cairn_s3::code::Code;
use cairn_s3::output::bucket_configured;
use cairn_s3::xml::ownership_controls::{parse_ownership_controls, write_ownership_controls};
use cairn_types::settings::{DocumentKind, SettingChange};

use super::bucket_settings;
use super::{OperationContext, OperationResult, with_index};
use crate::acl::acl_error;
use crate::request_body::RequestBody;

const KIND: DocumentKind = DocumentKind::OwnershipControls;

pub(super) async fn get(context: OperationContext<'_>) -> OperationResult {
    bucket_settings::get_document(context, KIND, || Err(Code::OwnershipControlsNotFoundError)).await
}

/// Sets the bucket's ownership controls. Controls that disable ACLs are rejected if the bucket's ACL grants
/// access to anyone but the owner.
pub(super) async fn put(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let ownership = context.read_document(body, parse_ownership_controls);
    let ownership = ownership.await?;
    let document = bucket_settings::document(write_ownership_controls(ownership))?;
    let index = bucket_settings::change(context, |rules| {
        let checked = ownership.check_bucket_acl(&rules.acl, &rules.owner);
        checked.map_err(acl_error)?;
        Ok(SettingChange::Document {
            kind: KIND,
            document: Some(document.clone()),
        })
    });
    Ok(with_index(index.await?, bucket_configured()))
}

/// Removes the bucket's ownership controls.
pub(super) async fn delete(context: OperationContext<'_>) -> OperationResult {
    bucket_settings::delete_document(context, KIND).await
}
