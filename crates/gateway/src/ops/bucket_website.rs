//! `GetBucketWebsite`, `PutBucketWebsite` and `DeleteBucketWebsite`.

use cairn_s3::code::Code;
use cairn_s3::xml::website::{parse_website, write_website};
use cairn_types::settings::DocumentKind;

use super::bucket_settings;
use super::{OperationContext, OperationResult};
use crate::request_body::RequestBody;

const KIND: DocumentKind = DocumentKind::Website;

pub(super) async fn get(context: OperationContext<'_>) -> OperationResult {
    bucket_settings::get_document(context, KIND, || Err(Code::NoSuchWebsiteConfiguration)).await
}

pub(super) async fn put(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let website = context.read_document(body, parse_website).await?;
    if context.gateway.config.websites.entrance.is_none() {
        tracing::warn!(
            "received a website configuration, but this process serves no websites: set website.address"
        );
    }
    bucket_settings::put_document(context, KIND, write_website(&website)).await
}

pub(super) async fn delete(context: OperationContext<'_>) -> OperationResult {
    bucket_settings::delete_document(context, KIND).await
}
