//! Write path, in two steps: `stage` makes the bytes of a body durable, and `commit` makes them visible as a
//! version or part.

mod blob;
pub(crate) mod digest;
pub(crate) mod recode;
mod shard_uploads;
pub(crate) mod stragglers;
mod stripe;

use std::sync::Arc;

use cairn_client::{Indexed, MutateError};
use cairn_erasure::BLOB_LEN_MAX;
use cairn_types::checksum::{Checksum, ObjectChecksum};
use cairn_types::etag::ETag;
use cairn_types::id::GroupId;
use cairn_types::namespace::data::{Committed, UploadKey, WriteCondition, extents};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::{Content, NewObject, NewPart, ObjectHeaders};
use cairn_types::settings::ObjectSettings;
use cairn_types::time::Timestamp;

use crate::abandoned::UncommittedBlobs;
use crate::engine::{Engine, SharedEngine, Target};
use crate::error::StageError;
use crate::fallback::is_cluster_full;
use crate::source::{Body, BodyLength, DeclaredChecksums, Source};
use digest::Md5Digest;
use stripe::BlobLength;

/// Attributes of a committed part.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedPart {
    /// MD5 of the part's bytes.
    pub etag: ETag,
    /// Checksum in addition to the MD5, if any: sent by the client or computed by the server.
    pub checksum: Option<ObjectChecksum>,
    /// Time of the commit.
    pub last_modified: Timestamp,
}

/// Metadata that is stored with an object's bytes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ObjectMetadata {
    /// HTTP headers and user metadata.
    pub headers: ObjectHeaders,
    /// Owner, ACL, tags and object lock.
    pub settings: ObjectSettings,
}

impl From<ObjectHeaders> for ObjectMetadata {
    /// Creates the metadata of a private object that belongs to the bucket owner, without tags or lock.
    fn from(headers: ObjectHeaders) -> Self {
        Self {
            headers,
            settings: ObjectSettings::default(),
        }
    }
}

/// Body that is ready to be committed: its shards are durable, but no version refers to them yet. It can be
/// committed once. Dropping an uncommitted body abandons its blobs.
pub struct StagedBody {
    len: u64,
    content: Content,
    etag: ETag,
    checksum: Option<ObjectChecksum>,
    default_checksum: Option<Checksum>,
    /// Drop guard that removes the body's blobs; `None` after the commit.
    uncommitted: Option<UncommittedBlobs>,
}

impl std::fmt::Debug for StagedBody {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StagedBody")
            .field("len", &self.len)
            .field("etag", &self.etag)
            .finish_non_exhaustive()
    }
}

impl Engine {
    /// Stores the bytes of `source` without making them visible. The result can be committed to `target`, or
    /// as a part of an upload with the same key.
    ///
    /// When this returns, the shards are durable on a write quorum of disks. A body of up to `inline_len_max`
    /// bytes has no shards: it stays in memory until the commit stores it in the metadata record.
    ///
    /// Memory: the stripe that is being received, and up to two stripes that are being hashed or sent to the
    /// disks, all from the budget. Dropping the future abandons what was written.
    ///
    /// # Errors
    /// No error leaves a visible effect.
    pub async fn stage<S: Source>(
        &self,
        target: &Target,
        len: impl Into<BodyLength>,
        source: S,
    ) -> Result<StagedBody, StageError<S::Error>> {
        // Boxed because this future is large, and would otherwise be part of the future of every caller.
        match Box::pin(self.store(target.group(), len.into(), source)).await {
            Err(StageError::Unavailable { reason }) if is_cluster_full(&self.shared) => {
                Err(StageError::Full { reason })
            }
            staged => staged,
        }
    }

    /// Commits a staged body as the newest version of `target`, if `condition` holds.
    ///
    /// After a refusal such as `SettingsChanged`, the caller can authorize the request again and commit the
    /// same body again. After an unknown outcome the caller should drop the body: its blobs are removed only
    /// if no version refers to them.
    ///
    /// If the bucket was deleted and created again in another metadata group, this first copies the body's
    /// blobs to that group.
    ///
    /// Dropping the future does not stop a commit that was already sent.
    ///
    /// # Errors
    /// See `MutateError`.
    ///
    /// # Panics
    /// If the body was committed before.
    pub async fn commit(
        &self,
        target: &Target,
        staged: &mut StagedBody,
        metadata: &ObjectMetadata,
        condition: &WriteCondition,
    ) -> Result<Indexed<Committed>, MutateError> {
        assert!(
            staged.uncommitted.is_some(),
            "a staged body is committed once"
        );
        let put = async |bucket: &Arc<BucketEntry>, staged: &StagedBody| {
            let object = staged.to_object(metadata);
            let objects = self.objects();
            objects.put(bucket, &target.key, &object, condition).await
        };
        let committed = match put(&target.bucket, staged).await {
            Err(MutateError::OtherGroup { group }) => {
                self.move_to_group(group, staged).await?;
                let bucket = self.buckets().lookup(&target.bucket.name).await?;
                put(&bucket, staged).await?
            }
            committed => committed?,
        };
        staged.keep_blobs();
        Ok(committed)
    }

    /// Commits a staged body as part `number` of an upload, and replaces an earlier part with that number.
    /// Otherwise the same as `commit`.
    ///
    /// # Errors
    /// See `MutateError`.
    ///
    /// # Panics
    /// If the body was committed before.
    pub async fn commit_part(
        &self,
        bucket: &BucketEntry,
        upload: &UploadKey,
        number: u16,
        staged: &mut StagedBody,
    ) -> Result<Indexed<CommittedPart>, MutateError> {
        assert!(
            staged.uncommitted.is_some(),
            "a staged body is committed once"
        );
        let put = async |staged: &StagedBody| {
            let part = staged.to_part();
            let uploads = self.uploads();
            uploads.put_part(bucket, upload, number, &part).await
        };
        let committed = match put(staged).await {
            Err(MutateError::OtherGroup { group }) => {
                self.move_to_group(group, staged).await?;
                put(staged).await?
            }
            committed => committed?,
        };
        staged.keep_blobs();
        Ok(Indexed {
            value: CommittedPart {
                etag: staged.etag.clone(),
                checksum: staged.checksum.clone(),
                last_modified: committed.value,
            },
            index: committed.index,
        })
    }

    /// Copies the blobs of a staged body, so that it can be committed in the metadata group `group`. The old
    /// blobs cannot be reused, because a blob's id names the only group that may commit it. On error,
    /// `staged` is unchanged.
    async fn move_to_group(
        &self,
        group: GroupId,
        staged: &mut StagedBody,
    ) -> Result<(), MutateError> {
        let unavailable = |error: &dyn std::error::Error| MutateError::Unavailable {
            group,
            reason: format!("copy the staged body to this group: {error}"),
        };
        let source = self.staged_source(extents(&staged.content), staged.len);
        let source = source.await.map_err(|error| unavailable(&error))?;
        let store = Box::pin(self.store(group, BodyLength::Known(staged.len), source));
        let mut moved = store.await.map_err(|error| unavailable(&error))?;
        moved.checksum = staged.checksum.take();
        moved.default_checksum = staged.default_checksum.take();
        *staged = moved;
        Ok(())
    }

    /// Stores a body for a commit in `group`, and checks its length and declared MD5. Other checksums are
    /// taken from `source` without being verified here.
    async fn store<S: Source>(
        &self,
        group: GroupId,
        length: BodyLength,
        source: S,
    ) -> Result<StagedBody, StageError<S::Error>> {
        let shared = &*self.shared;
        let mut body = Body::new(source, length);
        // The drop guard must exist before the first side effect.
        let mut uncommitted = shared.abandoned.guard(group);
        let mut digest = Md5Digest::default();
        let content = match length {
            BodyLength::Known(len) => match inline_len(shared, len) {
                Some(len) => read_inline(shared, &mut body, len, &mut digest).await?,
                None => write_blobs(shared, &mut body, len, &mut digest, &mut uncommitted).await?,
            },
            BodyLength::Unknown => {
                store_unknown_len(shared, &mut body, &mut digest, &mut uncommitted).await?
            }
        };
        let len = body.read_len();
        let declared = body.finish().await?;
        let md5 = digest.finish();
        check_md5(&declared, md5)?;
        Ok(StagedBody {
            len,
            content,
            etag: ETag::from_md5(md5),
            checksum: declared.checksum,
            default_checksum: declared.default_checksum,
            uncommitted: Some(uncommitted),
        })
    }
}

impl StagedBody {
    fn to_object(&self, metadata: &ObjectMetadata) -> NewObject {
        NewObject {
            len: self.len,
            etag: self.etag.clone(),
            checksum: self.checksum.clone(),
            headers: metadata.headers.clone(),
            settings: metadata.settings.clone(),
            content: self.content.clone(),
        }
    }

    fn to_part(&self) -> NewPart {
        NewPart {
            len: self.len,
            etag: self.etag.clone(),
            checksum: self.checksum.clone(),
            content: self.content.clone(),
            default_checksum: self.default_checksum.clone(),
        }
    }

    /// Disarms the drop guard after a confirmed commit. Without this call, dropping the body condemns those
    /// of its blobs that no version refers to. That also keeps a commit with an unknown outcome from
    /// succeeding later.
    fn keep_blobs(&mut self) {
        if let Some(uncommitted) = self.uncommitted.take() {
            uncommitted.keep();
        }
    }
}

/// Returns `len` as a `usize` if a body of this length is short enough to be stored in the metadata record.
fn inline_len(shared: &SharedEngine, len: u64) -> Option<usize> {
    let len = usize::try_from(len).ok();
    len.filter(|len| *len == 0 || *len <= shared.config.inline_len_max)
}

/// Reads a short body of `len` bytes into memory, to be stored in the metadata record.
async fn read_inline<S: Source>(
    shared: &SharedEngine,
    body: &mut Body<S>,
    len: usize,
    digest: &mut Md5Digest,
) -> Result<Content, StageError<S::Error>> {
    body.prepare(shared.config.budget_timeout).await?;
    let mut buffer = Vec::with_capacity(len);
    body.fill(&mut buffer, len).await?;
    // Wait for the end of the body before reserving memory: it may arrive much later than the last byte.
    body.has_more().await?;
    keep_inline(shared, buffer, digest).await
}

/// Reserves memory for a short body that has arrived completely. Reserving this late keeps a slow client from
/// holding budget memory. It is safe because the body is no larger than its connection's buffer.
async fn keep_inline<E: std::error::Error + Send + Sync + 'static>(
    shared: &SharedEngine,
    buffer: Vec<u8>,
    digest: &mut Md5Digest,
) -> Result<Content, StageError<E>> {
    let (budget, timeout) = (&shared.stripe_budget, shared.config.budget_timeout);
    let memory = budget.take(buffer.capacity(), timeout, false).await?;
    let bytes = memory.attach_to(buffer);
    digest
        .push(&shared.hash_queue, &shared.cpu, vec![bytes.clone()])
        .await;
    digest.flush(&shared.cpu).await;
    Ok(Content::Inline(bytes))
}

/// Writes a body of `len` bytes to disks, in blobs of at most `BLOB_LEN_MAX` bytes.
async fn write_blobs<S: Source>(
    shared: &SharedEngine,
    body: &mut Body<S>,
    len: u64,
    digest: &mut Md5Digest,
    uncommitted: &mut UncommittedBlobs,
) -> Result<Content, StageError<S::Error>> {
    let mut extents = Vec::new();
    let mut rest = len;
    while rest > 0 {
        let length = BlobLength::Exactly(rest.min(BLOB_LEN_MAX));
        let extent = blob::write(shared, body, length, digest, uncommitted).await?;
        rest -= extent.plain_len;
        extents.push(extent);
    }
    Ok(Content::Extents(extents))
}

/// Stores a body of unknown length: in the metadata record if it ends within `inline_len_max` bytes,
/// otherwise on disks.
async fn store_unknown_len<S: Source>(
    shared: &SharedEngine,
    body: &mut Body<S>,
    digest: &mut Md5Digest,
    uncommitted: &mut UncommittedBlobs,
) -> Result<Content, StageError<S::Error>> {
    let too_long = shared.config.inline_len_max + 1;
    let mut buffer = Vec::with_capacity(too_long);
    if body.fill_some(&mut buffer, too_long).await? < too_long {
        return keep_inline(shared, buffer, digest).await;
    }
    body.unread(buffer.into());
    let mut extents = Vec::new();
    while body.has_more().await? {
        let length = BlobLength::UpTo(BLOB_LEN_MAX);
        extents.push(blob::write(shared, body, length, digest, uncommitted).await?);
    }
    Ok(Content::Extents(extents))
}

fn check_md5<E: std::error::Error + Send + Sync + 'static>(
    declared: &DeclaredChecksums,
    computed: [u8; 16],
) -> Result<(), StageError<E>> {
    match declared.md5 {
        Some(md5) if md5 != computed => Err(StageError::DigestMismatch { computed }),
        Some(_) | None => Ok(()),
    }
}
