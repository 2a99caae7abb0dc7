//! Settings of RocksDB.

use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, DBCompressionType, DBRecoveryMode, Options,
    WriteBufferManager,
};

use super::Resources;
use crate::space::{Space, USUAL_WRITE_BUFFER_LEN};

/// Values of at least this length, mostly inline objects, are stored in separate files of RocksDB. Compaction
/// rarely copies these files.
const MIN_BLOB_LEN: u64 = 1024;

/// Length of a block of a partitioned index or filter, in bytes.
const METADATA_BLOCK_LEN: usize = 4096;

/// Number of files in level 0 at which writes stop. They slow down from 20 files on, and the further the more
/// compactions fall behind, so that only a disk that hardly works reaches this number.
const STOPPING_FILES: i32 = 100;

/// Name of the RocksDB option that sets which fraction of the value files compactions rewrite, starting with
/// the oldest.
pub(super) const VALUE_AGE_CUTOFF: &str = "blob_garbage_collection_age_cutoff";

/// Mode of RocksDB's automatic compactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CompactionMode {
    /// Efficient compactions, each of which may need as much temporary space as a quarter of the database.
    Normal,
    /// Like `Normal`, but no value files are rewritten, because that would free almost nothing.
    KeepValues,
    /// Compactions that are small enough to fit into the disk's reserve. They rewrite no value files.
    Small,
    /// No compactions.
    Paused,
}

/// Inputs for computing the options of the database and its column families.
pub(super) struct Tuning {
    pub(super) mode: CompactionMode,
    /// Length of one write buffer, in bytes.
    buffer_len: u64,
    is_on_large_disk: bool,
    resources: Resources,
}

impl Tuning {
    pub(super) fn new(space: &Space, mode: CompactionMode) -> Self {
        Self {
            mode,
            buffer_len: space.write_buffer_len(),
            is_on_large_disk: space.is_large(),
            resources: space.resources().clone(),
        }
    }

    pub(super) fn database_options(&self, recovery: DBRecoveryMode) -> Options {
        // These two options are set from a string, because the `rocksdb` crate has no setters for them.
        // - `allow_fallocate`: by default, RocksDB preallocates 22 MiB for its write-ahead log and manifest,
        //   which is more than all the data of a small store.
        // - `track_and_verify_wals`: makes each log file record where the previous one ended. Without it,
        //   recovery would not notice that a power cut truncated the previous file, and would apply later
        //   records anyway.
        let mut options = Options::default()
            .get_options_from_string("allow_fallocate=false;track_and_verify_wals=true")
            .expect("RocksDB supports these options");
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        options.set_wal_recovery_mode(recovery);
        options.set_track_and_verify_wals_in_manifest(true);
        options.set_paranoid_checks(true);
        // RocksDB flushes old write buffers to stay below these two limits. A short write-ahead log lets the
        // database open quickly.
        options.set_max_total_wal_size(8 * self.buffer_len);
        options.set_write_buffer_manager(&WriteBufferManager::new_write_buffer_manager_with_cache(
            self.buffers_len(4),
            false,
            self.resources.cache.clone(),
        ));
        options.set_max_manifest_file_size(self.buffers_len(1));
        options.set_max_open_files(self.resources.open_files);
        // With the default of 64 shards, files would be closed long before the limit is reached.
        options.set_table_cache_num_shard_bits(3);
        options.set_max_background_jobs(self.resources.threads.into());
        // The sync of a whole large file would delay the syncs of the Raft log.
        options.set_bytes_per_sync(4 * 1024 * 1024);
        options.set_keep_log_file_num(2);
        options.set_max_log_file_size(self.buffers_len(1).min(1024 * 1024));
        options.set_stats_dump_period_sec(0);
        options.set_stats_persist_period_sec(0);
        options.set_skip_stats_update_on_db_open(true);
        options
    }

    pub(super) fn family_options(&self, name: &str) -> Options {
        let mut blocks = block_format(name.starts_with("group-"));
        blocks.set_block_cache(&self.resources.cache);
        blocks.set_cache_index_and_filter_blocks(true);
        blocks.set_pin_l0_filter_and_index_blocks_in_cache(true);
        blocks.set_pin_top_level_index_and_filter(true);
        let compaction = self
            .compaction_options(name, self.mode)
            .map(|(name, value)| format!("{name}={value}"));
        let mut options = Options::default()
            .get_options_from_string(compaction.join(";"))
            .expect("RocksDB supports these options");
        options.set_write_buffer_size(self.buffers_len(1));
        // If flushes or compactions fall behind, RocksDB slows all writes down, and at a second threshold stops them.
        // With fewer than four buffers, it would skip the first step for flushes.
        options.set_max_write_buffer_number(4);
        options.set_level_zero_stop_writes_trigger(STOPPING_FILES);
        options.set_hard_pending_compaction_bytes_limit(0);
        if name.starts_with("group-") {
            if self.is_on_large_disk {
                // Each level has ten times the bytes of the one above it, in five times as many files.
                options.set_target_file_size_multiplier(2);
            }
            // Most keys that a command looks up do not exist. This filter spares them the search of the write buffers.
            options.set_memtable_whole_key_filtering(true);
            options.set_memtable_prefix_bloom_ratio(0.02);
            options.set_compression_type(DBCompressionType::Lz4);
            options.set_enable_blob_files(true);
            options.set_min_blob_size(MIN_BLOB_LEN);
            options.set_blob_file_size(self.files_len(2));
            options.set_enable_blob_gc(true);
        } else {
            // Under load, log entries are deleted after seconds to minutes, so compressing them does not pay off.
            options.set_compression_type(DBCompressionType::None);
        }
        options.set_block_based_table_factory(&blocks);
        options
    }

    /// Returns the column family options that depend on the compaction mode. They can be changed while the
    /// database is open.
    pub(super) fn compaction_options(
        &self,
        name: &str,
        mode: CompactionMode,
    ) -> [(&'static str, String); 6] {
        let (file, level, compaction) = match mode {
            // Every fourth flush rewrites the whole first level of a group's tables, so that level is kept small.
            CompactionMode::Normal | CompactionMode::KeepValues if name.starts_with("group-") => {
                (2, 4, 100)
            }
            CompactionMode::Normal | CompactionMode::KeepValues => (4, 16, 100),
            CompactionMode::Small | CompactionMode::Paused => (1, 4, 8),
        };
        let (cutoff, threshold) = if mode == CompactionMode::Normal {
            ("0.25", "0.5")
        } else {
            ("0", "1")
        };
        [
            ("target_file_size_base", self.files_len(file).to_string()),
            (
                "max_bytes_for_level_base",
                self.buffers_len(level).to_string(),
            ),
            (
                "max_compaction_bytes",
                self.files_len(compaction).to_string(),
            ),
            (VALUE_AGE_CUTOFF, cutoff.to_owned()),
            // Fraction of garbage in value files that makes RocksDB start a compaction to rewrite them; 1
            // means never.
            (
                "blob_garbage_collection_force_threshold",
                threshold.to_owned(),
            ),
            (
                "disable_auto_compactions",
                (mode == CompactionMode::Paused).to_string(),
            ),
        ]
    }

    /// Like `buffers_len`, for the sizes that decide how much space a compaction needs.
    fn files_len(&self, count: u64) -> u64 {
        count * self.buffer_len.min(USUAL_WRITE_BUFFER_LEN)
    }

    fn buffers_len(&self, count: u64) -> usize {
        usize::try_from(count * self.buffer_len).expect("some MiB")
    }
}

/// Returns the options for writing a table file of a group outside the database.
pub(super) fn draft_options() -> Options {
    let mut blocks = block_format(true);
    blocks.disable_cache();
    let mut options = Options::default();
    options.set_compression_type(DBCompressionType::Lz4);
    options.set_block_based_table_factory(&blocks);
    options
}

/// Returns the layout of table files, which `scrub::table` parses.
fn block_format(has_filter: bool) -> BlockBasedOptions {
    let mut blocks = BlockBasedOptions::default();
    // Partitions the index and the filter of each file into small blocks. Unpartitioned, each is about a
    // megabyte and must be read again in full after it is evicted from the cache. With half a million
    // keys, those reads cost 30 times as much as everything else.
    blocks.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
    blocks.set_partition_filters(true);
    blocks.set_metadata_block_size(METADATA_BLOCK_LEN);
    blocks.set_format_version(5);
    if has_filter {
        blocks.set_bloom_filter(10.0, false);
    }
    blocks
}
