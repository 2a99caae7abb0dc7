//! Rewriting of staged blobs that have lost a disk of their write quorum during the upload.
//!
//! The bytes of a long blob are no longer in memory by then, so it cannot be tried again. But as long as `k` shards
//! are durable, it can be read and copied to other disks, which spares the client a failed upload.

use cairn_runtime::error_chain;
use cairn_types::id::BlobId;
use cairn_types::object::Extent;
use cairn_types::storage_class::StorageClass;

use crate::abandoned::UncommittedBlobs;
use crate::engine::Engine;
use crate::error::{ReadError, StageError};

/// Maximum number of times that a blob is copied. A copy may meet another disk that hangs, and become weak itself.
/// The last one waits for its write quorum.
const ROUNDS: usize = 3;

impl Engine {
    /// Returns the extents of a staged body, with copies in the places of the `weak` blobs. The copies have their
    /// write quorum, and `uncommitted` guards them instead of the originals.
    pub(super) async fn rewrite_weak<E: std::error::Error + Send + Sync + 'static>(
        &self,
        mut extents: Vec<Extent>,
        mut weak: Vec<BlobId>,
        class: StorageClass,
        uncommitted: &mut UncommittedBlobs,
    ) -> Result<Vec<Extent>, StageError<E>> {
        for round in 1..=ROUNDS {
            let mut weak_copies = (round < ROUNDS).then(Vec::new);
            for extent in std::mem::take(&mut extents) {
                if !weak.contains(&extent.blob) {
                    extents.push(extent);
                    continue;
                }
                let copies = self
                    .rewrite(&extent, class, uncommitted, &mut weak_copies)
                    .await;
                extents.extend(copies.map_err(|error| StageError::Unavailable {
                    reason: format!("copy a blob that has lost a disk: {}", error_chain(&error)),
                })?);
            }
            weak = weak_copies.unwrap_or_default();
        }
        Ok(extents)
    }

    /// Copies one blob, and abandons it. `weak_copies` is used like `BodyWriter::weak_blobs`.
    async fn rewrite(
        &self,
        old: &Extent,
        class: StorageClass,
        uncommitted: &mut UncommittedBlobs,
        weak_copies: &mut Option<Vec<BlobId>>,
    ) -> Result<Vec<Extent>, StageError<ReadError>> {
        let blobs = std::slice::from_ref(old);
        let (mut writer, len) = self.open_copy(blobs, uncommitted.group(), class).await?;
        writer.weak_blobs = weak_copies.take();
        let copies = writer.write_blobs(len).await?;
        *weak_copies = writer.weak_blobs.take();
        uncommitted.replace(old.blob, writer.finish().await?);
        Ok(copies)
    }
}
