//! `PutObject`.

use std::pin::pin;

use bytes::Bytes;
use cairn_cluster_client::Indexed;
use cairn_engine::StageError;
use cairn_s3::error::S3Error;
use cairn_s3::input::PutObjectInput;
use cairn_s3::output::object_stored;
use cairn_types::checksum::ChecksumAlgorithm;
use cairn_types::namespace::data::Committed;
use futures::TryFutureExt;
use http::Response;
use http_body::Body;

use super::commit::{NewObject, commit};
use super::{OperationContext, OperationResult, quota, with_index};
use crate::api_error::ApiError;
use crate::encryption::ChosenEncryption;
use crate::request_body::RequestBody;

pub(super) async fn serve(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let input = context.parse_write(PutObjectInput::parse).await?;
    let (stored, response) = store(context, input, body).await?;
    Ok(with_index(stored.index, response))
}

/// Stores an object, and returns its version with the response of `PutObject`. As in S3, an object without a
/// declared checksum gets a CRC-64/NVME.
pub(super) async fn store<B>(
    context: OperationContext<'_>,
    input: PutObjectInput,
    body: B,
) -> Result<(Indexed<Committed>, Response<Bytes>), ApiError>
where
    B: Body<Data = Bytes> + Unpin + Send,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let len = input.body.len();
    let gateway = context.gateway;
    let access = context.bucket_access()?;
    let settings = context.resolve_settings(input.settings).await?;
    // Rejects an invalid ACL before the body is read. The commit determines the final settings.
    access.new_object_settings(&settings).await?;
    quota::check_len(access, len).await?;
    let encryption = ChosenEncryption::choose(gateway, access, &input.encryption, len).await?;
    let options = encryption.stage_options(input.headers.storage_class);
    let target = context.target(&input.key)?;
    let source = context.verified_body(body, input.body, Some(ChecksumAlgorithm::DEFAULT));
    let staging = pin!(
        context
            .engine()
            .stage(&target, len, source, &options)
            .map_err(|error| match error {
                StageError::DigestMismatch { declared, computed } => {
                    S3Error::bad_object_md5(declared, computed).into()
                }
                other => ApiError::from(other),
            })
    );
    let staged = context.recheck().during(staging).await?;
    let mut object = NewObject {
        key: input.key,
        headers: input.headers,
        encryption,
        settings,
        condition: input.condition,
        announcement: None,
    };
    let stored = commit(access, &mut object, staged).await?;
    let mut response = object_stored(&stored.value);
    object.encryption.report(gateway, response.headers_mut());
    object.report_expiration(response.headers_mut(), &access.rules(), &stored.value);
    Ok((stored, response))
}
