//! Writes one body: into the metadata record if it is short and the metadata has room, otherwise as blobs.

use bytes::Bytes;
use cairn_crypto::body::{BodyKey, PackageId};
use cairn_erasure::BLOB_LEN_MAX;
use cairn_types::encryption::{AES_256_GCM, decrypted_len, encrypted_len};
use cairn_types::id::{BlobId, GroupId};
use cairn_types::object::{Content, Extent};
use cairn_types::storage_class::StorageClass;

use super::blob;
use super::digest::Md5Digest;
use super::encrypt::{StripeEncryptor, encrypt_inline};
use super::signed_chunks::ChunkHasher;
use super::stripe::BlobLength;
use crate::abandoned::UncommittedBlobs;
use crate::engine::SharedEngine;
use crate::error::StageError;
use crate::fallback::has_placement;
use crate::source::{Body, BodyLength, Source};

/// Length up to which a body stays inline on a crowded metadata disk. The rows of a blob would take about as much.
const CROWDED_INLINE_LEN_MAX: usize = 512;

/// Relation between the bytes of a source and the stored bytes.
#[derive(Debug, Clone)]
pub(crate) enum BodyFormat {
    /// Clear text that is stored as it is.
    Plain,
    /// Clear text that is encrypted, as the body with this part number.
    Encrypt(BodyKey, u16),
    /// Bytes that are already encrypted, and are stored unchanged. Their length must be known in advance, and
    /// must be one that encryption can produce: see `decrypted_len`.
    Packages,
}

/// State of the write of one body.
pub(crate) struct BodyWriter<'a, S> {
    pub(super) shared: &'a SharedEngine,
    pub(super) body: Body<S>,
    pub(super) format: BodyFormat,
    pub(super) class: StorageClass,
    /// MD5 of the source's bytes.
    pub(super) digest: Md5Digest,
    pub(super) chunks: ChunkHasher,
    pub(super) uncommitted: UncommittedBlobs,
    /// Blobs with at least `k` durable shards but without their write quorum, which the caller must rewrite before it commits.
    /// With `None`, no such blob is returned: the write waits for all disks that the quorum needs, or fails.
    pub(super) weak_blobs: Option<Vec<BlobId>>,
}

impl BodyFormat {
    /// Returns the format for copying stored bytes, which needs no key.
    pub(crate) fn as_stored(is_encrypted: bool) -> Self {
        if is_encrypted {
            Self::Packages
        } else {
            Self::Plain
        }
    }

    /// Returns the encryptor for a blob that starts at this position of the source, if it needs one.
    pub(super) fn encryptor(&self, offset: u64) -> Option<StripeEncryptor> {
        let Self::Encrypt(key, part) = self else {
            return None;
        };
        Some(StripeEncryptor::new(
            key,
            PackageId::first_of(*part).at_offset(offset),
        ))
    }

    /// Returns `Extent::cipher` and `Extent::plain_len` of a blob.
    pub(super) fn describe_blob(&self, stored_len: u64) -> (u8, u64) {
        match self {
            Self::Plain => (0, stored_len),
            Self::Encrypt(..) | Self::Packages => (
                AES_256_GCM,
                decrypted_len(stored_len).expect("a blob ends with a package"),
            ),
        }
    }
}

impl SharedEngine {
    /// Returns whether a body of `len` bytes, which could be inline, should be a blob to spare the metadata's disks.
    pub(crate) fn prefers_blob(&self, len: usize) -> bool {
        len > CROWDED_INLINE_LEN_MAX && self.meta.is_crowded()
    }
}

impl<'a, S: Source> BodyWriter<'a, S> {
    /// Prepares to store a body in the pool of `class`, for a commit in `group`.
    pub(crate) fn new(
        shared: &'a SharedEngine,
        group: GroupId,
        body: Body<S>,
        format: BodyFormat,
        class: StorageClass,
    ) -> Self {
        Self {
            shared,
            body,
            format,
            class,
            digest: Md5Digest::default(),
            chunks: ChunkHasher::default(),
            // The drop guard must exist before the first side effect.
            uncommitted: shared.abandoned.guard(group),
            weak_blobs: None,
        }
    }

    /// Stores the body: in the metadata record if it has at most `inline_len_max` bytes, otherwise on disks. See
    /// `store_short` for the exception.
    pub(crate) async fn write(
        &mut self,
        length: BodyLength,
    ) -> Result<Content, StageError<S::Error>> {
        let BodyLength::Known(len) = length else {
            return self.write_unknown_len().await;
        };
        match usize::try_from(len) {
            Ok(len) if len <= self.shared.config.inline_len_max => self.read_short(len).await,
            Ok(_) | Err(_) => {
                // The other cases read the end of the body before its last stripe is hashed.
                self.body.source_mut().defer_chunks();
                self.write_blobs(len).await.map(Content::Extents)
            }
        }
    }

    /// Writes `len` bytes of the source to disks, in blobs of at most `BLOB_LEN_MAX` bytes.
    pub(crate) async fn write_blobs(
        &mut self,
        len: u64,
    ) -> Result<Vec<Extent>, StageError<S::Error>> {
        let mut extents = Vec::new();
        let mut rest = match self.format {
            BodyFormat::Encrypt(..) => encrypted_len(len),
            BodyFormat::Plain | BodyFormat::Packages => len,
        };
        while rest > 0 {
            let extent = blob::write(self, BlobLength::Exactly(rest.min(BLOB_LEN_MAX))).await?;
            rest -= extent.stored_len;
            extents.push(extent);
        }
        Ok(extents)
    }

    /// Checks that the source has ended, and returns the drop guard of the blobs.
    pub(crate) async fn finish(self) -> Result<UncommittedBlobs, StageError<S::Error>> {
        self.body.finish().await?;
        Ok(self.uncommitted)
    }

    async fn write_unknown_len(&mut self) -> Result<Content, StageError<S::Error>> {
        let too_long = self.shared.config.inline_len_max + 1;
        let mut buffer = Vec::with_capacity(too_long);
        if self.body.fill_some(&mut buffer, too_long).await? < too_long {
            return self.store_short(buffer).await;
        }
        self.body.unread(buffer.into());
        let mut extents = Vec::new();
        while self.body.has_more().await? {
            extents.push(blob::write(self, BlobLength::UpTo(BLOB_LEN_MAX)).await?);
        }
        Ok(Content::Extents(extents))
    }

    /// Reads a short body of `len` bytes into memory, and stores it.
    async fn read_short(&mut self, len: usize) -> Result<Content, StageError<S::Error>> {
        self.body.prepare(self.shared.config.budget_timeout).await?;
        let mut buffer = Vec::with_capacity(len);
        self.body.fill(&mut buffer, len).await?;
        // Wait for the end of the body before reserving memory: it may arrive much later than the last byte.
        self.body.has_more().await?;
        self.store_short(buffer).await
    }

    /// Stores a short body that has arrived completely: as a blob if that spares a crowded metadata disk, otherwise
    /// inline. It also stays inline if the storage disks are full or away, so crowding makes no write fail.
    async fn store_short(&mut self, buffer: Vec<u8>) -> Result<Content, StageError<S::Error>> {
        let shared = self.shared;
        if !shared.prefers_blob(buffer.len()) || !has_placement(shared, self.class) {
            return self.keep_inline(buffer).await;
        }
        let len = buffer.len() as u64;
        // A copy, because the attempt consumes its bytes.
        self.body.unread(Bytes::copy_from_slice(&buffer));
        // Boxed because most short bodies do not need this large future.
        match Box::pin(self.write_blobs(len)).await {
            Err(StageError::Unavailable { reason }) => {
                tracing::debug!(reason, "failed to store a small object on disks");
            }
            written => return written.map(Content::Extents),
        }
        // Dropping the old guard abandons what the attempt has written.
        self.uncommitted = shared.abandoned.guard(self.uncommitted.group());
        self.digest = Md5Digest::default();
        let unread_len = usize::try_from(len - self.body.read_len()).expect("a short body");
        self.body.fill(&mut Vec::new(), unread_len).await?;
        self.keep_inline(buffer).await
    }

    /// Reserves memory for a short body that has arrived completely. Reserving this late keeps a slow client from
    /// holding budget memory. It is safe because the body is no larger than its connection's buffer.
    async fn keep_inline(&mut self, buffer: Vec<u8>) -> Result<Content, StageError<S::Error>> {
        let shared = self.shared;
        let budget = &shared.stripe_budget;
        let timeout = shared.config.budget_timeout;
        let memory = budget.take(buffer.capacity(), timeout, false).await?;
        let (received, stored) = if let BodyFormat::Encrypt(key, part) = &self.format {
            let stored = encrypt_inline(key, *part, &buffer);
            (buffer.into(), memory.attach_to(stored))
        } else {
            let bytes = memory.attach_to(buffer);
            (bytes.clone(), bytes)
        };
        self.digest
            .push(&shared.hash_queue, &shared.cpu, vec![received])
            .await;
        self.digest.flush(&shared.cpu).await;
        Ok(Content::Inline(stored))
    }
}
