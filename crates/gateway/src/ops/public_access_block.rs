//! `GetPublicAccessBlock`, `PutPublicAccessBlock` and `DeletePublicAccessBlock`.

use cairn_s3::code::Code;
use cairn_s3::xml::public_access_block::{parse_requested_block, write_public_access_block};
use cairn_types::settings::DocumentKind;

use super::bucket_settings;
use super::{OperationContext, OperationResult};
use crate::request_body::RequestBody;

const KIND: DocumentKind = DocumentKind::PublicAccessBlock;

pub(super) async fn get(context: OperationContext<'_>) -> OperationResult {
    let default = || Err(Code::NoSuchPublicAccessBlockConfiguration);
    bucket_settings::get_document(context, KIND, default).await
}

/// Sets the public access block. Existing public ACLs and policies stay, but `IgnorePublicAcls` and
/// `RestrictPublicBuckets` limit their effect.
pub(super) async fn put(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let block = context.read_document(body, parse_requested_block);
    let text = write_public_access_block(block.await?);
    bucket_settings::put_document(context, KIND, text).await
}

/// Removes the public access block.
pub(super) async fn delete(context: OperationContext<'_>) -> OperationResult {
    bucket_settings::delete_document(context, KIND).await
}
