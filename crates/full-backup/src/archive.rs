//! Names, encryption and retention of the files of a backup.
//!
//! ```text
//! <cluster>-<restored>/points/<time>            Point, in JSON
//! <cluster>-<restored>/volumes/<volume>         names and lengths of the volume's items, in JSON
//! <cluster>-<restored>/packs/<volume>-<number>  the items' bytes, one after the other, cut every 8 MiB
//! <cluster>-<restored>/damaged/<volume>         empty; no new point may use the volume
//! <cluster>-<restored>/checks                   Checks, in JSON
//! ```
//!
//! `restored` is the time of the server's last restore, or 0, so that a restored server never writes among the
//! files of its original. `volume` is the id of the master key and a random number. An item is a blob, named by its
//! id, or a file of the metadata's backup. A file is written only after all that it refers to.
//!
//! Each file consists of `cairnfb1`, the id of the master key (u64, big endian), and the content, sealed by
//! `WrappingKey::seal_secret` with the file's name as the associated data.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use cairn_crypto::{KeyId, KeyRing, MasterKey, WrappingKey};
use cairn_meta::BackupStore;
use cairn_runtime::threads;
use cairn_types::id::ClusterId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::Error;

const MAGIC: &[u8] = b"cairnfb1";

const CHECKS: &str = "checks";

/// Files of one server since its last restore. Clones share the count of bytes.
#[derive(Clone)]
pub struct Archive {
    store: Arc<dyn BackupStore>,
    /// Server that the files belong to.
    pub cluster: ClusterId,
    folder: String,
    keys: KeyRing,
    /// Key of all files that this value writes, so that a rotation does not divide a volume.
    key: MasterKey,
    written_bytes: Arc<AtomicU64>,
}

/// State of a server that can be restored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Point {
    /// Time before which all acknowledged changes are included, in milliseconds since 1970.
    pub time_ms: u64,
    /// Bytes that a restore needs.
    pub len_bytes: u64,
    /// Bytes that were sent for this point.
    pub sent_bytes: u64,
    /// Number of blobs that the server could not read, and that the point therefore lacks.
    pub unreadable_blobs: u64,
    pub(crate) metadata_files: BTreeSet<String>,
    pub(crate) volumes: BTreeSet<String>,
}

/// Results of checks, which outlast a restart of the server.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checks {
    /// Time of the last check that has passed, in milliseconds since 1970.
    pub passed_ms: Option<u64>,
    /// Time of the point whose check has begun later, and has not passed.
    pub doubted_point_ms: Option<u64>,
}

impl Archive {
    /// Refers to the files of a server. Does no I/O.
    ///
    /// # Panics
    /// If `keys` is empty.
    pub fn new(
        store: Arc<dyn BackupStore>,
        keys: &KeyRing,
        cluster: ClusterId,
        restored_ms: u64,
    ) -> Self {
        Self {
            store,
            cluster,
            folder: format!("{cluster}-{restored_ms}"),
            key: keys.keys().into_iter().next().expect("a ring has a key"),
            keys: keys.clone(),
            written_bytes: Arc::default(),
        }
    }

    /// Returns the times of the points of all servers at a place, oldest first.
    ///
    /// # Errors
    /// When the place cannot be listed.
    pub async fn find(
        store: &Arc<dyn BackupStore>,
        keys: &KeyRing,
    ) -> Result<Vec<(u64, Self)>, Error> {
        let mut found = Vec::new();
        for folder in store.list("").await? {
            if let Some((cluster, restored)) = folder.split_once('-')
                && let (Ok(cluster), Ok(restored_ms)) =
                    (ClusterId::parse(cluster), restored.parse())
            {
                let archive = Self::new(Arc::clone(store), keys, cluster, restored_ms);
                found.extend(
                    archive
                        .times()
                        .await?
                        .into_iter()
                        .map(|time| (time, archive.clone())),
                );
            }
        }
        found.sort_by_key(|(time, _)| *time);
        Ok(found)
    }

    /// Returns the newest point.
    ///
    /// # Errors
    /// When it cannot be read.
    pub async fn newest(&self) -> Result<Option<Point>, Error> {
        match self.times().await?.last() {
            Some(time_ms) => self.point(*time_ms).await.map(Some),
            None => Ok(None),
        }
    }

    /// Returns the point with this time.
    ///
    /// # Errors
    /// When it cannot be read.
    pub async fn point(&self, time_ms: u64) -> Result<Point, Error> {
        self.get_json(&point_name(time_ms)).await
    }

    /// Returns the result of the last check; the default if there is none. A damaged result may have been a
    /// failure, so it puts the newest point in doubt.
    ///
    /// # Errors
    /// When the place fails.
    pub async fn checks(&self) -> Result<Checks, Error> {
        match self.get_json(CHECKS).await {
            Err(Error::Damaged(path)) => {
                let exists = self.store.get(&path).await?.is_some();
                let newest = self.times().await?.pop_last();
                Ok(Checks {
                    passed_ms: None,
                    doubted_point_ms: newest.filter(|_| exists),
                })
            }
            read => read,
        }
    }

    /// Replaces the result of the last check.
    ///
    /// # Errors
    /// When the place fails.
    pub async fn set_checks(&self, checks: Checks) -> Result<(), Error> {
        self.put_json(CHECKS, &checks).await
    }

    /// Returns the number of bytes that this value and its clones have stored.
    pub fn written_bytes(&self) -> u64 {
        self.written_bytes.load(Ordering::Relaxed)
    }

    /// Deletes the points from before `oldest_ms`, and the volumes that no other point needs. The two newest
    /// points always stay, and at most two are deleted, so that a step of the clock does not end the history at once.
    ///
    /// # Errors
    /// When the place fails.
    pub async fn expire(&self, oldest_ms: u64) -> Result<(), Error> {
        let (times, mut needed) = (self.times().await?, BTreeSet::new());
        for (index, time_ms) in times.iter().enumerate() {
            if *time_ms < oldest_ms && index < 2 && index + 2 < times.len() {
                self.store.delete(&self.path(&point_name(*time_ms))).await?;
                continue;
            }
            match self.point(*time_ms).await {
                Ok(point) => needed.extend(point.volumes),
                // Its volumes are unknown, so all stay until it expires.
                Err(Error::Key(_) | Error::Damaged(_)) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        for folder in ["volumes/", "packs/", "damaged/"] {
            for name in self.list(folder).await? {
                if !name
                    .split('-')
                    .next()
                    .is_some_and(|volume| needed.contains(volume))
                {
                    self.store
                        .delete(&self.path(&format!("{folder}{name}")))
                        .await?;
                }
            }
        }
        Ok(())
    }

    pub(crate) fn key_id(&self) -> KeyId {
        self.key.id()
    }

    pub(crate) fn location(&self) -> String {
        self.store.location()
    }

    pub(crate) async fn list(&self, folder: &str) -> Result<BTreeSet<String>, Error> {
        Ok(self
            .store
            .list(&self.path(folder))
            .await?
            .into_iter()
            .collect())
    }

    pub(crate) async fn put(&self, name: &str, content: Vec<u8>) -> Result<(), Error> {
        let (key, path) = (self.key.clone(), self.path(name));
        let seal = move || {
            let sealed = WrappingKey::for_backup(&key).seal_secret(&content, path.as_bytes());
            [MAGIC, &key.id().to_u64().to_be_bytes(), &sealed].concat()
        };
        let file = threads::spawn_blocking(seal)
            .await
            .map_err(std::io::Error::from)?;
        self.written_bytes
            .fetch_add(file.len() as u64, Ordering::Relaxed);
        Ok(self.store.put(&self.path(name), file.into()).await?)
    }

    pub(crate) async fn get(&self, name: &str) -> Result<Bytes, Error> {
        let (keys, path) = (self.keys.clone(), self.path(name));
        let file = self.store.get(&path).await?.unwrap_or_default();
        let open = move || {
            let damaged = || Error::Damaged(path.clone());
            let (id, sealed) = file
                .strip_prefix(MAGIC)
                .and_then(<[u8]>::split_first_chunk)
                .ok_or_else(damaged)?;
            let id = KeyId::from_u64(u64::from_be_bytes(*id));
            // Only a point can show that a key is lacking: its volumes have the same one.
            let key = keys.get(id).ok_or_else(|| {
                if path.contains("/points/") {
                    Error::Key(id)
                } else {
                    damaged()
                }
            })?;
            let plain = WrappingKey::for_backup(&key).open_secret(sealed, path.as_bytes());
            Ok(Bytes::copy_from_slice(plain.ok_or_else(damaged)?.expose()))
        };
        threads::spawn_blocking(open)
            .await
            .map_err(std::io::Error::from)?
    }

    pub(crate) async fn put_json(&self, name: &str, value: &impl Serialize) -> Result<(), Error> {
        self.put(
            name,
            serde_json::to_vec(value).map_err(std::io::Error::from)?,
        )
        .await
    }

    pub(crate) async fn get_json<T: DeserializeOwned>(&self, name: &str) -> Result<T, Error> {
        serde_json::from_slice(&self.get(name).await?).map_err(|_| Error::Damaged(self.path(name)))
    }

    async fn times(&self) -> Result<BTreeSet<u64>, Error> {
        Ok(self
            .list("points/")
            .await?
            .iter()
            .filter_map(|name| name.parse().ok())
            .collect())
    }

    fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.folder)
    }
}

pub(crate) fn point_name(time_ms: u64) -> String {
    format!("points/{time_ms:013}")
}
