//! `ListTagsForResource`, `TagResource` and `UntagResource` of the S3 Control API. They work on the same
//! bucket tags as the operations in `bucket_tagging`.

use std::time::Duration;

use cairn_runtime::random;
use cairn_s3::input::TagChange;
use cairn_s3::output::{bucket_tags_stored, setting};
use cairn_s3::xml::tagging::{parse_tag_resource, parse_tagging, write_resource_tags};
use cairn_types::settings::{BucketSettings, DocumentKind, SettingChange};
use cairn_types::tag::Tags;

use super::{OperationContext, OperationResult, bucket_settings, bucket_tagging, with_index};
use crate::api_error::{ApiError, UnavailableReason};
use crate::request_body::RequestBody;
use crate::rules::BucketRules;

/// Maximum random pause before retrying a tag change that repeatedly conflicted with concurrent changes.
const BACKOFF_MAX_MS: u64 = 100;

pub(super) async fn list(context: OperationContext<'_>) -> OperationResult {
    let current = bucket_settings::read(context).await?;
    let text = write_resource_tags(&stored_tags(&current.value.settings)?);
    Ok(with_index(current.index, setting(text)))
}

pub(super) async fn tag(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let declaration = context.body_declaration()?;
    let pairs = context.read_document(body, declaration, parse_tag_resource);
    store(context, &TagChange::set(pairs.await?)?).await
}

pub(super) async fn untag(context: OperationContext<'_>) -> OperationResult {
    store(context, &TagChange::remove(&context.request())).await
}

/// Applies a change to the bucket's tags without losing concurrent changes. If the settings changed after the
/// tags were read, the settings guard rejects the write, and the change is retried until the deadline.
async fn store(context: OperationContext<'_>, change: &TagChange) -> OperationResult {
    let new_setting = |rules: &BucketRules| {
        let tags = change.apply(&stored_tags(&rules.settings)?)?;
        Ok(SettingChange::Document {
            kind: DocumentKind::Tagging,
            document: bucket_tagging::document(&tags)?,
        })
    };
    loop {
        let error = match bucket_settings::change(context, new_setting).await {
            Ok(index) => return Ok(with_index(index, bucket_tags_stored())),
            Err(error) => error,
        };
        let is_overtaken = error.reason == Some(UnavailableReason::SettingsChanged);
        if !is_overtaken || context.request_engine.is_expired() {
            return Err(error);
        }
        tokio::time::sleep(Duration::from_millis(random::u64() % BACKOFF_MAX_MS)).await;
    }
}

fn stored_tags(settings: &BucketSettings) -> Result<Tags, ApiError> {
    let Some(document) = settings.documents.get(&DocumentKind::Tagging) else {
        return Ok(Tags::default());
    };
    let pairs = parse_tagging(document.text()).ok();
    let tags = pairs.and_then(|pairs| Tags::new(pairs, Tags::MAX_PER_BUCKET).ok());
    tags.ok_or_else(|| ApiError::internal("the stored tags of a bucket are malformed".to_owned()))
}
