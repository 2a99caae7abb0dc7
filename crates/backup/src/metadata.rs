//! Connects the metadata's backup to its place, the cluster's own disks.
//!
//! The snapshots and log segments themselves, with their schedule and retention, are in `cairn_meta::backup`.

use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::{Blobs, MetaClient, ShardClient, TopologyCache};
use cairn_crypto::KeyRing;
use cairn_master_key::KeyGuard;
use cairn_meta::{BackupConfig, BackupStore};
use cairn_runtime::Tasks;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use tokio::sync::watch;

use crate::places::disks::DiskStore;

/// Interval at which a node that does not back up onto the disks removes what is left there.
const DISCARD_INTERVAL: Duration = Duration::from_hours(1);

/// Values from the section `[backup]`.
#[derive(Debug, Clone, Copy)]
pub struct MetadataSettings {
    /// Whether the backup is made. That needs disks and a master key.
    pub is_on: bool,
    /// Time between two shipments of the log.
    pub interval: Duration,
    /// Time between two snapshots.
    pub snapshot_interval: Duration,
    /// First value for `MetadataBackup::set_exports_times`.
    pub exports_times: bool,
    /// Size of the replaced shards that are kept for the backup, above which no more blobs are replaced.
    pub max_held_bytes: u64,
}

/// Backup of a process with metadata.
pub struct MetadataBackup {
    config: Option<BackupConfig>,
    disks: Arc<DiskStore>,
    exports_times: watch::Sender<bool>,
}

impl MetadataBackup {
    /// Creates the backup. Does no I/O.
    pub fn new(settings: MetadataSettings) -> Self {
        let disks = Arc::new(DiskStore::default());
        let store: Arc<dyn BackupStore> = Arc::<DiskStore>::clone(&disks);
        let exports_times = watch::Sender::new(settings.exports_times);
        let config = settings.is_on.then(|| BackupConfig {
            store,
            interval: settings.interval,
            snapshot_interval: settings.snapshot_interval,
            max_held_bytes: settings.max_held_bytes,
            exports_times: exports_times.subscribe(),
        });
        Self {
            config,
            disks,
            exports_times,
        }
    }

    /// Sets whether the gauges of the backup's times show this backup, and not the backup of everything.
    pub fn set_exports_times(&self, exports_times: bool) {
        self.exports_times.send_replace(exports_times);
    }

    /// Returns the configuration for the metadata nodes; `None` if there is no backup.
    pub fn config(&self) -> Option<BackupConfig> {
        self.config.clone()
    }

    /// Lets the backup use the disks only while `guard` finds that the keys open the store. Call this before `connect`.
    pub fn guard_with(&self, guard: &KeyGuard) {
        self.disks.key_guard.get_or_init(|| guard.clone());
    }

    /// Gives the backup access to the disks. If the backup is off, a task in `tasks` frees them.
    pub fn connect(
        &self,
        meta: &MetaClient,
        topology: &TopologyCache,
        shards: &ShardClient,
        keys: &KeyRing,
        tasks: &Tasks,
    ) {
        let clock = Arc::clone(meta.clock());
        self.disks
            .connect(shards.clone(), topology.clone(), keys.clone(), clock);
        if self.config.is_none() {
            let discarding = discard_unused(Arc::clone(&self.disks), Blobs::new(meta.clone()));
            tasks.spawn_essential("discard backup", discarding);
        }
    }
}

/// Removes the backup from the disks whenever the leader makes none. Runs forever.
async fn discard_unused(disks: Arc<DiskStore>, blobs: Blobs) {
    let job = Job::new(
        "discard an unused backup",
        Interval::Pause(DISCARD_INTERVAL),
        NoGroups,
        DiskNeed::Awake,
    );
    job.repeat((disks, blobs), |(disks, blobs), _| {
        Box::pin(async move {
            if blobs.backup().await?.is_none() {
                disks.discard().await?;
            }
            Ok(Outcome::Done)
        })
    })
    .await;
}
