//! `ListObjects` and `ListObjectsV2`, which differ only in their parameters and XML.

use std::sync::Arc;

use cairn_cluster_client::Indexed;
use cairn_cluster_client::objects::ObjectPage;
use cairn_engine::Engine;
use cairn_s3::auth::SignatureVersion;
use cairn_s3::input::{ListObjectsInput, ListObjectsV2Input};
use cairn_s3::output::{ListObjectsOutput, ListObjectsV2Output, ListedMetadata, Owners};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::ListObjects;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::version::NamedVersion;

use super::{OperationContext, OperationResult, with_index};
use crate::api_error::ApiError;
use crate::authorize::BucketAccess;
use crate::cold_tier::listed_restores;

/// Returns a page of objects in the format of `ListObjects`.
pub(super) async fn serve_v1(context: OperationContext<'_>) -> OperationResult {
    let input = ListObjectsInput::parse(&context.request())?;
    let query = ListObjects {
        bucket: context.bucket_access()?.entry().bucket,
        prefix: input.prefix.clone(),
        delimiter: input.delimiter.clone(),
        after: input.marker.clone(),
        limit: input.limit,
    };
    let (page, owners) = list(context, &query).await?;
    let output = ListObjectsOutput {
        restores: listed_restores(context, &page.value.objects, |row| {
            (&row.key, None, row.storage_class)
        })
        .await?,
        input: &input,
        owners,
        objects: &page.value.objects,
        common_prefixes: &page.value.common_prefixes,
        next: page.value.next.as_deref(),
    };
    Ok(with_index(page.index, output.to_response()))
}

/// Returns a page of objects in the format of `ListObjectsV2`.
pub(super) async fn serve_v2(context: OperationContext<'_>) -> OperationResult {
    let input = ListObjectsV2Input::parse(&context.request())?;
    let query = ListObjects {
        bucket: context.bucket_access()?.entry().bucket,
        prefix: input.prefix.clone(),
        delimiter: input.delimiter.clone(),
        after: input.after.clone(),
        limit: input.limit,
    };
    let (page, owners) = list(context, &query).await?;
    let metadata = listed_metadata(context, &page.value.objects, |row| (&row.key, None)).await?;
    let output = ListObjectsV2Output {
        metadata,
        restores: listed_restores(context, &page.value.objects, |row| {
            (&row.key, None, row.storage_class)
        })
        .await?,
        input: &input,
        owners,
        objects: &page.value.objects,
        common_prefixes: &page.value.common_prefixes,
        next: page.value.next.as_deref(),
    };
    Ok(with_index(page.index, output.to_response()))
}

/// Returns the metadata of each row, or nothing unless the request has `metadata=true`, an extension of MinIO. Each
/// row counts as a request toward the rates, because it costs as much as one.
pub(super) async fn listed_metadata<T: Sync>(
    context: OperationContext<'_>,
    rows: &[T],
    name: fn(&T) -> (&ObjectKey, Option<NamedVersion>),
) -> Result<Vec<ListedMetadata>, ApiError> {
    if rows.is_empty() || context.route.query.get("metadata") != Some("true") {
        return Ok(Vec::new());
    }
    // Version 2 does not sign the parameter, so the holder of a link for a listing could add it.
    let signature = context.verified.signature_method();
    if signature.is_some_and(|method| method.version == SignatureVersion::Two) {
        return Ok(Vec::new());
    }
    let access = context.bucket_access()?;
    let count = rows.len() as u64;
    context.gateway.charge_further(context, count).await?;
    access.listed_metadata(rows, name).await
}

/// Queries a page of objects. Also returns their owners.
async fn list(
    context: OperationContext<'_>,
    query: &ListObjects,
) -> Result<(Indexed<ObjectPage>, Owners), ApiError> {
    // `Objects::list` replaces the bucket id in the query if the bucket was recreated.
    let list = |engine: Engine, bucket: Arc<BucketEntry>| async move {
        if let Some(link) = context.bucket_access()?.import().await? {
            return BucketAccess::await_source(link.list_objects(query)).await;
        }
        let objects = engine.objects();
        Ok(match context.late_listing() {
            Some(late) => Box::pin(late.list(objects, &bucket, query)).await?,
            None => objects.list(&bucket, query).await?,
        })
    };
    let access = context.bucket_access()?;
    let page = access.retry_on_settings_change(list).await?;
    let owners = page.value.objects.iter().flat_map(|row| &row.owner);
    let owners = context.row_owners(owners)?;
    Ok((page, owners))
}
