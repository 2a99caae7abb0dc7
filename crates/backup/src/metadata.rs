//! Places for the backup of the metadata: the cluster's own disks, a directory or an S3 bucket.

mod bucket;
mod directory;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use cairn_client::Blobs;
use cairn_config::{BackupLocation, BackupSection, RemoteBucket};
use cairn_crypto::KeyRing;
use cairn_disk_backup::DiskStore;
use cairn_meta::{BackupConfig, BackupStore, RestoreTarget};
use cairn_runtime::{SystemClock, Tasks};

use crate::clients::Clients;
use crate::clients::remotes;
use crate::services::root_user::root_id;

use bucket::BucketStore;
use directory::DirectoryStore;

/// Interval at which a node that does not back up onto the disks removes what is left there.
const DISCARD_INTERVAL: Duration = Duration::from_hours(1);

/// Backup of a process with metadata.
pub struct Backup {
    /// `None` if there is no backup.
    pub config: Option<BackupConfig>,
    disks: Arc<DiskStore>,
}

impl Backup {
    /// Selects the place. Without `elsewhere`, the disks are the default if `can_use_disks`, which needs a master key.
    pub fn new(
        section: &BackupSection,
        elsewhere: Option<Arc<dyn BackupStore>>,
        can_use_disks: bool,
    ) -> Self {
        let disks = Arc::new(DiskStore::default());
        let default: Arc<dyn BackupStore> = Arc::<DiskStore>::clone(&disks);
        let default = (section.on_disks && can_use_disks).then_some(default);
        // A single server's `backup.url` is for the backup of everything, which the gauges then show.
        let exports_times = elsewhere.is_some() || section.url.is_empty();
        let config = elsewhere.or(default).map(|store| BackupConfig {
            store,
            interval: section.interval.get(),
            snapshot_interval: section.snapshot_interval.get(),
            retention: section.retention.get(),
            max_held_bytes: section.max_held_bytes,
            exports_times,
        });
        Self { config, disks }
    }

    /// Gives the backup access to the disks. If it has another place or is off, a task in `tasks` frees them.
    pub fn connect(&self, clients: &Clients, keys: Option<&KeyRing>, tasks: &Tasks) {
        let Some(keys) = keys else {
            return;
        };
        let clock = Arc::clone(&clients.context.clock);
        self.disks.connect(
            clients.shards.clone(),
            clients.topology.clone(),
            keys.clone(),
            clock,
        );
        if self
            .config
            .as_ref()
            .is_none_or(|config| config.store.disks().is_none())
        {
            let blobs = Blobs::new(clients.meta.clone());
            tasks.spawn_essential(
                "discard backup",
                discard_unused(Arc::clone(&self.disks), blobs),
            );
        }
    }
}

/// Returns the place that `backup.url` names. Reads the files of keys and certificates, but does not access the
/// place, which may be away. Blocks.
pub fn configured_store(section: &BackupSection) -> Result<Option<Arc<dyn BackupStore>>> {
    Ok(match section.location()? {
        None => None,
        Some(BackupLocation::Directory(path)) => Some(directory_store(path)),
        Some(BackupLocation::Bucket(bucket)) => Some(bucket_store(&bucket)?),
    })
}

/// Returns the files below a directory, which is never created.
pub(crate) fn directory_store(path: PathBuf) -> Arc<dyn BackupStore> {
    Arc::new(DirectoryStore::new(path))
}

/// Returns the files of a bucket. Reads the files of keys and certificates. Blocks.
pub(crate) fn bucket_store(settings: &RemoteBucket) -> Result<Arc<dyn BackupStore>> {
    Ok(Arc::new(BucketStore(remotes::bucket(settings)?)))
}

/// Removes the backup from the disks whenever the leader has a verified one elsewhere, or none. Runs forever.
async fn discard_unused(disks: Arc<DiskStore>, blobs: Blobs) {
    loop {
        tokio::time::sleep(DISCARD_INTERVAL).await;
        if let Ok(backup) = blobs.backup().await
            && backup.is_none_or(|backup| !backup.is_on_disks && backup.verified_ms > 0)
            && let Err(error) = disks.discard().await
        {
            tracing::debug!(%error, "failed to remove the unused backup from the disks");
        }
    }
}

/// Returns the node `name` at `address`, with its files in `dir`, as the target of a restore that begins now.
pub fn new_target(dir: &Path, name: String, address: String) -> RestoreTarget {
    RestoreTarget {
        dir: dir.to_owned(),
        name,
        address,
        root_user: |cluster| root_id(cluster).as_str().to_owned(),
        now: SystemClock::shared().now(),
    }
}
