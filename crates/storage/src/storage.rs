//! Disks of a node.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock, PoisonError, RwLock};
use std::time::Duration;

use cairn_runtime::{Metrics, SharedClock, Tasks};
use cairn_types::id::{ClusterId, DiskId, NodeId};
use tokio::sync::oneshot;

use crate::config::StorageConfig;
use crate::disk::posix::DirectoryError;
use crate::intake::Intake;
use crate::label::LabelError;
use crate::shards::{OutOfService, Shards};

mod opening;

use opening::DiskOpener;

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
        "{path}: this disk belongs to cluster {found}, not to {expected}; use another directory"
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
    #[error("{path}: the directory cannot be used")]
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
    slots: Arc<DiskSlots>,
    read_grace: Duration,
    intake: Intake,
    tasks: Tasks,
}

/// One slot per configured directory.
pub(crate) type DiskSlots = Vec<DiskSlot>;

/// Slot for one configured directory. It holds the state of that disk, whether the disk works or not.
#[derive(Debug)]
pub(crate) struct DiskSlot {
    pub(crate) path: PathBuf,
    /// Identity and size of the disk. It is set once the label has been read.
    info: OnceLock<DiskInfo>,
    state: RwLock<SlotState>,
}

#[derive(Debug, Clone)]
enum SlotState {
    /// The label or the index is being read. The text is reported as the reason why the disk is not in
    /// service.
    Opening(&'static str),
    Open(Arc<Shards>),
    Closed(String),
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
        if distinct.is_empty() || distinct.len() != config.disks.len() {
            return Err(OpenError::Directories);
        }
        let config = config.clone().adapted_to_memory();
        let read_grace = config.read_grace;
        let opener = DiskOpener {
            node,
            cluster,
            config,
            clock,
            metrics: metrics.clone(),
        };
        let storage = Self {
            slots: opener.open_all()?,
            read_grace,
            intake: Intake::default(),
            tasks: tasks.child(),
        };
        storage.start_collecting();
        Ok(storage)
    }

    /// Returns the disks whose labels were read so far, in service or not.
    pub fn disks(&self) -> Vec<DiskInfo> {
        let infos = self.slots.iter().filter_map(DiskSlot::info);
        infos.cloned().collect()
    }

    /// Whether the label or the index of a disk is still being read.
    pub fn is_opening(&self) -> bool {
        self.slots.iter().any(DiskSlot::is_opening)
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
    pub async fn collect(&self) -> Result<(), OutOfService> {
        for slot in self.slots.iter() {
            let shards = slot.shards()?;
            while shards.collect().await? > 0 {}
        }
        Ok(())
    }

    /// Closes all disks: completes accepted writes durably and frees preallocated space. Disks that hang are
    /// abandoned after a timeout.
    pub async fn close(&self) {
        if !self.tasks.stop_and_join(CLOSE_TIMEOUT).await {
            tracing::warn!("background tasks of the disks did not end in time");
        }
        let closing: Vec<_> = self
            .slots
            .iter()
            .filter_map(|slot| Some((slot, start_closing(slot.take()?)?)))
            .collect();
        let all_closed = async {
            for (slot, closed) in closing {
                if closed.await.is_err() {
                    tracing::error!(path = %slot.path.display(), "thread that closes a disk panicked");
                }
            }
        };
        let in_time = tokio::time::timeout(CLOSE_TIMEOUT, all_closed).await;
        if in_time.is_err() {
            tracing::warn!("some disks did not close in time");
        }
    }

    /// Grace period during which removed shards stay readable. It is shortened when a disk is nearly full.
    pub(crate) fn read_grace(&self) -> Duration {
        self.read_grace
    }

    /// Returns the tasks that end before the disks are closed.
    pub(crate) fn tasks(&self) -> &Tasks {
        &self.tasks
    }

    pub(crate) fn slots(&self) -> &[DiskSlot] {
        &self.slots
    }

    fn start_collecting(&self) {
        for index in 0..self.slots.len() {
            let slots = Arc::clone(&self.slots);
            self.tasks.spawn_essential("disk-collect", async move {
                loop {
                    tokio::time::sleep(COLLECT_INTERVAL).await;
                    let Some(Ok(shards)) = slots.get(index).map(DiskSlot::shards) else {
                        continue;
                    };
                    // Errors can be ignored here, because they were logged when they occurred.
                    while matches!(shards.collect().await, Ok(1..)) {}
                }
            });
        }
    }
}

/// Closes a disk on a separate thread, because the call never returns if the disk hangs.
fn start_closing(shards: Arc<Shards>) -> Option<oneshot::Receiver<()>> {
    let (done, closed) = oneshot::channel();
    let started = std::thread::Builder::new()
        .name("disk-close".to_owned())
        .spawn(move || {
            shards.close();
            drop(shards);
            // Ignore a send error: the receiver may have stopped waiting.
            let _ = done.send(());
        });
    if let Err(error) = started {
        tracing::warn!(%error, "failed to start a thread to close a disk");
        return None;
    }
    Some(closed)
}

impl DiskSlot {
    fn new(path: PathBuf) -> Self {
        Self {
            path,
            info: OnceLock::new(),
            state: RwLock::new(SlotState::Opening(
                "the disk has not returned its label yet",
            )),
        }
    }

    /// Returns the identity of the disk once its label is read.
    pub(crate) fn info(&self) -> Option<&DiskInfo> {
        self.info.get()
    }

    /// Returns the id of the disk once its label is read.
    pub(crate) fn id(&self) -> Option<DiskId> {
        self.info().map(|info| info.id)
    }

    /// Returns the disk if it is in service.
    pub(crate) fn shards(&self) -> Result<Arc<Shards>, OutOfService> {
        match &*self.state.read().unwrap_or_else(PoisonError::into_inner) {
            SlotState::Opening(step) => Err(OutOfService((*step).to_owned())),
            SlotState::Open(shards) => Ok(Arc::clone(shards)),
            SlotState::Closed(reason) => Err(OutOfService(reason.clone())),
        }
    }

    fn is_opening(&self) -> bool {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        matches!(*state, SlotState::Opening(_))
    }

    /// Replaces the state of a disk that is still opening. If the disk was closed meanwhile, the state is
    /// kept and `next` is returned as the error.
    fn advance(&self, next: SlotState) -> Result<(), SlotState> {
        let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
        match &*state {
            SlotState::Opening(_) => {
                *state = next;
                Ok(())
            }
            SlotState::Open(_) | SlotState::Closed(_) => Err(next),
        }
    }

    fn take(&self) -> Option<Arc<Shards>> {
        let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
        let closed = SlotState::Closed("the disk was closed".to_owned());
        match std::mem::replace(&mut *state, closed) {
            SlotState::Open(shards) => Some(shards),
            SlotState::Opening(_) | SlotState::Closed(_) => None,
        }
    }
}
