//! Rates of the bucket and of its owner, toward which a request counts once the bucket has granted it a permission.

use std::sync::atomic::Ordering;
use std::time::Duration;

use cairn_runtime::millis;
use cairn_types::id::BucketId;
use cairn_types::settings::Quota;

use super::BucketAccess;
use crate::api_error::ApiError;
use crate::listen::Holder;
use crate::rate_limit::{RateClass, Rates, take_place};
use crate::rules::BucketRules;

/// Minimum time between two queries for the quota of a bucket before large uploads.
const QUOTA_INTERVAL: Duration = Duration::from_millis(100);

/// Time after which an upload begins with the cached quota.
const QUOTA_TIMEOUT: Duration = Duration::from_secs(1);

impl BucketAccess {
    /// Returns the rates of the bucket and of its owner; none unless the request counts toward them.
    pub(crate) fn charged_rates(&self) -> Rates {
        if self.is_charged.load(Ordering::Relaxed) {
            self.rates()
        } else {
            Rates::default()
        }
    }

    /// Counts the request toward the rates of the bucket and of its owner, unless that has happened. Before that, an
    /// unsigned request waits for a place among the connections.
    pub(super) async fn charge_once(&self) -> Result<(), ApiError> {
        if self.is_charged.load(Ordering::Relaxed) {
            return Ok(());
        }
        if self.caller.identity.is_none() {
            let visitors = Holder::of_visitors(&self.rules().owner);
            if take_place(visitors, RateClass::Data).await? {
                // Boxed to keep the futures of requests small.
                Box::pin(self.refresh_and_reauthorize()).await?;
            }
        }
        let rates = self.rates();
        if !rates.is_empty() {
            let limits = &self.authorizer.limits;
            let signer = self.caller.signer.as_deref();
            // The signature of the owner's own request has been counted.
            let rates = rates.without(&limits.rates_of_signer(signer));
            limits
                .charge(&rates, self.caller.rate_class(), signer, self.caller.client)
                .await?;
        }
        self.is_charged.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Like `charged_rates`, before a large upload. Cached rules are confirmed only by its commit, so the whole upload
    /// would escape a new limit on bytes per second.
    pub(crate) async fn recent_rates(&self) -> Rates {
        if !self.is_charged.load(Ordering::Relaxed) {
            return Rates::default();
        }
        let now = self.engine.buckets().meta().clock().monotonic();
        let next_query_at = |at_ms| (at_ms <= millis(now)).then(|| millis(now + QUOTA_INTERVAL));
        let turn = (self.rules().next_quota_query_ms).try_update(
            Ordering::Relaxed,
            Ordering::Relaxed,
            next_query_at,
        );
        if turn.is_err() || self.state.lock().is_fresh {
            return self.rates();
        }
        let name = &self.entry().name;
        let fetch = self.authorizer.fetch_rules(name, &self.engine);
        match tokio::time::timeout(QUOTA_TIMEOUT, fetch).await {
            Ok(Ok((entry, rules))) => self.rates_by(entry.bucket, &rules),
            Ok(Err(_)) | Err(_) => self.rates(),
        }
    }

    /// Whether `len` bytes exceed the quota of the bucket's owner. Queries only if the last known quota is exceeded.
    ///
    /// # Errors
    /// The metadata is unavailable.
    pub(crate) async fn exceeds_owner_quota(&self, len: u64) -> Result<bool, ApiError> {
        let limits = &self.authorizer.limits;
        let rules = self.rules();
        let is_exceeded = |quota: Quota| quota.bytes.is_some_and(|limit| len > limit);
        // Boxed to keep the futures of requests small.
        Ok(is_exceeded(limits.quota_of(&rules.owner))
            && is_exceeded(Box::pin(limits.current_quota_of(&rules.owner)).await?))
    }

    fn rates(&self) -> Rates {
        let state = self.state.lock();
        self.rates_by(state.entry.bucket, &state.rules)
    }

    /// Leaves out the owner for the operator, who sets the owner's limits and must be able to work beside them.
    fn rates_by(&self, bucket: BucketId, rules: &BucketRules) -> Rates {
        let owner = (!self.caller.acts_for_cluster_root()).then_some(&rules.owner);
        (self.authorizer.limits).rates_of_bucket(bucket, rules.settings.quota, owner)
    }
}
