//! Resumable writer of foreign versions in parts, for imports and restores.
//!
//! The only record of an interrupted attempt is its open upload, which has the origin of the version. The next attempt
//! finds that upload among those of the key, and keeps the parts that are there.

use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_cluster_client::{MutateError, QueryError};
use cairn_types::etag::ETag;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{CompletedPart, ListUploads, ListedPart, UploadInfo, UploadKey};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::{NewUpload, PartSpan};
use cairn_types::replication::VersionOrigin;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};

use super::StagedBody;
use crate::engine::{Engine, Target};

/// Number of parts of one version that are copied at once on a small machine.
const PARALLEL_PARTS: usize = 4;
/// Number of uploads or parts that one query lists.
const PAGE_LEN: u32 = 1_000;

/// Version from another server or a backup, which [`Engine::write_in_parts`] stores.
pub trait ForeignVersion: Send + Sync {
    /// Location of a part's bytes in the original.
    type Part: Sync;
    /// Result of the completion.
    type Output: Send;
    /// Error of an attempt.
    type Error: From<QueryError> + From<MutateError> + Send;

    /// Returns the parts in ascending order of their numbers.
    fn parts(&self) -> &[Self::Part];

    /// Returns the number and length of a part.
    fn span(part: &Self::Part) -> PartSpan;

    /// Returns the attributes of the upload, with the origin of the version.
    fn new_upload(&self) -> NewUpload;

    /// Whether an open upload of the key is an earlier attempt at this version. Other uploads are left alone.
    fn is_earlier_attempt(&self, upload: &UploadInfo) -> bool;

    /// Prepares to continue an earlier attempt, for example by opening its data key. After `false`, that upload is
    /// aborted, and `self` must be unchanged: the parts then belong to [`new_upload`](Self::new_upload) and its key.
    fn resume(
        &mut self,
        earlier: &EarlierUpload,
    ) -> impl Future<Output = Result<bool, Self::Error>> + Send;

    /// Accepts a part of the right length that an earlier attempt has stored with this ETag. After `false`, the part is
    /// written again.
    fn reuse(&self, part: &Self::Part, stored: &ETag) -> bool;

    /// Stages the bytes of a part.
    fn stage(
        &self,
        part: &Self::Part,
    ) -> impl Future<Output = Result<StagedBody, Self::Error>> + Send;

    /// Verifies the parts, and completes the upload.
    fn complete(
        &self,
        upload: FilledUpload,
    ) -> impl Future<Output = Result<Self::Output, Self::Error>> + Send;

    /// Whether no later attempt could continue after this error, so that the upload is aborted.
    fn is_final(error: &Self::Error) -> bool;
}

/// Open upload of an interrupted attempt.
#[derive(Debug)]
pub struct EarlierUpload {
    /// Attributes of the upload.
    pub info: UploadInfo,
    /// Stored parts by number. Queries do not list part 0, so that part is always written again.
    pub parts: BTreeMap<u16, ListedPart>,
}

/// Open upload that has all parts of its version.
#[derive(Debug)]
pub struct FilledUpload {
    /// Bucket, key and id of the upload.
    pub key: UploadKey,
    /// List for the completion, in the order of [`ForeignVersion::parts`].
    pub parts: Vec<CompletedPart>,
    /// MD5 of each part. For a reused part it is taken from the ETag, which under SSE-KMS is masked.
    pub md5s: Vec<[u8; 16]>,
}

/// Upload into which an attempt writes.
struct OpenUpload {
    key: UploadKey,
    /// Parts that earlier attempts have stored.
    stored: BTreeMap<u16, ListedPart>,
}

impl Engine {
    /// Stores a foreign version as a multipart object, and continues an earlier attempt if there is one.
    ///
    /// Cost besides the parts: one query for each open upload of the key.
    ///
    /// # Errors
    /// Those of `version`, and of the metadata. The upload stays open unless the error is final.
    pub fn write_in_parts<'a, V: ForeignVersion + 'a>(
        &'a self,
        target: &'a Target,
        mut version: V,
    ) -> BoxFuture<'a, Result<V::Output, V::Error>> {
        Box::pin(async move {
            let upload = self.open_upload(target, &mut version).await?;
            let result = self.fill_upload(target, &upload, &version).await;
            if result.as_ref().is_err_and(V::is_final) {
                self.abort_upload(&target.bucket, &upload.key).await?;
            }
            result
        })
    }

    /// Aborts all open uploads of a bucket whose origin is `selected`.
    ///
    /// # Errors
    /// Those of the metadata. Some uploads may be aborted already.
    pub fn abort_foreign_uploads<'a, E: From<QueryError> + From<MutateError> + Send + 'a>(
        &'a self,
        bucket: &'a Arc<BucketEntry>,
        selected: fn(&VersionOrigin) -> bool,
    ) -> BoxFuture<'a, Result<(), E>> {
        Box::pin(async move {
            for (key, info) in self.foreign_uploads(bucket, None).await? {
                if selected(info.settings.origin()) {
                    self.abort_upload(bucket, &key).await?;
                }
            }
            Ok(())
        })
    }

    /// Finds the upload of an earlier attempt, or creates one.
    async fn open_upload<V: ForeignVersion>(
        &self,
        target: &Target,
        version: &mut V,
    ) -> Result<OpenUpload, V::Error> {
        let bucket = &target.bucket;
        for (key, info) in self.foreign_uploads(bucket, Some(&target.key)).await? {
            if !version.is_earlier_attempt(&info) {
                continue;
            }
            let parts = self.uploaded_parts(bucket, &key).await?;
            let earlier = EarlierUpload { info, parts };
            if version.resume(&earlier).await? {
                let stored = earlier.parts;
                return Ok(OpenUpload { key, stored });
            }
            self.abort_upload(bucket, &key).await?;
        }
        let new = version.new_upload();
        let created = self.uploads().create(bucket, &target.key, &new).await?;
        Ok(OpenUpload {
            key: UploadKey {
                bucket: bucket.bucket,
                key: target.key.clone(),
                upload: created.value.upload,
            },
            stored: BTreeMap::new(),
        })
    }

    /// Writes the missing parts, and has `version` complete the upload.
    async fn fill_upload<V: ForeignVersion>(
        &self,
        target: &Target,
        upload: &OpenUpload,
        version: &V,
    ) -> Result<V::Output, V::Error> {
        let parts = version.parts().iter();
        let writes: Vec<_> = parts
            .map(|part| self.write_part(target, upload, version, part).boxed())
            .collect();
        let (parts, md5s) = stream::iter(writes)
            .buffered(cairn_runtime::process::scaled(PARALLEL_PARTS))
            .try_collect()
            .await?;
        let key = upload.key.clone();
        version.complete(FilledUpload { key, parts, md5s }).await
    }

    /// Stores one part, unless an earlier attempt has. Returns its entry for the completion, and its MD5.
    async fn write_part<V: ForeignVersion>(
        &self,
        target: &Target,
        upload: &OpenUpload,
        version: &V,
        part: &V::Part,
    ) -> Result<(CompletedPart, [u8; 16]), V::Error> {
        let PartSpan { number, len } = V::span(part);
        let listed = |etag| CompletedPart {
            number,
            etag,
            checksum: None,
        };
        if let Some(stored) = upload.stored.get(&number)
            && stored.len == len
            && version.reuse(part, &stored.etag)
        {
            return Ok((listed(stored.etag.clone()), stored.etag.md5()));
        }
        // The futures of all parts exist at once, so their large pieces are allocated only when they run.
        let mut staged = Box::pin(version.stage(part)).await?;
        let committed =
            Box::pin(self.commit_part(&target.bucket, &upload.key, number, &mut staged)).await?;
        Ok((listed(committed.value.etag), staged.md5()))
    }

    /// Returns the open uploads of foreign versions for one key, or for all. Those of a key are oldest first.
    async fn foreign_uploads(
        &self,
        bucket: &Arc<BucketEntry>,
        only_key: Option<&ObjectKey>,
    ) -> Result<Vec<(UploadKey, UploadInfo)>, QueryError> {
        let mut found = Vec::new();
        let mut query = ListUploads {
            bucket: bucket.bucket,
            prefix: only_key.map_or("", ObjectKey::as_str).to_owned(),
            delimiter: String::new(),
            after_key: String::new(),
            after_upload: None,
            limit: PAGE_LEN,
            hides_imports: false,
        };
        loop {
            let page = self.uploads().list(bucket, &query).await?.value;
            for listed in page.uploads {
                if only_key.is_some_and(|key| *key != listed.key) {
                    return Ok(found);
                }
                let key = UploadKey {
                    bucket: bucket.bucket,
                    key: listed.key,
                    upload: listed.upload,
                };
                let info = match self.uploads().info(bucket, &key).await {
                    Err(QueryError::Refused(Refusal::NoSuchUpload)) => continue,
                    info => info?.value,
                };
                if *info.settings.origin() != VersionOrigin::Written {
                    found.push((key, info));
                }
            }
            let Some(next) = page.next else {
                return Ok(found);
            };
            (query.after_key, query.after_upload) = next;
        }
    }

    async fn uploaded_parts(
        &self,
        bucket: &BucketEntry,
        upload: &UploadKey,
    ) -> Result<BTreeMap<u16, ListedPart>, QueryError> {
        let mut parts = BTreeMap::new();
        loop {
            let after = parts.keys().next_back().copied().unwrap_or(0);
            let page = self
                .uploads()
                .parts(bucket, upload, after, PAGE_LEN)
                .await?
                .value;
            parts.extend(page.parts.into_iter().map(|part| (part.number, part)));
            if !page.truncated {
                return Ok(parts);
            }
        }
    }

    /// Aborts an upload, unless it is gone already.
    async fn abort_upload(
        &self,
        bucket: &BucketEntry,
        upload: &UploadKey,
    ) -> Result<(), MutateError> {
        match self.uploads().abort(bucket, upload).await {
            Err(MutateError::Refused(Refusal::NoSuchUpload)) => Ok(()),
            aborted => aborted.map(drop),
        }
    }
}
