//! Transfers of a version's bytes as they are stored, to a cold tier or a backup and back. They need no key.

use std::error::Error;
use std::ops::Range;

use cairn_cluster_client::{Blobs, MutateError, RestoreAttempt, Schedule};
use cairn_types::encryption::encrypted_len;
use cairn_types::id::{BlobId, BucketId, GroupId};
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::Sharers;
use cairn_types::object::{Content, Extent, ObjectVersion};
use cairn_types::storage_class::StorageClass;
use futures::future::BoxFuture;

use crate::abandoned::UncommittedBlobs;
use crate::engine::Engine;
use crate::error::{ReadError, StageError, malformed};
use crate::get::Download;
use crate::get::parts::PartRows;
use crate::get::plan::ReadForm;
use crate::put::body::{BodyFormat, BodyWriter};
use crate::source::{Body, BodyLength, Source};

/// Part of a version, or a whole version without parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoredBody {
    /// Part number; 0 if the version has no parts.
    pub part: u16,
    /// Length in bytes, after encryption if the version is encrypted.
    pub stored_len: u64,
}

/// Failure to restore a body. Bytes that were not committed are removed.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError<E: Error + Send + Sync + 'static> {
    /// The bytes cannot be read or stored.
    #[error("store the body")]
    Stage(#[from] StageError<E>),
    /// The metadata did not confirm the body.
    #[error("commit the body")]
    Commit(#[from] MutateError),
}

/// Returns the bodies of a version in order, also if it is archived.
pub fn stored_bodies(version: &ObjectVersion) -> Vec<StoredBody> {
    let is_encrypted = version.headers.encryption.is_some();
    let body = |part, len| StoredBody {
        part,
        stored_len: if is_encrypted {
            encrypted_len(len)
        } else {
            len
        },
    };
    match &version.content {
        Content::Parts { parts, .. } => parts
            .iter()
            .map(|span| body(span.number, span.len))
            .collect(),
        Content::Inline(_) | Content::Extents(_) | Content::Archived => vec![body(0, version.len)],
    }
}

impl Engine {
    /// Replaces a blob whose shards are gone, unless no version refers to it any more. `source` has the bytes that
    /// `read_blob` returned.
    ///
    /// # Errors
    /// See `RestoreError`.
    pub async fn restore_blob<S: Source>(
        &self,
        old: &Extent,
        class: StorageClass,
        source: S,
    ) -> Result<(), RestoreError<S::Error>> {
        let body = Body::new(source, BodyLength::Known(old.stored_len));
        let format = BodyFormat::as_stored(old.cipher != 0);
        let mut writer = BodyWriter::new(&self.shared, old.blob.group(), body, format, class);
        let new = Box::pin(writer.write_blobs(old.stored_len)).await?;
        let uncommitted = writer.finish().await?;
        Ok(self
            .replace_lost(vec![(old.blob, new)], uncommitted)
            .await?)
    }

    /// Replaces lost blobs in all versions that share them. Passes over a blob that no version refers to any more,
    /// because the repair of another sharer, or a deletion, came first.
    pub(crate) async fn replace_lost(
        &self,
        replacements: Vec<(BlobId, Vec<Extent>)>,
        uncommitted: UncommittedBlobs,
    ) -> Result<(), MutateError> {
        let blobs = Blobs::new(self.shared.meta.clone());
        let mut are_all_used = true;
        for (old, new) in replacements {
            match blobs.replace(old, new, Sharers::All).await {
                Err(MutateError::Refused(Refusal::NoSuchVersion)) => are_all_used = false,
                replaced => replaced?,
            }
        }
        // Otherwise, the guard removes the new blobs that no version refers to.
        if are_all_used {
            uncommitted.keep();
        }
        Ok(())
    }

    /// Like `get`, but does not decrypt. `range` is within the concatenation of the [`stored_bodies`].
    ///
    /// # Errors
    /// See `get`.
    pub fn get_stored<'a>(
        &'a self,
        group: GroupId,
        bucket: BucketId,
        version: &'a ObjectVersion,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<Download, ReadError>> {
        Box::pin(async move {
            let is_encrypted = version.headers.encryption.is_some();
            let rows = PartRows::ById(&self.shared.meta, group, bucket);
            self.download(rows, version, range, ReadForm::Stored { is_encrypted })
                .await
        })
    }

    /// Stores one of the [`stored_bodies`] of an archived version again, and commits it for this attempt of the
    /// restore. `source` has the bytes that `get_stored` returned; the caller verifies them before it finishes
    /// the restore.
    ///
    /// # Errors
    /// See `RestoreError`. Repeating the call is harmless.
    pub async fn restore_body<S: Source>(
        &self,
        group: GroupId,
        attempt: &RestoreAttempt,
        version: &ObjectVersion,
        body: StoredBody,
        source: S,
    ) -> Result<(), RestoreError<S::Error>> {
        if !stored_bodies(version).contains(&body) {
            return Err(malformed("the version has no such body").into());
        }
        let length = BodyLength::Known(body.stored_len);
        let format = BodyFormat::as_stored(version.headers.encryption.is_some());
        let source = Body::new(source, length);
        let class = version.headers.storage_class;
        let mut writer = BodyWriter::new(&self.shared, group, source, format, class);
        let content = Box::pin(writer.write(length)).await?;
        let uncommitted = writer.finish().await?;
        let schedule = Schedule::new(self.shared.meta.clone());
        schedule
            .restore_body(group, attempt, body.part, content)
            .await?;
        uncommitted.keep();
        Ok(())
    }
}
