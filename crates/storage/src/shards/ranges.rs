//! Reading of byte ranges for reductions, on threads of low priority.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use cairn_cluster_client::shards::CellRange;
use cairn_erasure::FRAME_LEN;
use cairn_runtime::LowPriorityPool;
use cairn_types::id::BlobId;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::{CellSlice, Core, LocatedShard, ReadError, Shards, reader};

/// Number of threads that a disk may have on any machine.
const THREADS_MIN: usize = 4;

/// Maximum number of steps per thread whose bytes are in memory.
const STEPS_PER_THREAD: usize = 2;

/// Bytes after which a step reads no further range. So a step has less than 2 MiB.
const STEP_LEN: usize = 1 << 20;

/// Bytes that a thread reads and verifies before it lets other threads have the processor.
const PART_LEN: usize = 4 * FRAME_LEN;

/// Threads that read one disk for reductions. They are apart from the disk's other threads, so that downloads
/// never queue behind reductions; and apart from the computing threads, which a disk that hangs would block.
#[derive(Debug)]
pub(super) struct RangeReaders {
    threads: LowPriorityPool,
    steps: Semaphore,
}

/// Verified bytes of a `CellRange`.
#[derive(Debug, Default)]
pub(crate) struct RangeBytes {
    /// Consecutive parts of the range.
    pub(crate) parts: Vec<Bytes>,
    /// Length of the frames that were read.
    pub(crate) read_len: usize,
}

impl RangeReaders {
    /// Creates the readers of a disk that has `threads` threads for other reads.
    pub(super) fn new(threads: usize) -> Self {
        let threads = threads.max(THREADS_MIN);
        Self {
            threads: LowPriorityPool::new("disk-reduce", threads),
            steps: Semaphore::new(STEPS_PER_THREAD * threads),
        }
    }
}

impl Shards {
    /// Waits until the bytes of one more `read_step` may be in memory. Callers are served in turn.
    pub(crate) async fn admit_step(&self) -> SemaphorePermit<'_> {
        let permit = self.range_readers.steps.acquire().await;
        permit.expect("the semaphore is never closed")
    }

    /// Reads ranges from index `first` on, until it has about 1 MiB. Returns one result for each of them.
    pub(crate) async fn read_step(
        &self,
        located: &LocatedShard,
        ranges: &Arc<[CellRange]>,
        first: usize,
    ) -> Vec<Result<RangeBytes, ReadError>> {
        self.record_client_use();
        let core = Arc::clone(&self.core);
        let located = located.clone();
        let ranges = Arc::clone(ranges);
        let job = move || {
            let mut results = Vec::new();
            let mut len = 0;
            for range in ranges.iter().skip(first) {
                let result = read_range(&core, &located, *range);
                len += result.as_ref().map_or(range.len, |bytes| bytes.read_len);
                results.push(result);
                if len >= STEP_LEN {
                    break;
                }
            }
            results
        };
        self.range_readers.threads.run(job).await
    }

    /// Looks up a shard and reads one range of it.
    pub(crate) async fn read_range(
        &self,
        blob: BlobId,
        shard: u8,
        range: CellRange,
    ) -> Result<RangeBytes, ReadError> {
        self.record_client_use();
        let located = self.locate(blob, shard).await?;
        let core = Arc::clone(&self.core);
        let job = move || read_range(&core, &located, range);
        self.range_readers.threads.run(job).await
    }
}

fn read_range(
    core: &Core,
    located: &LocatedShard,
    range: CellRange,
) -> Result<RangeBytes, ReadError> {
    let mut bytes = RangeBytes::default();
    let mut start = range.start;
    let end = range.start + range.len;
    while start < end {
        if start > range.start {
            LowPriorityPool::give_way();
        }
        let part_end = (start - start % FRAME_LEN + PART_LEN).min(end);
        let (slice, wanted) = frames_of(range.stripe, start..part_end);
        let frames = reader::read(core, located, slice)?.data;
        if frames.len() < wanted.end {
            return Err(ReadError::OutOfRange);
        }
        bytes.read_len += frames.len();
        bytes.parts.push(frames.slice(wanted));
        start = part_end;
    }
    Ok(bytes)
}

/// Returns the frames that contain these bytes of a cell, and the position of the bytes in them.
pub(crate) fn frames_of(stripe: u32, bytes: Range<usize>) -> (CellSlice, Range<usize>) {
    let first = bytes.start / FRAME_LEN;
    let end = bytes.end.div_ceil(FRAME_LEN);
    let count = |frames: usize| u32::try_from(frames).expect("a cell has at most 16 frames");
    let slice = CellSlice {
        stripe,
        first_frame: count(first),
        frame_count: count(end - first),
    };
    let skipped = first * FRAME_LEN;
    (slice, bytes.start - skipped..bytes.end - skipped)
}
