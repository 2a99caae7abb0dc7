//! `ListObjectVersions`.

use std::sync::Arc;

use cairn_engine::Engine;
use cairn_s3::input::ListVersionsInput;
use cairn_s3::output::ListVersionsOutput;
use cairn_types::namespace::data::ListVersions;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::version::NamedVersion;

use super::list_objects::listed_metadata;
use super::{OperationContext, OperationResult, with_index};
use crate::authorize::BucketAccess;
use crate::cold_tier::listed_restores;

/// Returns a page of versions and delete markers.
pub(super) async fn serve(context: OperationContext<'_>) -> OperationResult {
    let input = &ListVersionsInput::parse(&context.request())?;
    let list = |engine: Engine, bucket: Arc<BucketEntry>| async move {
        let query = ListVersions {
            bucket: bucket.bucket,
            prefix: input.prefix.clone(),
            delimiter: input.delimiter.clone(),
            after_key: input.key_marker.clone(),
            after_version: input.version_marker,
            limit: input.limit,
        };
        if let Some(link) = context.bucket_access()?.import().await? {
            return BucketAccess::await_source(link.list_versions(&query)).await;
        }
        let objects = engine.objects();
        Ok(match context.late_listing() {
            Some(late) => Box::pin(late.list_versions(objects, &bucket, &query)).await?,
            None => objects.list_versions(&bucket, &query).await?,
        })
    };
    let page = context
        .bucket_access()?
        .retry_on_settings_change(list)
        .await?;
    let restores = listed_restores(context, &page.value.versions, |row| {
        let class = row.object.as_ref().map(|object| object.storage_class);
        (
            &row.key,
            Some(NamedVersion::of(row.version, row.is_null)),
            class.unwrap_or_default(),
        )
    })
    .await?;
    let metadata = listed_metadata(context, &page.value.versions, |row| {
        (&row.key, Some(NamedVersion::of(row.version, row.is_null)))
    })
    .await?;
    let owners = page.value.versions.iter().flat_map(|row| &row.owner);
    let next = page.value.next.as_ref();
    let output = ListVersionsOutput {
        restores,
        metadata,
        input,
        owners: context.row_owners(owners)?,
        versions: &page.value.versions,
        common_prefixes: &page.value.common_prefixes,
        next: next.map(|(key, version)| (key.as_str(), *version)),
    };
    Ok(with_index(page.index, output.to_response()))
}
