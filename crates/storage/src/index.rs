//! Index of a disk: its shards and the locations of their cells.
//!
//! Writes to the index are not synced, because it can be rebuilt from the segments. After a crash, it may
//! therefore be in a slightly older state. The index therefore records the offset up to which each segment is
//! indexed. When the disk is opened, everything after that offset is scanned again. Two rules make this work:
//!
//! - A record is durable before a row refers to it.
//! - All rows of one change are written in one batch.
//!
//! One row holds a whole shard with the locations of all cells (12 bytes each). So one read finds every cell,
//! and no reader sees half of a change.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::{Arc, OnceLock, Weak};

use cairn_runtime::RwLock;
use cairn_runtime::illness::{Operation, Operations};
use cairn_runtime::io_fault::IoFault;
use cairn_types::id::BlobId;
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, DB, DBCompressionType, DBRecoveryMode, Env, ErrorKind,
    LogLevel, Options, ReadOptions, WriteBatch,
};

mod digests;
mod live_bytes;
mod pools;
pub mod rows;

use crate::resources::DiskResources;
pub(crate) use live_bytes::LiveBytes;
use pools::PoolClaim;
use rows::{CounterRow, GarbageRow, SegmentRow, ShardRow, key};

const MIB: usize = 1 << 20;

/// Name of an empty file that marks the index as damaged. Opening reads too little to find the damage again.
const DAMAGE_FILE: &str = "DAMAGED";

type RowVisitor<'a> = dyn FnMut(&[u8], &[u8]) -> Option<bool> + 'a;

/// The index cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum IndexError {
    /// RocksDB failed.
    #[error("shard index: {0}")]
    Rocks(#[from] rocksdb::Error),
    /// A row does not have a valid format.
    #[error("shard index: a row is damaged")]
    Damaged,
    /// An earlier write failed for lack of space, and the index has not been opened again since.
    #[error("shard index: waiting for free space")]
    Stalled,
    /// The index was closed after a failed write, and could not be opened again with all its rows.
    #[error("shard index: cannot be opened again after a failed write")]
    Lost,
}

impl IndexError {
    /// Returns whether the index is damaged, lies on a bad sector or lacks a file, so that it must be rebuilt.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Damaged => true,
            Self::Stalled | Self::Lost => false,
            Self::Rocks(error) => {
                let is_read =
                    is_io_error(error, "While pread") || is_io_error(error, "While reading");
                let is_unreadable =
                    is_read && IoFault::in_message(error.as_ref()) == Some(IoFault::BadBlock);
                is_unreadable
                    || error.kind() == ErrorKind::Corruption
                    || is_io_error(error, "No such file or directory")
            }
        }
    }

    /// Returns whether the disk had no space for the write.
    pub fn is_full(&self) -> bool {
        match self {
            Self::Damaged | Self::Lost => false,
            Self::Stalled => true,
            Self::Rocks(error) => IoFault::in_message(error.as_ref()) == Some(IoFault::Full),
        }
    }
}

/// Returns whether `error` is the system error with this text. RocksDB passes on the text, but not the error
/// number.
fn is_io_error(error: &rocksdb::Error, text: &str) -> bool {
    error.kind() == ErrorKind::IOError && error.as_ref().contains(text)
}

/// Index of one disk. All calls block; most reads are served from memory.
#[derive(Debug)]
pub struct Index {
    /// Locked for writing only by `reopen`; `None` if that has failed.
    db: RwLock<Option<DB>>,
    /// Whether the files are on a disk. RocksDB rejects a sync of files in memory.
    is_durable: bool,
    digests: digests::Digests,
    resources: DiskResources,
    /// See `watch`.
    operations: OnceLock<Operations>,
    /// Dropped after `db`, which waits for its jobs. An index in memory cannot hang, and has no claim.
    _threads: Option<PoolClaim>,
    /// Dropped after `db`: see `open_marker`.
    marker: Arc<()>,
}

/// Changes that are applied atomically.
#[derive(Default)]
pub struct Batch(WriteBatch, digests::Terms);

impl Clone for Batch {
    fn clone(&self) -> Self {
        Self(WriteBatch::from_data(self.0.data()), self.1.clone())
    }
}

impl std::fmt::Debug for Batch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "batch of {} changes", self.len())
    }
}

impl Index {
    /// Opens the index in `dir`, or creates an empty one.
    ///
    /// # Errors
    /// The index is damaged or open in another process, or the disk failed.
    pub fn open(dir: &Path) -> Result<Self, IndexError> {
        Self::open_with(dir, &DiskResources::default())
    }

    pub(crate) fn open_with(dir: &Path, resources: &DiskResources) -> Result<Self, IndexError> {
        Self::open_by(dir, resources, &|options| DB::open(options, dir))
    }

    /// Opens an existing index without writing anything. It accepts changes only after `reopen`.
    pub(crate) fn open_for_reading(
        dir: &Path,
        resources: &DiskResources,
    ) -> Result<Self, IndexError> {
        Self::open_by(dir, resources, &|options| {
            DB::open_for_read_only(options, dir, false)
        })
    }

    fn open_by(
        dir: &Path,
        resources: &DiskResources,
        open: &dyn Fn(&Options) -> Result<DB, rocksdb::Error>,
    ) -> Result<Self, IndexError> {
        if dir.join(DAMAGE_FILE).exists() {
            return Err(IndexError::Damaged);
        }
        let threads = PoolClaim::new()?;
        Ok(Self {
            db: RwLock::new(Some(open(&options(resources)?)?)),
            is_durable: true,
            digests: digests::Digests::default(),
            resources: resources.clone(),
            operations: OnceLock::new(),
            _threads: Some(threads),
            marker: Arc::new(()),
        })
    }

    /// Returns a reference that is alive until RocksDB has closed the index and unlocked its directory. A weak
    /// reference to the index itself is already dead while RocksDB closes.
    pub(crate) fn open_marker(&self) -> Weak<()> {
        Arc::downgrade(&self.marker)
    }

    /// Records all further lookups, writes and syncs among the operations of the disk. Scans are left out, because
    /// their time depends on their length.
    pub(crate) fn watch(&self, operations: &Operations) {
        self.operations.get_or_init(|| operations.clone());
    }

    /// Creates an empty index that keeps its files in memory. RocksDB creates `dir`, but leaves it empty.
    ///
    /// # Errors
    /// `dir` cannot be created.
    pub fn in_memory(dir: &Path) -> Result<Self, IndexError> {
        let resources = DiskResources::default();
        let mut options = options(&resources)?;
        options.set_env(&Env::mem_env()?);
        Ok(Self {
            db: RwLock::new(Some(DB::open(&options, dir)?)),
            is_durable: false,
            digests: digests::Digests::default(),
            resources,
            operations: OnceLock::new(),
            _threads: None,
            marker: Arc::new(()),
        })
    }

    /// Closes the index and opens it again, because RocksDB rejects all writes after a failed one. Other calls
    /// wait meanwhile.
    ///
    /// # Errors
    /// If the error `is_full`, the index stays readable, and the call can be repeated.
    pub fn reopen(&self) -> Result<(), IndexError> {
        if !self.is_durable {
            return Ok(());
        }
        let options = options(&self.resources)?;
        let mut slot = self.db.write();
        self.digests.clear();
        let old = slot.take().ok_or(IndexError::Lost)?;
        let dir = old.path().to_owned();
        let changes = old.latest_sequence_number();
        drop(old);
        let (db, result) = match DB::open(&options, &dir) {
            Ok(db) => (db, Ok(())),
            Err(error) => {
                let readable = DB::open_for_read_only(&options, &dir, false);
                (readable.map_err(|_| IndexError::Lost)?, Err(error.into()))
            }
        };
        // The state in memory depends on every change that was written. Only recovery can handle older rows.
        if db.latest_sequence_number() < changes {
            return Err(IndexError::Lost);
        }
        *slot = Some(db);
        result
    }

    /// Returns whether the initial build of the index was completed. If not, the index must be rebuilt.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn is_complete(&self) -> Result<bool, IndexError> {
        self.with_db(|db| Ok(db.get_pinned(key::COMPLETE)?.is_some()))
    }

    /// Returns the row of a shard, if the disk has it.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn shard(&self, blob: BlobId, shard: u8) -> Result<Option<ShardRow>, IndexError> {
        let _running = self.begin();
        self.with_db(|db| match db.get_pinned(key::shard(blob, shard))? {
            None => Ok(None),
            Some(value) => ShardRow::decode(&value)
                .map(Some)
                .ok_or(IndexError::Damaged),
        })
    }

    /// Returns the shards of a blob on this disk, usually none or one.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn shards_of(&self, blob: BlobId) -> Result<Vec<(u8, ShardRow)>, IndexError> {
        let _running = self.begin();
        let mut shards = Vec::new();
        // The bound keeps RocksDB from stepping over the deleted rows that follow.
        let mut read = ReadOptions::default();
        read.set_iterate_upper_bound([key::shard(blob, u8::MAX), vec![0]].concat());
        self.iterate(read, &key::shard(blob, 0), &mut |key, value| {
            shards.push((key::parse_shard(key)?.1, ShardRow::decode(value)?));
            Some(true)
        })?;
        Ok(shards)
    }

    /// Visits all shards in ascending order, starting at `shard` of `blob`, until `visit` returns false.
    /// `visit` must not call the index.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn visit_shards(
        &self,
        blob: BlobId,
        shard: u8,
        mut visit: impl FnMut(BlobId, u8, ShardRow) -> bool,
    ) -> Result<(), IndexError> {
        let start = key::shard(blob, shard);
        self.visit_rows(key::SHARD, &start, |key, value| {
            let (blob, shard) = key::parse_shard(key)?;
            Some(visit(blob, shard, ShardRow::decode(value)?))
        })
    }

    /// Like `visit_shards`, for many rows: reads far ahead, and evicts nothing from the cache.
    pub(crate) fn scan_shards(
        &self,
        first: (BlobId, u8),
        visit: &mut dyn FnMut(BlobId, u8, ShardRow) -> bool,
    ) -> Result<(), IndexError> {
        let mut read = ReadOptions::default();
        read.set_iterate_upper_bound([key::SHARD + 1]);
        read.fill_cache(false);
        read.set_readahead_size(MIB);
        self.iterate(read, &key::shard(first.0, first.1), &mut |key, value| {
            let (blob, shard) = key::parse_shard(key)?;
            Some(visit(blob, shard, ShardRow::decode(value)?))
        })
    }

    /// Returns roughly the number of rows, from the size of the tables; 0 after an error.
    pub(crate) fn estimated_rows(&self) -> u64 {
        /// Bytes of a shard with one cell in a compressed table.
        const ROW_LEN: u64 = 48;
        let len = self.with_db(|db| Ok(db.property_int_value("rocksdb.live-sst-files-size")?));
        len.ok().flatten().unwrap_or(0) / ROW_LEN
    }

    /// Returns up to `limit` garbage rows, oldest first. Only cells that became garbage at one of
    /// these `times` are included.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn garbage(
        &self,
        times: RangeInclusive<u64>,
        limit: usize,
    ) -> Result<Vec<GarbageRow>, IndexError> {
        let mut rows = Vec::new();
        let start = key::garbage(*times.start(), 0);
        self.visit_rows(key::GARBAGE, &start, |_, value| {
            let row = GarbageRow::decode(value)?;
            let is_wanted = times.contains(&row.since) && rows.len() < limit;
            if is_wanted {
                rows.push(row);
            }
            Some(is_wanted)
        })?;
        Ok(rows)
    }

    /// Returns how far each segment is indexed.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn segments(&self) -> Result<BTreeMap<u32, SegmentRow>, IndexError> {
        let mut segments = BTreeMap::new();
        self.visit_rows(key::SEGMENT, &[key::SEGMENT], |key, value| {
            segments.insert(key::parse_number(key)?, SegmentRow::decode(value)?);
            Some(true)
        })?;
        Ok(segments)
    }

    /// Returns the sequence number and the segment number that were assigned last.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn counters(&self) -> Result<CounterRow, IndexError> {
        self.with_db(|db| match db.get_pinned(key::COUNTERS)? {
            None => Ok(CounterRow::default()),
            Some(value) => CounterRow::decode(&value).ok_or(IndexError::Damaged),
        })
    }

    /// Applies the changes.
    ///
    /// # Errors
    /// The index cannot be written; the changes may or may not have been applied.
    pub fn write(&self, batch: Batch) -> Result<(), IndexError> {
        let _running = self.begin();
        self.with_db(|db| self.digests.write(db, batch))
    }

    /// Makes all changes so far durable.
    ///
    /// # Errors
    /// The index cannot be written.
    pub fn sync(&self) -> Result<(), IndexError> {
        let _running = self.begin();
        self.with_db(|db| Ok(db.flush_wal(self.is_durable)?))
    }

    /// Like `sync`, for a database that refuses all requests since it ran out of space.
    ///
    /// # Errors
    /// The files cannot be synced.
    pub fn sync_log_files(&self) -> io::Result<()> {
        let db = self.db.read();
        let Some(db) = db.as_ref().filter(|_| self.is_durable) else {
            return Ok(());
        };
        for entry in fs::read_dir(db.path())? {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == "log") {
                File::open(path)?.sync_data()?;
            }
        }
        File::open(db.path())?.sync_all()
    }

    /// Writes rows from memory to table files, so that the index opens quickly next time.
    ///
    /// # Errors
    /// The index cannot be written.
    pub fn flush(&self) -> Result<(), IndexError> {
        self.sync()?;
        self.with_db(|db| Ok(db.flush()?))
    }

    fn begin(&self) -> Option<Operation> {
        self.operations.get().map(Operations::begin)
    }

    fn with_db<T>(&self, call: impl FnOnce(&DB) -> Result<T, IndexError>) -> Result<T, IndexError> {
        let db = self.db.read();
        let db = db.as_ref().ok_or(IndexError::Lost)?;
        call(db).inspect_err(|error| self.record_damage(db, error))
    }

    /// Makes the next opening rebuild the index, if the error is damage.
    fn record_damage(&self, db: &DB, error: &IndexError) {
        if self.is_durable && error.is_damage() {
            // Without the file, the damage is found and recorded again after the next opening.
            let _ = File::create(db.path().join(DAMAGE_FILE));
        }
    }

    /// Visits key and value of the rows of one kind from `start` on. `visit` returns whether to continue, or
    /// `None` if the row is damaged.
    fn visit_rows(
        &self,
        kind: u8,
        start: &[u8],
        mut visit: impl FnMut(&[u8], &[u8]) -> Option<bool>,
    ) -> Result<(), IndexError> {
        let mut read = ReadOptions::default();
        read.set_iterate_upper_bound([kind + 1]);
        self.iterate(read, start, &mut visit)
    }

    fn iterate(
        &self,
        mut read: ReadOptions,
        start: &[u8],
        visit: &mut RowVisitor<'_>,
    ) -> Result<(), IndexError> {
        read.set_verify_checksums(true);
        self.with_db(|db| {
            let mut rows = db.raw_iterator_opt(read);
            rows.seek(start);
            while let Some((key, value)) = rows.item()
                && visit(key, value).ok_or(IndexError::Damaged)?
            {
                rows.next();
            }
            Ok(rows.status()?)
        })
    }
}

impl Batch {
    /// Adds or replaces a shard.
    pub fn put_shard(&mut self, blob: BlobId, shard: u8, row: &ShardRow) {
        self.0.put(key::shard(blob, shard), row.encode());
        self.1
            .insert((blob, shard), digests::term((blob, shard), row));
    }

    /// Deletes the row of a shard whose space was freed.
    pub fn delete_shard(&mut self, blob: BlobId, shard: u8) {
        self.0.delete(key::shard(blob, shard));
        self.1.insert((blob, shard), 0);
    }

    /// Adds a garbage row, which lists cells whose space is to be freed.
    pub fn put_garbage(&mut self, row: &GarbageRow) {
        self.0.put(row.key(), row.encode());
    }

    /// Deletes a garbage row after the space of its cells was freed.
    pub fn delete_garbage(&mut self, row: &GarbageRow) {
        self.0.delete(row.key());
    }

    /// Sets how far a segment is indexed.
    pub fn put_segment(&mut self, segment: u32, row: SegmentRow) {
        self.0.put(key::segment(segment), row.encode());
    }

    /// Deletes the row of a segment whose file was deleted.
    pub fn delete_segment(&mut self, segment: u32) {
        self.0.delete(key::segment(segment));
    }

    /// Stores the sequence number and the segment number that were assigned last.
    pub fn put_counters(&mut self, row: CounterRow) {
        self.0.put(key::COUNTERS, row.encode());
    }

    /// Marks the index as complete: it contains everything that the segments contain.
    pub fn mark_complete(&mut self) {
        self.0.put(key::COMPLETE, [1]);
    }

    /// Number of changes in the batch.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns whether the batch is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Returns the options of RocksDB. Beside the cache, an index takes up to 8 MiB for writes.
fn options(resources: &DiskResources) -> Result<Options, IndexError> {
    // By default, RocksDB preallocates 4 MiB each for its log and its manifest. That is more than a small
    // store needs for all its objects.
    let mut options = Options::default().get_options_from_string("allow_fallocate=false")?;
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(&resources.cache);
    // A hard disk reads these blocks as fast as the usual 4 KiB, and fills the cache with fewer seeks.
    table.set_block_size(16 << 10);
    table.set_metadata_block_size(32 << 10);
    table.set_bloom_filter(10.0, false);
    table.set_cache_index_and_filter_blocks(true);
    // Partition RocksDB's index and filter blocks, because those of a whole table file would not fit into
    // a small cache. The cache prefers them to rows, so that a lookup reads at most one block.
    table.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
    table.set_partition_filters(true);
    table.set_pin_top_level_index_and_filter(true);
    table.set_format_version(6);
    options.set_block_based_table_factory(&table);
    options.create_if_missing(true);
    options.set_paranoid_checks(true);
    // Stop at the first damaged entry of the log. This loses nothing: the entries before it are a valid older
    // state, and everything newer is read from the segments again.
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    options.set_write_buffer_size(4 * MIB);
    options.set_max_write_buffer_number(2);
    options.set_target_file_size_base(16 * 1024 * 1024);
    // Every fourth flush rewrites the whole first level, which has 256 MiB by default.
    options.set_max_bytes_for_level_base(32 * 1024 * 1024);
    options.set_max_open_files(i32::try_from(resources.open_tables()).unwrap_or(i32::MAX));
    options.set_skip_stats_update_on_db_open(true);
    // This allows one flush and one compaction, as `pools` assumes.
    options.set_max_background_jobs(1);
    options.set_compression_type(DBCompressionType::Lz4);
    options.set_keep_log_file_num(2);
    options.set_log_level(LogLevel::Warn);
    options.set_stats_dump_period_sec(0);
    options.set_stats_persist_period_sec(0);
    options.set_max_manifest_file_size(MIB);
    Ok(options)
}

#[cfg(test)]
mod tests {
    use cairn_types::id::Epoch;

    use super::rows::CellLocation;
    use super::*;

    fn row(sequence: u64) -> ShardRow {
        ShardRow {
            removed_at: None,
            epoch: Epoch::new(1),
            sequence,
            root: [2; 16],
            cells: vec![CellLocation {
                segment: 1,
                offset: 0,
                data_len: 100,
            }],
        }
    }

    #[test]
    fn shards_are_found_by_blob_after_reopening() {
        let dir = tempfile::tempdir().unwrap();
        let index = Index::open(dir.path()).unwrap();
        assert!(!index.is_complete().unwrap());
        let mut batch = Batch::default();
        for bits in 0..10 {
            batch.put_shard(BlobId::from_bits(bits), 2, &row(1));
        }
        batch.put_shard(BlobId::from_bits(4), 0, &row(2));
        batch.mark_complete();
        index.write(batch).unwrap();
        drop(index);
        let index = Index::open(dir.path()).unwrap();
        assert!(index.is_complete().unwrap());
        let blob = BlobId::from_bits(4);
        assert_eq!(index.shard(blob, 2).unwrap(), Some(row(1)));
        assert_eq!(index.shard(blob, 1).unwrap(), None);
        assert_eq!(index.shards_of(blob).unwrap(), [(0, row(2)), (2, row(1))]);
        let mut seen = 0;
        index
            .visit_shards(BlobId::from_bits(0), 0, |_, _, _| {
                seen += 1;
                true
            })
            .unwrap();
        assert_eq!(seen, 11);
    }

    #[test]
    fn errors_distinguish_full_disk_and_damaged_index() {
        let dir = tempfile::tempdir().unwrap();
        let link = dir.path().join("full.sst");
        std::os::unix::fs::symlink("/dev/full", &link).unwrap();
        let options = Options::default();
        let mut file = rocksdb::SstFileWriter::create(&options);
        file.open(&link).unwrap();
        file.put(b"key", b"value").unwrap();
        let full = IndexError::from(file.finish().unwrap_err());
        assert!(full.is_full() && !full.is_damage(), "{full}");
        let _open = Index::open(&dir.path().join("index")).unwrap();
        let locked = Index::open(&dir.path().join("index")).unwrap_err();
        assert!(!locked.is_full() && !locked.is_damage(), "{locked}");
    }

    #[test]
    fn garbage_is_listed_oldest_first() {
        let dir = tempfile::tempdir().unwrap();
        let index = Index::open(dir.path()).unwrap();
        let garbage = |since, sequence| GarbageRow {
            since,
            sequence,
            blob: BlobId::from_bits(1),
            shard: 0,
            tombstone_segment: None,
            cells: Vec::new(),
        };
        let mut batch = Batch::default();
        for (since, sequence) in [(300, 1), (0, 9), (20, 4), (20, 3)] {
            batch.put_garbage(&garbage(since, sequence));
        }
        index.write(batch).unwrap();
        let found: Vec<u64> = index
            .garbage(0..=200, 10)
            .unwrap()
            .iter()
            .map(|row| row.sequence)
            .collect();
        assert_eq!(found, [9, 3, 4]);
        assert_eq!(index.garbage(0..=200, 1).unwrap().len(), 1);
        let mut batch = Batch::default();
        batch.delete_garbage(&garbage(0, 9));
        index.write(batch).unwrap();
        assert_eq!(index.garbage(0..=u64::MAX, 10).unwrap().len(), 3);
    }
}
