//! Copies of an earlier version onto its key. A multipart object keeps its parts, and with them its ETag.

use cairn_s3::xml::writer::XmlWriter;
use http::{Method, StatusCode};

use super::bucket::Bucket;
use super::history::History;
use super::messages::Upload;
use super::requests::{RewindError, S3Call, document, malformed, required};
use super::version::{CHECKSUM_TYPE, Description};

const PARTS_MAX: u16 = 10_000;

/// Minimum length of a part if the source's own parts are not stored.
const PART_LEN_MIN: u64 = 64 << 20;

pub(super) async fn whole(
    bucket: &Bucket<'_>,
    history: &History,
    source: &Description<'_>,
) -> Result<(), RewindError> {
    let copy = source.with_settings(source.copy(bucket));
    bucket.send(history.unless_changed(copy)).await.map(drop)
}

/// Whether `upload` is a copy of the earlier version in `history`.
pub(super) fn continues(upload: &Upload, history: &History) -> bool {
    upload.key == history.key
        && history
            .earlier
            .as_ref()
            .is_some_and(|earlier| earlier.id == upload.version)
}

/// Copies parts until more than `budget_bytes` are copied. Returns the upload unless it is complete. `unfinished` is the
/// upload of the previous step.
pub(super) async fn in_parts(
    bucket: &Bucket<'_>,
    history: &History,
    source: &Description<'_>,
    unfinished: Option<&Upload>,
    budget_bytes: u64,
) -> Result<Option<Upload>, RewindError> {
    let unfinished = unfinished.filter(|upload| continues(upload, history));
    let mut upload = match unfinished {
        Some(upload) => upload.clone(),
        None => create(bucket, source).await?,
    };
    let limit = upload.copied_bytes.saturating_add(budget_bytes);
    let copying = async {
        while upload.copied_bytes <= limit {
            if copy_next_part(bucket, source, &mut upload).await? {
                bucket
                    .send(history.unless_changed(completion(bucket, source, &upload)))
                    .await?;
                return Ok(true);
            }
        }
        Ok::<_, RewindError>(false)
    };
    let is_complete = copying.await;
    // The client has not received the id of a new upload, so no repetition could continue it.
    if is_complete.is_err() && unfinished.is_none() {
        abort(bucket, &upload).await;
    }
    Ok((!is_complete?).then_some(upload))
}

pub(super) async fn abort(bucket: &Bucket<'_>, upload: &Upload) {
    let request = bucket
        .object(Method::DELETE, &upload.key)
        .query("uploadId", &upload.id);
    if let Err(error) = bucket.send(request).await {
        tracing::debug!(%error, "failed to abort the upload of a rewind");
    }
}

async fn create(bucket: &Bucket<'_>, source: &Description<'_>) -> Result<Upload, RewindError> {
    let mut request =
        source.with_settings(bucket.object(Method::POST, source.key).query("uploads", ""));
    request.headers.extend(source.metadata());
    if let Some(tags) = &source.tags {
        request = request.header("x-amz-tagging", tags);
    }
    if let Some(((algorithm, _), kind)) = source.checksum().zip(source.header(CHECKSUM_TYPE)) {
        request = request
            .header("x-amz-checksum-algorithm", algorithm)
            .header(CHECKSUM_TYPE, kind);
    }
    let created = document(&bucket.send(request).await?);
    Ok(Upload {
        key: source.key.to_owned(),
        version: source.version.id.clone(),
        id: required(&created, "UploadId")?.to_owned(),
        ..Upload::default()
    })
}

/// Returns whether the copied part was the last one.
async fn copy_next_part(
    bucket: &Bucket<'_>,
    source: &Description<'_>,
    upload: &mut Upload,
) -> Result<bool, RewindError> {
    let (number, len, is_last) = next_part(bucket, source, upload).await?;
    let start = upload.copied_bytes;
    let end = upload.copied_bytes.saturating_add(len);
    let request = if len == source.version.len {
        source.copy(bucket)
    } else if len == 0 {
        // No range selects an empty last part.
        bucket.object(Method::PUT, source.key)
    } else {
        source.copy(bucket).header(
            "x-amz-copy-source-range",
            format!("bytes={start}-{}", end - 1),
        )
    };
    let response = bucket
        .send(
            request
                .query("uploadId", &upload.id)
                .query("partNumber", number),
        )
        .await?;
    let result = document(&response);
    let field = |element: &str, header: &str| {
        let text = result
            .find(element)
            .or_else(|| response.headers().get(header)?.to_str().ok());
        text.map(|text| text.trim_matches('"').to_owned())
    };
    let etag = field("ETag", "etag").ok_or_else(|| malformed("ETag"))?;
    let checksum = source.checksum().and_then(|(name, _)| {
        field(
            &format!("Checksum{name}"),
            &format!("x-amz-checksum-{name}"),
        )
    });
    upload.parts.push((number, etag, checksum));
    upload.copied_bytes = end;
    Ok(is_last)
}

/// Returns the number and the length of the source's next part, and whether it is the last one.
async fn next_part(
    bucket: &Bucket<'_>,
    source: &Description<'_>,
    upload: &Upload,
) -> Result<(u16, u64, bool), RewindError> {
    let head = |number: u16| async move {
        let response = bucket
            .send(
                source
                    .request(bucket, Method::HEAD)
                    .query("partNumber", number),
            )
            .await?;
        let value = |name: &str| {
            response
                .headers()
                .get(name)?
                .to_str()
                .ok()?
                .parse::<u64>()
                .ok()
        };
        Ok::<_, RewindError>(value("content-length").zip(value("x-amz-mp-parts-count")))
    };
    let first = upload
        .parts
        .last()
        .map_or(1, |part| part.0.saturating_add(1));
    for number in first..=PARTS_MAX {
        match head(number).await {
            Ok(Some((len, count))) => {
                return Ok((number, len, upload.parts.len() as u64 + 1 >= count));
            }
            Ok(None) => break,
            // Part numbers may have gaps.
            Err(error)
                if matches!(
                    error.status,
                    StatusCode::RANGE_NOT_SATISFIABLE | StatusCode::BAD_REQUEST
                ) =>
            {
                if number == first && matches!(head(1).await, Ok(None)) {
                    break;
                }
            }
            Err(error) => return Err(error),
        }
    }
    let left = source.version.len.saturating_sub(upload.copied_bytes);
    let len = source
        .version
        .len
        .div_ceil(PARTS_MAX.into())
        .max(PART_LEN_MIN)
        .min(left);
    Ok((first, len, len == left))
}

fn completion(bucket: &Bucket<'_>, source: &Description<'_>, upload: &Upload) -> S3Call {
    let checksum_name = source
        .checksum()
        .map(|(algorithm, _)| format!("Checksum{algorithm}"));
    let mut xml = XmlWriter::with_root("CompleteMultipartUpload");
    for (number, etag, checksum) in &upload.parts {
        xml.open("Part");
        xml.value("PartNumber", number);
        xml.text("ETag", etag);
        if let Some(name) = &checksum_name {
            xml.optional_text(name, checksum.as_deref());
        }
        xml.close("Part");
    }
    let request = S3Call {
        body: xml.finish(),
        ..bucket.object(Method::POST, source.key)
    };
    request
        .query("uploadId", &upload.id)
        .header("x-amz-mp-object-size", source.version.len)
}
