//! Record of a connection's requests, from which follows whether the connection gives way to a new one.

use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::phases::{self, Phase};
use cairn_runtime::{Mutex, timer_now};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::places::{Group, Holder, Place, Places};
use crate::rate_limit::RateClass;

/// Length of responses up to which the socket and the first window of HTTP/2 take them at once. The end of longer
/// responses may still be in the gateway's buffers when their requests have ended.
const SHORT_RESPONSE_LEN: u64 = 16 * 1024;

/// Maximum wait for a place. It is well below the 60 s after which common clients give up.
const PLACE_TIMEOUT: Duration = Duration::from_secs(20);

/// Requests of one connection.
#[derive(Debug)]
pub(crate) struct ConnectionUse {
    /// Places of each limit that applies to the connection.
    limits: Vec<Arc<Places>>,
    /// Locked before any `Places`.
    record: Mutex<UseRecord>,
    displaced: Notify,
    /// Signal to the waiting requests: the connection has got a place, or else they are rejected.
    wait_ended: Notify,
}

/// State of a connection at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ConnectionState {
    /// Time of the opening, or of the latest start or end of a request.
    pub(super) changed_at: Instant,
    /// Number of requests in progress, including those that wait.
    pub(super) requests: u32,
    /// Number of requests that wait for a place.
    pub(super) waiting: u32,
    /// Whether the client has marked its latest request as a retry.
    pub(super) is_retry: bool,
    /// Holder of the latest request that had a verified signature or a bucket's permission, unless it was rejected.
    pub(super) holder: Option<Holder>,
    /// Whether the connection has a place, so that it is never displaced.
    pub(super) has_place: bool,
    /// Whether the connection has been signalled to close.
    pub(super) is_displaced: bool,
}

/// Error for a request that has not got a place in time.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct NoPlace;

#[derive(Debug)]
struct UseRecord {
    state: ConnectionState,
    /// One place for each limit, or none. All concurrent requests of HTTP/2 share them.
    places: Vec<Place>,
    /// Number of requests in progress that have claimed a place. Others keep none, or a suspended team could hold its
    /// places with rejected requests.
    claims: u32,
    /// Length in bytes of the responses that have ended since the last flush.
    unflushed_len: u64,
    /// Whether the connection ends after its next response.
    is_ending: bool,
}

/// Guard that counts a request as waiting until the guard is dropped.
struct WaitingRequest<'a>(&'a ConnectionUse);

impl ConnectionUse {
    pub(super) fn new(limits: Vec<Arc<Places>>) -> Self {
        let state = ConnectionState {
            changed_at: timer_now(),
            requests: 0,
            waiting: 0,
            is_retry: false,
            holder: None,
            has_place: false,
            is_displaced: false,
        };
        Self {
            limits,
            record: Mutex::new(UseRecord {
                state,
                places: Vec::new(),
                claims: 0,
                unflushed_len: 0,
                is_ending: false,
            }),
            displaced: Notify::new(),
            wait_ended: Notify::new(),
        }
    }

    /// Returns the record of a connection to which no limit applies.
    #[cfg(test)]
    pub(crate) fn unlimited() -> Self {
        Self::new(Vec::new())
    }

    /// Signals the connection to close.
    #[cfg(test)]
    pub(crate) fn displace(&self) {
        self.give_way(self.state());
    }

    pub(crate) fn begin_request(&self, is_retry: bool) {
        let state = &mut self.record.lock().state;
        state.requests += 1;
        state.is_retry = is_retry;
        state.changed_at = timer_now();
    }

    /// Notes that a request is about to call `admit` for the first time.
    pub(crate) fn claim(&self) {
        self.record.lock().claims += 1;
    }

    /// Gets the connection a place, before a request of `holder` starts its work. A request of the class
    /// `Administration` never waits: if necessary, it runs without a place. Returns whether the request has waited.
    /// Cancel safe.
    ///
    /// # Errors
    /// The wait is too long, or a new client needs the slot. The connection ends after the response.
    pub(crate) async fn admit(&self, holder: Holder, class: RateClass) -> Result<bool, NoPlace> {
        if self.try_admit(holder)? || class == RateClass::Administration {
            return Ok(false);
        }
        // Boxed to keep the futures of requests small.
        Box::pin(self.wait_for_place(holder)).await?;
        Ok(true)
    }

    pub(crate) fn end_request(&self, sent_bytes: u64, has_claimed: bool) {
        let mut record = self.record.lock();
        if has_claimed {
            record.claims -= 1;
            record.unflushed_len += sent_bytes;
        }
        record.state.requests -= 1;
        record.state.changed_at = timer_now();
        record.release_unused_places();
    }

    /// Notes that no end of a response waits for the socket any more.
    pub(crate) fn note_flush(&self) {
        let mut record = self.record.lock();
        record.unflushed_len = 0;
        record.release_unused_places();
    }

    /// Whether the latest request that was decided has shown a signature or a right.
    pub(crate) fn has_holder(&self) -> bool {
        self.state().holder.is_some()
    }

    /// Whether the end of a response is still in the gateway's buffers.
    pub(crate) fn has_unflushed_bytes(&self) -> bool {
        self.record.lock().unflushed_len > 0
    }

    /// Whether the connection has to end after the response that is about to be sent. With other requests running on
    /// it, that would free no slot.
    pub(crate) fn is_ending(&self) -> bool {
        let record = self.record.lock();
        record.is_ending && (record.state.requests <= 1 || !record.state.has_place)
    }

    pub(super) fn end_after_response(&self) {
        self.record.lock().is_ending = true;
    }

    pub(super) fn state(&self) -> ConnectionState {
        self.record.lock().state
    }

    /// Rejects the waiting requests, or else signals the connection to close at once. Has no effect if the state is no
    /// longer `expected`.
    pub(super) fn give_way(&self, expected: ConnectionState) {
        let state = &mut self.record.lock().state;
        if *state != expected {
            return;
        }
        if state.waiting > 0 {
            self.wait_ended.notify_waiters();
        } else {
            state.is_displaced = true;
            self.displaced.notify_waiters();
        }
    }

    /// Returns when the connection has to close. Cancel safe.
    pub(crate) async fn displaced(&self) {
        let signal = self.displaced.notified();
        if !self.state().is_displaced {
            signal.await;
        }
    }

    /// Returns whether the connection has a place now.
    fn try_admit(&self, holder: Holder) -> Result<bool, NoPlace> {
        let mut record = self.record.lock();
        record.state.holder = Some(holder);
        let places = self.limits.iter().map(|limit| limit.try_take(holder));
        let has_place = record.keep(|| places.collect())?;
        if has_place && record.state.waiting > 0 {
            self.wait_ended.notify_waiters();
        }
        Ok(has_place)
    }

    async fn wait_for_place(&self, holder: Holder) -> Result<(), NoPlace> {
        let wait_ended = self.wait_ended.notified();
        let _waiting = WaitingRequest::new(self);
        let _phase = phases::wait(Phase::Client);
        // Another stream may have got the place since `try_admit`.
        if self.state().has_place {
            return Ok(());
        }
        let take_places = async {
            let mut places = Vec::new();
            for limit in &self.limits {
                places.push(limit.take(holder).await);
            }
            places
        };
        let places = tokio::select! {
            biased;
            places = tokio::time::timeout(PLACE_TIMEOUT, take_places) => places.ok(),
            () = wait_ended => None,
        };
        let mut record = self.record.lock();
        if record.keep(|| places)? {
            self.wait_ended.notify_waiters();
            return Ok(());
        }
        record.is_ending = true;
        // While its body is discarded, the connection gives way as soon as an anonymous one.
        record.state.holder = None;
        Err(NoPlace)
    }
}

impl ConnectionState {
    pub(super) fn group(&self) -> Option<Group> {
        self.holder.map(|holder| holder.group)
    }
}

impl UseRecord {
    /// Stores the result of `take` unless the connection has a place already. Returns whether it has one afterward.
    fn keep(&mut self, take: impl FnOnce() -> Option<Vec<Place>>) -> Result<bool, NoPlace> {
        if self.state.is_displaced {
            return Err(NoPlace);
        }
        if !self.state.has_place
            && let Some(places) = take()
        {
            self.places = places;
            self.state.has_place = true;
        }
        Ok(self.state.has_place)
    }

    fn release_unused_places(&mut self) {
        if self.state.has_place && self.claims == 0 && self.unflushed_len <= SHORT_RESPONSE_LEN {
            self.places.clear();
            self.state.has_place = false;
        }
    }
}

impl<'a> WaitingRequest<'a> {
    fn new(connection: &'a ConnectionUse) -> Self {
        connection.record.lock().state.waiting += 1;
        Self(connection)
    }
}

impl Drop for WaitingRequest<'_> {
    fn drop(&mut self) {
        let state = &mut self.0.record.lock().state;
        state.waiting -= 1;
        // The client gets time to read a rejection.
        state.changed_at = timer_now();
    }
}
