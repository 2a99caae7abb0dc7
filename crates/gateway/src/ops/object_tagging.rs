//! `GetObjectTagging`, `PutObjectTagging` and `DeleteObjectTagging`.

use std::sync::Arc;

use cairn_cluster_client::Indexed;
use cairn_engine::Engine;
use cairn_s3::input::{ObjectInput, PutObjectTaggingInput};
use cairn_s3::output::{object_configured, setting, setting_removed, with_version_id};
use cairn_s3::xml::tagging::{parse_tagging, write_tagging};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::tag::Tags;
use cairn_types::version::NamedVersion;

use super::{OperationContext, OperationResult, replica, with_index};
use crate::api_error::ApiError;
use crate::authorize::context::tag_conditions;
use crate::request_body::RequestBody;

/// Returns the version's tags; empty if none are set.
pub(super) async fn get(context: OperationContext<'_>) -> OperationResult {
    let input = ObjectInput::parse(&context.request())?;
    let access = context.bucket_access()?;
    let object = access.authorized_version(&input.key, input.version, context.action(), false);
    let object = object.await?;
    let text = write_tagging(&object.value.settings.tags);
    let version = NamedVersion::of(object.value.version, object.value.is_null);
    let response = with_version_id(setting(text), reported_version(input.version, version));
    Ok(with_index(object.index, response))
}

/// Sets the version's tags.
pub(super) async fn put(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let pairs = context.read_document(body, parse_tagging).await?;
    let input = PutObjectTaggingInput::parse(&context.request(), pairs)?;
    let target = ObjectInput {
        bucket: input.bucket,
        key: input.key,
        version: input.version,
    };
    let changed = set(context, &target, &input.tags).await?;
    let version = reported_version(target.version, changed.value);
    let response = with_version_id(object_configured(), version);
    Ok(with_index(changed.index, response))
}

/// Removes the version's tags. Succeeds if there are none.
pub(super) async fn delete(context: OperationContext<'_>) -> OperationResult {
    let target = ObjectInput::parse(&context.request())?;
    let changed = set(context, &target, &Tags::default()).await?;
    let version = reported_version(target.version, changed.value);
    let response = with_version_id(setting_removed(), version);
    Ok(with_index(changed.index, response))
}

async fn set(
    context: OperationContext<'_>,
    target: &ObjectInput,
    tags: &Tags,
) -> Result<Indexed<NamedVersion>, ApiError> {
    let key = &target.key;
    let access = context.bucket_access()?;
    // Changes exactly the version that was authorized: the permission may depend on its current tags.
    let action = context.action();
    let conditions = tag_conditions(tags);
    let object = access.authorized_version_with(key, target.version, action, false, &conditions);
    let object = object.await?.value;
    let version = NamedVersion::of(object.version, object.is_null);
    access.adopt(&[key]).await?;
    if let Some(sent) = replica::headers(context).await? {
        let index = replica::put_settings(context, key, tags, &sent)
            .await?
            .index;
        return Ok(Indexed {
            value: version,
            index,
        });
    }
    let set = |engine: Engine, bucket: Arc<BucketEntry>| async move {
        let objects = engine.objects();
        Ok(objects.set_tags(&bucket, key, Some(version), tags).await?)
    };
    access.retry_on_settings_change(set).await
}

/// Returns the version for `x-amz-version-id`. The null version is reported only if the request named it.
/// (`GetObject` also reports it in buckets with versioning.)
fn reported_version(named: Option<NamedVersion>, version: NamedVersion) -> Option<NamedVersion> {
    Some(version).filter(|version| named.is_some() || *version != NamedVersion::Null)
}
