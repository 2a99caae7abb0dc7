//! Re-encoding: stores the bytes of a committed blob in the pool of its storage class, and replaces the blob by
//! the copy. Encrypted bytes are copied as they are.
//!
//! The steps are those of a write, with `Blobs::replace` as the commit. The old blob is then freed like that of
//! an overwritten object, so downloads that have begun keep reading it.

use cairn_cluster_client::{Blobs, MutateError};
use cairn_types::id::{GroupId, VersionId};
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::Sharers;
use cairn_types::object::Extent;
use cairn_types::storage_class::StorageClass;
use futures::future::BoxFuture;

use super::body::{BodyFormat, BodyWriter};
use crate::abandoned::UncommittedBlobs;
use crate::copy::CopySource;
use crate::engine::Engine;
use crate::error::{ReadError, StageError};
use crate::source::{Body, BodyLength};

/// Result of re-encoding a blob.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recoded {
    /// The copy has replaced the blob.
    Replaced,
    /// The version or part was deleted, overwritten, renamed or given another class meanwhile. The copy is removed.
    Superseded,
}

/// Failure to re-encode a blob. The version or part refers either to the old blob or, if the outcome of the
/// commit is unknown, possibly to the copy. A copy that was not committed is removed.
#[derive(Debug, thiserror::Error)]
pub enum RecodeError {
    /// The old blob cannot be read.
    #[error("read the blob")]
    Read(#[source] ReadError),
    /// The copy cannot be stored.
    #[error("write the copy")]
    Write(#[source] StageError<ReadError>),
    /// The copy lacks shards, is outside the pool of its class, or survives fewer failures than it should.
    #[error("the copy would not be fully protected")]
    Unprotected,
    /// The metadata did not confirm the replacement.
    #[error("commit the copy")]
    Commit(#[source] MutateError),
}

impl RecodeError {
    /// Whether the cause lies in this blob, so that other blobs may well succeed.
    pub fn is_specific_to_blob(&self) -> bool {
        matches!(
            self,
            Self::Read(ReadError::Stripe { .. } | ReadError::Record { .. })
                | Self::Commit(MutateError::Refused(Refusal::Malformed { .. }))
        )
    }
}

impl Engine {
    /// Re-encodes a committed blob with the profile of the pool of `class`. Nothing changes for clients.
    /// The version `only` gets the copy, or with `None` all versions of `class`. Others keep the old blob.
    ///
    /// Memory: as for a server-side copy. Dropping the future abandons the copy, unless the commit was
    /// already sent and succeeds.
    ///
    /// # Errors
    /// See `RecodeError`. Repeating the call is harmless.
    pub fn recode<'a>(
        &'a self,
        old: &'a Extent,
        class: StorageClass,
        only: Option<VersionId>,
    ) -> BoxFuture<'a, Result<Recoded, RecodeError>> {
        Box::pin(async move {
            let blobs = Blobs::new(self.shared.meta.clone());
            let group = old.blob.group();
            let copying = self.copy_blobs(std::slice::from_ref(old), group, class);
            let (new, uncommitted) = match Box::pin(copying).await {
                Ok(copied) => copied,
                Err(StageError::Source(error)) => {
                    // The shards of a deleted version may be removed during the read.
                    let unreferenced = blobs.unreferenced(group, &[old.blob]).await;
                    let is_superseded = unreferenced.is_ok_and(|found| !found.is_empty());
                    return is_superseded
                        .then_some(Recoded::Superseded)
                        .ok_or(RecodeError::Read(error));
                }
                Err(error) => return Err(RecodeError::Write(error)),
            };
            if !new.iter().all(|new| self.may_replace(old, new, class)) {
                return Err(RecodeError::Unprotected);
            }
            let sharers = only.map_or(Sharers::Class(class), Sharers::Version);
            match blobs.replace(old.blob, new, sharers).await {
                Ok(()) => {
                    uncommitted.keep();
                    Ok(Recoded::Replaced)
                }
                Err(MutateError::Refused(Refusal::NoSuchVersion)) => Ok(Recoded::Superseded),
                Err(error) => Err(RecodeError::Commit(error)),
            }
        })
    }

    /// Writes the stored bytes of some blobs of one body as new blobs, for a commit in `group`. Does so also if
    /// they are few enough to be stored inline.
    pub(super) async fn copy_blobs(
        &self,
        old: &[Extent],
        group: GroupId,
        class: StorageClass,
    ) -> Result<(Vec<Extent>, UncommittedBlobs), StageError<ReadError>> {
        let (mut writer, len) = self.open_copy(old, group, class).await?;
        let new = writer.write_blobs(len).await?;
        Ok((new, writer.finish().await?))
    }

    /// Returns the writer for `copy_blobs`, and the number of bytes to write.
    pub(super) async fn open_copy(
        &self,
        old: &[Extent],
        group: GroupId,
        class: StorageClass,
    ) -> Result<(BodyWriter<'_, CopySource>, u64), StageError<ReadError>> {
        let source = self.staged_source(old).await.map_err(StageError::Source)?;
        let len = source.len();
        let body = Body::new(source, BodyLength::Known(len));
        let format = BodyFormat::as_stored(old.iter().any(|extent| extent.cipher != 0));
        Ok((
            BodyWriter::new(&self.shared, group, body, format, class),
            len,
        ))
    }

    /// Whether `new` is whole, in the pool of `class`, and protected well enough to replace `old`.
    fn may_replace(&self, old: &Extent, new: &Extent, class: StorageClass) -> bool {
        let layout = self.shared.topology.current();
        let from = old.blob.placement_group();
        let to = new.blob.placement_group();
        new.missing_shards.is_empty() && layout.may_recode(class, to, from)
    }
}
