//! Derives the limits of the engine from the settings and the machine.

use std::time::Duration;

use cairn_config::{BUDGET_BYTES_MIN, Config};
use cairn_runtime::process;

use super::reduce_limits;

/// Returns the memory for object data in flight if `engine.budget_bytes` is 0. `memory_bytes` is the memory
/// that the process can use.
pub fn default_budget_bytes(memory_bytes: u64) -> u64 {
    const BUDGET_BYTES_MAX: u64 = 512 * 1024 * 1024;
    (memory_bytes / 4).clamp(BUDGET_BYTES_MIN, BUDGET_BYTES_MAX)
}

/// Returns the settings of the engine that serves clients.
pub(crate) fn engine_config(config: &Config) -> cairn_engine::Config {
    let budget_bytes = match config.engine.budget_bytes {
        0 => default_budget_bytes(process::memory_bytes()),
        bytes => bytes,
    };
    cairn_engine::Config {
        inline_len_max: usize::try_from(config.engine.inline_limit_bytes)
            .expect("checked: at most 65,536"),
        narrow_len_max: config.engine.small_limit_bytes,
        budget_bytes,
        spool_directory: config.engine.spool_directory.clone(),
        // A download pins its blobs after at most a third of the read grace, the time for which removed data
        // stays readable. If the storage nodes report a shorter read grace, the engine uses a third of theirs.
        pin_after: Duration::from_millis(config.storage.read_grace_ms / 3)
            .min(cairn_engine::Config::default().pin_after),
        reduce: reduce_limits(config),
        ..cairn_engine::Config::default()
    }
}
