//! Index of the items that a new point may refer to.
//!
//! The index is a temporary database, because a store may have more items than fit into memory. Each backup builds it
//! from the lists of the volumes, so it also has the finished volumes of a backup that another node has begun.

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_runtime::{Mutex, random};
use futures::{StreamExt, stream};
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, DB, DBCompressionType, LogLevel, Options,
    WriteBatch,
};

use super::inventory::Inventory;
use super::layout::{ItemPosition, VolumeSize, key_of};
use super::volume::Volume;
use super::{Archive, blocking};
use crate::error::Error;

/// Bytes of the database's cache, and of each of its two write buffers.
const BUFFER_LEN: usize = 4 * 1024 * 1024;

/// Number of table files that the database keeps open.
const OPEN_FILES_MAX: i32 = 32;

/// Number of lists that are read from the place at the same time.
const CONCURRENT_LISTS: usize = 4;

/// Length in bytes below which a volume is merged with others, if there are more than `MANY_VOLUMES`.
const TINY_VOLUME_LEN: usize = 1024 * 1024;
const MANY_VOLUMES: usize = 1_000;

/// Items by name. Clones share them, and the last one removes the database.
#[derive(Clone)]
pub(crate) struct StoredItems(Arc<Index>);

struct Index {
    database: DB,
    sizes: Mutex<HashMap<String, VolumeSize>>,
    /// Dropped after `database`.
    _directory: TemporaryDirectory,
}

struct TemporaryDirectory(PathBuf);

impl StoredItems {
    /// Reads the lists of the volumes that have the present master key, and whose files have their lengths. Creates a
    /// subdirectory in `scratch`, which takes about 60 bytes for each item.
    pub(crate) async fn load(archive: &Archive, scratch: &Path) -> Result<Self, Error> {
        let inventory = Inventory::take(archive).await?;
        let key = archive.key_id().to_string();
        let mut ids: Vec<String> = inventory.volumes().cloned().collect();
        ids.retain(|id| key_of(id) == key);
        if let Some(number) = archive.numbers().await?.pop_last()
            && let Ok(newest) = archive.point(number).await
        {
            // Of two copies of an item, the later one counts. The other is in a volume that is about to expire.
            ids.sort_by_key(|id| newest.volumes.contains(id));
            if let Some(contents) = &newest.contents {
                ids.retain(|id| !contents.sparse_volumes.contains(id));
            }
        }
        let is_whole =
            |volume: &Volume| inventory.first_damage(&volume.id, volume.size()).is_none();
        Self::build(archive, ids, scratch, is_whole).await
    }

    /// Like `load`, for exactly these volumes, except those whose lists are damaged.
    pub(crate) async fn of_volumes(
        archive: &Archive,
        ids: &BTreeSet<String>,
        scratch: &Path,
    ) -> Result<Self, Error> {
        Self::build(archive, Vec::from_iter(ids.clone()), scratch, |_| true).await
    }

    async fn build(
        archive: &Archive,
        ids: Vec<String>,
        scratch: &Path,
        is_usable: impl Fn(&Volume) -> bool,
    ) -> Result<Self, Error> {
        let path = scratch.join(format!("items-{:016x}", random::u64()));
        let stored = Self(Arc::new(blocking(move || Index::create(path)).await??));
        let load = |id: String| async move { Volume::load(archive, &id).await };
        let mut lists = stream::iter(ids).map(load).buffered(CONCURRENT_LISTS);
        while let Some(list) = lists.next().await {
            match list {
                Ok(volume) if is_usable(&volume) => stored.add(vec![volume]).await?,
                Ok(_) | Err(Error::Damaged(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(stored)
    }

    /// Enters the items of finished volumes, in place of earlier copies.
    pub(crate) async fn add(&self, volumes: Vec<Volume>) -> Result<(), Error> {
        for volume in volumes {
            let index = Arc::clone(&self.0);
            blocking(move || index.add(&volume)).await??;
        }
        Ok(())
    }

    /// Returns the position of an item. Blocks.
    pub(super) fn position(&self, name: &str) -> Result<Option<ItemPosition>, Error> {
        let value = self.0.database.get_pinned(name)?;
        Ok(value.and_then(|value| ItemPosition::decode(&value)))
    }

    /// Returns the position of each of these items.
    pub(crate) async fn positions(
        &self,
        names: Vec<String>,
    ) -> Result<Vec<Option<ItemPosition>>, Error> {
        if names.is_empty() {
            return Ok(Vec::new());
        }
        let stored = self.clone();
        blocking(move || names.iter().map(|name| stored.position(name)).collect()).await?
    }

    /// Returns the size of a volume that was entered.
    pub(crate) fn size(&self, volume: &str) -> Option<VolumeSize> {
        self.0.sizes.lock().get(volume).copied()
    }

    /// Whether the `needed_len` bytes of a volume should move to a new one: they are less than half of it, or it is
    /// one of the many tiny volumes that frequent backups leave.
    pub(crate) fn is_sparse(&self, volume: &str, needed_len: usize) -> bool {
        let sizes = self.0.sizes.lock();
        sizes.get(volume).is_some_and(|size| {
            let is_tiny = size.items_len < TINY_VOLUME_LEN && sizes.len() > MANY_VOLUMES;
            is_tiny || 2 * needed_len < size.items_len
        })
    }
}

impl Index {
    fn create(path: PathBuf) -> Result<Self, rocksdb::Error> {
        let directory = TemporaryDirectory(path);
        let mut table = BlockBasedOptions::default();
        table.set_block_cache(&Cache::new_lru_cache(BUFFER_LEN));
        table.set_bloom_filter(10.0, false);
        // The indexes and filters of the tables would otherwise grow with the number of items.
        table.set_cache_index_and_filter_blocks(true);
        table.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
        table.set_partition_filters(true);
        let unnamed = "allow_fallocate=false;avoid_flush_during_shutdown=true";
        let mut options = Options::default().get_options_from_string(unnamed)?;
        options.set_block_based_table_factory(&table);
        options.create_if_missing(true);
        options.set_write_buffer_size(BUFFER_LEN);
        options.set_max_write_buffer_number(2);
        options.set_max_open_files(OPEN_FILES_MAX);
        options.set_max_background_jobs(1);
        options.set_compression_type(DBCompressionType::Lz4);
        options.set_log_level(LogLevel::Warn);
        options.set_stats_dump_period_sec(0);
        options.set_stats_persist_period_sec(0);
        Ok(Self {
            database: DB::open(&options, &directory.0)?,
            sizes: Mutex::default(),
            _directory: directory,
        })
    }

    fn add(&self, volume: &Volume) -> Result<(), rocksdb::Error> {
        let mut batch = WriteBatch::default();
        for (name, range) in volume.ranges().filter(|(name, _)| !name.is_empty()) {
            let position = ItemPosition {
                volume: volume.id.clone(),
                offset: range.start,
                len: range.len(),
            };
            batch.put(name, position.encode());
        }
        self.sizes.lock().insert(volume.id.clone(), volume.size());
        self.database.write_without_wal(batch)
    }
}

impl Drop for TemporaryDirectory {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.0) {
            tracing::debug!(%error, "failed to remove the temporary index of a backup");
        }
    }
}
