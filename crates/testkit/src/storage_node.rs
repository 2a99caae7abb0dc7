//! Real storage node in the test's process, with disks in memory.

use std::path::PathBuf;

use cairn_cluster_client::{MetaClient, ShardClient, TopologyCache};
use cairn_rpc::channel::Channel;
use cairn_rpc::in_process::{Services, in_process};
use cairn_runtime::{Metrics, SharedClock, SystemClock, Tasks};
use cairn_storage::memory::Memory;
use cairn_storage::{Repair, Storage, StorageConfig};
use cairn_types::cluster::Profile;
use cairn_types::id::DiskId;

use crate::cluster::{add_write_group, commit, shard_client};
use crate::topology::{CLUSTER, NODE, registration};

/// Capacity with which each disk is registered.
const DISK_CAPACITY_BYTES: u64 = 1 << 30;

/// Options of a [`MemoryNode`].
pub struct StorageSetup {
    /// Default: the product's settings, with disks in unlimited memory.
    pub config: StorageConfig,
    /// Default: the system's clock.
    pub clock: SharedClock,
    /// Whether the node also serves repairs, at full speed and among its own disks. Default: false.
    pub serves_repairs: bool,
}

/// Running storage node [`NODE`] of the cluster [`CLUSTER`]. It keeps running when this value is dropped.
pub struct MemoryNode {
    /// Handle of the disks, with which a test can close them.
    pub storage: Storage,
    /// In the order in which the node was given its disks.
    pub disks: Vec<DiskId>,
    channel: Channel,
    metrics: Metrics,
}

impl StorageSetup {
    /// Returns the default options for one disk per directory. The disks are only named after the directories.
    pub fn new(directories: impl IntoIterator<Item = PathBuf>) -> Self {
        let mut config = StorageConfig::new(directories.into_iter().collect());
        config.memory = Some(Memory::new(None));
        Self {
            config,
            clock: SystemClock::shared(),
            serves_repairs: false,
        }
    }

    /// Opens the disks, and serves them until `tasks` is stopped.
    pub fn start(self, tasks: &Tasks, metrics: &Metrics) -> MemoryNode {
        let storage = Storage::open(&self.config, NODE, CLUSTER, self.clock, tasks, metrics)
            .expect("disks in memory open");
        let mut services = Services::new(metrics).add_service(storage.service());
        if self.serves_repairs {
            let repair = Repair::new(None, || 100, metrics);
            services = services.add_service(storage.repair_service(repair));
        }
        let (connection, incoming) = in_process();
        tasks.spawn("storage", services.serve(incoming));
        MemoryNode {
            disks: storage.disks().iter().map(|disk| disk.id).collect(),
            storage,
            channel: connection.channel(),
            metrics: metrics.clone(),
        }
    }
}

impl MemoryNode {
    /// Registers the node, and makes all its disks one placement group with [`add_write_group`]. Returns the new
    /// topology, and a client for the disks that uses the clock of `meta`.
    ///
    /// # Panics
    /// If the width of `profile` is not the number of disks.
    pub async fn join(
        &self,
        meta: &MetaClient,
        profile: Profile,
        cell_len: u32,
    ) -> (TopologyCache, ShardClient) {
        commit(meta, registration(NODE, &self.disks, DISK_CAPACITY_BYTES)).await;
        let topology = add_write_group(meta, profile, cell_len, &self.disks).await;
        let channels = [(NODE, self.channel.clone())];
        let shards = shard_client(&topology, channels, meta.clock().clone(), &self.metrics);
        (topology, shards)
    }
}
