//! Names and encryption of the files of a backup of everything.
//!
//! ```text
//! <cluster>-<history>/points/<number>          Point, in JSON
//! <cluster>-<history>/volumes/<volume>         names and lengths of the volume's items, in JSON
//! <cluster>-<history>/packs/<volume>-<number>  the items' bytes, one after the other, cut every 8 MiB
//! <cluster>-<history>/damaged/<volume>         empty; no new point may use the volume
//! <cluster>-<history>/checks                   Checks, in JSON
//! <cluster>-<history>/locks                    VolumeLocks, in JSON; only in a place with Object Lock
//! ```
//!
//! `history` is the time at which the store's history began, or 0, so that a restored or copied store never writes
//! among the files of its original. `volume` is the id of the master key, a random number and `f`. An item is a blob,
//! named by its id, or a node of a `tree`. A file is written only after all that it refers to. `sealing` defines the
//! encryption.
//!
//! Earlier releases wrote volumes without the `f`, and stored the files of the metadata's backup in place of trees.

mod commit;
pub(crate) mod inventory;
pub(crate) mod layout;
pub(crate) mod locks;
pub(crate) mod point;
mod sealing;
mod slots;
pub(crate) mod stored_items;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod tree;
pub(crate) mod versions;
pub(crate) mod volume;

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use cairn_crypto::{KeyId, KeyRing, MasterKey};
use cairn_meta::BackupStore;
use cairn_runtime::threads;
use cairn_types::id::ClusterId;
use futures::stream::BoxStream;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::Error;
use locks::locker::{Locker, NO_OBJECT_LOCK};
use point::{Point, PointId, point_name};
use slots::PackSlots;

/// Files of one history of a server. Clones share the count of bytes.
#[derive(Clone)]
pub(crate) struct Archive {
    store: Arc<dyn BackupStore>,
    /// Server that the files belong to.
    pub(crate) cluster: ClusterId,
    /// Beginning of the history in milliseconds since 1970; 0 for the first one.
    pub(crate) history_ms: u64,
    keys: KeyRing,
    /// Key of all files that this value writes, so that a rotation does not divide a volume.
    key: MasterKey,
    written_bytes: Arc<AtomicU64>,
    slots: Arc<PackSlots>,
    /// `None` except during a backup to a bucket.
    locker: Option<Arc<Locker>>,
}

impl Archive {
    /// Refers to the files of a server. Does no I/O.
    ///
    /// # Panics
    /// If `keys` is empty.
    pub(crate) fn new(
        store: Arc<dyn BackupStore>,
        keys: &KeyRing,
        cluster: ClusterId,
        history_ms: u64,
    ) -> Self {
        Self {
            store,
            cluster,
            history_ms,
            key: keys.keys().into_iter().next().expect("a ring has a key"),
            keys: keys.clone(),
            written_bytes: Arc::default(),
            slots: Arc::new(PackSlots::new()),
            locker: None,
        }
    }

    /// Returns the histories of all servers at a place.
    ///
    /// # Errors
    /// When the place cannot be listed.
    pub(crate) async fn find(
        store: &Arc<dyn BackupStore>,
        keys: &KeyRing,
    ) -> Result<Vec<Self>, Error> {
        let open = |folder: &String| {
            let (cluster, history_ms) = folder.split_once('-')?;
            let cluster = ClusterId::parse(cluster).ok()?;
            let history_ms = history_ms.parse().ok()?;
            let archive = Self::new(Arc::clone(store), keys, cluster, history_ms);
            (archive.folder() == *folder).then_some(archive)
        };
        let folders = versions::folders(store.as_ref()).await?;
        Ok(folders.iter().filter_map(open).collect())
    }

    /// Returns the numbers of the points, which are in the order of writing.
    ///
    /// # Errors
    /// When the place cannot be listed.
    pub(crate) async fn numbers(&self) -> Result<BTreeSet<u64>, Error> {
        if let Some(versions) = self.versions().await? {
            return Box::pin(versions.numbers()).await;
        }
        let names = self.list("points/").await?;
        Ok(names.iter().filter_map(|name| name.parse().ok()).collect())
    }

    /// Reads the file of a point.
    ///
    /// # Errors
    /// `Damaged` or `Key` if the file cannot be decrypted, or the failure of the place.
    pub(crate) async fn point(&self, number: u64) -> Result<Point, Error> {
        let name = point_name(number);
        if let Some(versions) = self.versions().await? {
            let file = Box::pin(versions.file(&name)).await?;
            return Box::pin(versions.point(number, &file)).await;
        }
        let mut point: Point = self.get_json(&name).await?;
        // The files may be a copy of a locked backup.
        if point.lock.until_ms.take().is_some() && self.store.versions().is_some() {
            point.lock.obstacle = Some(NO_OBJECT_LOCK.to_owned());
        }
        Ok(Point { number, ..point })
    }

    /// Returns the full name of the point with this number.
    pub(crate) fn id_of(&self, number: u64) -> PointId {
        PointId {
            history_ms: self.history_ms,
            number,
        }
    }

    /// Returns the number of bytes that this value and its clones have stored.
    pub(crate) fn written_bytes(&self) -> u64 {
        self.written_bytes.load(Ordering::Relaxed)
    }

    /// Whether the key that was the first one when this value was created is still loaded.
    pub(crate) fn has_key(&self) -> bool {
        self.keys.get(self.key.id()).is_some()
    }

    /// Returns the path or URL of the place.
    pub(crate) fn location(&self) -> String {
        self.store.location()
    }

    /// Returns the name of the history's folder in the place.
    pub(crate) fn folder(&self) -> String {
        format!("{}-{}", self.cluster, self.history_ms)
    }

    pub(crate) fn key_id(&self) -> KeyId {
        self.key.id()
    }

    /// Returns the ids of the master keys that files can be read with.
    pub(crate) fn key_ids(&self) -> Vec<KeyId> {
        self.keys.ids()
    }

    /// Returns the name of a pack that the place has archived, so that no restore can read it now.
    pub(crate) async fn find_archived(&self) -> Result<Option<String>, Error> {
        Ok(self.store.find_archived(&self.path("packs/")).await?)
    }

    pub(crate) async fn delete(&self, name: &str) -> Result<(), Error> {
        Ok(self.store.delete(&self.path(name)).await?)
    }

    pub(crate) async fn list(&self, folder: &str) -> Result<BTreeSet<String>, Error> {
        Ok(self
            .store
            .list(&self.path(folder))
            .await?
            .into_iter()
            .collect())
    }

    /// Returns the names and lengths of the files in a folder, as `path` returns it, in any order.
    pub(crate) fn lengths<'a>(&'a self, path: &'a str) -> BoxStream<'a, io::Result<(String, u64)>> {
        self.store.lengths(path)
    }

    pub(crate) async fn put(&self, name: &str, content: Vec<u8>) -> Result<(), Error> {
        let len = content.len();
        let storing = Box::pin(async move {
            let file = self.seal(name, content).await?;
            self.store_file(name, file).await
        });
        if !name.starts_with("packs/") {
            return storing.await;
        }
        let len_of = |stored: &Result<(), Error>| if stored.is_ok() { len } else { 0 };
        self.slots.run(storing, len_of).await
    }

    pub(crate) async fn get(&self, name: &str) -> Result<Bytes, Error> {
        let reading = Box::pin(self.read(name, None));
        if !name.starts_with("packs/") {
            return reading.await;
        }
        let len_of = |read: &Result<Bytes, Error>| read.as_ref().map_or(0, Bytes::len);
        self.slots.run(reading, len_of).await
    }

    /// Returns the content of a file from the start of `range`, and transfers little more than `range` if the file has
    /// frames. The result may go on beyond `range`, and is shorter only at the file's end.
    pub(crate) async fn get_from(&self, name: &str, range: Range<usize>) -> Result<Bytes, Error> {
        let frames = sealing::frames(&self.path(name), range.clone());
        let first_frame = frames.as_ref().map_or(0, |frames| frames.start);
        let skipped_len = range.start - first_frame * sealing::FRAME_LEN;
        let content = self.read(name, frames).await?;
        Ok(content.slice(skipped_len.min(content.len())..))
    }

    /// Stores a value, and returns the length of its JSON.
    pub(crate) async fn put_json(
        &self,
        name: &str,
        value: &impl Serialize,
    ) -> Result<usize, Error> {
        let content = serde_json::to_vec(value).map_err(io::Error::from)?;
        let len = content.len();
        self.put(name, content).await?;
        Ok(len)
    }

    pub(crate) async fn get_json<T: DeserializeOwned>(&self, name: &str) -> Result<T, Error> {
        serde_json::from_slice(&self.get(name).await?).map_err(|_| Error::Damaged(self.path(name)))
    }

    pub(crate) fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.folder())
    }

    /// Returns the content of a file, or of some of its frames.
    async fn read(&self, name: &str, frames: Option<Range<usize>>) -> Result<Bytes, Error> {
        if let Some(versions) = self.versions().await? {
            let file = Box::pin(versions.file(name)).await?;
            let (_, content) = Box::pin(versions.read(name, &file, frames)).await?;
            return Ok(content);
        }
        let path = self.path(name);
        let Some(frames) = frames else {
            return self.open(name, 0, self.store.get(&path).await?).await;
        };
        let part = self.store.get_range(&path, sealing::stored_range(&frames));
        self.open(name, frames.start, part.await?).await
    }

    /// Encrypts a file, and counts it as written.
    async fn seal(&self, name: &str, content: Vec<u8>) -> Result<Bytes, Error> {
        let key = self.key.clone();
        let path = self.path(name);
        let file = blocking(move || sealing::seal(&key, &path, content)).await?;
        self.written_bytes
            .fetch_add(file.len() as u64, Ordering::Relaxed);
        Ok(file.into())
    }

    /// Decrypts a file from `first_frame` on. `sealed` is `None` if the file is missing.
    async fn open(
        &self,
        name: &str,
        first_frame: usize,
        sealed: Option<Bytes>,
    ) -> Result<Bytes, Error> {
        let keys = self.keys.clone();
        let path = self.path(name);
        let sealed = sealed.unwrap_or_default();
        blocking(move || sealing::open(&keys, &path, first_frame, sealed)).await?
    }
}

/// Runs work that computes or waits for a local disk on another thread.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    let result = threads::spawn_blocking(work).await;
    Ok(result.map_err(io::Error::from)?)
}
