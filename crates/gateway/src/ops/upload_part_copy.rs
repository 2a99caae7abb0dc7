//! `UploadPartCopy`.

mod reference;
mod slice;

use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;

use cairn_cluster_client::Indexed;
use cairn_engine::{CommittedPart, READ_ATTEMPTS_MAX, ReadError, StageOptions};
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::input::UploadPartCopyInput;
use cairn_s3::output::part_copied;
use cairn_types::checksum::ChecksumAlgorithm;
use cairn_types::namespace::data::UploadInfo;
use futures::{FutureExt, TryFutureExt};
use http::HeaderMap;

use super::commit::commit_part;
use super::copy_object::{admit_copy, find_source, open_source};
use super::{OperationContext, OperationResult, quota};
use crate::api_error::ApiError;
use crate::copy_body::CopyBody;
use crate::delayed_response::{CompletedWork, SlowOperation};
use reference::PartReference;
use slice::PartSlice;

/// Maximum length of a part: 5 GiB.
const PART_LEN_MAX: u64 = 5 << 30;

/// Copies bytes of an object into a part, by reference if possible. The part's checksum uses the upload's
/// algorithm. If the upload has none, the default algorithm is used, and the response omits the checksum.
pub(super) async fn serve(context: OperationContext<'_>) -> OperationResult {
    let input = UploadPartCopyInput::parse(&context.request())?;
    let info = context.upload_info(&input.target).await?;
    let options = context.gateway.part_options(
        context.bucket_access()?,
        &info.headers,
        input.customer_key.as_ref(),
        input.number,
    );
    let options = options.await?;
    for _ in 0..READ_ATTEMPTS_MAX {
        if let Some(operation) = begin(context, &input, &info, &options).boxed().await? {
            return context.respond_delayed(operation).await;
        }
    }
    Err(ReadError::Superseded.into())
}

/// Commits a copy by reference, or else opens the source. Returns the remaining work, or `None` if the source was
/// replaced meanwhile and nothing was written.
async fn begin(
    context: OperationContext<'_>,
    input: &UploadPartCopyInput,
    info: &UploadInfo,
    options: &StageOptions,
) -> Result<Option<SlowOperation>, ApiError> {
    let gateway = context.gateway;
    let access = Arc::clone(context.bucket_access()?);
    let target = context.target(&input.target.key)?;
    let selected = |len| range(input, len);
    let (from, mut response_headers) = find_source(context, &input.source, false, selected).await?;
    let encryption = info.headers.encryption.as_deref();
    let customer = input.customer_key.as_ref();
    gateway.report_encryption(&mut response_headers, encryption, customer);
    let copied = range(input, from.version.len)?;
    let len = copied.end - copied.start;
    quota::check_len(&access, Some(len)).await?;
    let algorithm = info.checksum.map(|(algorithm, _)| algorithm);
    let reference = PartReference::prepare(context, input, info, &from).await?;
    if let Some(reference) = &reference
        && let Some(part) = reference.commit(&access).await?
    {
        let work = std::future::ready(Ok(completed(&part, algorithm)));
        return Ok(Some(SlowOperation::new(work.boxed(), response_headers)));
    }
    let slice = match reference {
        Some(_) => None,
        None => {
            PartSlice::prepare(context, input, info, &from)
                .boxed()
                .await?
        }
    };
    let Some(bytes) = open_source(context, &from).await? else {
        return Ok(None);
    };
    let cpu = context.engine().cpu().clone();
    let body = CopyBody::new(bytes, algorithm.unwrap_or(ChecksumAlgorithm::DEFAULT), cpu);
    let mut recheck = context.recheck();
    let keys = gateway.keys.clone();
    let upload = input.target.clone();
    let options = options.clone();
    let turn = admit_copy(context, len).await?;
    let work = async move {
        turn.await?;
        let sharing = match (reference, slice) {
            (Some(part), _) => part
                .commit_after_reading(&access, &mut recheck, &from)
                .boxed(),
            (None, Some(part)) => part.commit(&access, &mut recheck, &from).boxed(),
            (None, None) => std::future::ready(Ok(None)).boxed(),
        };
        if let Some(part) = sharing.await? {
            return Ok(completed(&part, algorithm));
        }
        let staging = access.engine().stage(&target, len, body, &options);
        let staged = recheck.during(pin!(staging.err_into::<ApiError>())).await?;
        let part = commit_part(&keys, &access, &upload, options.part, staged).await?;
        Ok(completed(&part, algorithm))
    };
    Ok(Some(SlowOperation::new(work.boxed(), response_headers)))
}

/// Returns the end of the response for a committed part. `algorithm` is that of the upload.
fn completed(
    committed: &Indexed<CommittedPart>,
    algorithm: Option<ChecksumAlgorithm>,
) -> CompletedWork {
    let part = &committed.value;
    let checksum = part.checksum.as_ref().filter(|_| algorithm.is_some());
    CompletedWork {
        index: committed.index,
        element: part_copied(&part.etag, part.last_modified, checksum),
        headers: HeaderMap::new(),
    }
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
