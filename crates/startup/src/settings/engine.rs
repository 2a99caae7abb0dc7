//! Derives the limits of the engine from the settings and the machine.

use std::time::Duration;

use cairn_config::{BUDGET_BYTES_MIN, Config};
use cairn_runtime::process;

use super::reduce_limits;

/// Budget that a quarter of the memory may reach, and the most that one core can keep busy. A core moves about 1 GiB/s,
/// downloads get a fifth of the budget, and a busy disk takes a tenth of a second to reply.
const BUDGET_BYTES_PER_CORE: u64 = 512 * 1024 * 1024;

/// Returns the memory for object data in flight if `engine.budget_bytes` is 0: a quarter of a small memory, and an
/// eighth of a large one as far as the cores can use it. `memory_bytes` is the memory that the process can use.
pub fn default_budget_bytes(memory_bytes: u64, cores: usize) -> u64 {
    let quarter = (memory_bytes / 4).clamp(BUDGET_BYTES_MIN, BUDGET_BYTES_PER_CORE);
    let eighth = (memory_bytes / 8).min(BUDGET_BYTES_PER_CORE * cores as u64);
    quarter.max(eighth)
}

/// Returns the settings of the engine that serves clients.
pub(crate) fn engine_config(config: &Config) -> cairn_engine::Config {
    let budget_bytes = match config.engine.budget_bytes {
        0 => default_budget_bytes(process::memory_bytes(), process::cores()),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budget_follows_the_memory_and_the_cores() {
        for (cores, memory_mib, budget_mib) in [
            (1, 64, 32),
            (1, 512, 128),
            (2, 1024, 256),
            (64, 1024, 256),
            (4, 4096, 512),
            (8, 32_768, 4096),
            (2, 524_288, 1024),
            (64, 524_288, 32_768),
        ] {
            assert_eq!(
                default_budget_bytes(memory_mib << 20, cores) >> 20,
                budget_mib
            );
        }
    }
}
