//! Stored secrets as the checks of the master key see them: sealed, with the id of their master key.

use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_cluster_client::{Identities, MetaClient};
use cairn_crypto::package::sealed_under;
use cairn_crypto::{KeyId, KeyRing};
use cairn_keys::{ClusterKeys, KeyError};
use cairn_runtime::Mutex;
use cairn_types::encryption::ClusterKey;
use futures::future::BoxFuture;

/// Number of stored secrets that each master key seals.
pub type SecretCounts = BTreeMap<KeyId, u64>;

/// List of all cluster keys, which is kept for checks that cannot wait for the root group. Clones share it.
#[derive(Clone)]
pub struct ClusterKeyList {
    source: Arc<ClusterKeys>,
    last_known: Arc<Mutex<Arc<[ClusterKey]>>>,
}

impl ClusterKeyList {
    /// Creates an empty list.
    pub fn new(meta: MetaClient) -> Self {
        Self {
            source: Arc::new(ClusterKeys::new(meta, None, false)),
            last_known: Arc::default(),
        }
    }

    /// Reads the keys from the root group. Each check of the cluster's status calls this.
    ///
    /// # Errors
    /// When the root group does not reply.
    pub fn refresh(&self) -> BoxFuture<'_, Result<Arc<[ClusterKey]>, KeyError>> {
        Box::pin(async move {
            let keys = Arc::from(self.source.list().await?);
            *self.last_known.lock() = Arc::clone(&keys);
            Ok(keys)
        })
    }

    /// Returns the result of the last successful refresh.
    pub fn last_known(&self) -> Arc<[ClusterKey]> {
        Arc::clone(&self.last_known.lock())
    }
}

/// Whether `ring` has the master key of at least one version of a cluster key.
pub fn is_opened_by(key: &ClusterKey, ring: &KeyRing) -> bool {
    master_keys_of(key).any(|id| ring.get(id).is_some())
}

/// Returns the id of each version's master key, the oldest version first.
pub fn master_keys_of(key: &ClusterKey) -> impl Iterator<Item = KeyId> {
    let versions = key.versions.iter();
    versions.filter_map(|version| sealed_under(&version.sealed))
}

/// Counts the stored secrets by their master key.
pub fn secret_counts(identities: &Identities, cluster_keys: &[ClusterKey]) -> SecretCounts {
    let mut counts = SecretCounts::new();
    for id in master_keys_in_use(identities, cluster_keys) {
        *counts.entry(id).or_default() += 1;
    }
    counts
}

/// Returns the id of the master key of each stored secret.
pub(super) fn master_keys_in_use(
    identities: &Identities,
    cluster_keys: &[ClusterKey],
) -> impl Iterator<Item = KeyId> {
    let of_users = access_keys(identities).map(|(_, id)| id);
    of_users.chain(cluster_keys.iter().flat_map(master_keys_of))
}

/// Returns the id of each access key, with the id of its master key.
pub(super) fn access_keys(identities: &Identities) -> impl Iterator<Item = (&str, KeyId)> {
    let keys = identities.entries().iter().flat_map(|entry| &entry.keys);
    keys.filter_map(|key| Some((key.id.as_str(), sealed_under(key.secret.as_bytes())?)))
}
