//! Queues of a gateway, and the turns that they hand out.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::metrics::{Counter, Gauge};
use cairn_runtime::phases::{self, Phase};
use cairn_runtime::{Metrics, Mutex, timer_now};
use cairn_s3::operations::Operation;
use cairn_types::id::BucketId;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::backlog::{Backlog, Waiting};
use super::limit::Limit;
use super::meter::{Meter, Progress};
use crate::api_error::ApiError;

/// Floors of the limits for small and for large bodies. Up to this concurrency, a request never waits, also while an
/// ill part makes the store slow.
const SMALL_FLOOR: u32 = 32;
const LARGE_FLOOR: u32 = 16;
const FLOOR_MIN: u32 = 8;

/// Number of waiting requests up to which no overload begins, however slow the store is. Tools that copy files use
/// fewer connections, and slow down by themselves while they wait.
pub(super) const TOLERATED_LEN: u32 = 256;
const TOLERATED_LEN_MIN: u32 = 16;

/// Number of queues that each get the whole floor, and the whole tolerated length. More queues share that amount, down
/// to the minimums, so that a flood on many buckets is limited too.
const WHOLE_SHARES: u32 = 4;

/// Wait after which a request starts beyond the limit, except in an overload. If the store stands still, the request
/// then gets the error that names the cause, within the 60 s after which common clients give up.
pub(super) const TURN_TIMEOUT: Duration = Duration::from_secs(20);

/// First and longest time between two checks of whether a running request waits for its client.
const FIRST_CHECK_INTERVAL: Duration = Duration::from_millis(50);
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// Length after which an upload or a copy goes on without its turn. The parts of common clients are shorter.
pub(super) const TURN_LEN_MAX: u64 = 20 * 1024 * 1024;

/// Time without requests after which a queue is forgotten.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);

/// Properties that the requests of one queue have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct QueueKey {
    pub(super) bucket: BucketId,
    pub(super) operation: Operation,
    pub(super) is_large: bool,
    /// Visitors may wait for a connection in their turns, and must not hold up the users of the bucket.
    pub(super) is_signed: bool,
}

/// All queues of a gateway. Clones share them.
#[derive(Debug, Clone)]
pub(crate) struct Queues(Arc<SharedQueues>);

/// Right of a request to run, until the value is dropped.
#[derive(Debug)]
pub(crate) struct Turn {
    queues: Queues,
    key: QueueKey,
    /// Whether the request counts toward the limit.
    is_counted: bool,
}

#[derive(Debug)]
struct SharedQueues {
    table: Mutex<QueueTable>,
    queued: Gauge,
    rejections: Counter,
}

#[derive(Debug, Default)]
struct QueueTable {
    queues: HashMap<QueueKey, Queue>,
    /// Number of queues with running requests.
    active: u32,
    /// Number of queues with waiting requests.
    backed_up: u32,
}

#[derive(Debug, Default)]
struct Queue {
    running: u32,
    /// Start of each wait, oldest first. Dropping the sender rejects the request.
    waiting: VecDeque<(Instant, oneshot::Sender<Turn>)>,
    limit: Limit,
    backlog: Backlog,
    used_at: Option<Instant>,
    /// Shares of this queue at `used_at`.
    floor: u32,
    tolerated_len: u32,
}

/// Guard that counts a request in the gauge of queued requests until the guard is dropped.
struct QueuedRequest<'a>(&'a Gauge);

impl Queues {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        Self(Arc::new(SharedQueues {
            table: Mutex::default(),
            queued: metrics.gauge("cairn_http_queued_requests", &[]),
            rejections: metrics.counter("cairn_http_overload_rejections_total", &[]),
        }))
    }

    /// Takes a turn if that needs no wait.
    pub(super) fn try_take(&self, key: QueueKey) -> Option<Turn> {
        let is_taken = self.update(key, |queue, _| {
            let has_room = queue.waiting.is_empty() && queue.has_room();
            queue.running += u32::from(has_room);
            has_room
        });
        is_taken.then(|| self.turn(key))
    }

    /// Waits for a turn, behind the earlier requests of the queue. Cancel safe.
    ///
    /// # Errors
    /// `SlowDown`.
    pub(super) async fn take(&self, key: QueueKey) -> Result<Turn, ApiError> {
        let _phase = phases::wait(Phase::Queue);
        let _queued = QueuedRequest::new(&self.0.queued);
        let (sender, receiver) = oneshot::channel();
        self.update(key, |queue, now| queue.waiting.push_back((now, sender)));
        let Ok(turn) = timeout(TURN_TIMEOUT, receiver).await else {
            let is_taken = self.update(key, |queue, now| {
                let is_taken = !queue.backlog.is_overloaded(now);
                queue.running += u32::from(is_taken);
                is_taken
            });
            return is_taken
                .then(|| self.turn(key))
                .ok_or_else(|| self.reject());
        };
        turn.map_err(|_| self.reject())
    }

    fn reject(&self) -> ApiError {
        self.0.rejections.inc();
        ApiError::overloaded()
    }

    /// Calls `change` with a queue and the time. Then starts or rejects waiting requests.
    fn update<T>(&self, key: QueueKey, change: impl FnOnce(&mut Queue, Instant) -> T) -> T {
        let now = timer_now();
        let mut table = self.0.table.lock();
        let queue = table.queue(key, now);
        let was_active = queue.running > 0;
        let was_backed_up = !queue.waiting.is_empty();
        let result = change(queue, now);
        let started = queue.advance(now);
        let is_active = queue.running > 0;
        let is_backed_up = !queue.waiting.is_empty();
        table.active = table.active + u32::from(is_active) - u32::from(was_active);
        table.backed_up = table.backed_up + u32::from(is_backed_up) - u32::from(was_backed_up);
        // A turn that finds no receiver is dropped, which takes the lock.
        drop(table);
        for sender in started {
            let _ = sender.send(self.turn(key));
        }
        result
    }

    fn turn(&self, key: QueueKey) -> Turn {
        Turn {
            queues: self.clone(),
            key,
            is_counted: true,
        }
    }
}

impl Turn {
    /// Runs an operation, and adapts the queue to the time that the store takes for it. The request does not count
    /// toward the limit while it mostly waits for its client, nor after `TURN_LEN_MAX` bytes.
    ///
    /// # Errors
    /// That of the operation.
    pub(super) async fn run<T>(
        mut self,
        mut operation: impl Future<Output = Result<T, ApiError>> + Unpin,
        progress: impl Fn() -> Progress,
    ) -> Result<T, ApiError> {
        let mut meter = Meter::start(progress());
        let mut interval = FIRST_CHECK_INTERVAL;
        loop {
            if let Ok(result) = timeout(interval, &mut operation).await {
                // The time of a failure is that of a timeout, or of a part that is down.
                if !matches!(&result, Err(error) if error.code().status().is_server_error()) {
                    self.finish(meter.total(progress()));
                }
                return result;
            }
            let current = progress();
            if current.received_len > TURN_LEN_MAX {
                self.finish(meter.total(current));
                return operation.await;
            }
            self.set_counted(meter.check(current, interval));
            interval = (interval * 2).min(CHECK_INTERVAL_MAX);
        }
    }

    /// Ends the turn with the measurements of its whole time.
    fn finish(mut self, progress: Progress) {
        let time = progress.store_time;
        let was_counted = std::mem::take(&mut self.is_counted);
        let has_overload_begun = self.queues.update(self.key, |queue, now| {
            let lateness = queue.limit.lateness(time, progress.received_len);
            if !progress.has_left_out_disk {
                queue.limit.adapt(lateness, queue.running, queue.floor);
            }
            queue.running -= u32::from(was_counted);
            let waiting = queue.waiting(now);
            queue.backlog.record_end(now, waiting, lateness)
        });
        if has_overload_begun {
            tracing::warn!(
                "a bucket gets more requests than the store can take, so some get SlowDown: `cairn admin top` shows who sends them"
            );
        }
    }

    fn set_counted(&mut self, is_counted: bool) {
        if std::mem::replace(&mut self.is_counted, is_counted) == is_counted {
            return;
        }
        self.queues.update(self.key, |queue, _| {
            if is_counted {
                queue.running += 1;
            } else {
                queue.running -= 1;
            }
        });
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.set_counted(false);
    }
}

impl QueueTable {
    fn queue(&mut self, key: QueueKey, now: Instant) -> &mut Queue {
        if self.queues.len() == self.queues.capacity() && !self.queues.contains_key(&key) {
            self.queues.retain(|_, queue| !queue.is_idle(now));
        }
        let queue = self.queues.entry(key).or_default();
        if queue.is_idle(now) {
            *queue = Queue::default();
        }
        queue.used_at = Some(now);
        let share = |whole: u32, queues: u32| whole * WHOLE_SHARES / queues.max(WHOLE_SHARES);
        let whole_floor = if key.is_large {
            LARGE_FLOOR
        } else {
            SMALL_FLOOR
        };
        queue.floor = share(whole_floor, self.active).max(FLOOR_MIN);
        queue.tolerated_len = share(TOLERATED_LEN, self.backed_up).max(TOLERATED_LEN_MIN);
        queue
    }
}

impl Queue {
    /// Whether the queue can be forgotten. Requests wait only while others run.
    fn is_idle(&self, now: Instant) -> bool {
        self.running == 0 && self.used_at.is_some_and(|at| now >= at + IDLE_TIMEOUT)
    }

    fn has_room(&self) -> bool {
        self.limit.has_room(self.running, self.floor)
    }

    fn waiting(&self, now: Instant) -> Waiting {
        let oldest = self.waiting.front();
        Waiting {
            are_many: self.waiting.len() > self.tolerated_len as usize,
            wait: oldest.map_or_default(|(since, _)| now.saturating_duration_since(*since)),
        }
    }

    /// Removes the oldest requests that have left, may start, or are rejected. Returns those that start.
    ///
    /// Rejects at most one, because thousands at once would occupy all threads for seconds. Each arrival calls this
    /// twice, so the backlog still drains.
    fn advance(&mut self, now: Instant) -> Vec<oneshot::Sender<Turn>> {
        let mut started = Vec::new();
        while let Some((_, sender)) = self.waiting.front() {
            if sender.is_closed() {
                self.waiting.pop_front();
            } else if self.has_room() {
                self.running += 1;
                started.extend(self.waiting.pop_front().map(|(_, sender)| sender));
            } else {
                if self.backlog.reject(now, self.waiting(now)) {
                    self.waiting.pop_front();
                }
                break;
            }
        }
        started
    }
}

impl<'a> QueuedRequest<'a> {
    fn new(queued: &'a Gauge) -> Self {
        queued.inc();
        Self(queued)
    }
}

impl Drop for QueuedRequest<'_> {
    fn drop(&mut self) {
        self.0.dec();
    }
}
