//! Derives the limits of the metadata's databases and of the disks from the settings and the machine.

use std::time::Duration;

use cairn_config::Config;
use cairn_meta::Resources;
use cairn_runtime::process;
use cairn_storage::StorageConfig;

use crate::system::open_files;

const MIB: u64 = 1024 * 1024;

/// Returns the limits that the metadata `replicas` of this process share. They get `default_bytes` of memory unless
/// `meta.memory_bytes` is set.
pub fn meta_resources(config: &Config, default_bytes: u64, replicas: usize) -> Resources {
    let memory_bytes = match config.meta.memory_bytes {
        0 => default_bytes.max(32 * MIB),
        bytes => bytes,
    };
    let available_bytes = process::memory_bytes();
    if config.meta.memory_bytes > available_bytes {
        tracing::warn!(
            memory_bytes,
            available_bytes,
            "meta.memory_bytes exceeds the memory of the machine or container: lower it, or the process may be killed"
        );
    }
    let threads = match config.meta.compaction_threads {
        0 => default_compaction_threads(process::cores()),
        threads => threads,
    };
    let tables = open_files::tables_per_replica(open_files::raise(), replicas);
    Resources::new(memory_bytes, threads, tables).on_cores(process::cores())
}

/// Returns half of the cores, and less of a large machine: each compaction adds to the reserve on the disk.
fn default_compaction_threads(cores: usize) -> u16 {
    let threads = (cores / 2).min(8).max(cores / 4).min(16);
    u16::try_from(threads).expect("at most 16")
}

/// Copies those settings into `storage` that a single server and a storage node have in common.
pub fn apply_storage_settings(config: &Config, storage: &mut StorageConfig) {
    let section = &config.storage;
    storage.read_grace = Duration::from_millis(section.read_grace_ms);
    storage.scrub_period = section.scrub_period.get();
    storage.index_directory.clone_from(&section.index_directory);
    storage.index_cache_bytes = section.index_cache_bytes;
    storage.open_files = section.open_files;
    storage.disk_threads = section.disk_threads;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compaction_threads_follow_the_cores() {
        let threads = [4, 16, 32, 64, 256].map(default_compaction_threads);
        assert_eq!(threads, [2, 8, 8, 16, 16]);
    }
}
