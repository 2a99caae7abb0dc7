//! Derives the limits of the metadata's databases from the settings and the machine.

use cairn_machine::directories::replica_count;
use cairn_config::Config;
use cairn_meta::Resources;
use cairn_runtime::process;

use crate::system::open_files;

const MIB: u64 = 1024 * 1024;

/// Returns the limits of `cairn meta`.
pub(crate) fn of_node(config: &Config) -> Resources {
    resources(config, process::memory_bytes() / 4, 1)
}

/// Returns the limits that all replicas of a single server share.
pub(crate) fn of_single_server(config: &Config) -> Resources {
    let default_bytes = if config.dev.in_memory {
        // A larger cache would only hold a second copy of the data.
        48 * MIB
    } else {
        process::memory_bytes() / 8
    };
    // The server can get more replicas while it runs.
    resources(config, default_bytes, replica_count(usize::MAX))
}

fn resources(config: &Config, default_bytes: u64, replicas: usize) -> Resources {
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
        0 => u16::try_from((process::cores() / 2).min(8)).expect("at most 8"),
        threads => threads,
    };
    let tables = open_files::tables_per_replica(open_files::raise(), replicas);
    Resources::new(memory_bytes, threads, tables)
}
