//! Reloads the master keys when their file changes, and reports if a restart would not find them.

use std::path::Path;
use std::time::Duration;

use cairn_cluster_client::{Accounts, MetaClient};
use cairn_crypto::{KeyId, KeyRing, MasterKey};
use cairn_master_key::{ClusterKeyList, secret_counts};
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::{Tasks, threads};
use cairn_status::inspect::SelfChecks;

use super::copies::Copies;
use super::file::{self, Content};
use super::{KeyLocation, LoadedKeys};

/// Interval at which the files are read.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Time after which a configured file counts as unreadable.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Reason why the keys in a file are not loaded. The texts follow the name of the file.
#[derive(Debug, thiserror::Error)]
enum Rejection {
    #[error("has none of the keys in use: a new key belongs above the old one")]
    Unrelated,
    #[error("lacks master key {0}, which still seals secrets")]
    LacksNeeded(KeyId),
    #[error("lacks master key {0}, which seals new secrets")]
    LacksFirst(KeyId),
    #[error("lacks keys that may be in use, which cannot be checked now ({0})")]
    Unchecked(String),
}

impl LoadedKeys {
    /// Starts the task that reloads the keys, unless they cannot be read again. While a restart would not find
    /// the keys in use, the task reports that to `checks`, with `remedy`.
    ///
    /// `meta` is `None` in a process that uses no key, and so needs only a valid file.
    pub fn watch(
        &self,
        meta: Option<MetaClient>,
        checks: SelfChecks,
        remedy: String,
        tasks: &Tasks,
    ) {
        if matches!(self.location, KeyLocation::Fixed) {
            return;
        }
        let keys = self.clone();
        tasks.spawn_essential("reload master keys", async move {
            let has_failed = false;
            let disks = match keys.location {
                KeyLocation::Directories(_) => DiskNeed::Awake,
                KeyLocation::Fixed | KeyLocation::File(_) => DiskNeed::None,
            };
            let job = Job::new(
                "reload master keys",
                Interval::ScaledBeat(CHECK_INTERVAL),
                NoGroups,
                disks,
            )
            .with_own_finding();
            let state = (keys, meta, checks, remedy, has_failed);
            job.repeat(state, |(keys, meta, checks, remedy, has_failed), _| {
                Box::pin(async move {
                    let publish = |error| keys.publish(error, checks, remedy);
                    let error = match &keys.location {
                        KeyLocation::Fixed => None,
                        KeyLocation::File(path) => {
                            let content = read_slowly(path, &keys.ring, publish).await;
                            reload_file(path, content, &keys.ring, meta.as_ref())
                                .await
                                .err()
                        }
                        KeyLocation::Directories(copies) => {
                            reload_copies(copies, &keys.ring, meta.as_ref()).await;
                            copies.error(&keys.ring.keys())
                        }
                    };
                    let result = error
                        .as_deref()
                        .map_or(Ok(Outcome::Done), |error| Err(error.into()));
                    // A file may be read while it is written, so an error counts only if it follows another.
                    if std::mem::replace(has_failed, error.is_some()) || error.is_none() {
                        publish(error);
                    }
                    result
                })
            })
            .await;
        });
    }

    fn publish(&self, error: Option<String>, checks: &SelfChecks, remedy: &str) {
        checks.set_master_key_error(error.clone(), remedy);
        let mut known = self.error.lock();
        if let Some(reason) = error.as_ref().filter(|_| *known != error) {
            tracing::warn!(%reason, "failed to reload the master keys; keeping the loaded ones");
        }
        *known = error;
    }
}

/// Reads a file on a medium that may hang. Calls `publish` if that takes long, and goes on waiting, so that only
/// one thread is blocked.
async fn read_slowly(path: &Path, ring: &KeyRing, publish: impl Fn(Option<String>)) -> Content {
    let owned = path.to_owned();
    let loaded = ring.keys();
    let mut reading = std::pin::pin!(threads::spawn_blocking(move || {
        let content = Content::read(&owned);
        if !content.keys().iter().all(|key| loaded.contains(key)) {
            file::sync(&owned);
        }
        content
    }));
    let read = if let Ok(read) = tokio::time::timeout(READ_TIMEOUT, &mut reading).await {
        read
    } else {
        publish(Some(format!("{} does not respond", path.display())));
        reading.await
    };
    read.unwrap_or_else(|error| Content::Unusable {
        reason: error.to_string(),
        text: None,
    })
}

async fn reload_file(
    path: &Path,
    content: Content,
    ring: &KeyRing,
    meta: Option<&MetaClient>,
) -> Result<(), String> {
    let keys = content.into_keys(path)?;
    let checked = check_removals(ring, &keys, meta).await;
    checked.map_err(|rejection| format!("{} {rejection}", path.display()))?;
    load(ring, keys);
    Ok(())
}

/// Loads or rejects the next edit of a copy.
async fn reload_copies(copies: &Copies, ring: &KeyRing, meta: Option<&MetaClient>) {
    let Some(edit) = copies.next_edit() else {
        return;
    };
    // Without its first key, the edit is an earlier file or competes with another edit.
    let first = ring
        .keys()
        .into_iter()
        .take(1)
        .find(|key| !edit.keys.contains(key));
    let rejection = check_removals(ring, &edit.keys, meta).await.err();
    match rejection.or(first.map(|key| Rejection::LacksFirst(key.id()))) {
        Some(Rejection::Unchecked(_)) => {}
        Some(rejection) => copies.decide(&edit, Some(format!("it {rejection}"))),
        None => {
            load(ring, edit.keys.clone());
            copies.decide(&edit, None);
        }
    }
}

/// Checks that the loaded keys that are not among `keys` seal nothing.
async fn check_removals(
    ring: &KeyRing,
    keys: &[MasterKey],
    meta: Option<&MetaClient>,
) -> Result<(), Rejection> {
    let loaded = ring.keys();
    let removed = loaded.iter().filter(|key| !keys.contains(key));
    let removed: Vec<KeyId> = removed.map(MasterKey::id).collect();
    let Some(meta) = meta.filter(|_| !removed.is_empty()) else {
        return Ok(());
    };
    // No step of a rotation removes all keys.
    if removed.len() == loaded.len() {
        return Err(Rejection::Unrelated);
    }
    let identities = Accounts::new(meta.clone()).fetch().await;
    let identities = identities.map_err(|error| Rejection::Unchecked(error.to_string()))?;
    let cluster_keys = ClusterKeyList::new(meta.clone()).refresh().await;
    let cluster_keys = cluster_keys.map_err(|error| Rejection::Unchecked(error.to_string()))?;
    let counts = secret_counts(&identities, &cluster_keys);
    let needed = removed.into_iter().find(|id| counts.contains_key(id));
    needed.map_or(Ok(()), |id| Err(Rejection::LacksNeeded(id)))
}

fn load(ring: &KeyRing, keys: Vec<MasterKey>) {
    if keys != ring.keys() {
        let ids: Vec<String> = keys.iter().map(|key| key.id().to_string()).collect();
        ring.replace(keys);
        tracing::info!(keys = ids.join(","), "reloaded the master keys");
    }
}
