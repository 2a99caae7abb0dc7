//! Limit on open connections, at which idle anonymous ones give way.

use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};

use super::ConnectionUse;

/// Minimum time without a request before a connection gives way, so that a new client can send its first one.
const IDLE_GRACE: Duration = Duration::from_secs(1);

/// Interval at which a listener without a slot repeats its signal, in case another listener got the freed slot.
const SIGNAL_INTERVAL: Duration = Duration::from_millis(100);

/// Limit on the number of open connections. Further ones wait in the socket's backlog, or take the places
/// of idle anonymous ones. Cloning shares the limit.
#[derive(Debug, Clone)]
pub struct ConnectionSlots {
    all: Arc<Pool>,
    limit: Arc<Mutex<usize>>,
    /// Share that this value and its clones may use.
    share: Option<Arc<Pool>>,
}

#[derive(Debug)]
struct Pool {
    /// One permit for each connection that can still be opened. The semaphore is never closed.
    free: Arc<Semaphore>,
    /// Signal for one idle anonymous connection to close, the one that has waited for it the longest.
    room_needed: Notify,
}

impl ConnectionSlots {
    /// Allows `limit` connections at a time.
    pub fn new(limit: usize) -> Self {
        let limit = limit.min(Semaphore::MAX_PERMITS);
        Self {
            all: Pool::new(limit),
            limit: Arc::new(Mutex::new(limit)),
            share: None,
        }
    }

    /// Changes the limit. Closes no connection: if more than `limit` are open, waits until enough of them
    /// have ended. Meanwhile, each listener accepts at most one new connection. Cancel safe: a cancelled call
    /// leaves the old limit in force.
    pub async fn resize(&self, limit: usize) {
        let limit = limit.min(Semaphore::MAX_PERMITS);
        let mut current = self.limit.lock().await;
        if limit > *current {
            self.all.free.add_permits(limit - *current);
            *current = limit;
        }
        while limit < *current {
            let excess = u32::try_from(*current - limit).unwrap_or(u32::MAX);
            let permits = self.all.free.acquire_many(excess).await;
            permits.expect("the semaphore is never closed").forget();
            *current = current.saturating_sub(usize::try_from(excess).unwrap_or(usize::MAX));
        }
    }

    /// Returns a limit for listeners that may together use only half of the slots that are free now.
    #[must_use]
    pub fn half(&self) -> Self {
        Self {
            share: Some(Pool::new(self.all.free.available_permits().div_ceil(2))),
            ..self.clone()
        }
    }

    /// Waits for a slot. Cancel safe.
    pub(super) async fn acquire(&self) -> Vec<OwnedSemaphorePermit> {
        let mut permits = Vec::new();
        for pool in self.share.iter().chain([&self.all]) {
            permits.push(pool.acquire().await);
        }
        permits
    }

    /// Returns when a connection has to close, because it is idle and anonymous, and a listener needs its slot.
    /// Cancel safe. A connection that is in use touches no shared state here.
    pub(super) async fn evicted(&self, connection: &ConnectionUse) {
        while !connection.is_kept() {
            let before = connection.idle_request_count();
            let is_still_idle = || before.is_some() && connection.idle_request_count() == before;
            sleep(IDLE_GRACE).await;
            let mut signal = pin!(self.next_signal());
            while is_still_idle() {
                let Ok(pool) = timeout(IDLE_GRACE, &mut signal).await else {
                    continue;
                };
                if is_still_idle() {
                    return;
                }
                pool.room_needed.notify_one();
                break;
            }
        }
        pending::<()>().await;
    }

    /// Waits for the signal of a pool in which the connection has a slot, and returns that pool.
    async fn next_signal(&self) -> &Pool {
        let Some(share) = &self.share else {
            self.all.room_needed.notified().await;
            return &self.all;
        };
        tokio::select! {
            biased;
            () = self.all.room_needed.notified() => &self.all,
            () = share.room_needed.notified() => share,
        }
    }
}

impl Pool {
    fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self {
            free: Arc::new(Semaphore::new(limit)),
            room_needed: Notify::new(),
        })
    }

    async fn acquire(&self) -> OwnedSemaphorePermit {
        if let Ok(permit) = Arc::clone(&self.free).try_acquire_owned() {
            return permit;
        }
        let mut permit = pin!(Arc::clone(&self.free).acquire_owned());
        loop {
            self.room_needed.notify_one();
            if let Ok(permit) = timeout(SIGNAL_INTERVAL, &mut permit).await {
                return permit.expect("the semaphore is never closed");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_runtime::Tasks;

    use super::*;

    /// Opens a connection, which holds its slot until it is evicted.
    async fn connect(slots: &ConnectionSlots, tasks: &Tasks) -> Arc<ConnectionUse> {
        let permits = slots.acquire().await;
        let connection = Arc::new(ConnectionUse::default());
        let slots = slots.clone();
        let watched = Arc::clone(&connection);
        tasks.spawn("connection", async move {
            slots.evicted(&watched).await;
            drop(watched);
            drop(permits);
        });
        connection
    }

    fn is_open(connection: &Arc<ConnectionUse>) -> bool {
        Arc::strong_count(connection) > 1
    }

    #[tokio::test(start_paused = true)]
    async fn only_idle_anonymous_connections_give_way_and_the_oldest_first() {
        let tasks = Tasks::new();
        let slots = ConnectionSlots::new(5);
        let mut open = Vec::new();
        for _ in 0..5 {
            open.push(connect(&slots, &tasks).await);
            sleep(2 * IDLE_GRACE).await;
        }
        for (connection, is_signed, sent_bytes) in [(0, true, 0), (1, false, 1 << 20)] {
            open[connection].begin_request();
            open[connection].end_request(is_signed, sent_bytes);
        }
        open[2].begin_request();
        let states = || open.iter().map(is_open).collect::<Vec<_>>();

        let _first = slots.acquire().await;
        assert_eq!(states(), [true, true, true, false, true]);
        let _second = slots.acquire().await;
        assert!(timeout(10 * IDLE_GRACE, slots.acquire()).await.is_err());
        assert_eq!(states(), [true, true, true, false, false]);
        open[2].end_request(false, 100);
        assert!(timeout(IDLE_GRACE / 2, slots.acquire()).await.is_err());
        assert!(timeout(3 * IDLE_GRACE, slots.acquire()).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn full_share_evicts_only_its_own_connections() {
        let tasks = Tasks::new();
        let slots = ConnectionSlots::new(4);
        let websites = slots.half();
        let client = connect(&slots, &tasks).await;
        let mut visitors = Vec::new();
        for _ in 0..3 {
            sleep(2 * IDLE_GRACE).await;
            visitors.push(connect(&websites, &tasks).await);
        }
        assert!(is_open(&client) && !is_open(&visitors[0]) && is_open(&visitors[1]));
    }

    #[tokio::test]
    async fn smaller_limit_closes_no_connection_and_larger_limit_applies_at_once() {
        let limit = ConnectionSlots::new(3);
        let held = [limit.acquire().await, limit.acquire().await];
        let [first, second] = held;
        limit.resize(2).await;
        let is_full = async |limit: &ConnectionSlots| {
            let taking = tokio::time::timeout(Duration::from_millis(20), limit.acquire());
            taking.await.is_err()
        };
        assert!(is_full(&limit).await);
        // Lowering the limit waits until one of the two open connections ends, and its slot is not reused.
        let mut shrinking = pin!(limit.resize(1));
        assert!(futures::poll!(&mut shrinking).is_pending());
        assert!(is_full(&limit).await);
        drop(first);
        shrinking.await;
        assert!(is_full(&limit).await);
        drop(second);
        drop(limit.acquire().await);
        limit.resize(4).await;
        let mut held = Vec::new();
        for _ in 0..4 {
            held.push(limit.acquire().await);
        }
        assert!(is_full(&limit).await);
    }
}
