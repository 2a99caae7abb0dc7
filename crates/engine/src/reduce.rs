//! Reductions of arrays that are stored in objects, computed as near to the disks as is useful.
//!
//! - `plain`: an array that is stored as it is. Storage nodes reduce their own cells, and this process merges
//!   their partial results.
//! - `encoded`: a compressed or shuffled array. The storage node that holds most of it decodes it.
//!
//! The calls for an encrypted array carry its data key. A package that straddles cells is reduced by the node on
//! which it starts. The key of an SSE-C version stays in this process, and so does the work.
//!
//! Storage nodes are only an optimization. Whatever a node does not deliver, for any reason, is read as for a
//! download and reduced in this process.

mod batches;
mod cost;
mod encoded;
mod memory;
mod plain;
mod push_down;
mod reads;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::shards::Decoding;
use cairn_compute::{DecodeError, Encoding, LengthError, Operation, Output, Reduction};
use cairn_crypto::DataKey;
use cairn_runtime::phases;
use cairn_runtime::slots::Claimant;
use cairn_runtime::{LowPriorityPool, Metrics};
use cairn_types::encryption::EncryptionMode;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::ObjectVersion;
use futures::future::BoxFuture;

use crate::budget::Reservation;
use crate::engine::{Engine, SharedEngine};
use crate::error::ReadError;
use crate::get::parts::PartRows;
use crate::get::pin::BlobPins;
use crate::get::plan::{ReadForm, ReadPlan};
pub use cost::ReduceCost;
use cost::{CostMeter, ReduceMetrics};
use memory::ReduceMemory;

/// Limits of the reductions of one process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReduceLimits {
    /// Maximum length in bytes of an array after decompression.
    pub decoded_len_max: u64,
    /// Memory in bytes for accumulators, results and decoding. An eighth of it is only for small requests.
    pub memory_bytes: u64,
    /// Maximum number of threads that compute; 0 means one per CPU.
    pub threads: usize,
}

impl Default for ReduceLimits {
    fn default() -> Self {
        Self {
            decoded_len_max: 1 << 30,
            memory_bytes: 1 << 30,
            threads: 0,
        }
    }
}

/// Reduction of a byte range of a version.
#[derive(Debug, Clone)]
pub struct ReduceRequest {
    /// Bytes of the version that store the array.
    pub range: Range<u64>,
    /// Computation, and the layout of the decoded array.
    pub reduction: Reduction,
    /// Compression and filters of the stored bytes.
    pub encoding: Encoding,
    /// Data key of the version, if it is encrypted.
    pub key: Option<DataKey>,
    /// Caller whose share of the memory the reduction uses.
    pub claimant: Claimant,
}

/// Result of a reduction.
#[derive(Debug)]
pub struct Reduced {
    /// Computed elements, with their shape and counts.
    pub output: Output,
    /// Bytes that were read and transferred.
    pub cost: ReduceCost,
    /// Memory for `output`. The caller keeps it until the output is sent.
    pub memory: Reservation,
}

/// Failure of a reduction.
#[derive(Debug, thiserror::Error)]
pub enum ReduceError {
    /// The stored bytes cannot be read. After `Superseded`, the caller should look up the key again.
    #[error("read the array")]
    Read(#[from] ReadError),
    /// The length of the range does not match the shape or the data type.
    #[error(transparent)]
    Length(#[from] LengthError),
    /// The stored bytes are not valid in their encoding, or decode to a wrong or excessive length.
    #[error(transparent)]
    Decode(#[from] DecodeError),
    /// The request can never be served with the configured memory.
    #[error("the request needs {needed} bytes of memory, but the limit is {limit}")]
    TooLarge {
        /// Memory that the request needs, in bytes.
        needed: u64,
        /// Most memory that one request may take, in bytes.
        limit: u64,
    },
    /// No memory became free in time.
    #[error("too many reductions are running")]
    Busy,
    /// The partial results do not add up to the selection, which is a defect of a node or of this process.
    #[error("combine the partial results")]
    Inconsistent(#[from] cairn_compute::ReduceError),
}

/// Resources that all reductions of an engine share. Downloads and uploads use none of them.
pub(crate) struct Reductions {
    pool: LowPriorityPool,
    memory: ReduceMemory,
    metrics: ReduceMetrics,
}

/// Context of one running reduction. Clones share the cost.
#[derive(Clone)]
struct Run {
    shared: Arc<SharedEngine>,
    cost: Arc<CostMeter>,
    access: NodeAccess,
    claimant: Arc<Claimant>,
}

/// Ability of storage nodes to read an array.
#[derive(Clone)]
enum NodeAccess {
    /// The array is not encrypted.
    Plain,
    /// The array is encrypted, and calls carry this key.
    Key(DataKey),
    /// The array is encrypted with a key that nodes do not get.
    Withheld,
}

impl Reductions {
    pub(crate) fn new(limits: ReduceLimits, timeout: Duration, metrics: &Metrics) -> Self {
        let pool = LowPriorityPool::new("reduce", limits.threads);
        let used = metrics.gauge("cairn_active_storage_memory_used_bytes", &[]);
        Self {
            memory: ReduceMemory::new(limits.memory_bytes, pool.threads(), timeout, used),
            metrics: ReduceMetrics::new(metrics),
            pool,
        }
    }
}

impl Engine {
    /// Reduces the array in a range of a version. `version` must be a complete record, not a `head` result.
    /// Replacing the version meanwhile does not change the result.
    ///
    /// Memory does not depend on the length of the range, except for results and for encodings that cannot be
    /// streamed. Dropping the future stops the work, also on the storage nodes.
    ///
    /// # Errors
    /// See `ReduceError`.
    pub fn reduce<'a>(
        &'a self,
        bucket: &'a Arc<BucketEntry>,
        version: &'a ObjectVersion,
        request: ReduceRequest,
    ) -> BoxFuture<'a, Result<Reduced, ReduceError>> {
        Box::pin(async move {
            let access = match (&version.headers.encryption, &request.key) {
                (None, _) => NodeAccess::Plain,
                (Some(sealed), Some(key)) if sealed.mode != EncryptionMode::Customer => {
                    NodeAccess::Key(key.clone())
                }
                (Some(_), _) => NodeAccess::Withheld,
            };
            let run = Run {
                shared: Arc::clone(&self.shared),
                cost: Arc::default(),
                access,
                claimant: Arc::new(request.claimant.clone()),
            };
            // Boxed because this future is large.
            let computed = Box::pin(self.compute(&run, bucket, version, request)).await;
            let metrics = &run.reductions().metrics;
            metrics.record_cost(&run.cost);
            let (output, mut memory) = computed?;
            metrics.record_result(&run.cost, &output);
            Ok(Reduced {
                memory: memory.split(payload_len(&output)),
                cost: run.cost.total(),
                output,
            })
        })
    }

    /// Returns the threads that compute reductions, for a storage role in the same process.
    pub fn reduction_pool(&self) -> &LowPriorityPool {
        &self.shared.reductions.pool
    }

    async fn compute(
        &self,
        run: &Run,
        bucket: &Arc<BucketEntry>,
        version: &ObjectVersion,
        request: ReduceRequest,
    ) -> Result<(Output, Reservation), ReduceError> {
        let ReduceRequest {
            range,
            reduction,
            encoding,
            key,
            ..
        } = request;
        let form = ReadForm::clear(version, key.as_ref())?;
        let stored_len = range.end.saturating_sub(range.start);
        let rows = PartRows::ByEntry(self.uploads(), bucket);
        let plan = ReadPlan::for_version(&self.shared, rows, version, range, form);
        let plan = plan.await?;
        let _pins = plan
            .has_blobs()
            .then(|| BlobPins::start(&self.shared, &plan));
        if encoding.is_plain() {
            return plain::reduce(run, &plan, reduction.with_array_len(stored_len)?).await;
        }
        let decoding = Decoding {
            reduction,
            encoding,
            stored_len,
            decoded_len_max: self.shared.config.reduce.decoded_len_max,
        };
        encoded::reduce(run, &plan, decoding).await
    }
}

impl Run {
    fn reductions(&self) -> &Reductions {
        &self.shared.reductions
    }

    /// Reserves the working memory of the reduction.
    async fn reserve(&self, needed: u64) -> Result<Reservation, ReduceError> {
        let memory = &self.reductions().memory;
        memory.reserve(&self.claimant, needed).await
    }

    /// Starts `work` on a task of its own, so that it proceeds while the caller waits for something else.
    /// Dropping the returned future ends the task.
    fn spawn<T, F>(
        &self,
        name: &'static str,
        work: F,
    ) -> impl Future<Output = Result<T, ReadError>> + Send + use<T, F>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let work = phases::carry(work);
        let (mut sender, result) = tokio::sync::oneshot::channel();
        self.shared.tasks.spawn(name, async move {
            tokio::select! {
                // Sending fails if the reduction was dropped.
                value = work => drop(sender.send(value)),
                () = sender.closed() => {}
            }
        });
        async { result.await.map_err(|_| ReadError::Stopping) }
    }
}

/// Returns the bytes of an output's elements and counts.
fn payload_len(output: &Output) -> usize {
    output.bytes.len() + size_of_val(output.counts.as_slice())
}

/// Estimates `payload_len` of a reduction's output, to a factor of two. Returns `None` if it depends on the
/// unknown length of the array.
fn output_len(reduction: &Reduction) -> Option<u64> {
    let array = 0..reduction.array_len().unwrap_or(0);
    // The partial result of the whole array has an entry for each output.
    reduction
        .partial_len(std::slice::from_ref(&array))
        .or_else(|| {
            let count_len = if reduction.spec().operation == Operation::Select {
                0
            } else {
                8
            };
            let element_len = reduction.result_type().size() + count_len;
            Some(reduction.selected_count()?.saturating_mul(element_len))
        })
}
