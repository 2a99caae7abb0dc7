//! Operations that read bucket configurations which Cairn cannot store. They are answered because tools such
//! as Terraform read every configuration of a bucket.

use cairn_s3::output::unconfigured;

use super::{OperationContext, OperationResult, bucket_settings, with_index};

/// Responds as S3 does for a bucket on which the requested configuration has never been set.
pub(super) async fn get(context: OperationContext<'_>) -> OperationResult {
    // Confirms that the bucket still exists, and that the cached rules that allowed the request are current.
    let current = bucket_settings::read(context).await?;
    let response = unconfigured(context.route.operation, &current.value.bucket.name)?;
    Ok(with_index(current.index, response))
}
