//! `GetBucketCors`, `PutBucketCors` and `DeleteBucketCors`.

use cairn_s3::code::Code;
use cairn_s3::xml::cors::{parse_cors, write_cors};
use cairn_types::settings::DocumentKind;

use super::bucket_settings;
use super::{OperationContext, OperationResult};
use crate::request_body::RequestBody;

const KIND: DocumentKind = DocumentKind::Cors;

pub(super) async fn get(context: OperationContext<'_>) -> OperationResult {
    bucket_settings::get_document(context, KIND, || Err(Code::NoSuchCORSConfiguration)).await
}

pub(super) async fn put(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let rules = context.read_document(body, parse_cors).await?;
    bucket_settings::put_document(context, KIND, write_cors(&rules)).await
}

/// Removes the CORS configuration. Without one, browsers block all cross-origin requests.
pub(super) async fn delete(context: OperationContext<'_>) -> OperationResult {
    bucket_settings::delete_document(context, KIND).await
}
