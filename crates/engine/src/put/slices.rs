//! Gives the slices of an upload bytes of their own, for a completion that was refused with `UnwrittenSlices`.

use std::sync::Arc;

use cairn_crypto::body::BodyKey;
use cairn_types::namespace::data::{ListedPart, UploadKey};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::PartSpan;
use futures::future::BoxFuture;

use super::{StageOptions, StagedBody};
use crate::copy::CopySource;
use crate::engine::{Engine, Target};
use crate::error::{ReadError, StageError};
use crate::get::parts::PartRows;
use crate::get::plan::{PARTS_PER_PAGE, ReadForm, invalid_record};

/// Layout of the source that an open upload holds.
#[derive(Debug)]
pub struct HeldParts {
    target: Target,
    upload: UploadKey,
    spans: Vec<PartSpan>,
}

impl Engine {
    /// Looks up the parts of the source that `upload` holds. There are none if the upload is not open.
    ///
    /// # Errors
    /// The metadata is unavailable.
    pub async fn held_parts(
        &self,
        bucket: &Arc<BucketEntry>,
        upload: &UploadKey,
    ) -> Result<HeldParts, ReadError> {
        let rows = PartRows::Held(self.uploads(), bucket);
        let mut spans = Vec::<PartSpan>::new();
        loop {
            let from = spans.last().map_or(0, |last| last.number + 1);
            let page = rows
                .page(&upload.key, upload.upload, from, PARTS_PER_PAGE)
                .await?;
            if page.is_empty() {
                break;
            }
            spans.extend(page.iter().map(|row| PartSpan {
                number: row.number,
                len: row.len,
            }));
        }
        let target = Target {
            bucket: Arc::clone(bucket),
            key: upload.key.clone(),
        };
        Ok(HeldParts {
            target,
            upload: upload.clone(),
            spans,
        })
    }

    /// Stages the bytes of a slice. `commit_part` then replaces that slice, and no other part. `options` are those of
    /// the part, with the data key that the upload has adopted.
    ///
    /// Memory: as for a server-side copy.
    ///
    /// # Errors
    /// See `stage`. `Superseded` if the upload no longer holds the bytes.
    pub fn stage_slice<'a>(
        &'a self,
        held: &'a HeldParts,
        slice: &'a ListedPart,
        options: &'a StageOptions,
    ) -> BoxFuture<'a, Result<StagedBody, StageError<ReadError>>> {
        Box::pin(async move {
            let held_len = held.spans.iter().map(|span| span.len).sum();
            let range = slice.slice_start.map(|start| start..start + slice.len);
            let range = range.filter(|range| range.end <= held_len);
            let range = range.ok_or(StageError::Source(ReadError::Superseded))?;
            let form = match &options.encryption {
                Some((key, _)) => ReadForm::Decrypted(BodyKey::new(key)),
                None => ReadForm::Stored {
                    is_encrypted: false,
                },
            };
            let opening =
                self.get_slice(&held.target.bucket, &held.upload, &held.spans, range, form);
            let source = CopySource::new(opening.await.map_err(StageError::Source)?);
            let mut staged = self.stage(&held.target, slice.len, source, options).await?;
            if staged.etag() != slice.etag {
                let error = invalid_record("the bytes of a slice do not have its ETag");
                return Err(StageError::Source(error));
            }
            staged.checksum.clone_from(&slice.checksum);
            staged.replaces_slice = slice.slice_start;
            Ok(staged)
        })
    }
}
