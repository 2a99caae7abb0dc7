//! Limits on the requests and bytes per second of accounts and buckets, for all gateways together.
//!
//! The leader of the root group has a token bucket for each limit, and every admitted request uses one of its
//! tokens. A gateway fetches tokens for the requests that are waiting, and a few more. Tokens never expire, so
//! none is wasted, and the clocks of gateways do not matter. For the tokens of bytes, see `byte_limit`.
//!
//! Limits on stored bytes and objects are enforced by the metadata instead: see [`cairn_types::namespace::quota`].

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::num::{NonZeroU32, NonZeroU64};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use cairn_cluster_client::{Buckets, MetaClient, QueryError, Quotas, RootGroup};
use cairn_runtime::jobs::{DiskNeed, Interval, Job};
use cairn_runtime::phases::{self, Phase};
use cairn_runtime::{Metrics, Tasks};
use cairn_types::account::CanonicalId;
use cairn_types::id::{BucketId, Epoch};
use cairn_types::namespace::IDENTITY_VERSION;
use cairn_types::namespace::quota::OwnerQuotas;
use cairn_types::settings::Quota;
use quick_cache::sync::Cache;
use tokio::sync::Mutex;

use super::byte_limit::ByteLimit;
use super::pace::Pace;
use super::rejections::Rejections;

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
}

#[derive(Clone, PartialEq, Eq, Hash)]
enum Subject {
    Account(CanonicalId),
    Bucket(BucketId),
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
        });
        Self { shared }
    }

    /// Starts the task that follows the quotas of accounts. While it fails, the last known rates apply.
    pub(crate) fn watch(&self, tasks: &Tasks) {
        let shared = Arc::clone(&self.shared);
        tasks.spawn_essential("watch quotas", async move {
            let quotas = Quotas::new(Buckets::new(shared.meta.clone()));
            let mut job = Job::new(
                "refresh quotas",
                Interval::Beat(REFRESH_INTERVAL),
                RootGroup::new(&shared.meta),
                DiskNeed::None,
            )
            .at_once();
            loop {
                if let Err(error) = job.run(shared.refresh(&quotas)).await {
                    tracing::debug!(%error, "failed to refresh the quotas of accounts");
                }
            }
        });
    }

    /// Returns the last known quota of an account or a standalone user.
    pub(crate) fn quota_of(&self, owner: &CanonicalId) -> Quota {
        let accounts = self.shared.accounts.load();
        accounts.quotas.get(owner).copied().unwrap_or_default()
    }

    /// Counts a request toward the rate of an account or a standalone user. Does not wait if there is no limit.
    ///
    /// # Errors
    /// The request must be rejected.
    pub(crate) async fn charge_account(&self, owner: &CanonicalId) -> Result<(), RateError> {
        let quota = self.quota_of(owner);
        if !quota.limits_rate() {
            return Ok(());
        }
        Box::pin(self.shared.admit(Subject::Account(owner.clone()), quota)).await
    }

    /// Counts a request toward the rate in the quota of a bucket. Does not wait if there is no limit.
    ///
    /// # Errors
    /// The request must be rejected.
    pub(crate) async fn charge_bucket(
        &self,
        bucket: BucketId,
        quota: Quota,
    ) -> Result<(), RateError> {
        if !quota.limits_rate() {
            return Ok(());
        }
        Box::pin(self.shared.admit(Subject::Bucket(bucket), quota)).await
    }

    /// Returns the pace of a body that counts toward these owners and a bucket; `None` if none limits its bytes.
    pub(super) fn pace<'a>(
        &self,
        owners: impl Iterator<Item = &'a CanonicalId>,
        bucket: Option<(BucketId, Quota)>,
    ) -> Option<Pace> {
        let of_owners = owners.filter_map(|owner| {
            let rate = self.quota_of(owner).bytes_per_second?;
            Some(
                self.shared
                    .byte_limit(Subject::Account(owner.clone()), rate),
            )
        });
        let of_bucket = bucket.and_then(|(bucket, quota)| {
            let rate = quota.bytes_per_second?;
            Some(self.shared.byte_limit(Subject::Bucket(bucket), rate))
        });
        let limits: Vec<_> = of_owners.chain(of_bucket).collect();
        (!limits.is_empty()).then(|| Pace::new(limits))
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
        // Metadata nodes of older releases reject the query.
        let is_supported = known.get() > 0 || self.meta.apply_version().await? >= IDENTITY_VERSION;
        if is_supported && let Some(changed) = quotas.fetch_all(known).await? {
            self.accounts.store(Arc::new(changed));
        }
        Ok(())
    }

    async fn admit(&self, subject: Subject, quota: Quota) -> Result<(), RateError> {
        let is_overloaded = (quota.bytes_per_second)
            .is_some_and(|rate| self.byte_limit(subject.clone(), rate).is_overloaded());
        let is_admitted = match quota.requests_per_second {
            _ if is_overloaded => false,
            Some(rate) => self.take_token(subject.clone(), rate).await?,
            None => true,
        };
        if is_admitted {
            return Ok(());
        }
        let labels = [("limit", subject.kind())];
        self.metrics
            .counter("cairn_http_throttled_requests_total", &labels)
            .inc();
        let create = || Ok::<_, Infallible>(Arc::default());
        let Ok(rejections) = self.rejections.get_or_insert_with(&subject, create);
        let delay = rejections.delay(self.meta.clock().monotonic());
        if !delay.is_zero() {
            let _delayed = phases::wait(Phase::Client);
            tokio::time::sleep(delay).await;
        }
        Err(RateError::Exceeded)
    }

    /// Takes the token for one request. Returns `false` if there is none.
    async fn take_token(&self, subject: Subject, rate: NonZeroU32) -> Result<bool, RateError> {
        let clock = self.meta.clock();
        let deadline = clock.monotonic() + TOKEN_TIMEOUT;
        let key = (subject, rate);
        let create = || Ok::<_, RateError>(Arc::default());
        let lock = self.tokens.get_or_insert_with(&key, create)?;
        let queued = phases::wait(Phase::Queue);
        let mut tokens = lock.lock().await;
        drop(queued);
        // The cache has one reference, and each waiting request has another.
        let waiting = u32::try_from(Arc::strong_count(&lock) - 1).unwrap_or(u32::MAX);
        let wanted = waiting.max(1).saturating_add(rate.get() / SPARE_DIVISOR);
        if tokens.count == 0 && clock.monotonic() >= tokens.next_call_at {
            let meta = self.meta.with_deadline(deadline);
            let (granted, wait) = meta.take_tokens(&key.0.name(), rate, wanted).await?;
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

    fn byte_limit(&self, subject: Subject, rate: NonZeroU64) -> Arc<ByteLimit> {
        let key = (subject, rate);
        let create = || {
            let name = format!("bytes/{}", key.0.name());
            Ok::<_, Infallible>(Arc::new(ByteLimit::new(self.meta.clone(), name, rate)))
        };
        let Ok(limit) = self.byte_limits.get_or_insert_with(&key, create);
        limit
    }
}

impl Subject {
    const fn kind(&self) -> &'static str {
        match self {
            Self::Account(_) => "account",
            Self::Bucket(_) => "bucket",
        }
    }

    /// Returns the name of the token bucket at the leader.
    fn name(&self) -> String {
        match self {
            Self::Account(owner) => format!("account/{}", owner.as_str()),
            Self::Bucket(bucket) => format!("bucket/{bucket}"),
        }
    }
}
