//! Clients of the metadata and storage roles, and the engine built on them. `remotes` has the clients of
//! servers outside the cluster.

pub mod attempts;
mod live;
pub mod remotes;

use std::sync::Arc;

use anyhow::Result;
use cairn_cluster_client::{Buckets, MetaClient, Peers, ShardClient, TopologyCache};
use cairn_config::Config;
use cairn_engine::{Dependencies, Engine};
use cairn_master_key::ClusterKeyList;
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
        Ok(Engine::new(parts, settings::engine_config(config)))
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
