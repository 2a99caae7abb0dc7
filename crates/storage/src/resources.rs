//! Memory, open files and threads of the disks, which follow the size of the machine.

use cairn_runtime::huge_pages::HUGE_PAGE_LEN;
use cairn_runtime::process;
use rocksdb::Cache;
use rustix::process::{Resource, getrlimit};

use crate::config::StorageConfig;
use crate::shards::WRITERS;

const CACHE_BYTES_MIN: usize = 8 << 20;

/// Number of segments and tables that each disk may keep open under any limit.
const OPEN_FILES_MIN: usize = 160;

/// Number of disks among which the spare files are divided at least, because disks may be added later.
const DISKS_MIN: usize = 24;

/// Numbers of threads per disk for reads and other blocking calls, unless the configuration sets one.
pub(crate) const THREADS_MIN: usize = 3;
const HARD_DISK_THREADS_MAX: usize = 8;
const THREADS_MAX: usize = 64;

/// Number of concurrent reads that keep a core busy, because a read mostly waits for its device.
const READS_PER_CORE: usize = 8;

/// Number of buffers for direct I/O that each disk may keep under any limit.
pub(crate) const BUFFERS_MIN: usize = 3;

/// Resources of each disk of a node. The default suits the smallest machine. Clones share the cache.
#[derive(Clone)]
pub(crate) struct DiskResources {
    /// Cache of all indexes. It takes memory only for blocks that were read.
    pub(crate) cache: Cache,
    /// Maximum memory of a disk's scrub for the list of its next cells.
    pub(crate) scrub_bytes: usize,
    /// Number of threads with which a disk starts. More would only lengthen the queue of a hard disk.
    pub(crate) threads: usize,
    /// Number of threads of a disk that has proved not to seek, such as an SSD or a network volume.
    pub(crate) solid_state_threads: usize,
    /// Maximum number of unused buffers for direct I/O that a disk keeps.
    pub(crate) buffers: usize,
    open_files: usize,
}

/// Returns the number of files that all disks together may keep open beyond their minimum, if the process may
/// have `limit` open files.
pub const fn spare_files(limit: u64) -> u64 {
    if limit < 32_768 { 0 } else { limit / 4 }
}

impl DiskResources {
    /// Divides the resources of this process among the configured disks.
    pub(crate) fn of_process(config: &StorageConfig) -> Self {
        if config.memory.is_some() {
            return Self::default();
        }
        let files = getrlimit(Resource::Nofile).current.unwrap_or(1 << 20);
        Self::new(config, process::memory_bytes(), process::cores(), files)
    }

    fn new(config: &StorageConfig, memory_bytes: u64, cores: usize, files: u64) -> Self {
        let to_usize = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
        let disks = config.disks.len().max(1);
        let cache_bytes = match config.index_cache_bytes {
            0 => to_usize(memory_bytes / 16).max(CACHE_BYTES_MIN),
            bytes => to_usize(bytes),
        };
        let allowed_files = OPEN_FILES_MIN + to_usize(spare_files(files)) / disks.max(DISKS_MIN);
        // Each thread may need a buffer, and those of all disks get a 64th of the memory.
        let fitting_buffers = to_usize(memory_bytes / 64) / disks / HUGE_PAGE_LEN;
        let threads = match config.disk_threads {
            0 => (cores / disks).clamp(THREADS_MIN, HARD_DISK_THREADS_MAX),
            threads => threads,
        };
        let solid_state_threads = match config.disk_threads {
            0 => fitting_buffers
                .min(READS_PER_CORE * cores / disks)
                .clamp(threads, THREADS_MAX),
            threads => threads,
        };
        Self {
            cache: Cache::new_lru_cache(cache_bytes),
            scrub_bytes: cache_bytes / 2 / disks,
            threads,
            solid_state_threads,
            buffers: fitting_buffers.clamp(BUFFERS_MIN, solid_state_threads + WRITERS),
            open_files: match config.open_files {
                0 => allowed_files,
                files => files.clamp(OPEN_FILES_MIN, allowed_files),
            },
        }
    }

    /// Returns the maximum number of open tables of a disk's index.
    pub(crate) const fn open_tables(&self) -> usize {
        self.open_files / 5
    }

    /// Returns the maximum number of segment files that a disk keeps open for reading.
    pub(crate) const fn open_segments(&self) -> usize {
        self.open_files - self.open_tables()
    }
}

impl Default for DiskResources {
    fn default() -> Self {
        Self::new(&StorageConfig::new(Vec::new()), 0, 0, 0)
    }
}

impl std::fmt::Debug for DiskResources {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DiskResources").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resources_follow_the_machine_unless_they_are_set() {
        let sizes = |config: &StorageConfig, memory_bytes, cores, files| {
            let one = DiskResources::new(config, memory_bytes, cores, files);
            [
                one.scrub_bytes >> 20,
                one.threads,
                one.open_segments(),
                one.open_tables(),
            ]
        };
        let mut config = StorageConfig::new(vec!["disk".into(); 4]);
        assert_eq!(sizes(&config, 256 << 20, 1, 1024), [2, 3, 128, 32]);
        assert_eq!(sizes(&config, 64 << 30, 64, 480_000), [512, 8, 4128, 1032]);
        config.index_cache_bytes = 8 << 20;
        config.disk_threads = 16;
        config.open_files = 500;
        assert_eq!(sizes(&config, 64 << 30, 64, 480_000), [1, 16, 400, 100]);
        assert_eq!(sizes(&config, 64 << 30, 64, 1024), [1, 16, 128, 32]);
    }

    #[test]
    fn threads_and_buffers_follow_cores_memory_and_disks() {
        for (cores, memory_mib, disks, disk_threads, expected) in [
            (1, 512, 4, 0, [3, 3, 3]),
            (2, 1024, 1, 0, [3, 8, 8]),
            (4, 32 << 10, 36, 0, [3, 3, 5]),
            (64, 512 << 10, 12, 0, [5, 42, 44]),
            (64, 512 << 10, 1, 0, [8, 64, 66]),
            (64, 512 << 10, 1, 4, [4, 4, 6]),
        ] {
            let mut config = StorageConfig::new(vec!["disk".into(); disks]);
            config.disk_threads = disk_threads;
            let sizes = DiskResources::new(&config, memory_mib << 20, cores, 1024);
            let sizes = [sizes.threads, sizes.solid_state_threads, sizes.buffers];
            assert_eq!(sizes, expected, "{cores} cores, {disks} disks");
        }
    }
}
