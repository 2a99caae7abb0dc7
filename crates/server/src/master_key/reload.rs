//! Reloads the master keys when their file changes.

use std::path::PathBuf;
use std::time::Duration;

use cairn_admin::master_key::{ClusterKeyList, SecretCounts, secret_counts};
use cairn_client::{Accounts, MetaClient};
use cairn_crypto::{KeyId, KeyRing, MasterKey};
use cairn_runtime::{Tasks, error_chain};

use super::{LoadedKeys, read_copies};

/// Interval at which the files are read.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Reason why the content of a key file is not used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum Rejection {
    #[error("{0}")]
    Unreadable(String),
    #[error("the file has none of the keys in use: put the new key above the old one")]
    Unrelated,
    #[error("the file lacks master key {0}, which still seals secrets: put that key back")]
    KeyInUse(KeyId),
    #[error("cannot check whether the removed keys are unused: {0}")]
    Unchecked(String),
}

impl LoadedKeys {
    /// Starts the task that reloads the keys. Does nothing if they do not come from a file.
    pub(crate) fn watch(&self, meta: MetaClient, tasks: &Tasks) {
        if self.files.is_empty() {
            return;
        }
        let Self { ring, files } = self.clone();
        tasks.spawn_essential("reload master keys", async move {
            let (mut previous, mut logged) = (None, None);
            loop {
                tokio::time::sleep(CHECK_INTERVAL).await;
                let rejection = reload(&ring, files.clone(), &meta).await.err();
                // A file may be read while it is written, so a rejection is logged only if it is repeated.
                if rejection == previous && rejection != logged {
                    logged.clone_from(&rejection);
                    if let Some(reason) = &rejection {
                        tracing::warn!(%reason, "failed to reload the master keys; keeping the loaded ones");
                    }
                }
                previous = rejection;
            }
        });
    }
}

async fn reload(ring: &KeyRing, files: Vec<PathBuf>, meta: &MetaClient) -> Result<(), Rejection> {
    let read = tokio::task::spawn_blocking(move || read_copies(&files)).await;
    let read = read.map_err(|error| Rejection::Unreadable(error.to_string()))?;
    let read = read.map_err(|error| Rejection::Unreadable(error_chain(&error)))?;
    let (_, keys) = read.ok_or_else(|| Rejection::Unreadable("the file is missing".to_owned()))?;
    let loaded = ring.ids();
    let found: Vec<KeyId> = keys.iter().map(MasterKey::id).collect();
    if found == loaded {
        return Ok(());
    }
    let removed = removed_keys(&loaded, &found)?;
    if !removed.is_empty() {
        let identities = Accounts::new(meta.clone()).fetch().await;
        let identities = identities.map_err(|error| Rejection::Unchecked(error.to_string()))?;
        let cluster_keys = ClusterKeyList::new(meta.clone()).refresh().await;
        let cluster_keys = cluster_keys.map_err(|error| Rejection::Unchecked(error.to_string()))?;
        check_unused(&removed, &secret_counts(&identities, &cluster_keys))?;
    }
    ring.replace(keys);
    let ids: Vec<String> = found.iter().map(KeyId::to_string).collect();
    tracing::info!(keys = ids.join(","), "reloaded the master keys");
    Ok(())
}

/// Returns the keys that a file no longer has. No step of a rotation removes all of them.
fn removed_keys(loaded: &[KeyId], found: &[KeyId]) -> Result<Vec<KeyId>, Rejection> {
    let removed = loaded.iter().filter(|id| !found.contains(id));
    let removed: Vec<KeyId> = removed.copied().collect();
    if removed.len() == loaded.len() {
        return Err(Rejection::Unrelated);
    }
    Ok(removed)
}

fn check_unused(removed: &[KeyId], counts: &SecretCounts) -> Result<(), Rejection> {
    match removed.iter().find(|id| counts.contains_key(id)) {
        Some(id) => Err(Rejection::KeyInUse(*id)),
        None => Ok(()),
    }
}
