//! MD5 of bodies, computed on the CPU pool for several bodies at once.
//!
//! Hashing eight streams costs little more than hashing one, but only if their bytes are there at the same time. So a
//! stripe waits in a queue until the body's next stripe has arrived. Whichever body first needs its result then
//! hashes the queued stripes of the others too. A lane is slower than a thread of its own, so bodies share a thread
//! only while the pool is busy.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use cairn_hashes::Md5;
use cairn_runtime::{CpuPool, Mutex};
use tokio::sync::oneshot;

/// Maximum number of bytes that are hashed directly on the async thread. For so few bytes, handing the work
/// to the CPU pool costs more time than it saves. Hashing 16 KiB takes about 30 µs.
const ASYNC_HASHING_LEN: usize = 32 * 1024;

/// Bytes of all bodies that wait to be hashed, oldest first. Each body has at most one job. Clones share the queue.
#[derive(Clone, Default)]
pub(crate) struct HashQueue {
    jobs: Arc<Mutex<VecDeque<Job>>>,
    /// Token of which each body holds a clone while it is hashed through the queue.
    members: Arc<()>,
}

struct Job {
    /// Identity of the job, shared with its `QueuedJob`.
    id: Arc<()>,
    md5: Md5,
    pieces: VecDeque<Bytes>,
    result: oneshot::Sender<Md5>,
}

/// MD5 of the bytes of one body so far. Its methods are not cancel safe: dropping their futures loses the state.
#[derive(Default)]
pub(super) struct Md5Digest {
    /// State of the hash, unless a job has it.
    md5: Md5,
    queued: Option<QueuedJob>,
    membership: Option<Arc<()>>,
}

/// Handle of a job. Dropping it removes the job from the queue, and so releases its memory.
struct QueuedJob {
    id: Arc<()>,
    jobs: Arc<Mutex<VecDeque<Job>>>,
    result: oneshot::Receiver<Md5>,
}

impl Md5Digest {
    /// Returns a copy, from which an attempt to write a blob continues. Nothing may be queued.
    pub(super) fn fork(&self) -> Self {
        assert!(self.queued.is_none(), "the digest must be flushed");
        Self {
            md5: self.md5.clone(),
            ..Self::default()
        }
    }

    /// Hashes the bytes that were queued before, and queues these. They stay in memory until `flush` or the next
    /// call, unless another body takes them along.
    pub(super) async fn push(&mut self, queue: &HashQueue, cpu: &CpuPool, pieces: Vec<Bytes>) {
        self.flush(cpu).await;
        if pieces.iter().map(Bytes::len).sum::<usize>() <= ASYNC_HASHING_LEN {
            return pieces.iter().for_each(|piece| self.md5.update(piece));
        }
        self.membership
            .get_or_insert_with(|| Arc::clone(&queue.members));
        let id = Arc::new(());
        let (sender, result) = oneshot::channel();
        queue.jobs.lock().push_back(Job {
            id: Arc::clone(&id),
            md5: std::mem::take(&mut self.md5),
            pieces: pieces.into(),
            result: sender,
        });
        let jobs = Arc::clone(&queue.jobs);
        self.queued = Some(QueuedJob { id, jobs, result });
    }

    /// Returns the number of other bodies that are being hashed, for which the queued bytes may wait.
    pub(super) fn other_count(&self) -> usize {
        // The queue and this body have one reference each.
        self.membership
            .as_ref()
            .map_or(0, |members| Arc::strong_count(members).saturating_sub(2))
    }

    /// Hashes the queued bytes now.
    pub(super) async fn flush(&mut self, cpu: &CpuPool) {
        let Some(mut queued) = self.queued.take() else {
            return;
        };
        let id = Arc::clone(&queued.id);
        let jobs = Arc::clone(&queued.jobs);
        let lane_count = if cpu.is_busy() { Md5::lane_count() } else { 1 };
        // The jobs are taken on the pool, so that none is lost if this future is dropped.
        let hashing = cpu.run(move || hash(take_batch(&jobs, &id, lane_count)));
        let result = tokio::select! {
            biased;
            result = &mut queued.result => result,
            () = hashing => (&mut queued.result).await,
        };
        self.md5 = result.expect("a job is dropped only with its handle");
    }

    /// Returns the digest. Nothing may be queued.
    pub(super) fn finish(self) -> [u8; 16] {
        self.fork().md5.finish()
    }
}

impl Drop for QueuedJob {
    fn drop(&mut self) {
        self.jobs
            .lock()
            .retain(|job| !Arc::ptr_eq(&job.id, &self.id));
    }
}

/// Takes the job `id` and the oldest others, one for each lane. Takes nothing if that job has been taken already.
fn take_batch(jobs: &Mutex<VecDeque<Job>>, id: &Arc<()>, lane_count: usize) -> Vec<Job> {
    let mut jobs = jobs.lock();
    let position = jobs.iter().position(|job| Arc::ptr_eq(&job.id, id));
    let Some(own) = position.and_then(|position| jobs.remove(position)) else {
        return Vec::new();
    };
    let others = jobs.len().min(lane_count - 1);
    jobs.drain(..others).chain([own]).collect()
}

/// Hashes one piece of each job at a time, so that a short job does not wait for the end of a long one.
fn hash(mut jobs: Vec<Job>) {
    while !jobs.is_empty() {
        let pieces: Vec<Bytes> = jobs
            .iter_mut()
            .map(|job| job.pieces.pop_front().unwrap_or_default())
            .collect();
        let states = jobs.iter_mut().map(|job| &mut job.md5);
        Md5::update_all(states.zip(pieces.iter().map(Bytes::as_ref)));
        drop(pieces);
        for job in jobs.extract_if(.., |job| job.pieces.is_empty()) {
            // Sending fails if the upload was cancelled.
            let _ = job.result.send(job.md5);
        }
    }
}

#[cfg(test)]
mod tests {
    use md5::Digest as _;

    use super::*;

    fn stripe(seed: u8, piece_count: u8) -> Vec<Bytes> {
        let piece =
            |number| Bytes::from(vec![seed ^ number; ASYNC_HASHING_LEN + usize::from(seed)]);
        (0..piece_count).map(piece).collect()
    }

    #[tokio::test]
    async fn bodies_that_are_hashed_together_get_their_own_digests() {
        let queue = HashQueue::default();
        let cpu = CpuPool::new(2).unwrap();
        let body = async |seed: u8| {
            let stripes = [
                stripe(seed, 4),
                vec![Bytes::from_static(b"short")],
                stripe(!seed, 1 + seed % 3),
            ];
            let mut digest = Md5Digest::default();
            for pieces in stripes.clone() {
                digest.push(&queue, &cpu, pieces).await;
                tokio::task::yield_now().await;
            }
            digest.flush(&cpu).await;
            let expected: [u8; 16] = md5::Md5::digest(stripes.concat().concat()).into();
            assert_eq!(digest.finish(), expected, "{seed}");
        };
        futures::future::join_all((0..40).map(body)).await;
    }

    #[tokio::test]
    async fn bodies_get_a_thread_each_while_the_pool_is_idle() {
        let queue = HashQueue::default();
        let cpu = CpuPool::new(8).unwrap();
        let [mut first, mut second] = std::array::from_fn(|_| Md5Digest::default());
        first.push(&queue, &cpu, stripe(1, 2)).await;
        second.push(&queue, &cpu, stripe(2, 2)).await;
        first.flush(&cpu).await;
        assert_eq!(queue.jobs.lock().len(), 1);
    }

    #[tokio::test]
    async fn flush_takes_other_bodies_along_and_a_dropped_body_leaves_the_queue() {
        let queue = HashQueue::default();
        let cpu = CpuPool::new(1).unwrap();
        let [mut first, mut second, mut dropped] = std::array::from_fn(|_| Md5Digest::default());
        first.push(&queue, &cpu, stripe(1, 2)).await;
        assert_eq!(first.other_count(), 0);
        second.push(&queue, &cpu, stripe(2, 2)).await;
        dropped.push(&queue, &cpu, stripe(3, 2)).await;
        drop(dropped);
        assert_eq!(first.other_count(), 1);
        assert_eq!(queue.jobs.lock().len(), 2);
        first.flush(&cpu).await;
        assert!(queue.jobs.lock().is_empty());
    }
}
