//! Reads a blob as background work: within the disks' budget for repair, and without effect on clients' reads.

use std::sync::Arc;

use bytes::Bytes;
use cairn_types::object::Extent;
use futures::future::BoxFuture;

use super::blob::ReadSize;
use super::plan::{ReadPlan, ReadStep};
use crate::engine::{Engine, SharedEngine};
use crate::error::ReadError;

/// Stored bytes of one blob.
///
/// A reader holds at most one stripe, of up to 8 MiB. That memory is outside the engine's budget, so that a slow
/// consumer cannot make clients wait. The caller limits the number of readers.
pub struct BlobReader {
    shared: Arc<SharedEngine>,
    plan: ReadPlan,
    /// Cells of the last stripe that were not returned yet.
    cells: std::vec::IntoIter<Bytes>,
}

impl Engine {
    /// Opens a blob. Its reads fail if it is removed meanwhile. While clients use a disk, they share the time that
    /// repair may take of it; otherwise they run at full speed.
    pub fn read_blob<'a>(
        &'a self,
        extent: &'a Extent,
    ) -> BoxFuture<'a, Result<BlobReader, ReadError>> {
        Box::pin(async move {
            let extents = std::slice::from_ref(extent);
            Ok(BlobReader {
                shared: Arc::clone(&self.shared),
                plan: ReadPlan::for_extents(&self.shared, extents, extent.stored_len).await?,
                cells: Vec::new().into_iter(),
            })
        })
    }
}

impl BlobReader {
    /// Returns the next bytes, or `None` at the end. Cancel safe.
    #[expect(clippy::should_implement_trait, reason = "it returns a future")]
    pub fn next(&mut self) -> BoxFuture<'_, Result<Option<Bytes>, ReadError>> {
        Box::pin(async move {
            if self.cells.as_slice().is_empty()
                && let Some(step) = self.plan.peek(ReadSize::Stripe)
            {
                let cells = match &step {
                    ReadStep::Inline(bytes) => vec![bytes.clone()],
                    ReadStep::Stripe(read) => read.fetch_in_background(&self.shared).await?,
                };
                self.plan.advance(&step);
                self.cells = cells.into_iter();
            }
            Ok(self.cells.next())
        })
    }
}
