//! `ListTagsForResource`, `TagResource` and `UntagResource` of the S3 Control API. They work on the same
//! bucket tags as the operations in `bucket_tagging`.

use std::time::Duration;

use cairn_runtime::random;
use cairn_s3::input::TagChange;
use cairn_s3::output::{bucket_tags_stored, setting};
use cairn_s3::xml::tagging::{parse_tag_resource, write_resource_tags};
use cairn_types::settings::{DocumentKind, SettingChange};
use cairn_types::tag::Tags;

use super::{OperationContext, OperationResult, bucket_settings, bucket_tagging, with_index};
use crate::api_error::{ApiError, UnavailableReason};
use crate::authorize::PermissionCheck;
use crate::authorize::context::bucket_tag_conditions;
use crate::request_body::RequestBody;
use crate::rules::BucketRules;

/// Maximum random pause before retrying a tag change that repeatedly conflicted with concurrent changes.
const BACKOFF_MAX_MS: u64 = 100;

/// Time for which a tag change is retried while concurrent changes overtake it.
const CONFLICT_TIMEOUT: Duration = Duration::from_mins(2);

pub(super) async fn list(context: OperationContext<'_>) -> OperationResult {
    let current = bucket_settings::read(context).await?;
    let text = write_resource_tags(&stored_tags(&context.bucket_access()?.rules())?);
    Ok(with_index(current.index, setting(text)))
}

pub(super) async fn tag(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let reading = async {
        let pairs = context.read_document(body, parse_tag_resource);
        Ok::<_, ApiError>(TagChange::set(pairs.await?)?)
    };
    let change = reading.await;
    let mut check = PermissionCheck::on_bucket(context.action());
    if let Ok(TagChange::Set(tags)) = &change {
        check.conditions = bucket_tag_conditions(tags);
    }
    let access = context.bucket_access()?;
    // Outdated tags must not cause a rejection. A denial comes before an error in the document.
    access.fresh_rules().await?;
    access.authorize(check).await?;
    store(context, &change?).await
}

pub(super) async fn untag(context: OperationContext<'_>) -> OperationResult {
    store(context, &TagChange::remove(&context.request())).await
}

/// Applies a change to the bucket's tags without losing concurrent changes. If the settings changed after the
/// tags were read, the settings guard rejects the write, and the change is retried for `CONFLICT_TIMEOUT`.
async fn store(context: OperationContext<'_>, change: &TagChange) -> OperationResult {
    let new_setting = |rules: &BucketRules| {
        let tags = change.apply(&stored_tags(rules)?)?;
        Ok(SettingChange::Document {
            kind: DocumentKind::Tagging,
            document: bucket_tagging::document(tags.iter())?,
        })
    };
    let clock = &context.gateway.clock;
    let deadline = clock.monotonic() + CONFLICT_TIMEOUT;
    loop {
        let error = match bucket_settings::change(context, new_setting).await {
            Ok(index) => return Ok(with_index(index, bucket_tags_stored())),
            Err(error) => error,
        };
        let is_overtaken = error.reason == Some(UnavailableReason::SettingsChanged);
        if !is_overtaken || clock.monotonic() >= deadline {
            return Err(error);
        }
        tokio::time::sleep(Duration::from_millis(random::u64() % BACKOFF_MAX_MS)).await;
    }
}

/// Returns the tags of a bucket. This API has one value per key, so a repeated key keeps its first value.
fn stored_tags(rules: &BucketRules) -> Result<Tags, ApiError> {
    let mut pairs = rules.tags.clone();
    pairs.dedup_by(|later, first| later.0 == first.0);
    let tags = Tags::new(pairs, Tags::MAX_PER_BUCKET).ok();
    tags.ok_or_else(|| ApiError::internal("the stored tags of a bucket are malformed".to_owned()))
}
