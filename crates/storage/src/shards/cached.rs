//! Reads from the page cache on the caller's thread.

use cairn_cluster_client::shards::FrameCheck;
use cairn_types::id::BlobId;

use super::{CellFrames, CellSlice, Shards, reader};

impl Shards {
    /// Reads frames for a client without blocking, if an earlier read has left them in the page cache. Returns `None`
    /// if they need an ordinary read. With `FrameCheck::Tags`, the frames are unverified.
    pub(crate) fn read_cached(
        &self,
        blob: BlobId,
        shard: u8,
        slice: CellSlice,
        check: FrameCheck,
    ) -> Option<CellFrames> {
        // For evicted bytes, Linux may start a read, and for that waits until the device's queue has room.
        if self.threads.job_count() >= self.threads.thread_count() {
            return None;
        }
        let frames = reader::read_cached(check, &self.core, blob, shard, slice)?;
        self.record_client_use();
        Some(frames)
    }
}
