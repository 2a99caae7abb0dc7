//! Cache of one provider's keys.
//!
//! Anybody can send tokens with unknown key ids, so fetches run one at a time and with pauses. Such a token waits
//! for a fetch that starts after its arrival: clients do not retry a rejected token, and its key may be new.

use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::{SharedClock, Tasks};
use jsonwebtoken::Header;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::TokenError;
use super::key_set::KeySet;
use super::key_source::KeySource;

/// Age at which keys are fetched again before they are used.
const REFRESH_INTERVAL: Duration = Duration::from_mins(5);

/// Age up to which keys are used while the provider fails.
const OUTAGE_GRACE: Duration = Duration::from_hours(1);

/// Minimum time from the end of a fetch to the start of the next one.
const FETCH_INTERVAL: Duration = Duration::from_secs(2);

/// Timeout for the discovery document and the key set together.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of requests that wait for one provider.
const WAITERS_MAX: usize = 256;

pub(super) struct KeyCache {
    source: KeySource,
    clock: SharedClock,
    tasks: Tasks,
    state: watch::Sender<CacheState>,
}

/// Keys and progress of fetches. Times are monotonic.
#[derive(Clone, Default)]
struct CacheState {
    /// Result and time of the last successful fetch.
    keys: Option<(Arc<KeySet>, Duration)>,
    /// Whether a task is fetching, or pausing before that.
    has_task: bool,
    started_fetches: u64,
    ended_fetches: u64,
    has_last_fetch_failed: bool,
    /// Earliest start of the next fetch.
    next_fetch: Duration,
}

impl KeyCache {
    pub(super) fn new(source: KeySource, clock: SharedClock, tasks: Tasks) -> Arc<Self> {
        Arc::new(Self {
            source,
            clock,
            tasks,
            state: watch::Sender::default(),
        })
    }

    /// Creates a cache for the keys of one application at the same provider.
    pub(super) fn of_application(&self, id: &str) -> Arc<Self> {
        let mut source = self.source.clone();
        source.discovery_query = format!("?appid={id}");
        Self::new(source, Arc::clone(&self.clock), self.tasks.clone())
    }

    /// Returns a key set that has the key for a token, or without `header` any current one. Cancel safe.
    pub(super) async fn keys_for(
        self: &Arc<Self>,
        header: Option<&Header>,
    ) -> Result<Arc<KeySet>, TokenError> {
        let mut changes = self.state.subscribe();
        let at_arrival = changes.borrow().clone();
        loop {
            let state = changes.borrow_and_update().clone();
            let now = self.clock.monotonic();
            let younger_than = |age| {
                let (keys, fetched) = state.keys.as_ref()?;
                let has_key = header.is_none_or(|header| keys.find(header).is_some());
                (now < *fetched + age && has_key).then(|| Arc::clone(keys))
            };
            if let Some(keys) = younger_than(REFRESH_INTERVAL) {
                return Ok(keys);
            }
            if state.has_last_fetch_failed {
                if state.ended_fetches > at_arrival.ended_fetches {
                    return younger_than(OUTAGE_GRACE).ok_or(TokenError::Unavailable);
                }
                // During an outage, logins do not wait for one timeout after another.
                if now < state.next_fetch + REFRESH_INTERVAL
                    && let Some(keys) = younger_than(OUTAGE_GRACE)
                {
                    self.start_fetch();
                    return Ok(keys);
                }
            } else if state.ended_fetches > at_arrival.started_fetches {
                return Err(TokenError::UnknownKey);
            }
            self.start_fetch();
            // The timeout is for a task that a shutdown has cancelled.
            let change = timeout(2 * FETCH_TIMEOUT, changes.changed());
            if self.state.receiver_count() > WAITERS_MAX || change.await.is_err() {
                return Err(TokenError::Unavailable);
            }
        }
    }

    /// Starts a task that fetches the keys, unless there is one. A client that disconnects does not cancel it.
    fn start_fetch(self: &Arc<Self>) {
        let claim = |state: &mut CacheState| !std::mem::replace(&mut state.has_task, true);
        if self.state.send_if_modified(claim) {
            self.tasks.spawn("oidc-keys", Arc::clone(self).fetch());
        }
    }

    async fn fetch(self: Arc<Self>) {
        let start = self.state.borrow().next_fetch;
        sleep(start.saturating_sub(self.clock.monotonic())).await;
        self.state.send_modify(|state| state.started_fetches += 1);
        let fetched = timeout(FETCH_TIMEOUT, self.source.fetch()).await;
        let fetched = fetched.unwrap_or_else(|elapsed| Err(elapsed.into()));
        if let Err(error) = &fetched {
            let issuer = self.source.issuer();
            tracing::warn!(issuer, %error, "failed to fetch the keys of an OIDC provider");
        }
        let now = self.clock.monotonic();
        self.state.send_modify(|state| {
            state.has_task = false;
            state.ended_fetches += 1;
            state.has_last_fetch_failed = fetched.is_err();
            state.next_fetch = now + FETCH_INTERVAL;
            if let Ok(keys) = fetched {
                state.keys = Some((Arc::new(keys), now));
            }
        });
    }
}
