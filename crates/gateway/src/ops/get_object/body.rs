//! Body of a `GetObject` response.

use bytes::Bytes;
use cairn_crypto::DataKey;
use cairn_engine::{Download, ReadError};
use cairn_runtime::error_chain;
use cairn_s3::input::ByteRange;
use cairn_types::object::{Content, ObjectVersion};

use super::ReadFailure;
use crate::ops::OperationContext;
use crate::response_body::{ResponseBody, StreamError};

/// Starts to read a range from the record, from the source of an import, or from the disks.
pub(super) async fn start(
    context: OperationContext<'_>,
    object: &ObjectVersion,
    ByteRange { start, len }: ByteRange,
    key: Option<&DataKey>,
) -> Result<ResponseBody, ReadFailure> {
    let access = context.bucket_access()?;
    if len > 0 {
        // The pace is applied to the whole response.
        context.gateway.admit_transfer(access, None).await?;
    }
    if let Some(bytes) = inline_bytes(object, start, len) {
        return Ok(ResponseBody::full(bytes));
    }
    let range = start..start + len;
    if cairn_import::is_at_source(object) {
        let body = access.read_at_source(object, range).await?;
        return body.ok_or(ReadFailure::Replaced);
    }
    match context
        .engine()
        .get(&access.entry(), object, range, key)
        .await
    {
        Ok(download) => Ok(ResponseBody::sized(
            futures::stream::unfold(Some(download), next_chunk),
            len,
        )),
        Err(ReadError::Superseded) => Err(ReadFailure::Replaced),
        Err(error) => Err(error.into()),
    }
}

/// Returns a range of an unencrypted inline object, which needs no download.
fn inline_bytes(object: &ObjectVersion, start: u64, len: u64) -> Option<Bytes> {
    let (Content::Inline(bytes), None) = (&object.content, &object.headers.encryption) else {
        return None;
    };
    let range = usize::try_from(start).ok()?..usize::try_from(start + len).ok()?;
    (bytes.len() as u64 == object.len).then(|| bytes.slice(range))
}

/// Returns the next chunk of a download for `futures::stream::unfold`. The stream ends after an error.
async fn next_chunk(
    download: Option<Download>,
) -> Option<(Result<Bytes, StreamError>, Option<Download>)> {
    let mut download = download?;
    match download.next().await {
        Ok(Some(bytes)) => Some((Ok(bytes), Some(download))),
        Ok(None) => None,
        Err(error) => {
            let cause = error_chain(&error);
            tracing::warn!(cause, "failed to read an object to its end");
            Some((Err(StreamError(Box::new(error))), None))
        }
    }
}
