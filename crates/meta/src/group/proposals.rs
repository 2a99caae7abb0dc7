//! Group commit: under load, proposals enter the log in batches.
//!
//! Each batch costs every replica a message, a sync and a write to its tables. Left alone, Raft starts a new batch
//! as soon as one proposal is there, so the batches stay small however many proposals are in flight.
//!
//! So a batch starts only when few proposals are in flight, when it is large, or after the pause of `spacing`.

use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::Metrics;
use cairn_runtime::metrics::{Histogram, Timer};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::Instant;
use openraft::error::Fatal;
use openraft::raft::WriteOption;
use openraft::raft::WriteResult;
use tokio::runtime::Handle;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use super::MAX_COMMAND_LEN;
use crate::consensus::{GroupRaft, Proposal, RaftInstant, TypeConfig};
use crate::spacing::{FEW_ENTRIES, Spacing};

/// Number of queued proposals that start at once, because a longer batch would save little. Replication, the log
/// and the tables then work on different batches at the same time.
const LARGE_BATCH_LEN: usize = 128;

/// Maximum number of proposals in a batch, and in the queue. Further callers wait.
const BATCH_LEN_MAX: usize = 256;

type Written = Result<WriteResult<TypeConfig>, Fatal<TypeConfig>>;

struct QueuedProposal {
    proposal: Proposal,
    caller: oneshot::Sender<Written>,
    /// Held until Raft has a result, also if the caller gives up.
    room: OwnedSemaphorePermit,
}

/// Queue of the proposals of one group. Its task ends when this handle is dropped.
pub(crate) struct Proposals {
    queue: mpsc::Sender<QueuedProposal>,
    /// One permit for each byte that may be queued or in flight. Never closed.
    room: Arc<Semaphore>,
    has_large_batch: Arc<Notify>,
    commit_seconds: Histogram,
}

impl Proposals {
    /// Starts the task that passes the proposals to `raft`. Those without a result take at most `window_len` bytes.
    /// `has_network` is `false` if all replicas run in this process.
    pub(crate) fn start(
        raft: GroupRaft,
        window_len: usize,
        has_network: bool,
        runtime: &Handle,
        metrics: &Metrics,
    ) -> Self {
        let (sender, queue) = mpsc::channel(BATCH_LEN_MAX);
        let has_large_batch = Arc::new(Notify::new());
        let load = Load {
            has_network,
            ..Load::default()
        };
        runtime.spawn(run(raft, queue, Arc::clone(&has_large_batch), load));
        Self {
            queue: sender,
            room: Arc::new(Semaphore::new(window_len.max(MAX_COMMAND_LEN))),
            has_large_batch,
            commit_seconds: metrics.seconds("cairn_raft_commit_seconds", &[]),
        }
    }

    /// Whether a proposal of `len` bytes would be queued without waiting for the results of others.
    pub(super) fn has_room(&self, len: usize) -> bool {
        self.room.available_permits() >= len
    }

    /// Writes a proposal of at most `MAX_COMMAND_LEN` bytes to the log, and waits until it is applied. If the future
    /// is dropped, the proposal may still be committed.
    pub(super) async fn write(&self, proposal: Proposal) -> Written {
        let _timer = Timer::start(&self.commit_seconds);
        let len = u32::try_from(proposal.0.len()).expect("at most `MAX_COMMAND_LEN`");
        let room = Arc::clone(&self.room).acquire_many_owned(len).await;
        let (caller, result) = oneshot::channel();
        let queued = QueuedProposal {
            proposal,
            caller,
            room: room.expect("never closed"),
        };
        self.queue.send(queued).await.map_err(|_| Fatal::Stopped)?;
        if BATCH_LEN_MAX - self.queue.capacity() >= LARGE_BATCH_LEN {
            self.has_large_batch.notify_one();
        }
        result.await.unwrap_or(Err(Fatal::Stopped))
    }
}

/// Batch that has all its results.
struct EndedBatch {
    len: usize,
    /// Time until the batch was applied; `None` if it has failed.
    latency: Option<Duration>,
}

/// Proposals in flight, and the latency of earlier ones.
#[derive(Default)]
struct Load {
    in_flight: usize,
    /// Replicas in one process get one append at a time, so a shorter pause would only make their batches smaller.
    has_network: bool,
    spacing: Spacing,
}

impl Load {
    fn record(&mut self, batch: &EndedBatch) {
        self.in_flight -= batch.len;
        if let Some(latency) = batch.latency.filter(|_| self.has_network) {
            self.spacing.record(latency, batch.len);
        }
    }
}

async fn run(
    raft: GroupRaft,
    mut queue: mpsc::Receiver<QueuedProposal>,
    has_large_batch: Arc<Notify>,
    mut load: Load,
) {
    let mut batches = FuturesUnordered::new();
    loop {
        let mut batch = Vec::new();
        tokio::select! {
            biased;
            Some(ended) = batches.next() => load.record(&ended),
            count = queue.recv_many(&mut batch, BATCH_LEN_MAX) => if count == 0 {
                return;
            },
        }
        batch.retain(|queued| !queued.caller.is_closed());
        if batch.is_empty() {
            continue;
        }
        load.in_flight += batch.len();
        batches.push(write_batch(&raft, batch));
        // After the pause, the next batch starts beside the others.
        let _ = tokio::time::timeout(load.spacing.pause(), async {
            while load.in_flight >= FEW_ENTRIES && queue.len() < LARGE_BATCH_LEN {
                tokio::select! {
                    biased;
                    Some(ended) = batches.next() => load.record(&ended),
                    () = has_large_batch.notified() => {}
                }
            }
        })
        .await;
    }
}

/// Writes a batch and hands out the results.
async fn write_batch(raft: &GroupRaft, batch: Vec<QueuedProposal>) -> EndedBatch {
    let len = batch.len();
    let started = RaftInstant::now();
    let (proposals, callers): (Vec<_>, Vec<_>) = batch
        .into_iter()
        .map(|queued| (queued.proposal, (queued.caller, queued.room)))
        .unzip();
    let mut applied = 0;
    // If the group stops, the callers without a result find their channels closed.
    if let Ok(mut results) = raft
        .client_write_many(proposals, WriteOption::default())
        .await
    {
        for (caller, _room) in callers {
            let Some(result) = results.next().await else {
                break;
            };
            applied += usize::from(matches!(result, Ok(Ok(_))));
            // Sending fails if the caller was cancelled.
            let _ = caller.send(result);
        }
    }
    let latency = (applied == len).then(|| started.elapsed());
    EndedBatch { len, latency }
}
