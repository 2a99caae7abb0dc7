//! Choice of the place for the metadata's backup: the cluster's own disks, or a cluster's `backup.url`.
//!
//! The snapshots and log segments themselves, with their schedule and retention, are in `cairn_meta::backup`.

use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::{Blobs, MetaClient, ShardClient, TopologyCache};
use cairn_crypto::KeyRing;
use cairn_master_key::KeyGuard;
use cairn_meta::{BackupConfig, BackupPolicy, BackupStore};
use cairn_runtime::Tasks;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups};
use tokio::sync::watch;

use crate::places::disks::DiskStore;

/// Interval at which a node that does not back up onto the disks removes what is left there.
const DISCARD_INTERVAL: Duration = Duration::from_hours(1);

/// Values from the section `[backup]`, with the places that a process can use.
pub struct MetadataSettings {
    /// Place outside the store, which is preferred to the disks.
    pub elsewhere: Option<Arc<dyn BackupStore>>,
    /// Whether the disks are the place if there is no other. They need a master key.
    pub may_use_disks: bool,
    /// Time between two shipments of the log.
    pub interval: Duration,
    /// Time between two snapshots.
    pub snapshot_interval: Duration,
    /// Retention and gauges, until `set_policy` changes them.
    pub policy: BackupPolicy,
    /// Size of the replaced shards that are kept for the backup, above which no more blobs are replaced.
    pub max_held_bytes: u64,
}

/// Backup of a process with metadata.
pub struct MetadataBackup {
    config: Option<BackupConfig>,
    disks: Arc<DiskStore>,
    policy: watch::Sender<BackupPolicy>,
}

impl MetadataBackup {
    /// Selects the place. Does no I/O.
    pub fn new(settings: MetadataSettings) -> Self {
        let disks = Arc::new(DiskStore::default());
        let default: Arc<dyn BackupStore> = Arc::<DiskStore>::clone(&disks);
        let default = settings.may_use_disks.then_some(default);
        let policy = watch::Sender::new(settings.policy);
        let config = settings.elsewhere.or(default).map(|store| BackupConfig {
            store,
            interval: settings.interval,
            snapshot_interval: settings.snapshot_interval,
            max_held_bytes: settings.max_held_bytes,
            policy: policy.subscribe(),
        });
        Self {
            config,
            disks,
            policy,
        }
    }

    /// Gives all metadata nodes of the process a new policy.
    pub fn set_policy(&self, policy: BackupPolicy) {
        self.policy.send_replace(policy);
    }

    /// Returns the configuration for the metadata nodes; `None` if there is no backup.
    pub fn config(&self) -> Option<BackupConfig> {
        self.config.clone()
    }

    /// Lets the backup use the disks only while `guard` finds that the keys open the store. Call this before `connect`.
    pub fn guard_with(&self, guard: &KeyGuard) {
        self.disks.key_guard.get_or_init(|| guard.clone());
    }

    /// Gives the backup access to the disks. If it has another place or is off, a task in `tasks` frees them.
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
        let config = self.config.as_ref();
        if config.is_none_or(|config| config.store.disks().is_none()) {
            let discarding = discard_unused(Arc::clone(&self.disks), Blobs::new(meta.clone()));
            tasks.spawn_essential("discard backup", discarding);
        }
    }
}

/// Removes the backup from the disks whenever the leader has a verified one elsewhere, or none. Runs forever.
async fn discard_unused(disks: Arc<DiskStore>, blobs: Blobs) {
    let mut job = Job::new(
        "discard an unused backup",
        Interval::Pause(DISCARD_INTERVAL),
        NoGroups,
        DiskNeed::Awake,
    );
    loop {
        let mut run = job.due().await;
        if let Ok(backup) = blobs.backup().await
            && backup.is_none_or(|backup| !backup.is_on_disks && backup.verified_ms > 0)
            && let Err(error) = run.perform(disks.discard()).await
        {
            tracing::debug!(%error, "failed to remove the unused backup from the disks");
        }
    }
}
