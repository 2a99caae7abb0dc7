//! Takes the lease of a data group while its consumers have work, and starts their tasks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::{Awaited, Changes};
use cairn_runtime::{error_chain, timer_now};
use cairn_types::id::GroupId;
use cairn_types::namespace::feed::{Consumer, ConsumerId, ConsumerKind, ConsumerPage, LEASE_TIME};
use futures::future::join_all;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use crate::consumer::ConsumerTask;
use crate::{POLL_INTERVAL, Shared};

/// Minimum time between two lists of the consumers. Under load, entries gather for this long, and share one read
/// and one saved cursor.
const LIST_INTERVAL: Duration = Duration::from_millis(100);

const RENEW_INTERVAL: Duration = Duration::from_millis(1500);

/// Time without work after which the lease is released, so that an idle cluster writes nothing.
const IDLE_TIME: Duration = Duration::from_secs(3);

/// Length of a long poll of a process without the lease.
const WAIT_TIME: Duration = Duration::from_secs(10);

/// Time that running steps get when the process stops, and time for the release of the lease.
const STOP_TIME: Duration = Duration::from_secs(1);

/// Senders of the listed revisions to the tasks. Dropping one cancels its task.
type Running = BTreeMap<ConsumerId, watch::Sender<u64>>;

struct Group {
    shared: Arc<Shared>,
    id: GroupId,
    task_ended: Arc<Notify>,
}

/// Runs the group's consumers whenever no other process does, until the process stops.
pub(crate) async fn run(shared: Arc<Shared>, id: GroupId) {
    let group = Group {
        shared: Arc::clone(&shared),
        id,
        task_ended: Arc::default(),
    };
    loop {
        let leased_at = tokio::select! {
            biased;
            () = shared.tasks.stopped() => return,
            leased_at = group.acquire() => leased_at,
        };
        let mut running = Running::new();
        tokio::select! {
            () = group.renew(leased_at) => continue,
            () = group.supervise(&mut running) => {}
            () = shared.tasks.stopped() => {}
        }
        // Neither result matters: an unsaved step is repeated, and a lease ends by itself.
        let _ = timeout(
            STOP_TIME,
            join_all(running.values().map(watch::Sender::closed)),
        )
        .await;
        drop(running);
        let _ = timeout(STOP_TIME, shared.feeds.release(id, shared.holder)).await;
    }
}

impl Group {
    /// Waits until there is work and this process has the lease. Returns the earliest start of the lease.
    async fn acquire(&self) -> Instant {
        let mut known = None;
        let mut known_since = timer_now();
        let mut changes = Changes::new(&self.shared.meta);
        loop {
            let was_quiet = (self.shared.is_quiet)();
            let page = self.pending().await;
            let now = timer_now();
            if page.lease != known {
                known = page.lease;
                known_since = now;
            }
            // Clocks may differ, so a lease that is not renewed also counts as ended.
            let is_taken = known.is_some_and(|(holder, end)| {
                holder != self.shared.holder
                    && end > self.shared.clock.now()
                    && now < known_since + LEASE_TIME
            });
            if !is_taken && page.consumers.is_empty() {
                // No long poll reports a promotion.
                if was_quiet || (self.shared.is_quiet)() {
                    self.wait(page.stamp, POLL_INTERVAL).await;
                } else {
                    self.wait_for_stamp(page.stamp, &mut changes).await;
                }
                sleep_until(now + LIST_INTERVAL).await;
            } else if !is_taken && self.lease().await == Some(true) {
                return now;
            } else {
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    /// Renews the lease, and returns when it may have ended.
    async fn renew(&self, mut leased_at: Instant) {
        let mut asked_at = leased_at;
        loop {
            let renewal = async {
                sleep_until(asked_at + RENEW_INTERVAL).await;
                asked_at = timer_now();
                self.lease().await
            };
            match timeout_at(leased_at + LEASE_TIME, renewal).await {
                Ok(Some(true)) => leased_at = asked_at,
                Ok(None) => {}
                Ok(Some(false)) | Err(_) => return,
            }
        }
    }

    /// Keeps one task running for each consumer with work. Returns when there has been none for a while.
    async fn supervise(&self, running: &mut Running) {
        let mut busy_at = timer_now();
        while timer_now() < busy_at + IDLE_TIME || !running.is_empty() {
            // A task that ends during the query may be listed with work that it has done, and is not restarted.
            running.retain(|_, listed| !listed.is_closed());
            let page = self.pending().await;
            let listed_at = timer_now();
            let mut earlier = std::mem::take(running);
            for consumer in page.consumers {
                let task = earlier.remove(&consumer.id);
                let task = task.unwrap_or_else(|| self.spawn(&consumer));
                task.send_replace(consumer.revision);
                running.insert(consumer.id, task);
                busy_at = listed_at;
            }
            drop(earlier);
            tokio::select! {
                () = self.wait(page.stamp, IDLE_TIME) => {}
                () = self.task_ended.notified() => {}
            }
            sleep_until(listed_at + LIST_INTERVAL).await;
        }
    }

    fn spawn(&self, consumer: &Consumer) -> watch::Sender<u64> {
        let (sender, listed) = watch::channel(consumer.revision);
        if let Some(task) = ConsumerTask::new(&self.shared, self.id, consumer, listed) {
            let ended = Arc::clone(&self.task_ended);
            self.shared.tasks.spawn_until_done("consumer", async move {
                task.run().await;
                ended.notify_one();
            });
        }
        sender
    }

    /// Lists the consumers with work that they may do now, and retries until that succeeds.
    async fn pending(&self) -> ConsumerPage {
        loop {
            match self.shared.feeds.consumers(self.id, None, true).await {
                Ok(mut page) => {
                    if (self.shared.is_quiet)() {
                        page.consumers.retain(|consumer| {
                            matches!(
                                consumer.id.kind,
                                ConsumerKind::Journal | ConsumerKind::AccessLog
                            )
                        });
                    }
                    return page;
                }
                Err(error) => tracing::debug!(error = error_chain(&error), "cannot list consumers"),
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns whether this process has the lease now; `None` if that is unknown.
    async fn lease(&self) -> Option<bool> {
        let leased = self.shared.feeds.lease(self.id, self.shared.holder).await;
        leased.ok()
    }

    /// Waits until the stamp may have changed. That takes one call per second, but none while the group is unchanged.
    async fn wait_for_stamp(&self, stamp: u64, changes: &mut Changes) {
        changes.wait(self.id).await;
        let unchanged = async {
            while changes.take(self.id) {
                sleep(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            () = self.wait(stamp, WAIT_TIME) => {}
            () = unchanged => {}
        }
    }

    async fn wait(&self, stamp: u64, max: Duration) {
        let feeds = &self.shared.feeds;
        feeds.wait(self.id, Awaited::Stamp(stamp), max).await;
    }
}
