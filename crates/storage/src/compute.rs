//! Reductions of arrays next to the disks. A caller that gets no result computes it itself, so this node gives
//! up early instead of waiting or retrying.

mod encoded;
mod memory;
mod plain;
mod reads;

use std::time::Duration;

use cairn_cluster_client::ShardClient;
use cairn_compute::ReduceError;
use cairn_runtime::metrics::Histogram;
use cairn_runtime::{LowPriorityPool, Metrics};

use crate::shards::ReadError;
use memory::ComputeMemory;
pub(crate) use plain::ArrayPiece;
pub(crate) use reads::StoredPiece;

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
}

async fn in_time<T>(timeout: Duration, read: impl Future<Output = T>) -> Result<T, ComputeError> {
    let read = tokio::time::timeout(timeout, read).await;
    read.map_err(|_| ComputeError::Late)
}
