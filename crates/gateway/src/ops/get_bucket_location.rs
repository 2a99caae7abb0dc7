//! `GetBucketLocation`.

use cairn_s3::input::{BucketInput, check_expected_owner};
use cairn_s3::output::bucket_location;

use super::{OperationContext, OperationResult, with_index};

pub(super) async fn serve(context: OperationContext<'_>) -> OperationResult {
    let input = BucketInput::parse(&context.request())?;
    let bucket = context.engine().buckets().fetch(&input.bucket).await?;
    let owner_ids = context.bucket_access()?.owner_ids(&bucket.value);
    check_expected_owner(&context.parts.headers, &owner_ids)?;
    let response = bucket_location(&context.gateway.config.region);
    Ok(with_index(bucket.index, response))
}
