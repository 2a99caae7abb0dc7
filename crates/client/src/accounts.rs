//! Client for accounts and their access keys, and the gateway's cache of them.
//!
//! A gateway refreshes its cache every second if there are accounts, and never accepts a cached access key
//! that was last confirmed more than two seconds ago. So a removed key stops working within two seconds, even
//! if the network fails. An unknown key causes an additional refresh, so a new key works on every gateway
//! immediately.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use cairn_runtime::Tasks;
use cairn_types::account::{
    AccessKeyId, Account, AccountEntry, CanonicalId, IdentityPage, IssuedKey,
};
use cairn_types::id::{Epoch, GroupId};
use cairn_types::namespace::{AccountMutation, RootMutation, RootQuery, RootView};

use crate::meta::{MetaClient, MutateError, QueryError};

/// Interval of background refreshes.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// Interval of background refreshes while there are no accounts. It can be long, because the first use of a
/// new access key triggers a refresh anyway. The only effect of the delay is that a new account's display
/// name may appear late.
const EMPTY_REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// Age above which cached accounts must not be used to authenticate requests.
const LEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// Minimum interval between the starts of two refreshes. It limits the load on the root group from requests
/// signed with unknown keys.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_millis(200);

/// Epoch of an empty cache.
const NO_EPOCH: Epoch = Epoch::new(0);

/// Maximum number of accounts that one query returns.
const PAGE: u32 = 500;

/// Maximum number of attempts to read a consistent list of accounts. An attempt fails if the accounts change
/// between two pages.
const ATTEMPTS: usize = 8;

/// Client that reads and changes the accounts of a cluster. Clones share everything.
#[derive(Clone)]
pub struct Accounts {
    meta: MetaClient,
}

/// Immutable snapshot of all accounts and access keys.
#[derive(Debug)]
pub struct Identities {
    epoch: Epoch,
    entries: Vec<AccountEntry>,
    /// Index of each account in `entries`.
    by_id: HashMap<CanonicalId, usize>,
    /// Location of each access key: the index of its account in `entries`, and its index among that account's
    /// keys.
    by_key: HashMap<AccessKeyId, (usize, usize)>,
}

impl Identities {
    fn new(epoch: Epoch, entries: Vec<AccountEntry>) -> Self {
        let mut by_id = HashMap::new();
        let mut by_key = HashMap::new();
        for (at, entry) in entries.iter().enumerate() {
            by_id.insert(entry.account.id.clone(), at);
            for (key_at, key) in entry.keys.iter().enumerate() {
                by_key.insert(key.id.clone(), (at, key_at));
            }
        }
        Self {
            epoch,
            entries,
            by_id,
            by_key,
        }
    }

    /// Returns the epoch of the snapshot. Every change of an account or key increases it.
    pub const fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Returns all accounts with their keys, sorted by id.
    pub fn entries(&self) -> &[AccountEntry] {
        &self.entries
    }

    /// Returns the account with this id and its keys.
    pub fn account(&self, id: &CanonicalId) -> Option<&AccountEntry> {
        self.entries.get(*self.by_id.get(id)?)
    }

    /// Returns the access key with this id and the account that owns it.
    pub fn key(&self, id: &AccessKeyId) -> Option<(&Account, &IssuedKey)> {
        let (at, key_at) = self.by_key.get(id)?;
        let entry = self.entries.get(*at)?;
        Some((&entry.account, entry.keys.get(*key_at)?))
    }
}

impl Accounts {
    /// Creates a client that sends its requests through `meta`.
    pub fn new(meta: MetaClient) -> Self {
        Self { meta }
    }

    /// Fetches all accounts, using linearizable queries.
    ///
    /// # Errors
    /// When no node replies, or the accounts keep changing.
    pub async fn fetch(&self) -> Result<Identities, QueryError> {
        let fetched = fetch_newer(&self.meta, NO_EPOCH).await?;
        fetched.ok_or_else(QueryError::unexpected_view)
    }

    /// Changes an account or access key.
    ///
    /// # Errors
    /// `Refused` with `Refusal::Account`; see also `MetaClient::mutate`.
    pub async fn change(&self, change: AccountMutation) -> Result<(), MutateError> {
        let change = RootMutation::Account(change);
        self.meta.mutate_root(change).await.map(drop)
    }
}

/// Cache of all accounts and access keys. Clones share it.
#[derive(Clone)]
pub struct IdentityCache {
    shared: Arc<SharedAccounts>,
}

struct SharedAccounts {
    meta: MetaClient,
    current: ArcSwap<CachedIdentities>,
    /// Number of refreshes that were started.
    started: AtomicU64,
    /// Most recent refresh. The lock is held while a refresh runs, so that concurrent callers share its
    /// result.
    last_refresh: tokio::sync::Mutex<Option<Refresh>>,
}

struct CachedIdentities {
    identities: Arc<Identities>,
    /// Start of the refresh that last confirmed the accounts, on the monotonic clock; `None` before the first
    /// refresh.
    confirmed_at: Option<Duration>,
}

/// Record of a completed refresh, with its result.
struct Refresh {
    /// Sequence number, starting at 1.
    number: u64,
    /// Start time on the monotonic clock.
    started_at: Duration,
    result: Result<Arc<Identities>, QueryError>,
}

impl IdentityCache {
    /// Creates an empty cache.
    pub fn new(meta: MetaClient) -> Self {
        Self {
            shared: Arc::new(SharedAccounts {
                meta,
                current: ArcSwap::from_pointee(CachedIdentities {
                    identities: Arc::new(Identities::new(NO_EPOCH, Vec::new())),
                    confirmed_at: None,
                }),
                started: AtomicU64::new(0),
                last_refresh: tokio::sync::Mutex::default(),
            }),
        }
    }

    /// Starts the task that refreshes the cache periodically.
    pub fn watch(&self, tasks: &Tasks) {
        let cache = self.clone();
        tasks.spawn_essential("watch identities", async move {
            loop {
                // A failure is only logged here. Requests that need fresh identities refresh the cache
                // themselves and report the error.
                if let Err(error) = cache.refresh().await {
                    tracing::debug!(%error, "failed to refresh identities");
                }
                let is_empty = cache.last_known().entries().is_empty();
                let interval = if is_empty {
                    EMPTY_REFRESH_INTERVAL
                } else {
                    REFRESH_INTERVAL
                };
                tokio::time::sleep(interval).await;
            }
        });
    }

    /// Returns all accounts if they were confirmed within the last two seconds. Does not wait.
    pub fn fresh(&self) -> Option<Arc<Identities>> {
        let cached = self.shared.current.load();
        let age = self.now().saturating_sub(cached.confirmed_at?);
        (age <= LEASE_TIMEOUT).then(|| Arc::clone(&cached.identities))
    }

    /// Returns accounts that were confirmed within the last two seconds, and refreshes the cache only if
    /// necessary. Unlike `refresh`, it accepts the result of a refresh that is already running. Cancel safe.
    ///
    /// # Errors
    /// When the root group does not reply.
    pub async fn current(&self) -> Result<Arc<Identities>, QueryError> {
        if let Some(identities) = self.fresh() {
            return Ok(identities);
        }
        // Taking the lock waits for a running refresh.
        drop(self.shared.last_refresh.lock().await);
        match self.fresh() {
            Some(identities) => Ok(identities),
            None => self.refresh().await,
        }
    }

    /// Returns the last known accounts, however old they are. Use them to display names, never for
    /// authorization. Does not wait.
    pub fn last_known(&self) -> Arc<Identities> {
        Arc::clone(&self.shared.current.load().identities)
    }

    /// Refreshes the cache and returns the accounts. The result always comes from a refresh that started
    /// after this call.
    ///
    /// Concurrent callers share a refresh, and at most five refreshes start per second. So a caller waits at
    /// most for two refreshes plus 200 ms. Cancel safe.
    ///
    /// # Errors
    /// When the root group does not reply.
    pub async fn refresh(&self) -> Result<Arc<Identities>, QueryError> {
        let shared = &self.shared;
        let started_before = shared.started.load(Ordering::SeqCst);
        let mut last = shared.last_refresh.lock().await;
        if let Some(refresh) = &*last {
            if refresh.number > started_before {
                return refresh.result.clone();
            }
            let passed = self.now().saturating_sub(refresh.started_at);
            tokio::time::sleep(MIN_REFRESH_INTERVAL.saturating_sub(passed)).await;
        }
        let number = shared.started.fetch_add(1, Ordering::SeqCst) + 1;
        let started_at = self.now();
        let result = self.update(started_at).await;
        *last = Some(Refresh {
            number,
            started_at,
            result: result.clone(),
        });
        result
    }

    async fn update(&self, started_at: Duration) -> Result<Arc<Identities>, QueryError> {
        let shared = &self.shared;
        let known = self.last_known();
        let identities = match fetch_newer(&shared.meta, known.epoch()).await? {
            Some(identities) => Arc::new(identities),
            None => known,
        };
        shared.current.store(Arc::new(CachedIdentities {
            identities: Arc::clone(&identities),
            // Use the time at which the refresh started, because the accounts may have changed while the
            // reply was in flight.
            confirmed_at: Some(started_at),
        }));
        Ok(identities)
    }

    fn now(&self) -> Duration {
        self.shared.meta.clock().monotonic()
    }
}

impl std::fmt::Debug for IdentityCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "identities at {:?}", self.last_known().epoch())
    }
}

/// Reads all accounts page by page, and starts over if their epoch changes in between. Returns `None` if
/// `known` is still the newest epoch.
async fn fetch_newer(meta: &MetaClient, known: Epoch) -> Result<Option<Identities>, QueryError> {
    for _ in 0..ATTEMPTS {
        let Some(first) = query_page(meta, known, None).await? else {
            return Ok(None);
        };
        let epoch = first.epoch;
        let (mut entries, mut truncated) = (first.entries, first.truncated);
        while truncated {
            let after = entries.last().map(|entry| entry.account.id.clone());
            let next = query_page(meta, NO_EPOCH, after).await?;
            let next = next.ok_or_else(QueryError::unexpected_view)?;
            if next.epoch != epoch {
                break;
            }
            entries.extend(next.entries);
            truncated = next.truncated;
        }
        // If pages are still missing here, the accounts changed between two pages: read all pages again.
        if !truncated {
            return Ok(Some(Identities::new(epoch, entries)));
        }
    }
    Err(QueryError::Unavailable {
        group: GroupId::ROOT,
        reason: "the accounts keep changing".to_owned(),
    })
}

async fn query_page(
    meta: &MetaClient,
    known: Epoch,
    after: Option<CanonicalId>,
) -> Result<Option<IdentityPage>, QueryError> {
    let query = RootQuery::Identities {
        known,
        after,
        limit: PAGE,
    };
    match meta.query_root(query).await?.value {
        RootView::Identities(page) => Ok(page),
        _ => Err(QueryError::unexpected_view()),
    }
}
