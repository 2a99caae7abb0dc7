//! Reads of cached cells, just before their bytes are sent.
//!
//! If a disk of this process has a cell in the page cache, a download reads it on its own thread, decrypts it and sends
//! it. The bytes stay in the processor's cache meanwhile, whereas bytes that were read ahead would have left it. This is
//! only a shortcut: after any obstacle, an ordinary read gets the same bytes, and finds the cause.

use bytes::Bytes;
use cairn_cluster_client::shards::{FrameCheck, RequestedFrames, ShardAddress};
use cairn_erasure::CellSlice;

use super::blob::{BlobRead, ReadSize};
use super::plan::ReadStep;
use super::{Consumer, RangeReader};
use crate::budget::Reservation;
use crate::engine::SharedEngine;

impl RangeReader {
    /// Moves the next cell from the page cache to `ready`, unless reads have started. Returns the number of bytes that
    /// it has read, or `None` if they need an ordinary read. Does not block.
    pub(super) fn read_from_cache(&mut self) -> Option<usize> {
        if self.consumer != Consumer::Client || !self.reads.is_empty() || self.turn.is_some() {
            return None;
        }
        // Shorter pieces would fit a faster cache, but their writes to the socket cost more than that saves.
        let step = self.plan.peek(ReadSize::Cell)?;
        let ReadStep::Stripe(read) = &step else {
            return None;
        };
        let budget = self.shared.stripe_budget.reads();
        let granted = budget.try_take(self.limit(), read.len())?;
        let pieces = read.run_from_cache(&self.shared, granted.memory)?;
        self.ready.extend(pieces);
        self.plan.advance(&step);
        self.has_begun = true;
        Some(read.len())
    }
}

impl BlobRead {
    /// Like `run`, with the page cache as the only source.
    fn run_from_cache(&self, shared: &SharedEngine, memory: Reservation) -> Option<Vec<Bytes>> {
        let fetch = |check| {
            let slices = self.slices.iter();
            let stored = slices.map(|slice| self.fetch_from_cache(shared, slice, check));
            stored.collect::<Option<Vec<Bytes>>>()
        };
        let mut pieces = match self.decryptor() {
            Some(decryptor) => decryptor.finish(fetch(FrameCheck::Tags)?).ok()?,
            None => fetch(FrameCheck::Hashes)?,
        };
        // A connection drops its buffers in order.
        let last = pieces.pop()?;
        pieces.push(memory.attach_to(last));
        Some(pieces)
    }

    fn fetch_from_cache(
        &self,
        shared: &SharedEngine,
        slice: &CellSlice,
        check: FrameCheck,
    ) -> Option<Bytes> {
        let holders = &self.location.holders;
        let address = ShardAddress {
            disk: holders.best(shared, slice.cell),
            blob: self.location.blob,
            shard: holders.shard(slice.cell.into()),
        };
        let frames = RequestedFrames {
            stripe: slice.stripe,
            first_frame: slice.first_frame,
            frame_count: slice.frame_count,
        };
        let data = shared.shards.read_cached(address, frames, check)?;
        (data.len() == slice.frames_len).then(|| data.slice(slice.skip..slice.skip + slice.take))
    }
}
