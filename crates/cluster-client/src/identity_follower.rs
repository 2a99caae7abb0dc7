//! Copy of a cluster's accounts and identity records that follows their changes.
//!
//! A copy may decide requests for two seconds from the start of the call that confirmed it, so a removed key
//! stops working within that time even if the network fails. The leader of the root group keeps a table of
//! these leases. Between two renewals, the follower waits there for writers and acknowledges what it has
//! published, so that `Accounts::barrier` normally takes only a few round trips.

mod copy;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use cairn_runtime::phases::{self, Phase};
use cairn_runtime::{Mutex, Tasks, random};
use cairn_types::account::CanonicalId;
use cairn_types::namespace::identity::{IdentityVersion, LEASE_TIMEOUT, RecordChange};
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use self::copy::IdentityCopy;
use crate::accounts::Identities;
use crate::meta::{MetaClient, QueryError, RegisteredLease};

/// Interval between two renewals of the lease.
const RENEW_INTERVAL: Duration = Duration::from_secs(1);

/// Time without a lease between two renewals, in a cluster without identities. It can be long, because a
/// request that needs the identities renews the lease itself.
const IDLE_INTERVAL: Duration = Duration::from_secs(9);

/// Minimum interval between two updates by `refresh`. It limits the load on the root group from requests
/// signed with unknown keys.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_millis(200);

/// Time for which a stopping process tries to end its lease.
const STOP_TIMEOUT: Duration = Duration::from_millis(200);

/// View of the accounts and identity records. The follower changes a clone, which should be cheap, and
/// publishes it only when it is complete.
pub trait IdentitySnapshot: Clone + Send + Sync + 'static {
    /// Takes in a page of changes. Until the last page, the records may contradict each other. A deletion may
    /// name an unknown record. The values share the memory of the whole page.
    fn apply_records(&mut self, changes: Vec<RecordChange>);

    /// Replaces the accounts, after the last page of records. `changed` has the ids of the accounts that
    /// were added, changed or deleted.
    fn set_accounts(&mut self, accounts: Arc<Identities>, changed: &[CanonicalId]);

    /// Completes an update: the accounts and records are now exactly those of `version`.
    fn set_version(&mut self, version: IdentityVersion);
}

/// Source of up-to-date snapshots of the identities. Clones share everything.
#[derive(Clone)]
pub struct IdentityFollower<S> {
    shared: Arc<SharedFollower<S>>,
}

struct SharedFollower<S> {
    meta: MetaClient,
    empty: IdentityCopy<S>,
    /// Replaced only while `updates` is locked.
    published: ArcSwap<Publication<S>>,
    /// Whether the task of `watch` runs. Without it, a lease would delay all writers.
    is_watching: AtomicBool,
    /// Runner of the updates, once `watch` was called.
    tasks: OnceLock<Tasks>,
    /// Signal after each successful update.
    updated: watch::Sender<()>,
    /// Number of updates that were started.
    started: AtomicU64,
    /// Locked while an update runs, so that concurrent callers share its result.
    updates: tokio::sync::Mutex<UpdateState>,
    /// Latest time for which `refresh` has planned an update, on the monotonic clock.
    refresh_at: Mutex<Option<Duration>>,
}

struct Publication<S> {
    copy: IdentityCopy<S>,
    /// Start of the lease on the monotonic clock; `None` without a lease.
    leased_at: Option<Duration>,
    /// Registration of that lease at the leader of the root group.
    registered: Option<RegisteredLease>,
}

struct UpdateState {
    lease_id: u64,
    /// Sequence number of the last completed update, starting at 1.
    completed: u64,
    result: Result<(), QueryError>,
}

impl<S> Publication<S> {
    fn without_lease(copy: IdentityCopy<S>) -> Arc<Self> {
        Arc::new(Self {
            copy,
            leased_at: None,
            registered: None,
        })
    }
}

impl<S: IdentitySnapshot> IdentityFollower<S> {
    /// Creates a follower. `empty` is a snapshot without accounts and records.
    pub fn new(meta: MetaClient, empty: S) -> Self {
        let empty = IdentityCopy::new(empty);
        Self {
            shared: Arc::new(SharedFollower {
                meta,
                published: ArcSwap::new(Publication::without_lease(empty.clone())),
                empty,
                is_watching: AtomicBool::new(false),
                tasks: OnceLock::new(),
                updated: watch::Sender::default(),
                started: AtomicU64::new(0),
                updates: tokio::sync::Mutex::new(UpdateState {
                    lease_id: random::u64(),
                    completed: 0,
                    result: Ok(()),
                }),
                refresh_at: Mutex::default(),
            }),
        }
    }

    /// Starts the task that holds the lease, and ends it when `tasks` stop. Without this task, no snapshot is
    /// ever `fresh`.
    pub fn watch(&self, tasks: &Tasks) {
        let follower = self.clone();
        let stop = tasks.clone();
        self.shared.tasks.get_or_init(|| tasks.clone());
        self.shared.is_watching.store(true, Ordering::SeqCst);
        tasks.spawn_essential_until_done("watch identities", async move {
            tokio::select! {
                () = stop.stopped() => {}
                () = follower.follow() => {}
            }
            follower.shared.is_watching.store(false, Ordering::SeqCst);
            // A lease that cannot be ended expires.
            let _ = timeout(STOP_TIMEOUT, follower.end_lease()).await;
        });
    }

    /// Returns the snapshot if its lease is running. Does not wait.
    pub fn fresh(&self) -> Option<Arc<S>> {
        let published = self.shared.published.load();
        let age = self.now().saturating_sub(published.leased_at?);
        (age <= LEASE_TIMEOUT).then(|| Arc::clone(&published.copy.snapshot))
    }

    /// Returns the last known snapshot, however old it is. Use it to display names, never for authorization.
    /// Does not wait.
    pub fn last_known(&self) -> Arc<S> {
        Arc::clone(&self.shared.published.load().copy.snapshot)
    }

    /// Returns a snapshot that may decide a request, and reads the root group only if the lease is not
    /// running. Cancel safe.
    ///
    /// # Errors
    /// When the root group does not reply.
    pub async fn current(&self) -> Result<Arc<S>, QueryError> {
        if let Some(snapshot) = self.fresh() {
            return Ok(snapshot);
        }
        let started = self.shared.started.load(Ordering::SeqCst);
        let follower = self.clone();
        self.run_to_end(Box::pin(async move {
            let mut updates = follower.shared.updates.lock().await;
            match follower.fresh() {
                Some(snapshot) => Ok(snapshot),
                None => follower.update_after(started, &mut updates).await,
            }
        }))
        .await
    }

    /// Returns a snapshot with all changes that were committed before this call. Concurrent callers share an
    /// update. Cancel safe.
    ///
    /// # Errors
    /// When the root group does not reply.
    pub fn latest(&self) -> BoxFuture<'_, Result<Arc<S>, QueryError>> {
        Box::pin(async move { self.latest_after_pause(Duration::ZERO).await })
    }

    /// Like `latest`, for callers that are not authenticated: they cause at most five updates per second, and
    /// so wait up to 200 ms longer. Cancel safe.
    ///
    /// # Errors
    /// When the root group does not reply.
    pub fn refresh(&self) -> BoxFuture<'_, Result<Arc<S>, QueryError>> {
        Box::pin(async move { self.latest_after_pause(self.plan_refresh()).await })
    }

    /// Returns the time until the next update that `refresh` may start.
    fn plan_refresh(&self) -> Duration {
        let mut planned = self.shared.refresh_at.lock();
        let now = self.now();
        let at = match *planned {
            Some(at) if at > now => at,
            Some(at) => now.max(at + MIN_REFRESH_INTERVAL),
            None => now,
        };
        *planned = Some(at);
        at.saturating_sub(now)
    }

    async fn latest_after_pause(&self, pause: Duration) -> Result<Arc<S>, QueryError> {
        let started = self.shared.started.load(Ordering::SeqCst);
        if !pause.is_zero() {
            sleep(pause).await;
        }
        let follower = self.clone();
        self.run_to_end(Box::pin(async move {
            let mut updates = follower.shared.updates.lock().await;
            follower.update_after(started, &mut updates).await
        }))
        .await
    }

    /// Runs work that locks `updates` as a task, so that a caller whose future is no longer polled holds up nobody
    /// else. Without `watch`, the process serves no clients, and the caller runs the work. Cancel safe.
    async fn run_to_end<T: Send + 'static>(&self, work: BoxFuture<'static, T>) -> T {
        let Some(tasks) = self.shared.tasks.get() else {
            return work.await;
        };
        let (task, result) = work.remote_handle();
        tasks.spawn_until_done("update identities", task);
        let _waiting = phases::wait(Phase::Metadata);
        result.await
    }

    /// Returns the result of an update with a sequence number above `started`, and runs one if necessary.
    async fn update_after(
        &self,
        started: u64,
        updates: &mut UpdateState,
    ) -> Result<Arc<S>, QueryError> {
        if updates.completed <= started {
            let number = self.shared.started.fetch_add(1, Ordering::SeqCst) + 1;
            // Boxed, because the future is large, and would be part of every request's future.
            updates.result = Box::pin(self.update(updates.lease_id)).await;
            updates.completed = number;
        }
        updates.result.clone().map(|()| self.last_known())
    }

    async fn update(&self, lease_id: u64) -> Result<(), QueryError> {
        let shared = &self.shared;
        let mut copy = shared.published.load().copy.clone();
        // The lease starts before the call, because the identities may change while the reply is in flight.
        let leased_at = shared
            .is_watching
            .load(Ordering::SeqCst)
            .then(|| self.now());
        let registered = match leased_at {
            Some(_) => Some(shared.meta.renew_lease(lease_id, copy.version).await?),
            None => None,
        };
        let reported = registered.as_ref().map(|lease| lease.version);
        if reported != Some(copy.version) {
            copy = copy.updated(&shared.meta, &shared.empty).await?;
        }
        shared.published.store(Arc::new(Publication {
            copy,
            leased_at,
            registered,
        }));
        shared.updated.send_replace(());
        Ok(())
    }

    async fn follow(&self) {
        loop {
            // Requests that need the identities run an update themselves, and report its error.
            if let Err(error) = self.latest().await {
                tracing::debug!(%error, "failed to refresh identities");
                sleep(RENEW_INTERVAL).await;
                continue;
            }
            // After an update by a request, there is a new version to acknowledge, maybe at a new leader.
            let mut updated = self.shared.updated.subscribe();
            loop {
                tokio::select! {
                    biased;
                    _ = updated.changed() => {}
                    () = self.update_due() => break,
                }
            }
        }
    }

    /// Waits until a writer needs an update, or the lease has to be renewed. Cancel safe.
    async fn update_due(&self) {
        let published = self.shared.published.load_full();
        let Some(leased_at) = published.leased_at else {
            return;
        };
        let remaining = || (leased_at + RENEW_INTERVAL).saturating_sub(self.now());
        if let Some(lease) = &published.registered
            && lease.watch(published.copy.version, remaining()).await
        {
            return;
        }
        sleep(remaining()).await;
        if published.copy.is_unused() {
            self.end_lease().await;
            sleep(IDLE_INTERVAL).await;
        }
    }

    /// Stops relying on the lease, and then reports that to the leader. Cancel safe.
    async fn end_lease(&self) {
        let ended = {
            let mut updates = self.shared.updates.lock().await;
            // With a new id, a delayed report cannot end the next lease.
            updates.lease_id = random::u64();
            let copy = self.shared.published.load().copy.clone();
            self.shared.published.swap(Publication::without_lease(copy))
        };
        if let Some(lease) = &ended.registered {
            lease.end().await;
        }
    }

    fn now(&self) -> Duration {
        self.shared.meta.clock().monotonic()
    }
}

impl<S> std::fmt::Debug for IdentityFollower<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let version = self.shared.published.load().copy.version;
        write!(f, "identities at {version:?}")
    }
}
