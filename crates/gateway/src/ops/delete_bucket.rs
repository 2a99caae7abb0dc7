//! `DeleteBucket`.

use cairn_cluster_client::MutateError;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::input::BucketInput;
use cairn_s3::output::bucket_deleted;
use cairn_types::namespace::Refusal;

use super::{OperationContext, OperationResult};
use crate::response_body::ResponseBody;

/// Deletes an empty bucket. A bucket with uploads but without objects is empty: its uploads are aborted.
pub(super) async fn serve(context: OperationContext<'_>) -> OperationResult {
    BucketInput::parse(&context.request())?;
    let is_versioned = context
        .bucket_access()?
        .rules()
        .settings
        .versioning
        .is_some();
    if let Some(log) = &context.bucket_access()?.rules().log {
        // The feed of a deleted bucket no longer accepts the lines that are queued in this gateway.
        context.gateway.try_close_log(log, log.at_removal()).await;
    }
    // The request is authorized for this bucket, and not for a later one of the same name.
    let bucket = context.bucket_access()?.entry();
    match context.engine().buckets().delete_exactly(&bucket).await {
        Ok(()) => Ok(bucket_deleted().map(ResponseBody::full)),
        Err(MutateError::Refused(Refusal::BucketNotEmpty)) if is_versioned => {
            let message = "The bucket you tried to delete is not empty. You must delete all versions in the bucket.";
            Err(S3Error::with_message(Code::BucketNotEmpty, message).into())
        }
        Err(error) => Err(error.into()),
    }
}
