//! Limit on open connections, at which some give way to new ones: see `displacement`.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::{Mutex, timer_now};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

use super::lingering::LingeringSockets;
use super::places::Places;
use super::{ConnectionUse, displacement};

/// Interval at which a listener without a slot looks again for connections that give way.
const CHOICE_INTERVAL: Duration = Duration::from_millis(50);

/// Minimum time between two warnings about requests that give way.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// Limit on the number of open connections. Further ones take the places of others, or wait in the socket's backlog.
/// Cloning shares the limit.
#[derive(Debug, Clone)]
pub struct ConnectionSlots {
    all: Arc<Pool>,
    limit: Arc<tokio::sync::Mutex<usize>>,
    /// Share that this value and its clones may use.
    share: Option<Arc<Pool>>,
    pub(super) lingering: Arc<LingeringSockets>,
}

/// Place of one connection, until the value is dropped.
#[derive(Debug)]
pub(super) struct ConnectionSlot {
    pub(super) requests: Arc<ConnectionUse>,
    permits: Vec<(Arc<Pool>, OwnedSemaphorePermit)>,
}

#[derive(Debug)]
struct Pool {
    /// One permit for each connection that can still be opened. The semaphore is never closed.
    free: Arc<Semaphore>,
    /// Open connections by `ConnectionSlot::id`. Requests never take this lock.
    open: Mutex<HashMap<usize, Arc<ConnectionUse>>>,
    places: Arc<Places>,
    warned_at: Mutex<Option<Instant>>,
}

impl ConnectionSlots {
    /// Allows `limit` connections at a time.
    pub fn new(limit: usize) -> Self {
        let limit = limit.min(Semaphore::MAX_PERMITS);
        let lingering = Arc::new(LingeringSockets::default());
        lingering.set_connection_limit(limit);
        Self {
            all: Pool::new(limit),
            limit: Arc::new(tokio::sync::Mutex::new(limit)),
            share: None,
            lingering,
        }
    }

    /// Changes the limit. If more than `limit` are open, waits until enough of them have ended or given way to new
    /// clients. Cancel safe: a cancelled call leaves the old limit in force.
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
        self.all.places.set_limit(limit);
        self.lingering.set_connection_limit(limit);
    }

    /// Returns a limit for listeners that may together use only half of the slots that are free now.
    #[must_use]
    pub fn half(&self) -> Self {
        Self {
            share: Some(Pool::new(self.all.free.available_permits().div_ceil(2))),
            ..self.clone()
        }
    }

    /// Waits for a slot for a client that has arrived, and closes other connections if necessary. Cancel safe.
    pub(super) async fn acquire(&self) -> ConnectionSlot {
        let mut permits = Vec::new();
        for pool in self.share.iter().chain([&self.all]) {
            permits.push((Arc::clone(pool), pool.acquire().await));
        }
        let limits = permits.iter().map(|(pool, _)| Arc::clone(&pool.places));
        let requests = Arc::new(ConnectionUse::new(limits.collect()));
        let slot = ConnectionSlot { requests, permits };
        for (pool, _) in &slot.permits {
            let requests = Arc::clone(&slot.requests);
            pool.open.lock().insert(slot.id(), requests);
        }
        slot
    }
}

impl ConnectionSlot {
    fn id(&self) -> usize {
        Arc::as_ptr(&self.requests).addr()
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        for (pool, _) in &self.permits {
            pool.open.lock().remove(&self.id());
        }
    }
}

impl Pool {
    fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self {
            free: Arc::new(Semaphore::new(limit)),
            open: Mutex::default(),
            places: Places::new(limit),
            warned_at: Mutex::default(),
        })
    }

    async fn acquire(&self) -> OwnedSemaphorePermit {
        if let Ok(permit) = Arc::clone(&self.free).try_acquire_owned() {
            return permit;
        }
        let mut permit = pin!(Arc::clone(&self.free).acquire_owned());
        loop {
            self.make_room();
            if let Ok(permit) = timeout(CHOICE_INTERVAL, &mut permit).await {
                return permit.expect("the semaphore is never closed");
            }
        }
    }

    fn make_room(&self) {
        let open: Vec<_> = self.open.lock().values().cloned().collect();
        let states: Vec<_> = open.iter().map(|connection| connection.state()).collect();
        if states.iter().any(|state| state.is_displaced) {
            return;
        }
        let now = timer_now();
        let chosen = displacement::choose(&states, now);
        if chosen.is_empty() {
            // Busy connections may never be idle for long enough. Their clients have to queue like the new one.
            let largest = displacement::largest_group(&states);
            for (connection, state) in open.iter().zip(&states) {
                if state.group() == largest {
                    connection.end_after_response();
                }
            }
        }
        let with_state = |position: usize| open.get(position).zip(states.get(position));
        for (connection, state) in chosen.into_iter().filter_map(with_state) {
            if state.requests > 0 {
                self.warn(now, open.len());
            }
            connection.give_way(*state);
        }
    }

    fn warn(&self, now: Instant, connections: usize) {
        let mut warned_at = self.warned_at.lock();
        if warned_at.is_none_or(|time| time + WARNING_INTERVAL <= now) {
            *warned_at = Some(now);
            tracing::warn!(
                connections,
                "rejected requests, because s3.max_connections is reached"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_runtime::Tasks;
    use tokio::time::sleep;

    use super::displacement::SHORT_GRACE;
    use super::*;
    use crate::listen::{Holder, NoPlace};
    use crate::rate_limit::RateClass;

    /// Opens a connection, which holds its slot until it is displaced.
    async fn connect(slots: &ConnectionSlots, tasks: &Tasks) -> Arc<ConnectionUse> {
        let slot = slots.acquire().await;
        let connection = Arc::clone(&slot.requests);
        tasks.spawn("connection", async move {
            slot.requests.displaced().await;
            drop(slot);
        });
        connection
    }

    fn is_open(connection: &Arc<ConnectionUse>) -> bool {
        Arc::strong_count(connection) > 1
    }

    async fn start(connection: &ConnectionUse, class: RateClass) -> Result<bool, NoPlace> {
        connection.begin_request(false);
        connection.claim();
        connection.admit(Holder::of_signer(&0, &0), class).await
    }

    #[tokio::test(start_paused = true)]
    async fn excess_of_a_team_is_rejected_for_a_newcomer_and_its_running_requests_stay() {
        let tasks = Tasks::new();
        let slots = ConnectionSlots::new(7);
        let mut running = Vec::new();
        for _ in 0..6 {
            let connection = connect(&slots, &tasks).await;
            start(&connection, RateClass::Data).await.unwrap();
            running.push(connection);
        }
        let excess = connect(&slots, &tasks).await;
        let began_at = timer_now();
        let rejection = async {
            assert_eq!(start(&excess, RateClass::Data).await, Err(NoPlace));
            assert!(excess.is_ending());
            excess.end_request(0, true);
        };
        let ((), newcomer) = tokio::join!(rejection, connect(&slots, &tasks));
        start(&newcomer, RateClass::Administration).await.unwrap();
        assert!((SHORT_GRACE..3 * SHORT_GRACE).contains(&(timer_now() - began_at)));
        assert!(running.iter().all(is_open));
        assert!(running.iter().all(|connection| connection.is_ending()));
    }

    #[tokio::test(start_paused = true)]
    async fn busy_clients_make_room_although_another_team_has_more_connections() {
        let tasks = Tasks::new();
        let slots = ConnectionSlots::new(8);
        for _ in 0..5 {
            let upload = connect(&slots, &tasks).await;
            start(&upload, RateClass::Data).await.unwrap();
        }
        for _ in 0..3 {
            let slot = slots.acquire().await;
            tasks.spawn("busy client", async move {
                while !slot.requests.is_ending() {
                    slot.requests.begin_request(false);
                    slot.requests.end_request(0, false);
                    sleep(SHORT_GRACE / 2).await;
                }
                drop(slot);
            });
        }
        assert!(timeout(SHORT_GRACE, slots.acquire()).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn connection_stays_until_the_end_of_a_long_response_has_left() {
        let tasks = Tasks::new();
        let slots = ConnectionSlots::new(1);
        let download = connect(&slots, &tasks).await;
        start(&download, RateClass::Data).await.unwrap();
        download.end_request(1 << 20, true);
        assert!(timeout(10 * SHORT_GRACE, slots.acquire()).await.is_err());
        download.note_flush();
        assert!(timeout(SHORT_GRACE, slots.acquire()).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn place_of_one_stream_ends_the_wait_of_the_others() {
        let tasks = Tasks::new();
        let slots = ConnectionSlots::new(2);
        let running = connect(&slots, &tasks).await;
        start(&running, RateClass::Data).await.unwrap();
        let shared = connect(&slots, &tasks).await;
        let began_at = timer_now();
        let (first, second, ()) = tokio::join!(
            start(&shared, RateClass::Data),
            start(&shared, RateClass::Data),
            async {
                sleep(SHORT_GRACE).await;
                running.end_request(0, true);
            }
        );
        assert_eq!([first, second], [Ok(true), Ok(true)]);
        assert!(timer_now() < began_at + 2 * SHORT_GRACE);
    }

    #[tokio::test(start_paused = true)]
    async fn short_responses_without_a_flush_add_up_and_keep_the_place() {
        let connection = ConnectionUse::new(vec![Places::new(1)]);
        for has_place in [false, true] {
            start(&connection, RateClass::Data).await.unwrap();
            connection.end_request(10_000, true);
            assert_eq!(connection.state().has_place, has_place);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn rejected_request_keeps_no_place() {
        let connection = ConnectionUse::new(vec![Places::new(1)]);
        start(&connection, RateClass::Data).await.unwrap();
        connection.begin_request(false);
        connection.end_request(0, true);
        assert!(!connection.state().has_place);
    }

    #[tokio::test(start_paused = true)]
    async fn full_share_displaces_only_its_own_connections() {
        let tasks = Tasks::new();
        let slots = ConnectionSlots::new(4);
        let websites = slots.half();
        let client = connect(&slots, &tasks).await;
        let mut visitors = Vec::new();
        for _ in 0..3 {
            sleep(2 * SHORT_GRACE).await;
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
