//! Copies through a multipart upload, one part after the other.

use cairn_s3::checksum;
use cairn_types::checksum::ChecksumAlgorithm;
use futures::future::BoxFuture;
use http::{Method, StatusCode};

use super::{ObjectCopy, Properties};
use crate::{Condition, Error, PARTS_MAX, Part, PartRange, Response, Upload};

/// State of a copy in parts between two requests. Any process can continue from it, also from an outdated one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopyProgress {
    /// Id of the multipart upload of the target.
    pub upload: String,
    /// Length of the source in bytes.
    pub len: u64,
    /// Total length of `parts` in bytes.
    pub copied_len: u64,
    /// Copied parts in order.
    pub parts: Vec<Part>,
    /// Algorithm with which the upload was created.
    pub checksum: Option<ChecksumAlgorithm>,
    /// Whether the next part is looked up in the source. Otherwise the rest is divided evenly.
    pub keeps_layout: bool,
}

/// Part that is copied next.
struct NextPart {
    place: PartRange,
    is_last: bool,
}

/// Response to a HEAD request for one part.
enum PartLookup {
    Found {
        /// Offset of the part in the object, if the response has it.
        start: Option<u64>,
        len: u64,
        part_count: usize,
    },
    /// The object has no part with the number. Below the last part, only an earlier release of Cairn reports that.
    Gap,
    /// The object is not stored in parts.
    Undivided,
}

impl ObjectCopy<'_> {
    /// Continues `unfinished` or begins a copy, and copies parts until they exceed `budget_len` bytes. Returns the
    /// progress unless the copy is complete.
    ///
    /// # Errors
    /// As for [`Self::copy_part`]. An upload that this call has begun is aborted, because nobody could continue it.
    pub fn in_parts<'a>(
        &'a self,
        properties: &'a Properties,
        unfinished: Option<CopyProgress>,
        budget_len: u64,
    ) -> BoxFuture<'a, Result<Option<CopyProgress>, Error>> {
        Box::pin(async move {
            let is_new = unfinished.is_none();
            let mut progress = match unfinished {
                Some(progress) => progress,
                None => self.begin(properties).await?,
            };
            let limit = progress.copied_len.saturating_add(budget_len);
            while progress.copied_len <= limit {
                match self.copy_part(&mut progress).await {
                    Ok(true) => return Ok(None),
                    Ok(false) => {}
                    Err(error) => {
                        if is_new {
                            self.abort(&progress).await;
                        }
                        return Err(error);
                    }
                }
            }
            Ok(Some(progress))
        })
    }

    /// Creates the upload for a copy in parts. Does not yet check the conditions.
    ///
    /// # Errors
    /// As for [`Client::create_upload`](crate::Client::create_upload).
    pub fn begin<'a>(
        &'a self,
        properties: &'a Properties,
    ) -> BoxFuture<'a, Result<CopyProgress, Error>> {
        Box::pin(async move {
            let creation = properties.for_upload(self.target.create_upload());
            Ok(CopyProgress {
                upload: self.client.create_upload(creation).await?,
                len: properties.len,
                copied_len: 0,
                parts: Vec::new(),
                checksum: properties.part_checksum(),
                keeps_layout: true,
            })
        })
    }

    /// Copies the next part. After the last one, completes the upload and returns `true`.
    ///
    /// Cost: a HEAD request for each part number that is tried, and the copy.
    ///
    /// # Errors
    /// As for [`Client::send`](crate::Client::send), also if a condition is not met. The upload stays open.
    pub fn copy_part<'a>(
        &'a self,
        progress: &'a mut CopyProgress,
    ) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(async move {
            let NextPart { place, is_last } = self.next_part(progress).await?;
            let part = self.store(progress, &place).await?;
            progress.parts.push(part);
            progress.copied_len = place.range.end;
            if is_last {
                let completion = self.upload(progress).complete(&progress.parts);
                let completion = completion.only_if_len(progress.len).only_if(self.condition);
                self.client.send(completion).await?;
            }
            Ok(is_last)
        })
    }

    /// Removes the copied parts. If that fails, they remain among the bucket's unfinished uploads.
    async fn abort(&self, progress: &CopyProgress) {
        if let Err(error) = self.client.send(self.upload(progress).abort()).await {
            tracing::debug!(%error, "failed to abort the upload of a copy");
        }
    }

    fn upload<'a>(&'a self, progress: &'a CopyProgress) -> Upload<'a> {
        Upload {
            bucket: self.target.bucket,
            key: self.target.key,
            id: &progress.upload,
        }
    }

    /// Returns the source's next part. Switches to even parts if the source has none, or if that part is too long.
    async fn next_part(&self, progress: &mut CopyProgress) -> Result<NextPart, Error> {
        let last = progress.parts.last().map_or(0, |part| part.number);
        let first = last.saturating_add(1);
        let even = PartRange::even(first, progress.copied_len, progress.len);
        if progress.keeps_layout
            && let Some(next) = self.source_part(progress, first).await?
        {
            let range = &next.place.range;
            if range.end - range.start <= self.part_len_max || range.end <= even.range.end {
                return Ok(next);
            }
        }
        progress.keeps_layout = false;
        Ok(NextPart {
            is_last: even.range.end >= progress.len,
            place: even,
        })
    }

    /// Finds the source's part with the lowest number from `first` on.
    async fn source_part(
        &self,
        progress: &CopyProgress,
        first: u16,
    ) -> Result<Option<NextPart>, Error> {
        for number in first..=PARTS_MAX {
            match self.look_up(number).await? {
                // Numbers and positions differ if the copy began before the server's upgrade.
                PartLookup::Found {
                    start: Some(start), ..
                } if start != progress.copied_len => break,
                PartLookup::Found {
                    len, part_count, ..
                } => {
                    let start = progress.copied_len;
                    let range = start..start.saturating_add(len);
                    return Ok(Some(NextPart {
                        place: PartRange { number, range },
                        is_last: progress.parts.len() + 1 >= part_count,
                    }));
                }
                // An undivided object shows as such only under the number 1.
                PartLookup::Gap if number == first => {
                    if matches!(self.look_up(1).await, Ok(PartLookup::Undivided)) {
                        break;
                    }
                }
                PartLookup::Gap => {}
                PartLookup::Undivided => break,
            }
        }
        Ok(None)
    }

    async fn look_up(&self, number: u16) -> Result<PartLookup, Error> {
        let condition = self
            .source_etag
            .map_or(Condition::Always, Condition::Matches);
        let request = self.source.head().query("partNumber", number);
        let response = match self.client.send(request.only_if(condition)).await {
            Ok(response) => response,
            // The status depends on the server's dialect.
            Err(error)
                if matches!(
                    error.status(),
                    Some(StatusCode::RANGE_NOT_SATISFIABLE | StatusCode::BAD_REQUEST)
                ) =>
            {
                return Ok(PartLookup::Gap);
            }
            Err(error) => return Err(error),
        };
        let count = response.header("x-amz-mp-parts-count");
        let count = count.and_then(|count| count.parse().ok());
        let start = response.header("content-range").and_then(|range| {
            let (first, _) = range.strip_prefix("bytes ")?.split_once('-')?;
            first.parse().ok()
        });
        Ok(match response.content_len().zip(count) {
            Some((len, part_count)) => PartLookup::Found {
                start,
                len,
                part_count,
            },
            None => PartLookup::Undivided,
        })
    }

    async fn store(&self, progress: &CopyProgress, place: &PartRange) -> Result<Part, Error> {
        let range = &place.range;
        let write = self.upload(progress).put_part(place.number);
        let request = if *range == (0..progress.len) {
            self.reading_source(write)
        } else if range.is_empty() {
            // No range selects an empty last part, so it is uploaded instead.
            write
        } else {
            let bytes = format!("bytes={}-{}", range.start, range.end - 1);
            self.reading_source(write)
                .header("x-amz-copy-source-range", bytes)
        };
        let response = self.client.send(request).await?;
        let etag = result_field(&response, "ETag", "etag");
        let checksum = progress.checksum.and_then(|algorithm| {
            let element = checksum::element_name(algorithm);
            let value = result_field(&response, element, checksum::header_name(algorithm))?;
            Some((algorithm, value))
        });
        Ok(Part {
            number: place.number,
            etag: etag.ok_or_else(|| Error::malformed(Method::PUT, "the response has no ETag"))?,
            checksum,
        })
    }
}

/// Returns a value that `UploadPartCopy` reports in an element and `UploadPart` in a header, without quotes.
fn result_field(response: &Response, element: &str, header: &str) -> Option<String> {
    let in_body = response.field(element);
    let text = in_body.as_deref().or_else(|| response.header(header))?;
    Some(text.trim_matches('"').to_owned())
}
