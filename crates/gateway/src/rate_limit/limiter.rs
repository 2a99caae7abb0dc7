//! Limits on the requests and bytes per second of accounts and buckets, for all gateways together.
//!
//! The leader of the root group has a token bucket for each limit, and every admitted request uses one of its
//! tokens. A gateway fetches tokens for the requests that are waiting, and a few more. Tokens never expire, so
//! none is wasted, and the clocks of gateways do not matter. For the tokens of bytes, see `byte_limit`.
//!
//! Limits on stored bytes and objects are enforced by the metadata instead: see [`cairn_types::namespace::quota`].

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::IpAddr;
use std::num::{NonZeroU32, NonZeroU64};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use cairn_cluster_client::{Buckets, MetaClient, QueryError, Quotas, RootGroup};
use cairn_identity::{Signer, managed};
use cairn_runtime::jobs::{DiskNeed, Interval, Job, Outcome};
use cairn_runtime::phases::{self, Phase};
use cairn_runtime::{Metrics, Tasks};
use cairn_types::account::CanonicalId;
use cairn_types::id::{BucketId, Epoch};
use cairn_types::namespace::quota::OwnerQuotas;
use cairn_types::settings::Quota;
use quick_cache::sync::Cache;
use tokio::sync::Mutex;

use super::batch::{BatchQueue, BatchSender};
use super::byte_limit::ByteLimit;
use super::class::RateClass;
use super::pace::Pace;
use super::rates::{Rates, Subject};
use super::rejections::Rejections;
use super::reserve::Reserve;

/// Interval at which a gateway looks for changed quotas of accounts.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// Time for which a request waits for the leader of the root group.
pub(super) const TOKEN_TIMEOUT: Duration = Duration::from_secs(5);

/// Minimum time between a call that got too few tokens and the next call. It protects the leader from a flood.
const EMPTY_INTERVAL: Duration = Duration::from_millis(10);

/// A gateway keeps at most the rate divided by this number as spare tokens. At a lower rate it keeps none, and each
/// request costs a round trip to the leader.
pub(super) const SPARE_DIVISOR: u32 = 50;

/// Maximum number of limits for which a gateway keeps spare tokens.
const LIMITS_MAX: usize = 10_000;

/// Admits requests within their rates. Clones share everything.
#[derive(Clone)]
pub(crate) struct RateLimiter {
    shared: Arc<SharedLimiter>,
}

/// Reason why a request is not admitted.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RateError {
    /// No token for a request is left, or too many transfers wait for those of bytes.
    #[error("the limit on requests or bytes per second is exceeded")]
    Exceeded,
    /// The leader of the root group does not reply.
    #[error("fetch tokens for a limit on requests per second")]
    Unavailable(#[from] QueryError),
}

struct SharedLimiter {
    meta: MetaClient,
    metrics: Metrics,
    accounts: ArcSwap<OwnerQuotas>,
    /// Tokens by subject and rate. The lock is held during a call for more, so that requests share the call.
    tokens: Cache<(Subject, NonZeroU32), Arc<Mutex<Tokens>>>,
    byte_limits: Cache<(Subject, NonZeroU64), Arc<ByteLimit>>,
    rejections: Cache<Subject, Arc<Rejections>>,
    batch_queues: Cache<(Subject, NonZeroU32, BatchSender), Arc<BatchQueue>>,
    reserve: Reserve,
}

#[derive(Default)]
struct Tokens {
    count: u32,
    /// Time before which no further tokens are fetched, on the monotonic clock.
    next_call_at: Duration,
}

impl RateLimiter {
    /// Creates a limiter. The rates of accounts apply only after a call of `watch`.
    pub(crate) fn new(meta: MetaClient, metrics: Metrics) -> Self {
        let accounts = OwnerQuotas {
            epoch: Epoch::new(0),
            quotas: BTreeMap::new(),
        };
        let shared = Arc::new(SharedLimiter {
            meta,
            metrics,
            accounts: ArcSwap::from_pointee(accounts),
            tokens: Cache::new(LIMITS_MAX),
            byte_limits: Cache::new(LIMITS_MAX),
            rejections: Cache::new(LIMITS_MAX),
            batch_queues: Cache::new(LIMITS_MAX),
            reserve: Reserve::new(),
        });
        Self { shared }
    }

    /// Starts the task that follows the quotas of accounts. While it fails, the last known rates apply.
    pub(crate) fn watch(&self, tasks: &Tasks) {
        let shared = Arc::clone(&self.shared);
        tasks.spawn_essential("watch quotas", async move {
            let quotas = Quotas::new(Buckets::new(shared.meta.clone()));
            let job = Job::new(
                "refresh quotas",
                Interval::Beat(REFRESH_INTERVAL),
                RootGroup::new(&shared.meta),
                DiskNeed::None,
            )
            .at_once();
            job.repeat((shared, quotas), |(shared, quotas), _| {
                Box::pin(async move {
                    shared.refresh(quotas).await?;
                    Ok(Outcome::Done)
                })
            })
            .await;
        });
    }

    /// Returns the last known quota of an account or a standalone user.
    pub(crate) fn quota_of(&self, owner: &CanonicalId) -> Quota {
        let accounts = self.shared.accounts.load();
        accounts.quotas.get(owner).copied().unwrap_or_default()
    }

    /// Like `quota_of`, after a look for changes.
    ///
    /// # Errors
    /// The root group does not reply.
    pub(crate) async fn current_quota_of(&self, owner: &CanonicalId) -> Result<Quota, QueryError> {
        let quotas = Quotas::new(Buckets::new(self.shared.meta.clone()));
        self.shared.refresh(&quotas).await?;
        Ok(self.quota_of(owner))
    }

    /// Returns the rates of the signer's namespace of Kubernetes and of the signer's account. The namespace is first, so
    /// that beyond its rate it takes nothing from the account that all namespaces share.
    pub(crate) fn rates_of_signer(&self, signer: Option<&Signer>) -> Rates {
        let mut rates = Rates::default();
        if let Some(signer) = signer
            && !self.shared.accounts.load().quotas.is_empty()
        {
            let identity = &signer.credential.identity;
            if let Some(namespace) = managed::charged_owner(identity) {
                self.add_owner(&mut rates, &namespace);
            }
            self.add_owner(&mut rates, &identity.id);
        }
        rates
    }

    /// Returns the rates of a bucket with this quota, and of its owner.
    pub(crate) fn rates_of_bucket(
        &self,
        bucket: BucketId,
        quota: Quota,
        owner: Option<&CanonicalId>,
    ) -> Rates {
        let mut rates = Rates::default();
        rates.add(quota, || Subject::Bucket(bucket));
        if let Some(owner) = owner {
            self.add_owner(&mut rates, owner);
        }
        rates
    }

    fn add_owner(&self, rates: &mut Rates, owner: &CanonicalId) {
        rates.add(self.quota_of(owner), || Subject::Account(owner.clone()));
    }

    /// Counts a request toward the limits on requests among `rates`. Does not wait if there is none.
    ///
    /// # Errors
    /// The request must be rejected, which never happens to `RateClass::Administration`.
    pub(crate) async fn charge(
        &self,
        rates: &Rates,
        class: RateClass,
        signer: Option<&Signer>,
        client: Option<IpAddr>,
    ) -> Result<(), RateError> {
        for (subject, rate) in rates.of_requests() {
            // Boxed to keep the futures of requests small.
            let taken = Box::pin(self.shared.take_token(subject, rate)).await;
            match (taken, class) {
                (Ok(true), _) => {}
                // The request takes nothing from the later limits, whose owners it would otherwise crowd out.
                (_, RateClass::Administration) => {
                    let _delayed = phases::wait(Phase::Client);
                    let name = subject.name();
                    Box::pin(self.shared.reserve.wait(&name, signer, client)).await;
                    break;
                }
                (Ok(false), RateClass::Data) => return Err(Box::pin(self.reject(subject)).await),
                (Err(error), RateClass::Data) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Takes the tokens of `count` requests, at most `rate`, also if they do not exist yet. Returns the time until the
    /// limit has a token again.
    ///
    /// # Errors
    /// The leader of the root group does not reply.
    pub(super) async fn borrow_tokens(
        &self,
        subject: &Subject,
        rate: NonZeroU32,
        count: u64,
    ) -> Result<Duration, QueryError> {
        let meta = &self.shared.meta;
        let meta = meta.with_deadline(meta.clock().monotonic() + TOKEN_TIMEOUT);
        let name = subject.name();
        meta.borrow_tokens(&name, rate.into(), count).await
    }

    /// Returns the queue of the sender's batches whose lowest limit this is.
    pub(super) fn batch_queue(
        &self,
        subject: &Subject,
        rate: NonZeroU32,
        sender: BatchSender,
    ) -> Arc<BatchQueue> {
        let key = (subject.clone(), rate, sender);
        let create = || Ok::<_, Infallible>(Arc::new(BatchQueue::new(rate)));
        let Ok(queue) = self.shared.batch_queues.get_or_insert_with(&key, create);
        queue
    }

    /// Returns the pace of the bytes that count toward `rates`; `None` if none limits its bytes.
    pub(super) fn pace(&self, rates: &Rates) -> Option<Pace> {
        let limits = rates.of_bytes();
        let limits = limits.map(|(subject, rate)| self.shared.byte_limit(subject, rate));
        let limits: Vec<_> = limits.collect();
        (!limits.is_empty()).then(|| Pace::new(limits))
    }

    /// Counts a rejection by the subject's limit, and delays it during a flood.
    pub(super) async fn reject(&self, subject: &Subject) -> RateError {
        let shared = &self.shared;
        let labels = [("limit", subject.kind())];
        (shared.metrics)
            .counter("cairn_http_throttled_requests_total", &labels)
            .inc();
        let create = || Ok::<_, Infallible>(Arc::default());
        let Ok(rejections) = shared.rejections.get_or_insert_with(subject, create);
        let delay = rejections.delay(shared.meta.clock().monotonic());
        if !delay.is_zero() {
            let _delayed = phases::wait(Phase::Client);
            tokio::time::sleep(delay).await;
        }
        RateError::Exceeded
    }
}

impl std::fmt::Debug for RateLimiter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RateLimiter").finish_non_exhaustive()
    }
}

impl SharedLimiter {
    async fn refresh(&self, quotas: &Quotas) -> Result<(), QueryError> {
        let known = self.accounts.load().epoch;
        if let Some(changed) = quotas.fetch_all(known).await? {
            self.accounts.store(Arc::new(changed));
        }
        Ok(())
    }

    /// Takes the token for one request. Returns `false` if there is none.
    async fn take_token(&self, subject: &Subject, rate: NonZeroU32) -> Result<bool, QueryError> {
        let clock = self.meta.clock();
        let deadline = clock.monotonic() + TOKEN_TIMEOUT;
        let lock = self.tokens_of(subject, rate);
        let queued = phases::wait(Phase::Queue);
        let mut tokens = lock.lock().await;
        drop(queued);
        // The cache has one reference, and each waiting request has another.
        let waiting = u32::try_from(Arc::strong_count(&lock) - 1).unwrap_or(u32::MAX);
        let wanted = waiting.max(1).saturating_add(rate.get() / SPARE_DIVISOR);
        if tokens.count == 0 && clock.monotonic() >= tokens.next_call_at {
            let meta = self.meta.with_deadline(deadline);
            let (granted, wait) = meta.take_tokens(&subject.name(), rate, wanted).await?;
            tokens.count = granted;
            if granted < wanted {
                tokens.next_call_at = clock.monotonic() + wait.max(EMPTY_INTERVAL);
            }
        }
        // Tokens of requests that were cancelled while they waited are dropped here.
        let Some(left) = tokens.count.min(wanted).checked_sub(1) else {
            return Ok(false);
        };
        tokens.count = left;
        Ok(true)
    }

    fn tokens_of(&self, subject: &Subject, rate: NonZeroU32) -> Arc<Mutex<Tokens>> {
        let key = (subject.clone(), rate);
        let create = || Ok::<_, Infallible>(Arc::default());
        let Ok(tokens) = self.tokens.get_or_insert_with(&key, create);
        tokens
    }

    fn byte_limit(&self, subject: &Subject, rate: NonZeroU64) -> Arc<ByteLimit> {
        let key = (subject.clone(), rate);
        let create = || {
            let limit = ByteLimit::new(self.meta.clone(), subject.clone(), rate);
            Ok::<_, Infallible>(Arc::new(limit))
        };
        let Ok(limit) = self.byte_limits.get_or_insert_with(&key, create);
        limit
    }
}
