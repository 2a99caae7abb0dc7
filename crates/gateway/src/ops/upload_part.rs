//! `UploadPart`.

use std::pin::pin;

use cairn_s3::input::UploadPartInput;
use cairn_s3::output::part_stored;
use futures::TryFutureExt;

use super::commit::commit_part;
use super::{OperationContext, OperationResult, quota, with_index};
use crate::api_error::ApiError;
use crate::request_body::RequestBody;
use crate::request_log::note;

/// Stores a part. Looks up the upload first, so that a part of an unknown upload is rejected before its body
/// is read.
pub(super) async fn serve(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let input = UploadPartInput::parse(&context.request())?;
    let len = input.body.len();
    let info = context.upload_info(&input.target).await?;
    input.check_against(&info)?;
    let gateway = context.gateway;
    let customer = input.customer_key.as_ref();
    let options = gateway.part_options(
        context.bucket_access()?,
        &info.headers,
        customer,
        input.number,
    );
    let options = options.await?;
    let access = context.bucket_access()?;
    quota::check_len(access, len).await?;
    let algorithm = info.checksum.map(|(algorithm, _)| algorithm);
    let mut source = context.verified_body(body, input.body, algorithm);
    if algorithm.is_none() {
        source = source.with_default_checksum();
    }
    let target = context.target(&input.target.key)?;
    let staging = pin!(
        context
            .engine()
            .stage(&target, len, source, &options)
            .err_into::<ApiError>()
    );
    let staged = context.recheck().during(staging).await?;
    let stored = commit_part(&gateway.keys, access, &input.target, input.number, staged).await?;
    if let Some(len) = len {
        note::object_len(len);
    }
    let mut response = part_stored(&stored.value.etag, stored.value.checksum.as_ref());
    let encryption = info.headers.encryption.as_deref();
    gateway.report_encryption(response.headers_mut(), encryption, customer);
    Ok(with_index(stored.index, response))
}
