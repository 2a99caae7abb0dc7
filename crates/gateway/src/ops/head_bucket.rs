//! `HeadBucket`.

use cairn_s3::input::{BucketInput, check_expected_owner, requests_statistics};
use cairn_s3::output::{bucket_head, set_statistics};

use super::{OperationContext, OperationResult, with_index};

/// Reports whether a bucket exists. Bypasses the cache, because a cached bucket may have been deleted since.
pub(super) async fn serve(context: OperationContext<'_>) -> OperationResult {
    let input = BucketInput::parse(&context.request())?;
    let bucket = context.engine().buckets().fetch(&input.bucket).await?;
    let owner_ids = context.bucket_access()?.owner_ids(&bucket.value);
    check_expected_owner(&context.parts.headers, &owner_ids)?;
    let mut response = bucket_head(&input.bucket);
    if requests_statistics(&context.request()) {
        let counters = context.engine().buckets().counters(&bucket.value).await?;
        set_statistics(response.headers_mut(), &counters);
    }
    Ok(with_index(bucket.index, response))
}
