//! Queues for keys whose work takes long. Each has limits of its own, so that a slow or unreachable cold tier
//! delays only the keys that need it.
//!
//! A waiting key costs neither a write nor memory: it stays due, and its queue keeps only a range of the
//! schedule that contains it.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use cairn_lifecycle::{Transfer, TransferKind};
use cairn_runtime::{Backoff, Mutex};
use cairn_types::id::BucketId;
use cairn_types::name::ObjectKey;
use cairn_types::storage_class::StorageClass;
use futures::{StreamExt, stream};
use tokio::sync::{Notify, Semaphore, SemaphorePermit};

use super::backlog::{Backlog, DueRange};
use super::group::GroupWorker;
use super::{batch, job};

/// Maximum number of jobs per queue in a group, and of transfers per queue in the process, for each node that
/// shares the queue's transfers.
const CONCURRENCY: usize = 4;

/// Maximum number of nodes by which `CONCURRENCY` is multiplied.
const NODES_MAX: u8 = 6;

/// Permits that a transfer takes if only this node can run it. Every number up to `NODES_MAX` divides it.
const TRANSFER_PERMITS: u8 = 60;

/// Pauses of a key whose transfer has failed.
const KEY_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_mins(10));

/// Pauses before a transfer if the previous ones of its queue have failed.
const QUEUE_BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(3));

/// Maximum number of keys whose failures are counted. Beyond it, all counts start again.
const FAILING_KEYS_MAX: usize = 4096;

pub(super) type BucketKey = (BucketId, ObjectKey);

/// Kind of slow work. A key with several kinds waits in the queue of the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WorkKind {
    /// Restores of versions of this class.
    Restore(StorageClass),
    /// Moves to the pool or tier of one class, so that a dead tier delays no other class.
    Transition(StorageClass),
    /// Keys with more versions or actions than one request takes.
    LongHistory,
}

/// Queues of one data group.
pub(super) struct Queues {
    by_kind: BTreeMap<WorkKind, Queue>,
    /// Ranges with keys whose jobs are running or about to run.
    started: Mutex<Backlog>,
    /// Keys with a running job.
    claimed: Mutex<HashSet<BucketKey>>,
    /// Number of consecutive jobs with a failed transfer, by key.
    failures: Mutex<HashMap<BucketKey, Backoff>>,
}

#[derive(Default)]
struct Queue {
    backlog: Mutex<Backlog>,
    added: Notify,
}

/// Exclusive right to run a job for a key, until it is dropped.
pub(super) struct Claim<'a> {
    queues: &'a Queues,
    key: BucketKey,
}

/// Limit on the transfers of one queue in the process.
pub(super) struct TransferSlots {
    permits: Semaphore,
    backoff: Mutex<Backoff>,
}

/// Runs the jobs of a queue, forever. Cancel safe.
pub(super) async fn run(worker: &GroupWorker<'_>, kind: WorkKind) {
    let pages = stream::repeat(kind).then(|kind| Box::pin(next_jobs(worker, kind)));
    let keys = pages.flat_map(stream::iter).boxed();
    // The target of a class can change while the queue runs, so the jobs suffice for a pool.
    let nodes = match kind {
        WorkKind::Transition(_) => worker
            .process
            .topology
            .current()
            .topology()
            .meta_nodes
            .len(),
        WorkKind::Restore(_) | WorkKind::LongHistory => 1,
    };
    let jobs = CONCURRENCY * nodes.clamp(1, NODES_MAX.into());
    keys.for_each_concurrent(jobs, |key| job::run(worker, key))
        .await;
}

/// Returns the keys of a queue in its next page. If there is no page, waits for one and returns no keys.
async fn next_jobs(worker: &GroupWorker<'_>, kind: WorkKind) -> Vec<BucketKey> {
    let queue = worker.queues.queue(kind);
    let Some(range) = queue.backlog.lock().pop() else {
        queue.added.notified().await;
        return Vec::new();
    };
    let mut outcome = batch::process_page(worker, range, Some(kind)).await;
    queue.backlog.lock().append(&mut outcome.rest);
    outcome.jobs
}

impl WorkKind {
    pub(super) fn all() -> impl Iterator<Item = Self> {
        let restores = StorageClass::ALL.map(Self::Restore).into_iter();
        let transitions = StorageClass::ALL.map(Self::Transition);
        restores.chain(transitions).chain([Self::LongHistory])
    }

    /// Returns the number of nodes that share the queue's transfers. Only copies between pools run elsewhere.
    pub(super) fn node_count(self, worker: &GroupWorker<'_>) -> u8 {
        let process = worker.process;
        match self {
            Self::Transition(class) if process.topology.current().mapped_pool(class).is_some() => {
                let count = u8::try_from(process.transfers.recoder.node_count());
                count.map_or(NODES_MAX, |count| count.min(NODES_MAX))
            }
            _ => 1,
        }
    }

    pub(super) const fn of(transfer: &Transfer) -> Self {
        match transfer.kind {
            TransferKind::Transition => Self::Transition(transfer.class),
            TransferKind::Restore { .. } => Self::Restore(transfer.class),
        }
    }
}

impl Queues {
    pub(super) fn new() -> Self {
        Self {
            by_kind: WorkKind::all()
                .map(|kind| (kind, Queue::default()))
                .collect(),
            started: Mutex::default(),
            claimed: Mutex::default(),
            failures: Mutex::default(),
        }
    }

    /// Adds a range that contains keys of a queue.
    pub(super) fn add(&self, kind: WorkKind, range: DueRange) {
        let queue = self.queue(kind);
        queue.backlog.lock().push(range);
        queue.added.notify_one();
    }

    /// Adds a range that contains keys with a job, so that they can expire even if the job stalls.
    pub(super) fn add_started(&self, range: DueRange) {
        self.started.lock().push(range);
    }

    /// Empties the queues, and returns one range with all keys that may be unfinished.
    pub(super) fn take_unfinished(&self) -> Option<DueRange> {
        let mut all = std::mem::take(&mut *self.started.lock());
        for queue in self.by_kind.values() {
            all.append(&mut queue.backlog.lock());
        }
        all.into_span()
    }

    /// Claims a key; `None` if it has a running job.
    pub(super) fn claim(&self, key: BucketKey) -> Option<Claim<'_>> {
        let is_new = self.claimed.lock().insert(key.clone());
        is_new.then(|| Claim { queues: self, key })
    }

    pub(super) fn is_claimed(&self, key: &BucketKey) -> bool {
        self.claimed.lock().contains(key)
    }

    /// Records a failed transfer of a key, and returns the time until its next attempt.
    pub(super) fn record_failure(&self, key: &BucketKey) -> Duration {
        let mut failures = self.failures.lock();
        if failures.len() >= FAILING_KEYS_MAX {
            failures.clear();
        }
        failures
            .entry(key.clone())
            .or_insert(KEY_BACKOFF)
            .next_delay()
    }

    pub(super) fn forget_failures(&self, key: &BucketKey) {
        self.failures.lock().remove(key);
    }

    fn queue(&self, kind: WorkKind) -> &Queue {
        self.by_kind.get(&kind).expect("every kind has a queue")
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.queues.claimed.lock().remove(&self.key);
    }
}

impl TransferSlots {
    pub(super) fn new() -> Self {
        Self {
            permits: Semaphore::new(CONCURRENCY * usize::from(TRANSFER_PERMITS)),
            backoff: Mutex::new(QUEUE_BACKOFF),
        }
    }

    /// Waits for a free slot, and after failures also for the backoff. Cancel safe.
    pub(super) async fn acquire(&self, node_count: u8) -> SemaphorePermit<'_> {
        let permit = self
            .permits
            .acquire_many((TRANSFER_PERMITS / node_count).into())
            .await
            .expect("never closed");
        let pause = self.backoff.lock().last_delay();
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
        permit
    }

    pub(super) fn record_success(&self) {
        self.backoff.lock().reset();
    }

    pub(super) fn record_failure(&self) {
        self.backoff.lock().next_delay();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(name: &str) -> BucketKey {
        (BucketId::new(1), ObjectKey::parse(name).unwrap())
    }

    #[test]
    fn key_has_one_job_at_a_time() {
        let queues = Queues::new();
        let claim = queues.claim(key("a")).unwrap();
        assert!(queues.claim(key("a")).is_none());
        assert!(queues.is_claimed(&key("a")));
        drop(claim);
        assert!(queues.claim(key("a")).is_some());
    }

    #[test]
    fn backoff_of_a_key_grows_to_its_limit_and_does_not_affect_other_keys() {
        let queues = Queues::new();
        let fail = |name| queues.record_failure(&key(name)).as_secs();
        let pauses: Vec<_> = (0..100).map(|_| fail("a")).collect();
        assert_eq!((&pauses[..3], pauses[99]), (&[1, 2, 4][..], 600));
        assert_eq!(fail("b"), 1);
        queues.forget_failures(&key("a"));
        assert_eq!(fail("a"), 1);
    }
}
