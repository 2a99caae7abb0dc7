//! Queue between requests, which never wait, and the one task that writes their log.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_runtime::metrics::Counter;
use cairn_runtime::{Metrics, Mutex, Tasks};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// Memory for the items of one queue, including those that are being written.
const QUEUE_BYTES: usize = 64 << 20;

/// Time in which a queue has to be written when the process stops.
const STOP_GRACE: Duration = Duration::from_secs(2);

/// Pause after a failed write.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Queue<T> {
    /// Value of the metric label `log`.
    pub(crate) name: &'static str,
    items: Mutex<Vec<Queued<T>>>,
    room: Arc<Semaphore>,
    added: Notify,
    /// Whether a loss was logged since the last successful write.
    is_losing: AtomicBool,
    written: Counter,
    dropped: Counter,
}

/// Item that occupies its room until it is dropped.
pub(crate) struct Queued<T> {
    pub(crate) item: T,
    _room: OwnedSemaphorePermit,
}

impl<T> Queue<T> {
    pub(crate) fn new(name: &'static str, metrics: &Metrics) -> Self {
        let counter = |result| {
            metrics.counter(
                "cairn_log_records_total",
                &[("log", name), ("result", result)],
            )
        };
        Self {
            name,
            items: Mutex::default(),
            room: Arc::new(Semaphore::new(QUEUE_BYTES)),
            added: Notify::new(),
            is_losing: AtomicBool::new(false),
            written: counter("written"),
            dropped: counter("dropped"),
        }
    }

    /// Adds an item that owns `len` bytes, or counts it as dropped.
    pub(crate) fn push(&self, item: T, len: usize) {
        let len = u32::try_from(len + size_of::<Queued<T>>()).unwrap_or(u32::MAX);
        match Arc::clone(&self.room).try_acquire_many_owned(len) {
            Ok(room) => {
                self.items.lock().push(Queued { item, _room: room });
                self.added.notify_one();
            }
            Err(_) => self.count_dropped(1, "the queue is full"),
        }
    }

    /// Waits for items and takes all. Returns `None` if there are none and `tasks` is stopping.
    pub(crate) async fn take(&self, tasks: &Tasks) -> Option<Vec<Queued<T>>> {
        loop {
            let is_last = tasks.is_stopping();
            let items = std::mem::take(&mut *self.items.lock());
            if !items.is_empty() {
                return Some(items);
            }
            if is_last {
                return None;
            }
            tokio::select! {
                () = self.added.notified() => {}
                () = tasks.stopped() => {}
            }
        }
    }

    /// Runs the queue's writer until it ends, but not for long after the stop of `tasks`.
    pub(crate) async fn drain_with(&self, writer: impl Future<Output = ()>, tasks: &Tasks) {
        let overdue = async {
            tasks.stopped().await;
            tokio::time::sleep(STOP_GRACE).await;
        };
        tokio::select! {
            () = writer => {}
            () = overdue => tracing::warn!(log = self.name, "stopped with unwritten log records"),
        }
    }

    pub(crate) fn count_written(&self, count: usize) {
        self.written.inc_by(count as u64);
        if count > 0 && self.room.available_permits() > QUEUE_BYTES / 2 {
            self.is_losing.store(false, Ordering::Relaxed);
        }
    }

    pub(crate) fn count_dropped(&self, count: usize, cause: &str) {
        self.dropped.inc_by(count as u64);
        if !self.is_losing.swap(true, Ordering::Relaxed) {
            tracing::warn!(log = self.name, cause, "dropping log records");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn full_queue_counts_losses_until_its_items_are_written() {
        let queue = Queue::new("access", &Metrics::new());
        let tasks = Tasks::new();
        queue.push(1, QUEUE_BYTES / 2);
        let in_progress = queue.take(&tasks).await;
        queue.push(2, QUEUE_BYTES / 2);
        drop(in_progress);
        queue.push(3, QUEUE_BYTES / 2);
        tasks.stop();
        assert_eq!(queue.take(&tasks).await.unwrap()[0].item, 3);
        assert!(queue.take(&tasks).await.is_none());
        assert_eq!(queue.dropped.get(), 1);
    }
}
