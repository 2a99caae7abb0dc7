//! Storage node in the test's process, with one disk in memory.

use std::path::Path;

use cairn_rpc::channel::Channel;
use cairn_rpc::in_process::{Services, in_process};
use cairn_runtime::{Metrics, SystemClock, Tasks};
use cairn_storage::memory::Memory;
use cairn_storage::{Storage, StorageConfig};
use cairn_types::id::DiskId;

use crate::catalog_node::{CLUSTER, NODE};

/// Serves a node until `tasks` is stopped, and returns the id of its disk and a channel to it. The disk is named after
/// `directory`.
///
/// # Panics
/// If the disk cannot be opened.
pub fn serve(directory: &Path, tasks: &Tasks) -> (DiskId, Channel) {
    let metrics = Metrics::new();
    let mut config = StorageConfig::new(vec![directory.to_owned()]);
    config.memory = Some(Memory::new(None));
    let clock = SystemClock::shared();
    let storage = Storage::open(&config, NODE, CLUSTER, clock, tasks, &metrics);
    let storage = storage.expect("a disk in memory opens");
    let disk = storage.disks().first().expect("the node has one disk").id;
    let (connection, incoming) = in_process();
    let services = Services::new(&metrics).add_service(storage.service());
    tasks.spawn("storage", async move {
        services.serve(incoming).await;
        storage.close().await;
    });
    (disk, connection.channel())
}
