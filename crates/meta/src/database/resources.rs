//! Memory, threads and open files that RocksDB and Raft may use.

use rocksdb::{Cache, LruCacheOptions};

const MIB: u64 = 1024 * 1024;

/// Limits of the metadata's databases in one process. Clones share the memory.
///
/// Three quarters of the memory are one cache for rows, indexes and filters, which grows only as files are read.
/// Write buffers count toward the cache, and take up to half of the memory. The last quarter is left for
/// compactions, open files and the allocator's overhead.
#[derive(Clone)]
pub struct Resources {
    pub(super) cache: Cache,
    /// Upper limit for the length of one write buffer, in bytes.
    pub(crate) buffer_len: u64,
    /// Number of threads for the flushes and compactions of one database.
    pub(crate) threads: u16,
    /// Number of table files and value files that one database keeps open.
    pub(super) open_files: i32,
    /// Number of cores that the process can use.
    pub(crate) cores: usize,
}

impl Resources {
    /// Creates the limits for one core. At least 2 threads are used, and fewer open files if the memory is small.
    pub fn new(memory_bytes: u64, threads: u16, open_files: u64) -> Self {
        let cache_len = memory_bytes / 4 * 3;
        let mut cache = LruCacheOptions::default();
        cache.set_capacity(usize::try_from(cache_len).unwrap_or(usize::MAX));
        // Write buffers are charged in pieces of 256 KiB, which would fill small shards unevenly.
        let shards = (cache_len / (8 * MIB)).clamp(1, 64);
        cache.set_num_shard_bits(shards.ilog2().cast_signed());
        let open_files = open_files.min(memory_bytes / (MIB / 8));
        Self {
            cache: Cache::new_lru_cache_opts(&cache),
            buffer_len: memory_bytes / 8,
            threads: threads.max(2),
            open_files: i32::try_from(open_files).unwrap_or(i32::MAX),
            cores: 1,
        }
    }

    /// Returns the limits for a process with this number of cores.
    #[must_use]
    pub fn on_cores(self, cores: usize) -> Self {
        Self { cores, ..self }
    }

    /// Returns the limits for one of `count` databases, which divide the room for write buffers.
    #[must_use]
    pub fn for_one_of(&self, count: usize) -> Self {
        Self {
            buffer_len: self.buffer_len / count.max(1) as u64,
            ..self.clone()
        }
    }

    /// Returns the bytes of entries that the log of a group keeps in memory until they are applied.
    pub(crate) fn unapplied_len(&self) -> usize {
        usize::try_from((self.buffer_len / 8).min(32 * MIB)).expect("at most 32 MiB")
    }

    /// Like `unapplied_len`, for applied entries. Every idle group holds as much, for followers that are a little late.
    pub(crate) fn log_tail_len(&self) -> usize {
        self.unapplied_len().min(1024 * 1024)
    }

    /// Returns the limit in bytes on a group's proposals in flight, and on its appends to one follower. The log does
    /// not copy the commands, so a small machine can afford the minimum.
    pub(crate) fn window_len(&self) -> usize {
        self.unapplied_len().max(4 * 1024 * 1024)
    }

    /// Returns the number of threads in Raft's runtime. Without network work or a spare core, a second thread is mostly
    /// woken in vain. Applying entries runs on further threads (see `blocking`).
    pub(crate) fn raft_threads(&self, has_network: bool) -> usize {
        if has_network && self.cores > 2 {
            (self.cores / 4).clamp(2, 16)
        } else {
            (self.cores / 16).clamp(1, 4)
        }
    }

    /// Returns the number of threads that may read and write rows beside the tasks that apply the logs. There are more
    /// than cores, because a read may wait for the disk.
    pub(crate) fn apply_threads(&self) -> usize {
        if self.cores == 1 {
            return 0;
        }
        (4 * self.cores).min(self.buffer_shares(4 * MIB)).min(64)
    }

    /// Returns the number of threads for the long reads of background work, and of snapshots that are sent at once.
    pub(crate) fn long_reads(&self) -> usize {
        (self.cores / 8)
            .min(self.buffer_shares(16 * MIB))
            .clamp(2, 8)
    }

    fn buffer_shares(&self, share_len: u64) -> usize {
        usize::try_from(self.buffer_len / share_len).unwrap_or(usize::MAX)
    }

    /// Returns the number of compactions that can run at once. RocksDB keeps a quarter of the threads for flushes.
    pub(crate) fn compactions(&self) -> u64 {
        u64::from(self.threads - (self.threads / 4).max(1))
    }
}

impl Default for Resources {
    fn default() -> Self {
        // The backup of one server restores the metadata with these limits, beside the running replicas.
        let memory_bytes = cairn_runtime::process::memory_bytes() / 16;
        Self::new(memory_bytes.clamp(32 * MIB, 128 * MIB), 2, 256)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::database::{Database, OpenMode};
    use crate::space::Space;

    #[test]
    fn threads_and_windows_follow_the_machine() {
        // The metadata has an eighth of a single server's memory, and a quarter of a metadata node's.
        for (cores, memory_mib, replicas, threads, window_mib) in [
            (1, 512 / 8, 4, [1, 0, 2], 4),
            (64, 512 / 8, 4, [4, 0, 2], 4),
            (2, 1024 / 4, 1, [1, 8, 2], 4),
            (4, 4096 / 4, 1, [2, 16, 2], 16),
            (64, 512 * 1024 / 4, 1, [16, 64, 8], 32),
        ] {
            let resources = Resources::new(memory_mib * MIB, 2, 256).on_cores(cores);
            let resources = resources.for_one_of(replicas);
            let raft_threads = resources.raft_threads(replicas == 1);
            let found = [
                raft_threads,
                resources.apply_threads(),
                resources.long_reads(),
            ];
            assert_eq!(found, threads, "{cores} cores, {memory_mib} MiB");
            assert_eq!(resources.window_len(), window_mib << 20);
        }
    }

    #[test]
    fn databases_share_one_limit_for_blocks_and_write_buffers() {
        let resources = Resources::new(8 * MIB, 2, 256);
        let used = || resources.cache.get_usage() as u64;
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let databases = dirs.each_ref().map(|dir| {
            let space = Space::open(dir.path(), 1).unwrap();
            let space = Arc::new(space.within(resources.for_one_of(2)));
            Database::open(dir.path(), Some(0), space, OpenMode::WholeLog).unwrap()
        });
        assert!((1..2 * MIB).contains(&used()), "{} when idle", used());
        for database in &databases {
            let rocks = database.rocks();
            let tables = database.tables_family(0, 0).unwrap();
            let keys = || (0..10_000_u32).map(u32::to_be_bytes);
            for key in keys() {
                rocks.put_cf(&tables, key, [7; 1000]).unwrap();
                assert!(used() <= 8 * MIB, "{}", used());
            }
            assert!(keys().all(|key| rocks.get_cf(&tables, key).unwrap().is_some()));
            assert!((4 * MIB..=8 * MIB).contains(&used()), "{}", used());
        }
    }
}
