//! Rates of the bucket, toward which a request counts once the bucket has granted it a permission.

use std::sync::atomic::Ordering;
use std::time::Duration;

use cairn_runtime::millis;
use cairn_types::id::BucketId;
use cairn_types::settings::Quota;

use super::BucketAccess;
use crate::api_error::ApiError;

/// Minimum time between two queries for the quota of a bucket before large uploads.
const QUOTA_INTERVAL: Duration = Duration::from_millis(100);

/// Time after which an upload begins with the cached quota.
const QUOTA_TIMEOUT: Duration = Duration::from_secs(1);

impl BucketAccess {
    /// Returns the bucket's id and quota; `None` unless the request counts toward the bucket's rates.
    pub(crate) fn charged_quota(&self) -> Option<(BucketId, Quota)> {
        let state = self.state.lock();
        let is_charged = self.is_charged.load(Ordering::Relaxed);
        is_charged.then(|| (state.entry.bucket, state.rules.settings.quota))
    }

    /// Counts the request toward the bucket's rate, unless that has happened.
    pub(super) async fn charge_once(&self) -> Result<(), ApiError> {
        if !self.is_charged.load(Ordering::Relaxed) {
            let (bucket, quota) = {
                let state = self.state.lock();
                (state.entry.bucket, state.rules.settings.quota)
            };
            self.authorizer.limits.charge_bucket(bucket, quota).await?;
            self.is_charged.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Like `charged_quota`, before a large upload. Cached rules are confirmed only by its commit, so the whole upload
    /// would escape a new limit on bytes per second.
    pub(crate) async fn recent_quota(&self) -> Option<(BucketId, Quota)> {
        let (bucket, cached) = self.charged_quota()?;
        let now = self.engine.buckets().meta().clock().monotonic();
        let next_query_at = |at_ms| (at_ms <= millis(now)).then(|| millis(now + QUOTA_INTERVAL));
        let turn = (self.rules().next_quota_query_ms).try_update(
            Ordering::Relaxed,
            Ordering::Relaxed,
            next_query_at,
        );
        if turn.is_err() || self.state.lock().is_fresh {
            return Some((bucket, cached));
        }
        let name = &self.entry().name;
        let fetch = self.authorizer.fetch_rules(name, &self.engine);
        match tokio::time::timeout(QUOTA_TIMEOUT, fetch).await {
            Ok(Ok((entry, rules))) => Some((entry.bucket, rules.settings.quota)),
            Ok(Err(_)) | Err(_) => Some((bucket, cached)),
        }
    }
}
