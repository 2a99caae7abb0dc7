//! Clients of the metadata and storage roles, and the engine built on them. `remotes` has the clients of
//! servers outside the cluster.

pub mod attempts;
pub mod remotes;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use cairn_admin::master_key::ClusterKeyList;
use cairn_client::{Buckets, MetaClient, Peers, ShardClient, TopologyCache};
use cairn_config::{BUDGET_BYTES_MIN, Config};
use cairn_engine::{Dependencies, Engine};
use cairn_runtime::{CpuPool, Tasks, process};

use crate::context::ProcessContext;
use crate::settings;

/// Clients of the metadata and storage roles. Clones share their connections and caches.
#[derive(Clone)]
pub struct Clients {
    /// Clock, metrics and tasks that the clients and everything built on them use.
    pub context: ProcessContext,
    /// Client of all metadata groups, which finds their leaders.
    pub meta: MetaClient,
    /// Last known nodes, disks and pools, which a background task refreshes.
    pub topology: TopologyCache,
    /// Client of the disks of all storage nodes.
    pub shards: ShardClient,
    /// Sealed cluster keys, for the checks of the master key. The monitor refreshes them.
    pub cluster_keys: ClusterKeyList,
}

impl Clients {
    /// Creates the clients, and spawns background tasks in `tasks` that keep the topology and the disk states
    /// up to date.
    pub fn new(
        meta: MetaClient,
        topology: TopologyCache,
        peers: Peers,
        context: &ProcessContext,
        tasks: &Tasks,
    ) -> Self {
        topology.watch(tasks);
        let shards = ShardClient::new(peers, topology.clone(), Arc::clone(&context.clock));
        shards.watch(tasks);
        Self {
            context: context.clone(),
            cluster_keys: ClusterKeyList::new(meta.clone()),
            meta,
            topology,
            shards,
        }
    }

    /// Returns the maximum number of connections that the clients may open to the current nodes.
    pub fn connection_count(&self) -> usize {
        self.shards.connection_count() + self.meta.nodes().len()
    }

    /// Whether the roles run in separate processes, and not in a single server.
    pub(crate) fn is_cluster(&self) -> bool {
        // Metadata nodes are registered unless one process runs all roles.
        !self.topology.current().topology().meta_nodes.is_empty()
    }

    /// Creates the engine for object I/O, with one thread for encoding and hashing per core.
    ///
    /// # Errors
    /// When the threads cannot be started.
    pub fn engine(&self, config: &Config, tasks: &Tasks) -> Result<Engine> {
        let parts = self.engine_parts(process::cores(), tasks)?;
        Ok(Engine::new(parts, engine_config(config)))
    }

    /// Returns the parts of an engine that encodes and hashes on `threads` threads.
    pub(crate) fn engine_parts(&self, threads: usize, tasks: &Tasks) -> Result<Dependencies> {
        Ok(Dependencies {
            buckets: Buckets::new(self.meta.clone()),
            shards: self.shards.clone(),
            topology: self.topology.clone(),
            cpu: CpuPool::new(threads)?,
            clock: Arc::clone(&self.context.clock),
            tasks: tasks.clone(),
            metrics: self.context.metrics.clone(),
        })
    }
}

/// Returns the memory for object data in flight if `engine.budget_bytes` is 0. `memory_bytes` is the memory
/// that the process can use.
pub fn default_budget_bytes(memory_bytes: u64) -> u64 {
    const BUDGET_BYTES_MAX: u64 = 512 * 1024 * 1024;
    (memory_bytes / 4).clamp(BUDGET_BYTES_MIN, BUDGET_BYTES_MAX)
}

fn engine_config(config: &Config) -> cairn_engine::Config {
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
        reduce: settings::reduce_limits(config),
        ..cairn_engine::Config::default()
    }
}
