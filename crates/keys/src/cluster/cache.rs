//! Copies of the cluster keys that a process has used. The key material in them stays sealed.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::SealedKeys;
use cairn_runtime::{RwLock, SharedClock};
use cairn_types::encryption::ClusterKey;
use cairn_types::key_names::{DEFAULT_KEY, IDENTITY_KEY, is_key_name};

use crate::KeyError;

/// Time for which a copy counts as current, and so the longest time for which a disabled key still works.
pub(super) const LEASE_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum wait for a newer copy of the built-in key.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(100);

/// Cache of existing keys, so of at most `ClusterKey::COUNT_MAX`.
pub(super) struct KeyCache {
    stored: SealedKeys,
    clock: SharedClock,
    entries: RwLock<HashMap<String, CachedKey>>,
    /// Held while the built-in key is refreshed, so that concurrent writes wait for one query.
    refreshing: tokio::sync::Mutex<()>,
}

struct CachedKey {
    key: Arc<ClusterKey>,
    /// End of the lease on the monotonic clock.
    expires_at: Duration,
}

impl KeyCache {
    pub(super) fn new(stored: SealedKeys, clock: SharedClock) -> Self {
        Self {
            stored,
            clock,
            entries: RwLock::default(),
            refreshing: tokio::sync::Mutex::default(),
        }
    }

    /// Returns a copy that may open data keys. That of the built-in key does not expire, because the key
    /// cannot be disabled.
    pub(super) fn for_opening(&self, name: &str) -> Option<Arc<ClusterKey>> {
        let entries = self.entries.read();
        let cached = entries.get(name)?;
        (name == DEFAULT_KEY || self.clock.monotonic() < cached.expires_at)
            .then(|| Arc::clone(&cached.key))
    }

    /// Returns a copy that may seal data keys. The built-in key is checked for a rotation once per lease, with
    /// a short timeout, so that an election in the root group stops no write.
    pub(super) async fn for_sealing(&self, name: &str) -> Option<Arc<ClusterKey>> {
        if name == DEFAULT_KEY && self.is_expired(name) {
            let _turn = self.refreshing.lock().await;
            if self.is_expired(name) {
                let fetched = tokio::time::timeout(REFRESH_TIMEOUT, self.fetch(name)).await;
                if !matches!(fetched, Ok(Ok(_))) {
                    // The old version stays in use, which is safe because no version is ever removed.
                    self.entries.write().get_mut(name)?.expires_at =
                        self.clock.monotonic() + LEASE_TIMEOUT;
                }
            }
        }
        self.for_opening(name)
    }

    /// Reads a key from the root group, and caches it.
    pub(super) async fn fetch(&self, name: &str) -> Result<Arc<ClusterKey>, KeyError> {
        let not_found = || KeyError::NotFound(name.to_owned());
        if !is_key_name(name) && name != IDENTITY_KEY {
            return Err(not_found());
        }
        // The lease starts before the query, because the key may change while the reply is in flight.
        let expires_at = self.clock.monotonic() + LEASE_TIMEOUT;
        // Boxed to keep the futures of requests small.
        let page = Box::pin(self.stored.cluster_keys(name, 1)).await?;
        let Some(key) = page.into_iter().find(|key| key.name == name).map(Arc::new) else {
            // A restore of the metadata can remove a key.
            self.entries.write().remove(name);
            return Err(not_found());
        };
        let cached = CachedKey {
            key: Arc::clone(&key),
            expires_at,
        };
        self.entries.write().insert(name.to_owned(), cached);
        Ok(key)
    }

    fn is_expired(&self, name: &str) -> bool {
        self.entries
            .read()
            .get(name)
            .is_some_and(|cached| cached.expires_at <= self.clock.monotonic())
    }
}
