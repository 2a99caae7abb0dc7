//! Reduction of an array that is stored as it is.
//!
//! Two halves run concurrently. The first offers each batch to the storage nodes, and queues their partial
//! results and the reads of all other pieces. The second adds the queued inputs to one reducer. The order of
//! the queue does not depend on timing, so neither does a float sum, unless a node fails.

use std::collections::VecDeque;
use std::sync::Arc;

use cairn_compute::{Output, Partial, Reducer, Reduction};
use cairn_erasure::FRAME_LEN;
use cairn_runtime::LowPriorityPool;
use futures::future::{Either, ready};
use tokio::sync::mpsc;

use super::batches::{Batch, Batches};
use super::push_down::{PARTIAL_LEN_MAX, PushDown};
use super::reads::{BufferUse, Fetched, PendingRead, start_reads};
use super::{ReduceError, Run, output_len};
use crate::budget::Reservation;
use crate::get::plan::ReadPlan;

/// Number of batches that storage nodes reduce at the same time for one request. Each batch makes one call per
/// data shard.
const WINDOW_LEN: usize = 4;

/// Number of calls up to which the window grows on a machine with many threads. This matters if the machine
/// is also the storage node, and blobs have few data shards.
const CALLS_MAX: usize = 32;

/// Length of a whole array's partial result in bytes up to which the batches are long. Calls are sent and received
/// at normal priority, so their number decides how much a reduction delays other requests.
const SHORT_PARTIAL_LEN_MAX: u64 = 64 * 1024;

/// Maximum number of inputs that wait between the two halves.
const QUEUE_LEN: usize = 16;

/// Bytes that a thread reduces before it lets other threads have the processor.
const STEP_LEN: usize = 256 * 1024;

/// Entry of the queue between the two halves.
enum Input {
    Partial(Partial),
    Read(PendingRead),
}

impl From<PendingRead> for Input {
    fn from(read: PendingRead) -> Self {
        Self::Read(read)
    }
}

/// Reduces the array that `plan` locates. `reduction` has a shape of that length.
pub(super) async fn reduce(
    run: &Run,
    plan: &ReadPlan,
    reduction: Reduction,
) -> Result<(Output, Reservation), ReduceError> {
    let reductions = run.reductions();
    let needed = reduction
        .memory_len()
        .saturating_add(partials_len(&reduction));
    let memory = run.reserve(needed).await?;
    let pool = &reductions.pool;
    let output_len = output_len(&reduction).unwrap_or(u64::MAX);
    let starting = reduction.clone();
    let start = move || match starting.result_without_data() {
        Some(output) => Either::Left(output),
        None => Either::Right(Reducer::new(&starting)),
    };
    let reducer = match pool.run_sized(output_len, start).await {
        Either::Left(output) => return Ok((output, memory)),
        Either::Right(reducer) => reducer,
    };
    let (queue, inputs) = mpsc::channel(QUEUE_LEN);
    let ((), reducer) = tokio::try_join!(
        queue_inputs(run, plan, &reduction, queue),
        add_inputs(pool, reducer, inputs)
    )?;
    let output = pool.run_sized(output_len, || reducer.finish()).await?;
    Ok((output, memory))
}

/// Returns the length of the partial result of the whole array; `None` if the reduction has no partial results.
fn longest_partial_len(reduction: &Reduction) -> Option<u64> {
    let array = 0..reduction.array_len().unwrap_or(0);
    reduction.partial_len(std::slice::from_ref(&array))
}

/// Returns the memory for the partial results that may wait to be merged.
fn partials_len(reduction: &Reduction) -> u64 {
    let longest = longest_partial_len(reduction).map_or(0, |len| len.min(PARTIAL_LEN_MAX));
    (longest * (CALLS_MAX + QUEUE_LEN) as u64).min(reduction.array_len().unwrap_or(0) / 4)
}

async fn queue_inputs(
    run: &Run,
    plan: &ReadPlan,
    reduction: &Reduction,
    queue: mpsc::Sender<Input>,
) -> Result<(), ReduceError> {
    // A shorter gap contains no whole frame, so it is read anyway.
    let mut batches = Batches::new(plan, reduction.needed_ranges(FRAME_LEN as u64 - 1));
    if longest_partial_len(reduction).is_some_and(|len| len <= SHORT_PARTIAL_LEN_MAX) {
        batches = batches.long();
    }
    let push_down = Arc::new(PushDown::new(run, reduction));
    let calls_max = run.reductions().pool.threads().min(CALLS_MAX);
    let mut window = VecDeque::new();
    let mut window_len = WINDOW_LEN;
    loop {
        while window.len() < window_len
            && let Some(batch) = batches.next()
        {
            window.push_back(match batch {
                Batch::Inline(..) => Either::Left(ready(Ok((Vec::new(), batch)))),
                Batch::Blob(pieces) => {
                    let data_shards = pieces.location.geometry.profile().k();
                    window_len = WINDOW_LEN.max(calls_max / data_shards);
                    let offer = Arc::clone(&push_down).offer(pieces);
                    Either::Right(run.spawn("reduce cells", offer))
                }
            });
        }
        let Some(offered) = window.pop_front() else {
            return Ok(());
        };
        let (partials, rest) = offered.await?;
        for partial in partials {
            // The queue closes only after an error, which the other half returns.
            let _ = queue.send(Input::Partial(partial)).await;
        }
        start_reads(run, rest, &queue, BufferUse::UntilDropped).await?;
    }
}

async fn add_inputs(
    pool: &LowPriorityPool,
    mut reducer: Reducer,
    mut inputs: mpsc::Receiver<Input>,
) -> Result<Reducer, ReduceError> {
    while let Some(input) = inputs.recv().await {
        reducer = match input {
            Input::Partial(partial) => {
                let len = partial.payload_len();
                let merge = move || reducer.merge(partial).map(|()| reducer);
                pool.run_sized(len, merge).await?
            }
            Input::Read(read) => {
                let fetched = read.await?;
                let lens = fetched.pieces.iter().map(|(_, bytes)| bytes.len() as u64);
                let len = lens.sum();
                pool.run_sized(len, move || push(reducer, &fetched)).await?
            }
        };
    }
    Ok(reducer)
}

fn push(mut reducer: Reducer, fetched: &Fetched) -> Result<Reducer, cairn_compute::ReduceError> {
    for (offset, bytes) in &fetched.pieces {
        for (at, step) in (*offset..).step_by(STEP_LEN).zip(bytes.chunks(STEP_LEN)) {
            reducer.push(at, step)?;
            if step.len() == STEP_LEN {
                LowPriorityPool::give_way();
            }
        }
    }
    Ok(reducer)
}
