//! Reductions of arrays next to the disks. A caller that gets no result computes it itself, so this node gives
//! up early instead of waiting or retrying.

mod encoded;
mod memory;

use std::sync::Arc;
use std::time::Duration;

use cairn_client::ShardClient;
use cairn_client::shards::{CellRange, ReducedCells, ShardAddress};
use cairn_compute::{ReduceError, Reducer, Reduction};
use cairn_runtime::metrics::Histogram;
use cairn_runtime::{LowPriorityPool, Metrics};

use crate::shards::{RangeBytes, ReadError, Shards};
pub(crate) use encoded::StoredPiece;
use memory::ComputeMemory;

/// Time after which a read from a disk of this node counts as failed. It includes the wait for the processor.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Resources for the reductions of a storage node.
#[derive(Debug)]
pub struct Compute {
    pool: LowPriorityPool,
    memory: ComputeMemory,
    peers: Option<ShardClient>,
    decode_seconds: Histogram,
}

/// Reason why a node returns no result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ComputeError {
    #[error("{0} bytes of memory are not free")]
    Busy(u64),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("a disk did not return a cell in time")]
    Late,
    /// A cell of an encoded array is unavailable, on this node or on another. Contains the reason.
    #[error("read a cell of the array: {0}")]
    Cell(String),
    #[error(transparent)]
    Pieces(#[from] ReduceError),
}

impl Compute {
    /// Creates the resources. `memory_bytes` limits accumulators, results and decoding. `peers` reads from
    /// other storage nodes; it is `None` if this node is the only one.
    pub fn new(
        pool: LowPriorityPool,
        memory_bytes: u64,
        peers: Option<ShardClient>,
        metrics: &Metrics,
    ) -> Self {
        let used = metrics.gauge("cairn_active_storage_memory_used_bytes", &[]);
        Self {
            pool,
            memory: ComputeMemory::new(memory_bytes, used),
            peers,
            decode_seconds: metrics.seconds("cairn_active_storage_decode_seconds", &[]),
        }
    }

    /// Reduces pieces of a shard on `disk`, each with its position in the array. Skips damaged pieces.
    pub(crate) async fn reduce(
        &self,
        disk: &Shards,
        shard: ShardAddress,
        reduction: Reduction,
        pieces: Vec<(u64, CellRange)>,
    ) -> Result<ReducedCells, ComputeError> {
        let memory_len = reduction.memory_len();
        let _memory = self.memory.reserve(memory_len).await?;
        let located = in_time(READ_TIMEOUT, disk.locate(shard.blob, shard.shard)).await??;
        let ranges: Arc<[CellRange]> = pieces.iter().map(|(_, range)| *range).collect();
        let start = move || Reducer::new(&reduction);
        let mut reducer = self.pool.run_sized(memory_len, start).await;
        let (mut next, mut skipped, mut read_bytes) = (0, Vec::new(), 0);
        while next < pieces.len() {
            let _admitted = disk.admit_step().await;
            let results = in_time(READ_TIMEOUT, disk.read_step(&located, &ranges, next)).await?;
            let (mut intact, mut len) = (Vec::new(), 0);
            for (result, (offset, _)) in results.into_iter().zip(pieces.iter().skip(next)) {
                match result {
                    Ok(bytes) => {
                        len += bytes.read_len as u64;
                        intact.push((*offset, bytes));
                    }
                    Err(ReadError::Damaged { .. }) => skipped.push(next),
                    Err(error) => return Err(error.into()),
                }
                next += 1;
            }
            read_bytes += len;
            let job = move || push(reducer, intact);
            reducer = self.pool.run_sized(len, job).await?;
        }
        let finish = || reducer.into_partial();
        Ok(ReducedCells {
            partial: self.pool.run_sized(memory_len, finish).await,
            skipped,
            read_bytes,
        })
    }
}

fn push(mut reducer: Reducer, pieces: Vec<(u64, RangeBytes)>) -> Result<Reducer, ReduceError> {
    for (mut offset, bytes) in pieces {
        for (index, part) in bytes.parts.into_iter().enumerate() {
            if index > 0 {
                LowPriorityPool::give_way();
            }
            reducer.push(offset, &part)?;
            offset += part.len() as u64;
        }
    }
    Ok(reducer)
}

async fn in_time<T>(timeout: Duration, read: impl Future<Output = T>) -> Result<T, ComputeError> {
    let read = tokio::time::timeout(timeout, read).await;
    read.map_err(|_| ComputeError::Late)
}
