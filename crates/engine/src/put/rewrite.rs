//! Rewriting of staged blobs that have lost a disk of their write quorum during the upload.
//!
//! The bytes of a long blob are no longer in memory by then, so it cannot be tried again. But as long as `k+1` shards
//! are durable, it can be read and copied to other disks, which spares the client a failed upload.

use cairn_runtime::error_chain;
use cairn_types::id::BlobId;
use cairn_types::object::Extent;
use cairn_types::storage_class::StorageClass;

use crate::abandoned::UncommittedBlobs;
use crate::engine::Engine;
use crate::error::StageError;

impl Engine {
    /// Returns the extents of a staged body, with copies in the places of the `weak` blobs. The copies have their
    /// write quorum, and `uncommitted` guards them instead of the originals.
    pub(super) async fn rewrite_weak<E: std::error::Error + Send + Sync + 'static>(
        &self,
        extents: Vec<Extent>,
        weak: &[BlobId],
        class: StorageClass,
        uncommitted: &mut UncommittedBlobs,
    ) -> Result<Vec<Extent>, StageError<E>> {
        let mut rewritten = Vec::with_capacity(extents.len());
        for extent in extents {
            if !weak.contains(&extent.blob) {
                rewritten.push(extent);
                continue;
            }
            let old = std::slice::from_ref(&extent);
            let result = self.copy_blobs(old, uncommitted.group(), class).await;
            let (copies, guard) = result.map_err(|error| StageError::Unavailable {
                reason: format!("copy a blob that has lost a disk: {}", error_chain(&error)),
            })?;
            uncommitted.replace(extent.blob, guard);
            rewritten.extend(copies);
        }
        Ok(rewritten)
    }
}
