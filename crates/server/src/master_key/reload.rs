//! Reloads the master keys when their file changes.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use cairn_admin::master_key::{ClusterKeyList, secret_counts};
use cairn_client::{Accounts, MetaClient};
use cairn_crypto::{KeyId, KeyRing, MasterKey};
use cairn_runtime::{Tasks, error_chain, polling, threads};

use super::{LoadedKeys, read_copies};

/// Interval at which the files are read.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl LoadedKeys {
    /// Starts the task that reloads the keys. Does nothing if they do not come from a file.
    pub(crate) fn watch(&self, meta: MetaClient, tasks: &Tasks) {
        if self.files.lock().is_empty() {
            return;
        }
        let Self { ring, files } = self.clone();
        tasks.spawn_essential("reload master keys", async move {
            let (mut previous, mut logged) = (None, None);
            loop {
                polling::pause(CHECK_INTERVAL).await;
                let files = files.lock().clone();
                let rejection = reload(&ring, files, &meta).await.err();
                let rejection = rejection.map(|error| error_chain(&*error));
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

async fn reload(ring: &KeyRing, files: Vec<PathBuf>, meta: &MetaClient) -> Result<()> {
    let read = threads::spawn_blocking(move || read_copies(&files)).await??;
    let (_, keys) = read.context("the file is missing")?;
    let loaded = ring.ids();
    let found: Vec<KeyId> = keys.iter().map(MasterKey::id).collect();
    if found == loaded {
        return Ok(());
    }
    let removed: Vec<&KeyId> = loaded.iter().filter(|id| !found.contains(id)).collect();
    // No step of a rotation removes all keys.
    ensure!(
        removed.len() < loaded.len(),
        "the file has none of the keys in use: put the new key above the old one"
    );
    if !removed.is_empty() {
        let unchecked =
            |error: String| anyhow!("cannot check whether the removed keys are unused: {error}");
        let identities = Accounts::new(meta.clone()).fetch().await;
        let identities = identities.map_err(|error| unchecked(error.to_string()))?;
        let cluster_keys = ClusterKeyList::new(meta.clone()).refresh().await;
        let cluster_keys = cluster_keys.map_err(|error| unchecked(error.to_string()))?;
        let counts = secret_counts(&identities, &cluster_keys);
        if let Some(id) = removed.iter().find(|id| counts.contains_key(id)) {
            bail!("the file lacks master key {id}, which still seals secrets: put that key back");
        }
    }
    ring.replace(keys);
    let ids: Vec<String> = found.iter().map(KeyId::to_string).collect();
    tracing::info!(keys = ids.join(","), "reloaded the master keys");
    Ok(())
}
