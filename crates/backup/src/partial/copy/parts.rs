//! Copies a multipart object in its own parts. An interrupted copy leaves its upload open, and the next attempt keeps
//! the parts that are there.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use cairn_client::uploads::Completion;
use cairn_client::{MutateError, QueryError};
use cairn_engine::Target;
use cairn_types::checksum::{ChecksumAlgorithm, ChecksumKind};
use cairn_types::etag::ETag;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{
    CompletedPart, ListUploads, PartContent, UploadInfo, UploadKey, WriteCondition,
};
use cairn_types::object::{Content, NewUpload};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};

use super::{Copier, Original, Placement, long_bodies_max};
use crate::partial::failure::Failure;
use crate::partial::saved::PAGE_LEN_MAX;

/// Number of a key's open uploads among which that of an earlier attempt is searched.
const SEARCHED_UPLOADS_MAX: u32 = 100;

/// Open upload for a copy.
struct Upload {
    key: UploadKey,
    /// Length and ETag of the parts that an earlier attempt has stored, by number.
    stored: BTreeMap<u16, (u64, ETag)>,
}

impl Copier<'_> {
    pub(super) async fn write_parts(
        &self,
        mut original: Original<'_>,
        target: &Target,
        placement: &Placement<'_>,
    ) -> Result<(), Failure> {
        let upload = self.open_upload(&mut original, target, placement).await?;
        let result = self.fill(&original, target, &upload, placement).await;
        if matches!(result, Err(Failure::Skip(_) | Failure::Overtaken)) {
            self.abort(target, &upload.key).await?;
        }
        result
    }

    async fn fill(
        &self,
        original: &Original<'_>,
        target: &Target,
        upload: &Upload,
        placement: &Placement<'_>,
    ) -> Result<(), Failure> {
        let bodies = original.bodies.iter();
        let copies = bodies.map(|body| self.write_part(original, body, target, upload).boxed());
        let copies: Vec<_> = copies.collect();
        let parts = stream::iter(copies).buffered(long_bodies_max());
        let version = original.version;
        let completion = Completion {
            parts: parts.try_collect().await?,
            condition: placement.condition.clone(),
            checksum: version.checksum.as_ref().map(|sum| sum.checksum.clone()),
            declared_len: Some(version.len),
            slices: match &version.content {
                Content::Parts { slices, .. } => slices.clone(),
                _ => Vec::new(),
            },
            announced_id: None,
        };
        let uploads = self.destination.engine.uploads();
        let completing = uploads.complete(&target.bucket, &upload.key, completion);
        completing.await?;
        Ok(())
    }

    async fn write_part(
        &self,
        original: &Original<'_>,
        body: &PartContent,
        target: &Target,
        upload: &Upload,
    ) -> Result<CompletedPart, Failure> {
        let number = body.number;
        let mut etag = original.sealing.etag(&body.etag);
        if upload.stored.get(&number) == Some(&(body.len, etag.clone())) {
            self.copied_bytes.fetch_add(body.len, Ordering::Relaxed);
        } else {
            let mut staged = Box::pin(self.stage(original, body, target)).await?;
            let engine = &self.destination.engine;
            let committing = engine.commit_part(&target.bucket, &upload.key, number, &mut staged);
            etag = Box::pin(committing).await?.value.etag;
        }
        Ok(CompletedPart {
            number,
            etag,
            checksum: None,
        })
    }

    /// Finds the upload of an earlier attempt, or creates one. Aborts those of earlier attempts that do not fit.
    async fn open_upload(
        &self,
        original: &mut Original<'_>,
        target: &Target,
        placement: &Placement<'_>,
    ) -> Result<Upload, Failure> {
        let sealer = &self.destination.sealer;
        for (key, info) in self.earlier_uploads(target, &original.version.etag).await? {
            let mut expected = original.stored_metadata(placement, true);
            expected
                .headers
                .encryption
                .clone_from(&info.headers.encryption);
            let is_overtaken = placement.condition != WriteCondition::Always
                && info.newest_at_creation != Some(placement.newest);
            if info.headers == expected.headers
                && info.settings == expected.settings
                && info.checksum == checksum_of_parts(original)
                && !is_overtaken
                && sealer
                    .resume(&mut original.sealing, info.headers.encryption.as_deref())
                    .await
            {
                let stored = self.stored_parts(target, &key).await?;
                return Ok(Upload { key, stored });
            }
            self.abort(target, &key).await?;
        }
        let metadata = original.stored_metadata(placement, true);
        let new = NewUpload {
            headers: metadata.headers,
            checksum: checksum_of_parts(original),
            settings: metadata.settings,
            ..NewUpload::default()
        };
        let uploads = self.destination.engine.uploads();
        let created = uploads.create(&target.bucket, &target.key, &new).await?;
        Ok(Upload {
            key: UploadKey {
                bucket: target.bucket.bucket,
                key: target.key.clone(),
                upload: created.value.upload,
            },
            stored: BTreeMap::new(),
        })
    }

    /// Returns the open uploads of a key that a restore has created for an object with this ETag.
    async fn earlier_uploads(
        &self,
        target: &Target,
        etag: &ETag,
    ) -> Result<Vec<(UploadKey, UploadInfo)>, QueryError> {
        let uploads = self.destination.engine.uploads();
        let query = ListUploads {
            bucket: target.bucket.bucket,
            prefix: target.key.as_str().to_owned(),
            delimiter: String::new(),
            after_key: String::new(),
            after_upload: None,
            limit: SEARCHED_UPLOADS_MAX,
            hides_imports: false,
        };
        let mut page = uploads.list(&target.bucket, &query).await?.value.uploads;
        page.retain(|listed| listed.key == target.key);
        let mut found = Vec::new();
        for listed in page {
            let key = UploadKey {
                bucket: target.bucket.bucket,
                key: listed.key,
                upload: listed.upload,
            };
            let info = match uploads.info(&target.bucket, &key).await {
                Err(QueryError::Refused(Refusal::NoSuchUpload)) => continue,
                info => info?.value,
            };
            let origin = info.settings.origin();
            if origin.is_restored() && origin.kept_etag() == Some(etag) {
                found.push((key, info));
            }
        }
        Ok(found)
    }

    async fn stored_parts(
        &self,
        target: &Target,
        upload: &UploadKey,
    ) -> Result<BTreeMap<u16, (u64, ETag)>, QueryError> {
        let uploads = self.destination.engine.uploads();
        let mut stored = BTreeMap::new();
        loop {
            let after = stored.keys().next_back().copied().unwrap_or(0);
            let listing = uploads.parts(&target.bucket, upload, after, PAGE_LEN_MAX);
            let page = listing.await?.value;
            let parts = page.parts.into_iter();
            stored.extend(parts.map(|part| (part.number, (part.len, part.etag))));
            if !page.truncated {
                return Ok(stored);
            }
        }
    }

    async fn abort(&self, target: &Target, upload: &UploadKey) -> Result<(), MutateError> {
        let uploads = self.destination.engine.uploads();
        match uploads.abort(&target.bucket, upload).await {
            Err(MutateError::Refused(Refusal::NoSuchUpload)) => Ok(()),
            aborted => aborted.map(drop),
        }
    }
}

/// Returns the kind of checksum that the upload of the original was created with, if any.
fn checksum_of_parts(original: &Original<'_>) -> Option<(ChecksumAlgorithm, ChecksumKind)> {
    let whole = original.version.checksum.as_ref()?;
    let algorithm = whole.checksum.algorithm();
    let has_it = |body: &PartContent| {
        let checksum = body.checksum.as_ref();
        checksum.is_some_and(|sum| sum.checksum.algorithm() == algorithm)
    };
    original
        .bodies
        .iter()
        .all(has_it)
        .then_some((algorithm, whole.kind))
}
