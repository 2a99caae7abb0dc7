//! `UploadPartCopy`.

use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;

use cairn_engine::{CopySource, ReadError};
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::input::UploadPartCopyInput;
use cairn_s3::output::part_copied;
use cairn_types::checksum::ChecksumAlgorithm;
use futures::TryFutureExt;
use http::HeaderMap;

use super::commit::commit_part;
use super::copy_object::{find_source, open_source};
use super::{OperationContext, OperationResult, quota};
use crate::api_error::ApiError;
use crate::copy_body::CopyBody;
use crate::delayed_response::CompletedWork;

/// Maximum length of a part: 5 GiB.
const PART_LEN_MAX: u64 = 5 << 30;

/// Copies bytes of an object into a part. The part's checksum uses the upload's algorithm. If the upload has
/// none, the default algorithm is used, and the response omits the checksum.
pub(super) async fn serve(context: OperationContext<'_>) -> OperationResult {
    let input = UploadPartCopyInput::parse(&context.request())?;
    let info = context.upload_info(&input.target).await?;
    let gateway = context.gateway;
    let customer = input.customer_key.as_ref();
    let options = gateway.part_options(
        context.bucket_access()?,
        &info.headers,
        customer,
        input.number,
    );
    let options = options.await?;
    let access = Arc::clone(context.bucket_access()?);
    let target = context.target(&input.target.key)?;
    let (bytes, mut response_headers) = open_range(context, &input).await?;
    let encryption = info.headers.encryption.as_deref();
    gateway.report_encryption(&mut response_headers, encryption, customer);
    let len = bytes.len();
    quota::check_len(&access, Some(len)).await?;
    let cpu = context.engine().cpu().clone();
    let algorithm = info.checksum.map(|(algorithm, _)| algorithm);
    let body = CopyBody::new(bytes, algorithm.unwrap_or(ChecksumAlgorithm::DEFAULT), cpu);
    let recheck = context.recheck();
    let work = async move {
        let staging = access.engine().stage(&target, len, body, &options);
        let staged = recheck.during(pin!(staging.err_into::<ApiError>())).await?;
        let copied = commit_part(&access, &input.target, input.number, staged).await?;
        let part = &copied.value;
        let checksum = part.checksum.as_ref().filter(|_| algorithm.is_some());
        Ok(CompletedWork {
            index: copied.index,
            element: part_copied(&part.etag, part.last_modified, checksum),
            headers: HeaderMap::new(),
        })
    };
    context
        .respond_delayed(Box::pin(work), response_headers)
        .await
}

/// Opens the requested bytes of the source, and returns them with the source's response headers.
async fn open_range(
    context: OperationContext<'_>,
    input: &UploadPartCopyInput,
) -> Result<(CopySource, HeaderMap), ApiError> {
    for _ in context.request_engine.read_attempts() {
        let selected = |len| range(input, len);
        let (from, headers) = find_source(context, &input.source, false, selected).await?;
        if let Some(bytes) = open_source(context, &from).await? {
            return Ok((bytes, headers));
        }
    }
    Err(ReadError::Superseded.into())
}

/// Returns the range to be copied from a source of `len` bytes.
fn range(input: &UploadPartCopyInput, len: u64) -> Result<Range<u64>, S3Error> {
    let range = match input.range {
        None => 0..len,
        Some(range) => {
            let range = range.resolve(len)?;
            range.start..range.start + range.len
        }
    };
    if range.end - range.start > PART_LEN_MAX {
        return Err(
            S3Error::new(Code::EntityTooLarge).detail("MaxSizeAllowed", PART_LEN_MAX.to_string())
        );
    }
    Ok(range)
}
