//! Re-encoding: stores the bytes of a committed blob in the write pool, and replaces the blob by the copy.
//!
//! The steps are those of a write, with `ReplaceBlob` as the commit. The old blob is then freed like that of
//! an overwritten object, so downloads that have begun keep reading it.

use cairn_client::{Blobs, MutateError};
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::extents;
use cairn_types::object::Extent;

use super::digest::Md5Digest;
use super::write_blobs;
use crate::abandoned::UncommittedBlobs;
use crate::engine::Engine;
use crate::error::{ReadError, StageError};
use crate::source::{Body, BodyLength};

/// Result of re-encoding a blob.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recoded {
    /// The copy has replaced the blob.
    Replaced,
    /// The version or part was deleted or overwritten meanwhile. The copy is removed.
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
    /// The copy lacks shards, is outside the write pool, or survives fewer failures than the old blob.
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
    /// Re-encodes a committed blob with the profile of the write pool. Nothing changes for clients.
    ///
    /// Memory: as for a server-side copy. Dropping the future abandons the copy, unless the commit was
    /// already sent and succeeds.
    ///
    /// # Errors
    /// See `RecodeError`. Repeating the call is harmless.
    pub async fn recode(&self, old: &Extent) -> Result<Recoded, RecodeError> {
        let (blobs, group) = (Blobs::new(self.shared.meta.clone()), old.blob.group());
        // The drop guard must exist before the first side effect.
        let mut uncommitted = self.shared.abandoned.guard(group);
        let new = match Box::pin(self.copy_blob(old, &mut uncommitted)).await {
            Ok(new) => new,
            Err(error @ RecodeError::Read(_)) => {
                // The shards of a deleted version may be removed during the read.
                let unreferenced = blobs.unreferenced(group, &[old.blob]).await;
                let is_superseded = unreferenced.is_ok_and(|found| !found.is_empty());
                return is_superseded.then_some(Recoded::Superseded).ok_or(error);
            }
            Err(error) => return Err(error),
        };
        if !new.iter().all(|new| self.may_replace(old, new)) {
            return Err(RecodeError::Unprotected);
        }
        match blobs.replace(old.blob, new).await {
            Ok(()) => {
                uncommitted.keep();
                Ok(Recoded::Replaced)
            }
            Err(MutateError::Refused(Refusal::NoSuchVersion)) => Ok(Recoded::Superseded),
            Err(error) => Err(RecodeError::Commit(error)),
        }
    }

    /// Writes the bytes of a blob as new blobs, also if they are few enough to be stored inline.
    async fn copy_blob(
        &self,
        old: &Extent,
        uncommitted: &mut UncommittedBlobs,
    ) -> Result<Vec<Extent>, RecodeError> {
        let len = old.plain_len;
        let source = self.staged_source(std::slice::from_ref(old), len).await;
        let mut body = Body::new(source.map_err(RecodeError::Read)?, BodyLength::Known(len));
        let failed = |error| match error {
            StageError::Source(error) => RecodeError::Read(error),
            error => RecodeError::Write(error),
        };
        let mut digest = Md5Digest::default();
        let written = write_blobs(&self.shared, &mut body, len, &mut digest, uncommitted);
        let content = written.await.map_err(failed)?;
        body.finish().await.map_err(failed)?;
        Ok(extents(&content).to_vec())
    }

    /// Whether `new` is whole, in the write pool, and protected at least as well as `old`.
    fn may_replace(&self, old: &Extent, new: &Extent) -> bool {
        let layout = self.shared.topology.current();
        let (from, to) = (old.blob.placement_group(), new.blob.placement_group());
        let pool = layout.placement_group(to).map(|group| group.pool);
        new.missing_shards.is_empty()
            && pool == Some(layout.topology().write_pool)
            && layout.protects_as_well(to, from)
    }
}
