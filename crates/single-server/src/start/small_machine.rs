//! Defaults for a server with little memory.
//!
//! Code, threads and the fixed buffers of disks and replicas do not shrink with the machine. So the usual shares
//! of caches and transfers do not fit beside these fixed costs. `tests/scale/small_machine.py` measures the sum.

use std::io;

use cairn_config::{BUDGET_BYTES_MIN, Config};
use cairn_runtime::process;
use tokio::net::TcpSocket;

/// Memory below which a machine or container counts as small.
const SMALL_BELOW_BYTES: u64 = 1 << 30;

/// Size of each buffer of a client's socket. Linux doubles it for its own overhead.
const SOCKET_BUFFER_BYTES: u32 = 256 * 1024;

/// Lowers the budgets that are not configured, if the memory is small.
pub(super) fn adapt(config: &mut Config) {
    let memory_bytes = process::memory_bytes();
    if memory_bytes < SMALL_BELOW_BYTES {
        tracing::info!(memory_bytes, "selected the defaults for a small machine");
        // By default, freed pages stay resident for seconds, outside of every budget.
        mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 0);
        set_budgets(config, memory_bytes);
    }
}

/// Limits the buffers of the connections that `listener` will accept, in a small control group. Linux charges
/// the buffers to the group, but sizes them for the whole machine: 100 transfers took 200 MiB.
pub(super) fn limit_buffers(listener: &TcpSocket) -> io::Result<()> {
    if process::memory_limit_bytes().is_some_and(|limit| limit < SMALL_BELOW_BYTES) {
        listener.set_recv_buffer_size(SOCKET_BUFFER_BYTES)?;
        listener.set_send_buffer_size(SOCKET_BUFFER_BYTES)?;
    }
    Ok(())
}

fn set_budgets(config: &mut Config, memory_bytes: u64) {
    let eighth = (memory_bytes / 8).max(BUDGET_BYTES_MIN);
    let quarter = (memory_bytes / 4).max(BUDGET_BYTES_MIN);
    for (setting, default_bytes) in [
        (&mut config.engine.budget_bytes, eighth),
        (&mut config.storage.index_cache_bytes, eighth / 4),
        (&mut config.active_storage.memory_bytes, quarter),
    ] {
        if *setting == 0 {
            *setting = default_bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budgets_follow_the_memory_unless_they_are_set() {
        for (memory_mib, budget_mib) in [(128, 32), (512, 64)] {
            let mut config = Config::default();
            config.storage.index_cache_bytes = 100 << 20;
            set_budgets(&mut config, memory_mib << 20);
            assert_eq!(config.engine.budget_bytes >> 20, budget_mib);
            assert_eq!(config.storage.index_cache_bytes, 100 << 20);
        }
    }
}
