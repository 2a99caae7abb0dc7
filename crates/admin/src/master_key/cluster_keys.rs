//! Cluster keys as the checks of the master key see them: sealed, with the id of each version's master key.

use std::sync::{Arc, Mutex, PoisonError};

use cairn_client::MetaClient;
use cairn_crypto::package::sealed_under;
use cairn_crypto::{KeyId, KeyRing};
use cairn_keys::{ClusterKeys, KeyError};
use cairn_types::encryption::ClusterKey;
use futures::future::BoxFuture;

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
            *self
                .last_known
                .lock()
                .unwrap_or_else(PoisonError::into_inner) = Arc::clone(&keys);
            Ok(keys)
        })
    }

    /// Returns the result of the last successful refresh.
    pub fn last_known(&self) -> Arc<[ClusterKey]> {
        Arc::clone(
            &self
                .last_known
                .lock()
                .unwrap_or_else(PoisonError::into_inner),
        )
    }
}

/// Whether `ring` has the master key of at least one version of a cluster key.
pub fn is_opened_by(key: &ClusterKey, ring: &KeyRing) -> bool {
    master_keys_of(key).any(|id| ring.get(id).is_some())
}

/// Returns the id of each version's master key, the oldest version first.
pub(crate) fn master_keys_of(key: &ClusterKey) -> impl Iterator<Item = KeyId> {
    let versions = key.versions.iter();
    versions.filter_map(|version| sealed_under(&version.sealed))
}
