//! Disks of a node.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, MutexGuard, OnceLock};
use std::time::Duration;

use cairn_cluster_client::TopologyCache;
use cairn_cluster_client::shards::{HUNG_GRACE, SharedDisk};
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::{Metrics, Mutex, SharedClock, Tasks};
use cairn_types::cluster::DiskHealth;
use cairn_types::id::{ClusterId, DiskId, NodeId};
use futures::future::BoxFuture;

use crate::config::StorageConfig;
use crate::disk::posix::DirectoryError;
use crate::disk_list::DiskList;
use crate::intake::Intake;
use crate::label::LabelError;
use crate::resources::DiskResources;
use crate::shards::{FULL_SHARE, OutOfService};

mod changes;
mod opening;
mod slot;
mod watching;

use opening::DiskOpener;
pub(crate) use slot::DiskSlot;
use slot::SlotState;

/// Pause between two garbage collections of a disk.
const COLLECT_INTERVAL: Duration = Duration::from_secs(1);

/// Timeout for each of the two steps of closing: stopping the background tasks, and then closing the disks.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Reason why the storage role cannot start, or why one of its disks stays out of service.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// No directory is configured, or a directory is configured twice.
    #[error("storage needs at least one directory, and no directory may be listed twice")]
    Directories,
    /// The label names another cluster.
    #[error(
        "{path}: this disk belongs to the store {found}, not to {expected}; use another directory"
    )]
    OtherCluster {
        /// Directory of the disk.
        path: PathBuf,
        /// Cluster on the label.
        found: ClusterId,
        /// Cluster of this process.
        expected: ClusterId,
    },
    /// The label names another node.
    #[error(
        "{path}: this disk belongs to node {found}, not to {expected}; attach the disk to its own node, and give this node another directory"
    )]
    OtherNode {
        /// Directory of the disk.
        path: PathBuf,
        /// Node on the label.
        found: NodeId,
        /// Node of this process.
        expected: NodeId,
    },
    /// The label is damaged or was written by a newer version of Cairn.
    #[error("{path}: the disk cannot be used")]
    Label {
        /// Directory of the disk.
        path: PathBuf,
        /// Reason why the label is rejected.
        source: LabelError,
    },
    /// The directory has no label and is not empty.
    #[error("{path}: the directory has no label and contains {entry:?}; use an empty directory")]
    Foreign {
        /// Directory without a label.
        path: PathBuf,
        /// Name of an entry in the directory.
        entry: String,
    },
    /// Two directories have the same label.
    #[error("{path}: this is a copy of the disk in {original}; use only one of them")]
    Copy {
        /// Directory that was opened second.
        path: PathBuf,
        /// Directory that was opened first.
        original: PathBuf,
    },
    /// The disks belong to different nodes or clusters.
    #[error(
        "{path} is a disk of node {node} of cluster {cluster}, but {other_path} is a disk of node {other_node} of cluster {other_cluster}; use disks of one node only"
    )]
    TwoOwners {
        /// Directory of one disk.
        path: PathBuf,
        /// Cluster of that disk.
        cluster: ClusterId,
        /// Node of that disk.
        node: NodeId,
        /// Directory of the other disk.
        other_path: PathBuf,
        /// Cluster of the other disk.
        other_cluster: ClusterId,
        /// Node of the other disk.
        other_node: NodeId,
    },
    /// A directory is missing, although it should contain an existing disk.
    #[error("{path}: the directory does not exist; is the disk mounted?")]
    Absent {
        /// Configured directory.
        path: PathBuf,
    },
    /// A directory has no label, although it should contain an existing disk.
    #[error("{path}: the directory has no label; is the disk mounted?")]
    Unlabelled {
        /// Configured directory.
        path: PathBuf,
    },
    /// The directory for the indexes is missing or unsuitable.
    #[error(
        "storage.index_directory: {0} must be an existing, writable directory outside the disks; is it mounted? \
         If its medium is lost for good, create the directory on a new one or remove the setting: the next start \
         lists the files to delete so that the indexes are rebuilt"
    )]
    IndexDirectory(PathBuf),
    /// The indexes of disks are on another medium, and are not found there.
    #[error(
        "{reason}: mount that medium, and check storage.index_directory. If the medium is lost, delete these files, \
         and the next start rebuilds the indexes, which may read the whole disks: {}",
        .files.join(" ")
    )]
    IndexMissing {
        /// Description of one of the missing indexes, with its path.
        reason: String,
        /// Path of the file `index-location` of each disk whose index is missing.
        files: Vec<String>,
    },
    /// The file system is too small.
    #[error(
        "{path}: the file system has only {capacity_bytes} bytes, a disk needs at least 512 MiB"
    )]
    TooSmall {
        /// Directory of the disk.
        path: PathBuf,
        /// Size of the file system in bytes.
        capacity_bytes: u64,
    },
    /// The directory cannot be created, locked, read or written.
    #[error("{path}: the directory cannot be used{}", source.remedy())]
    Unusable {
        /// Directory of the disk.
        path: PathBuf,
        /// Cause of the failure.
        source: DirectoryError,
    },
}

/// Identity and size of a disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskInfo {
    /// Id from the label.
    pub id: DiskId,
    /// Configured directory of the disk.
    pub path: PathBuf,
    /// Size of the file system in bytes.
    pub capacity_bytes: u64,
}

/// Disks of a node. Clones share the disks.
#[derive(Debug, Clone)]
pub struct Storage {
    disks: Arc<NodeDisks>,
    read_grace: Duration,
    intake: Intake,
    tasks: Tasks,
}

/// State that the clones of a `Storage` share.
struct NodeDisks {
    opener: DiskOpener,
    /// One slot per directory that was configured or added.
    slots: Mutex<Vec<Arc<DiskSlot>>>,
    /// Source of the controls of background work. It is set once the disks are watched.
    topology: OnceLock<TopologyCache>,
    /// Locked while a disk is added or retired.
    list: tokio::sync::Mutex<DiskList>,
    /// Disks that were missing at the start and are replaced in other directories, while their own are unknown.
    replaced_elsewhere: Mutex<BTreeSet<DiskId>>,
    shared_disks: Mutex<Vec<SharedDisk>>,
}

impl Storage {
    /// Opens all disks, labels new ones, and starts garbage collection in the background.
    ///
    /// A disk that fails to open, is not mounted or does not respond stays out of service while the others
    /// serve. If a disk responds late, it comes into service then.
    ///
    /// Blocks until the labels of all disks that respond are read. Unless `opens_in_background` is set, it
    /// also waits until their indexes are open. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// The configuration or a disk needs the attention of an operator; see [`OpenError`].
    pub fn open(
        config: &StorageConfig,
        node: NodeId,
        cluster: ClusterId,
        clock: SharedClock,
        tasks: &Tasks,
        metrics: &Metrics,
    ) -> Result<Self, OpenError> {
        let distinct: BTreeSet<&PathBuf> = config.disks.iter().collect();
        let has_removed_disks = config.disk_list.entries().next().is_some();
        if (distinct.is_empty() && !has_removed_disks) || distinct.len() != config.disks.len() {
            return Err(OpenError::Directories);
        }
        let config = config.clone().adapted_to_memory();
        let read_grace = config.read_grace;
        let opener = DiskOpener {
            index_directory: opening::index_directory(&config)?,
            resources: DiskResources::of_process(&config),
            node,
            cluster,
            config,
            clock,
            metrics: metrics.clone(),
        };
        let disks = NodeDisks {
            slots: Mutex::new(opener.open_all()?),
            topology: OnceLock::new(),
            replaced_elsewhere: Mutex::default(),
            shared_disks: Mutex::default(),
            list: tokio::sync::Mutex::new(opener.config.disk_list.clone()),
            opener,
        };
        let storage = Self {
            disks: Arc::new(disks),
            read_grace,
            intake: Intake::default(),
            tasks: tasks.child(),
        };
        for slot in storage.slots() {
            storage.start_collecting(&slot);
        }
        Ok(storage)
    }

    /// Returns the disks whose labels were read so far, in service or not.
    pub fn disks(&self) -> Vec<DiskInfo> {
        self.slots().iter().filter_map(|slot| slot.info()).collect()
    }

    /// Whether the disk in this directory has failed, has hung for minutes or is gone.
    pub fn has_lost(&self, path: &Path) -> bool {
        self.find_slot_at(path)
            .is_some_and(|slot| matches!(slot.health().0, DiskHealth::Failed | DiskHealth::Gone))
    }

    /// Makes the disk in this directory keep a number of bytes free for other data, if the disk is in service.
    pub fn leave_free(&self, path: &Path, bytes: u64) {
        if let Some(Ok(shards)) = self.find_slot_at(path).map(|slot| slot.shards()) {
            shards.leave_free(bytes);
        }
    }

    /// Records the disks that would fail together, for the description of the node.
    pub fn set_shared_disks(&self, disks: Vec<SharedDisk>) {
        *self.disks.shared_disks.lock() = disks;
    }

    pub(crate) fn shared_disks(&self) -> Vec<SharedDisk> {
        self.disks.shared_disks.lock().clone()
    }

    /// Whether the label or the index of a disk is still being read.
    pub fn is_opening(&self) -> bool {
        self.slots().iter().any(|slot| slot.is_opening())
    }

    /// Whether a disk hangs or has just done so, and has not been given up as failed yet. Does not block.
    pub fn has_hung_disk(&self) -> bool {
        let mut disks = self
            .slots()
            .into_iter()
            .filter_map(|slot| slot.shards().ok());
        disks.any(|disk| {
            let hangs = disk.is_hung() || disk.delay() >= HUNG_GRACE;
            hangs && disk.health().0 != DiskHealth::Failed
        })
    }

    /// Returns the switch that makes the gRPC service reject new shards.
    pub fn intake(&self) -> &Intake {
        &self.intake
    }

    /// Frees the space of all garbage whose grace period has ended, without waiting for the next background
    /// collection.
    ///
    /// # Errors
    /// A disk is out of service.
    pub fn collect(&self) -> BoxFuture<'_, Result<(), OutOfService>> {
        Box::pin(async move {
            for slot in self.slots() {
                let shards = slot.shards()?;
                while shards.collect().await? > 0 {}
            }
            Ok(())
        })
    }

    /// Closes all disks: completes accepted writes durably and frees preallocated space. Disks that hang are
    /// abandoned after a timeout.
    pub fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if !self.tasks.stop_and_join(CLOSE_TIMEOUT).await {
                tracing::warn!("background tasks of the disks did not end in time");
            }
            let closed = SlotState::Closed(DiskHealth::In, "the disk was closed".to_owned());
            let slots = self.slots();
            let closing: Vec<_> = slots
                .iter()
                .filter_map(|slot| Some((slot, slot.release(closed.clone())?)))
                .collect();
            let all_closed = async {
                for (slot, closed) in closing {
                    if closed.ended().await.is_err() {
                        tracing::error!(path = %slot.path.display(), "thread that closes a disk panicked");
                    }
                }
            };
            let in_time = tokio::time::timeout(CLOSE_TIMEOUT, all_closed).await;
            if in_time.is_err() {
                tracing::warn!("some disks did not close in time");
            }
        })
    }

    /// Grace period during which removed shards stay readable. It is shortened when a disk is nearly full.
    pub(crate) fn read_grace(&self) -> Duration {
        self.read_grace
    }

    /// Returns the tasks that end before the disks are closed.
    pub(crate) fn tasks(&self) -> &Tasks {
        &self.tasks
    }

    /// Returns the slots of all directories that are in use, whether their disks work or not.
    pub(crate) fn slots(&self) -> Vec<Arc<DiskSlot>> {
        let slots = self.disks.lock_slots();
        let used = slots.iter().filter(|slot| !slot.is_vacant());
        used.cloned().collect()
    }

    /// Returns the slot of a disk.
    pub(crate) fn slot(&self, disk: DiskId) -> Option<Arc<DiskSlot>> {
        let slots = self.disks.lock_slots();
        slots.iter().find(|slot| slot.id() == Some(disk)).cloned()
    }

    fn start_collecting(&self, slot: &Arc<DiskSlot>) {
        let slot = Arc::clone(slot);
        let disks = Arc::clone(&self.disks);
        self.tasks.spawn_essential("disk-collect", async move {
            let job = Job::new(
                "compact disks",
                Interval::Pause(COLLECT_INTERVAL),
                NoGroups,
                DiskNeed::Awake,
            );
            job.repeat((slot, disks), |(slot, disks), _| {
                Box::pin(async move {
                    let Ok(shards) = slot.shards() else {
                        return Ok(Outcome::StandBy);
                    };
                    let share = disks.topology.get().map_or(FULL_SHARE, |topology| {
                        topology.current().controls().repair_share_percent
                    });
                    shards.reclaim(share).await?;
                    Ok(Outcome::Done)
                })
            })
            .await;
        });
    }
}

impl NodeDisks {
    fn lock_slots(&self) -> MutexGuard<'_, Vec<Arc<DiskSlot>>> {
        self.slots.lock()
    }
}

impl std::fmt::Debug for NodeDisks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.lock_slots().iter()).finish()
    }
}
