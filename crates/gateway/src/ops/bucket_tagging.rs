//! `GetBucketTagging`, `PutBucketTagging` and `DeleteBucketTagging`.

use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::input::PutBucketTaggingInput;
use cairn_s3::output::bucket_tags_stored;
use cairn_s3::xml::tagging::{parse_tagging, write_tag_pairs};
use cairn_types::settings::{Document, DocumentKind, SettingChange};

use super::bucket_settings;
use super::{OperationContext, OperationResult, with_index};
use crate::authorize::PermissionCheck;
use crate::request_body::RequestBody;

const KIND: DocumentKind = DocumentKind::Tagging;

pub(super) async fn get(context: OperationContext<'_>) -> OperationResult {
    bucket_settings::get_document(context, KIND, || Err(Code::NoSuchTagSet)).await
}

/// Sets the bucket's tags. An empty set removes them.
pub(super) async fn put(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let pairs = context.read_document(body, parse_tagging).await;
    let tags =
        pairs.and_then(|pairs| Ok(PutBucketTaggingInput::parse(&context.request(), pairs)?.tags));
    let mut check = PermissionCheck::on_bucket(context.action());
    check
        .conditions
        .add_request_tags(tags.as_deref().unwrap_or_default());
    // A denial comes before an error in the document.
    context.bucket_access()?.authorize(check).await?;
    let tags = tags?;
    let document = document(tags.iter().map(|(key, value)| (&**key, &**value)))?;
    let index = bucket_settings::change(context, |_| {
        Ok(SettingChange::Document {
            kind: KIND,
            document: document.clone(),
        })
    });
    let mut response = with_index(index.await?, bucket_tags_stored());
    *response.status_mut() = context.compatibility().bucket_tagging_status();
    Ok(response)
}

/// Removes the bucket's tags. Succeeds if there are none.
pub(super) async fn delete(context: OperationContext<'_>) -> OperationResult {
    bucket_settings::delete_document(context, KIND).await
}

/// Returns the document that stores the tags of a bucket; `None` if there are no tags.
pub(super) fn document<'a>(
    tags: impl Iterator<Item = (&'a str, &'a str)>,
) -> Result<Option<Document>, S3Error> {
    let mut tags = tags.peekable();
    let text = tags.peek().is_some().then(|| write_tag_pairs(tags));
    text.map(bucket_settings::document).transpose()
}
