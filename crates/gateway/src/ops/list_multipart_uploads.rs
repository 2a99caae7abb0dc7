//! `ListMultipartUploads`.

use std::sync::Arc;

use cairn_engine::Engine;
use cairn_s3::error::S3Error;
use cairn_s3::input::ListUploadsInput;
use cairn_s3::output::ListUploadsOutput;
use cairn_types::namespace::data::ListUploads;
use cairn_types::namespace::root::BucketEntry;

use super::{OperationContext, OperationResult, with_index};
use crate::api_error::ApiError;

/// Maximum number of uploads that `check_marker` searches for the request's `upload-id-marker`. This is one
/// page of a listing.
const MARKER_SEARCH_LEN: u32 = 1_000;

/// Returns a page of open uploads.
pub(super) async fn serve(context: OperationContext<'_>) -> OperationResult {
    let input = &ListUploadsInput::parse(&context.request())?;
    let list = |engine: Engine, bucket: Arc<BucketEntry>| async move {
        let query = ListUploads {
            bucket: bucket.bucket,
            prefix: input.prefix.clone(),
            delimiter: input.delimiter.clone(),
            after_key: input.key_marker.clone(),
            after_upload: input.upload_marker,
            limit: input.limit,
            // Clients would resume or abort them.
            hides_imports: context.bucket_access()?.rules().import.is_some(),
        };
        check_marker(&engine, &bucket, &query).await?;
        Ok(engine.uploads().list(&bucket, &query).await?)
    };
    let page = context
        .bucket_access()?
        .retry_on_settings_change(list)
        .await?;
    let rows = &page.value.uploads;
    let owners = rows
        .iter()
        .flat_map(|row| row.owner.iter().chain(&row.initiator));
    let next = page.value.next.as_ref();
    let output = ListUploadsOutput {
        input,
        owners: context.row_owners(owners)?,
        uploads: &page.value.uploads,
        common_prefixes: &page.value.common_prefixes,
        next: next.map(|(key, upload)| (key.as_str(), *upload)),
    };
    Ok(with_index(page.index, output.to_response()))
}

/// Rejects an `upload-id-marker` whose upload is for a different key than `key-marker`.
///
/// Uploads cannot be looked up by their id alone, so only the first page of uploads under the prefix is
/// searched. A marker that is not found is accepted, because clients may abort uploads while they list them.
async fn check_marker(
    engine: &Engine,
    bucket: &Arc<BucketEntry>,
    query: &ListUploads,
) -> Result<(), ApiError> {
    let Some(marker) = query.after_upload else {
        return Ok(());
    };
    let search = ListUploads {
        delimiter: String::new(),
        after_key: String::new(),
        after_upload: None,
        limit: MARKER_SEARCH_LEN,
        ..query.clone()
    };
    let uploads = engine.uploads().list(bucket, &search).await?.value.uploads;
    let found = uploads.iter().find(|upload| upload.upload == marker);
    if found.is_some_and(|upload| upload.key.as_str() != query.after_key) {
        let message = "Invalid uploadId marker";
        return Err(
            S3Error::invalid_argument("upload-id-marker", &marker.to_string(), message).into(),
        );
    }
    Ok(())
}
