//! Copy or move of one object.
//!
//! The order protects the data: the copy is conditional on the source's ETag and on a free target. Only after its
//! success is the source read again, compared, and deleted on the condition of the same ETag.

use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sha2::{Digest, Sha256};

use super::{Job, Mode};
use crate::objects::attributes;
use crate::objects::head::{Head, Pairs, REDIRECT_HEADER};
use crate::objects::location::Object;
use crate::objects::restore::{COPY_LEN_MAX, STORAGE_HEADERS};
use crate::uploads::{CreatedUpload, MAX_PARTS, completion};
use crate::{Context, PageError, S3Request, documents, link, text};

/// Maximum length that one request copies. At 5 MiB/s, it still ends within the time for a page.
const WHOLE_LEN_MAX: u64 = 256 << 20;
const PART_LEN_MIN: u64 = 64 << 20;
const BUCKET_KEY_HEADER: &str = "x-amz-server-side-encryption-bucket-key-enabled";

documents! {
    /// Result of `UploadPartCopy`.
    struct CopiedPart { ETag: String }
}

pub(super) enum Outcome {
    Done,
    /// The object exceeds the caller's limit, and is untouched.
    Deferred,
    InParts(PartCopy),
}

/// Multipart upload that copies a large object over several steps.
#[derive(Serialize, Deserialize)]
pub(super) struct PartCopy {
    /// Key of the source.
    pub(super) key: String,
    pub(super) len: u64,
    pub(super) copied_len: u64,
    original: Fingerprint,
    upload: String,
    etags: Vec<String>,
}

/// State of a source, by which a change is detected.
#[derive(PartialEq, Serialize, Deserialize)]
struct Fingerprint {
    etag: String,
    /// Hash of version, time, metadata and tags.
    attributes: String,
}

/// Source and target of one object.
struct ObjectCopy<'a> {
    job: &'a Job<'a>,
    context: &'a Context,
    source: Object,
    target: Object,
}

/// Copies or moves an object of up to `len_max` bytes, or begins to do so in parts.
pub(super) async fn copy(job: &Job<'_>, key: &str, len_max: u64) -> Result<Outcome, PageError> {
    let copy = ObjectCopy::new(job, key)?;
    let context = copy.context;
    let source = &copy.source;
    let head = Head::of(context, source).await?;
    if head.size() > len_max {
        return Ok(Outcome::Deferred);
    }
    if job.sources.mode != Mode::Copy && !job.sources.rights.on_key("s3:DeleteObject", key, None) {
        return Err(PageError::denied().with_message(text::copy::undeletable()));
    }
    let original = copy.fingerprint(&head).await?;
    if head.size() > WHOLE_LEN_MAX {
        match attributes::tags(context, source).await? {
            Some(tags) => {
                return copy
                    .begin(&head, tags, original)
                    .await
                    .map(Outcome::InParts);
            }
            // `CopyObject` needs the permission only if there are tags.
            None if head.size() <= COPY_LEN_MAX => {}
            None => return Err(PageError::denied().with_message(text::copy::unreadable_tags())),
        }
    }
    let request = copy.protect_target(stored_like(&head, copy.request(&original)));
    if let Err(error) = context.s3(request).await {
        // Two folders merge, although each has an empty object that represents it.
        let is_merged =
            key.ends_with('/') && head.size() == 0 && is_unmet(&error) && copy.has_target().await;
        if !is_merged {
            return Err(copy.explain(error, &original).await);
        }
    }
    copy.finish(&original).await?;
    Ok(Outcome::Done)
}

impl PartCopy {
    /// Copies the next part. After the last one, finishes the object and returns `true`.
    pub(super) async fn advance(&mut self, job: &Job<'_>) -> Result<bool, PageError> {
        let copy = ObjectCopy::new(job, &self.key)?;
        if let Err(error) = self.add_part(&copy).await {
            return Err(copy.explain(error, &self.original).await);
        }
        if self.copied_len == self.len {
            copy.finish(&self.original).await?;
        }
        Ok(self.copied_len == self.len)
    }

    /// Removes the parts. If that fails, they remain among the bucket's unfinished uploads.
    pub(super) async fn abort(&self, job: &Job<'_>) {
        if let Ok(target) = job.target(&self.key) {
            let request = target
                .request(Method::DELETE)
                .query("uploadId", &self.upload);
            let _ = job.sources.context.s3(request).await;
        }
    }

    async fn add_part(&mut self, copy: &ObjectCopy<'_>) -> Result<(), PageError> {
        let part_len = self.len.div_ceil(MAX_PARTS.into()).max(PART_LEN_MIN);
        let end = self.len.min(self.copied_len + part_len);
        let request = copy
            .request(&self.original)
            .query("uploadId", &self.upload)
            .query("partNumber", self.etags.len() + 1)
            .header(
                "x-amz-copy-source-range",
                format!("bytes={}-{}", self.copied_len, end - 1),
            );
        let part: CopiedPart = copy.context.s3(request).await?.read()?;
        self.etags.push(part.ETag);
        self.copied_len = end;
        if end == self.len {
            let request = copy
                .target
                .request(Method::POST)
                .query("uploadId", &self.upload)
                .header("x-amz-mp-object-size", self.len)
                .body(completion(self.etags.iter().map(String::as_str)));
            copy.context.s3(copy.protect_target(request)).await?;
        }
        Ok(())
    }
}

impl<'a> ObjectCopy<'a> {
    fn new(job: &'a Job<'a>, key: &str) -> Result<Self, PageError> {
        Ok(Self {
            job,
            context: job.sources.context,
            source: Object::new(&job.sources.folder.bucket, key)?,
            target: job.target(key)?,
        })
    }

    fn request(&self, original: &Fingerprint) -> S3Request {
        let path = format!("{}/{}", self.source.bucket, self.source.key.as_str());
        self.target
            .request(Method::PUT)
            .header("x-amz-copy-source", link::encode_path(&path))
            .header("x-amz-copy-source-if-match", &original.etag)
    }

    fn protect_target(&self, request: S3Request) -> S3Request {
        if self.job.replaces() {
            request
        } else {
            request.header("if-none-match", "*")
        }
    }

    async fn has_target(&self) -> bool {
        Head::of(self.context, &self.target).await.is_ok()
    }

    async fn begin(
        &self,
        head: &Head,
        tags: Pairs,
        original: Fingerprint,
    ) -> Result<PartCopy, PageError> {
        // The condition of the completion would fail only after all bytes are copied.
        if !self.job.replaces() && self.has_target().await {
            return Err(PageError::conflict(text::copy::exists()));
        }
        let mut request = stored_like(head, self.target.request(Method::POST).flag("uploads"));
        for (name, value) in head.metadata() {
            request = request.header(&name, value);
        }
        if !tags.is_empty() {
            request = request.header("x-amz-tagging", link::encode_query(tags));
        }
        let created: CreatedUpload = self.context.s3(request).await?.read()?;
        Ok(PartCopy {
            key: self.source.key.as_str().to_owned(),
            len: head.size(),
            copied_len: 0,
            original,
            upload: created.UploadId,
            etags: Vec::new(),
        })
    }

    /// Deletes the source of a move. The copy must have succeeded.
    async fn finish(&self, original: &Fingerprint) -> Result<(), PageError> {
        if self.job.sources.mode == Mode::Copy {
            return Ok(());
        }
        let deletion = async {
            self.check_source(original).await?;
            let request = self
                .source
                .request(Method::DELETE)
                .header("if-match", &original.etag);
            self.context.s3(request).await
        };
        deletion.await.map(drop).map_err(|error| {
            let error = if is_unmet(&error) { changed() } else { error };
            PageError::conflict(text::copy::only_copied(error))
        })
    }

    async fn fingerprint(&self, head: &Head) -> Result<Fingerprint, PageError> {
        let tags = match head.get("x-amz-tagging-count") {
            Some(_) => attributes::tags(self.context, &self.source).await?,
            None => None,
        };
        let attributes = json!([
            head.version(),
            head.get("last-modified"),
            head.metadata(),
            tags
        ]);
        Ok(Fingerprint {
            etag: head.etag().to_owned(),
            attributes: hex::encode(Sha256::digest(attributes.to_string())),
        })
    }

    async fn check_source(&self, original: &Fingerprint) -> Result<(), PageError> {
        let head = Head::of(self.context, &self.source).await?;
        (self.fingerprint(&head).await? == *original)
            .then_some(())
            .ok_or_else(changed)
    }

    /// Replaces the error of an unmet condition by one that names the source or the target as its cause.
    async fn explain(&self, error: PageError, original: &Fingerprint) -> PageError {
        if !is_unmet(&error) {
            return error;
        }
        let of_source = self.check_source(original).await.err();
        of_source.unwrap_or_else(|| PageError::conflict(text::copy::exists()))
    }
}

/// Adds the properties that no copy takes over by itself.
fn stored_like(head: &Head, mut request: S3Request) -> S3Request {
    let names = STORAGE_HEADERS.into_iter().map(|(name, _)| name);
    for name in names.chain([BUCKET_KEY_HEADER, REDIRECT_HEADER]) {
        if let Some(value) = head.get(name) {
            request = request.header(name, value);
        }
    }
    request
}

fn is_unmet(error: &PageError) -> bool {
    matches!(
        error.code(),
        "PreconditionFailed" | "ConditionalRequestConflict"
    )
}

fn changed() -> PageError {
    PageError::conflict(text::copy::changed())
}
