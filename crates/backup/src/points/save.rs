//! Stores the files of a point while the server runs.
//!
//! 1. The blobs of the running metadata are copied. This may take long, and misses concurrent changes.
//! 2. The server stops removing freed blobs. The metadata's backup is restored into a temporary directory.
//! 3. The files that this restore has read, and the blobs that only the restored metadata has, are copied.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use cairn_client::{Blobs, TopologyCache};
use cairn_engine::{Engine, ReadError};
use cairn_meta::{BackupStore, Restore, RestoreTarget};
use cairn_runtime::Mutex;
use cairn_types::cluster::Topology;
use cairn_types::id::BlobId;
use cairn_types::object::Extent;
use futures::future::{BoxFuture, join_all};

use super::Point;
use crate::archive::volume::{CONCURRENCY, SMALL_ITEM_LEN, Volume, VolumeSize, Writer, key_of};
use crate::archive::{Archive, Inventory};
use crate::error::Error;

/// Number of blobs per query.
const PAGE_LEN: u32 = 500;

/// Running server that a point is made of.
pub struct Origin {
    /// Engine through which the blobs are read.
    pub engine: Engine,
    /// Client through which the blobs are listed.
    pub blobs: Blobs,
    /// Source of the placement groups.
    pub topology: TopologyCache,
    /// Backup of the metadata on the server's disks.
    pub metadata: Arc<dyn BackupStore>,
    /// State that the server's workers follow.
    pub activity: Arc<Activity>,
}

/// Effect of a running backup on the server.
#[derive(Debug, Default)]
pub struct Activity {
    holds_blobs: AtomicBool,
    planned_bytes: AtomicU64,
}

impl Activity {
    /// Whether freed blobs must stay on the disks.
    pub fn holds_blobs(&self) -> bool {
        self.holds_blobs.load(Ordering::SeqCst)
    }

    /// Returns the bytes of the blobs that the running backup has found to be lacking; 0 until it has counted them.
    pub(crate) fn planned_bytes(&self) -> u64 {
        self.planned_bytes.load(Ordering::Relaxed)
    }
}

impl Origin {
    /// Returns a point for `Archive::commit`.
    ///
    /// `flush` makes the metadata's backup current, and returns the time up to which it is.
    /// `trial` names an empty directory with room for the metadata. Memory: about 200 bytes for each blob.
    ///
    /// # Errors
    /// When the place or the server fails. The next call uses the volumes that were finished.
    pub(crate) fn save<'a>(
        &'a self,
        archive: &'a Archive,
        trial: &'a RestoreTarget,
        flush: BoxFuture<'a, Result<u64, Error>>,
    ) -> BoxFuture<'a, Result<Point, Error>> {
        self.activity.planned_bytes.store(0, Ordering::Relaxed);
        Box::pin(async move {
            let mut stored = StoredItems::load(archive).await?;
            self.copy_running(archive, &mut stored).await?;
            self.activity.holds_blobs.store(true, Ordering::SeqCst);
            let saved = async { self.copy_point(archive, stored, trial, flush.await?).await }.await;
            self.activity.holds_blobs.store(false, Ordering::SeqCst);
            saved
        })
    }

    /// Copies the blobs that the archive lacks, and those in volumes of which less than half is still needed.
    async fn copy_running(&self, archive: &Archive, stored: &mut StoredItems) -> Result<(), Error> {
        let mut needed = BTreeMap::new();
        let mut all_bytes = 0;
        let mut starts = first_blobs(self.topology.current().topology());
        while let Some(page) = self.next_page(&mut starts).await? {
            all_bytes += page.iter().map(|extent| extent.stored_len).sum::<u64>();
            for (volume, len) in page
                .iter()
                .filter_map(|extent| stored.items.get(&extent.blob.to_string()))
            {
                *needed.entry(Arc::clone(volume)).or_insert(0) += len;
            }
        }
        let len_of = |volume: &str| stored.sizes.get(volume).map(|size| size.items_len);
        needed.retain(|volume, len| Some(2 * *len) >= len_of(volume));
        let planned = all_bytes.saturating_sub(needed.values().sum::<usize>() as u64);
        self.activity
            .planned_bytes
            .store(planned, Ordering::Relaxed);
        let mut writer = Writer::new(archive);
        let mut starts = first_blobs(self.topology.current().topology());
        while let Some(mut page) = self.next_page(&mut starts).await? {
            page.retain(|extent| {
                stored
                    .items
                    .get(&extent.blob.to_string())
                    .is_none_or(|(volume, _)| !needed.contains_key(volume))
            });
            self.copy_blobs(page, &mut writer).await?;
        }
        stored.add(writer.finish().await?);
        Ok(())
    }

    async fn next_page(&self, starts: &mut Vec<BlobId>) -> Result<Option<Vec<Extent>>, Error> {
        let Some(from) = starts.pop() else {
            return Ok(None);
        };
        let (entries, next) = self.blobs.page(from.group(), from, PAGE_LEN).await?;
        starts.extend(next);
        Ok(Some(
            entries.into_iter().map(|entry| entry.extent).collect(),
        ))
    }

    async fn copy_point(
        &self,
        archive: &Archive,
        mut stored: StoredItems,
        trial: &RestoreTarget,
        time_ms: u64,
    ) -> Result<Point, Error> {
        let recorder = Arc::new(Recorder(Arc::clone(&self.metadata), Mutex::default()));
        let store: Arc<dyn BackupStore> = Arc::<Recorder>::clone(&recorder);
        let restore = Restore::from_backup(&store, Some(archive.cluster), trial).await?;
        if let Some(loss) = restore.report().losses.first() {
            return Err(Error::Behind(loss.clone()));
        }
        let mut point = Point {
            time_ms,
            metadata_files: recorder.1.lock().clone(),
            ..Point::default()
        };
        let mut writer = Writer::new(archive);
        for name in &point.metadata_files {
            if !stored.items.contains_key(name) {
                let content = self.metadata.get(name).await?;
                writer
                    .append(
                        content.ok_or_else(|| Error::Behind("it has a new snapshot".to_owned()))?,
                    )
                    .await?;
                writer.end_item(name.clone()).await?;
            }
        }
        stored.add(writer.finish().await?);

        let mut writer = Writer::new(archive);
        let mut blobs = Vec::new();
        let restored = restore.blobs()?;
        let mut starts = first_blobs(&restore.report().topology);
        while let Some(from) = starts.pop() {
            let (mut page, next) = restored.page(from, PAGE_LEN)?;
            starts.extend(next);
            blobs.extend(page.iter().map(|extent| extent.blob));
            page.retain(|extent| !stored.items.contains_key(&extent.blob.to_string()));
            self.copy_blobs(page, &mut writer).await?;
        }
        stored.add(writer.finish().await?);
        let mut volumes = HashSet::new();
        for name in blobs
            .iter()
            .map(BlobId::to_string)
            .chain(point.metadata_files.clone())
        {
            if let Some((volume, len)) = stored.items.get(&name) {
                volumes.insert(volume);
                point.len_bytes += *len as u64;
            } else {
                point.unreadable_blobs += 1;
            }
        }
        point.volumes = volumes.iter().map(ToString::to_string).collect();
        let sizes = stored.sizes.iter().filter(|(id, _)| volumes.contains(id));
        point.sizes = sizes.map(|(id, size)| (id.to_string(), *size)).collect();
        point.sent_bytes = archive.written_bytes();
        Ok(point)
    }

    /// Appends the blobs that can be read.
    async fn copy_blobs(&self, extents: Vec<Extent>, writer: &mut Writer<'_>) -> Result<(), Error> {
        let (small, large): (Vec<_>, Vec<_>) = extents
            .into_iter()
            .partition(|extent| extent.stored_len <= SMALL_ITEM_LEN as u64);
        // No read is open while the place is slow, so that none keeps memory of the engine.
        for batch in small.chunks(CONCURRENCY) {
            let reads: Vec<_> = batch.iter().map(|extent| self.read_whole(extent)).collect();
            let contents: Vec<_> = join_all(reads).await;
            for (extent, content) in batch.iter().zip(contents) {
                if let Some(content) = unless_lost(content)? {
                    writer.append(content).await?;
                    writer.end_item(extent.blob.to_string()).await?;
                }
            }
        }
        for extent in large {
            let copying = async {
                let mut blob = self.engine.read_blob(&extent).await?;
                while let Some(bytes) = blob.next().await? {
                    writer.append(bytes).await?;
                }
                Ok(extent.blob.to_string())
            };
            let name = unless_lost(copying.await)?;
            writer.end_item(name.unwrap_or_default()).await?;
        }
        Ok(())
    }

    async fn read_whole(&self, extent: &Extent) -> Result<Bytes, Error> {
        let mut blob = self.engine.read_blob(extent).await?;
        let mut content = Vec::new();
        while let Some(bytes) = blob.next().await? {
            content.extend_from_slice(&bytes);
        }
        Ok(content.into())
    }
}

/// Returns `None` for the failure of a blob that was deleted meanwhile or has lost too many shards.
fn unless_lost<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(Error::Read(error @ (ReadError::Stripe { .. } | ReadError::Record { .. }))) => {
            tracing::debug!(%error, "left an unreadable blob out of the backup");
            Ok(None)
        }
        result => result.map(Some),
    }
}

/// Returns the start of each data group's list for each placement group.
fn first_blobs(topology: &Topology) -> Vec<BlobId> {
    let groups = topology.placement_groups.iter();
    groups
        .flat_map(|group| {
            topology
                .data_groups
                .iter()
                .map(|data| BlobId::new(group.id, *data, 0, 0))
        })
        .collect()
}

/// Items that a new point may refer to.
#[derive(Default)]
struct StoredItems {
    /// Volume and length, by name.
    items: HashMap<String, (Arc<str>, usize)>,
    sizes: HashMap<Arc<str>, VolumeSize>,
}

impl StoredItems {
    /// Reads the lists of the volumes that have the present master key, and whose files have their lengths.
    async fn load(archive: &Archive) -> Result<Self, Error> {
        let inventory = Inventory::take(archive).await?;
        let key = archive.key_id().to_string();
        let mut ids: Vec<_> = inventory.volumes().filter(|id| key_of(id) == key).collect();
        // Of two copies of an item, the later one counts. The other is in a volume that is about to expire.
        if let Some(number) = archive.numbers().await?.pop_last()
            && let Ok(newest) = archive.point(number).await
        {
            ids.sort_by_key(|id| newest.volumes.contains(*id));
        }
        let mut stored = Self::default();
        for id in ids {
            match Volume::load(archive, id).await {
                Ok(volume) if inventory.first_damage(id, volume.size()).is_none() => {
                    stored.add(vec![volume]);
                }
                Ok(_) | Err(Error::Damaged(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(stored)
    }

    fn add(&mut self, volumes: Vec<Volume>) {
        for volume in volumes {
            let id: Arc<str> = volume.id.as_str().into();
            self.sizes.insert(Arc::clone(&id), volume.size());
            self.items.extend(
                volume
                    .items
                    .into_iter()
                    .map(|(name, len)| (name, (Arc::clone(&id), len))),
            );
        }
    }
}

/// Store that records the names of the files that are read from another one.
struct Recorder(Arc<dyn BackupStore>, Mutex<BTreeSet<String>>);

#[tonic::async_trait]
impl BackupStore for Recorder {
    fn location(&self) -> String {
        self.0.location()
    }

    async fn put(&self, _: &str, _: Bytes) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    async fn get(&self, name: &str) -> io::Result<Option<Bytes>> {
        let content = self.0.get(name).await?;
        self.1
            .lock()
            .extend(content.is_some().then(|| name.to_owned()));
        Ok(content)
    }

    async fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        self.0.list(folder).await
    }

    async fn delete(&self, _: &str) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }
}
