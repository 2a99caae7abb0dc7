//! Slot for one directory of a node, with the state of its disk.

use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Weak};

use cairn_runtime::RwLock;
use cairn_runtime::threads::{self, JoinHandle};
use cairn_types::cluster::DiskHealth;
use cairn_types::id::DiskId;

use super::DiskInfo;
use crate::shards::{OutOfService, Shards};

/// Slot for one directory. It holds the state of that disk, whether the disk works or not. A slot is never
/// removed, but it may be vacated and then receive another disk.
#[derive(Debug)]
pub(crate) struct DiskSlot {
    pub(crate) path: PathBuf,
    /// Last verdict on whether the disk is much slower than the node's other disks.
    pub(crate) is_slow: AtomicBool,
    /// Held during each access to the pieces of the backup, so that a disk that hangs blocks only one thread.
    pub(crate) backup_turn: Arc<tokio::sync::Mutex<()>>,
    content: RwLock<SlotContent>,
}

#[derive(Debug)]
struct SlotContent {
    /// Identity and size of the disk. It is set once the label has been read.
    info: Option<DiskInfo>,
    state: SlotState,
    /// Marker of the disk that was last open in this slot, alive while that disk has files open.
    released: Weak<()>,
}

#[derive(Debug, Clone)]
pub(super) enum SlotState {
    /// The label or the index is being read. The text is reported as the reason why the disk is not in
    /// service.
    Opening(&'static str),
    Open(Arc<Shards>),
    /// The disk is out of service, with this health and reason.
    Closed(DiskHealth, String),
    /// The disk was removed or replaced. The slot is not reported.
    Vacant,
}

impl DiskSlot {
    pub(super) fn new(path: PathBuf, state: SlotState) -> Arc<Self> {
        Arc::new(Self {
            path,
            is_slow: AtomicBool::new(false),
            backup_turn: Arc::default(),
            content: RwLock::new(SlotContent {
                info: None,
                state,
                released: Weak::new(),
            }),
        })
    }

    /// Returns the identity of the disk once its label is read.
    pub(crate) fn info(&self) -> Option<DiskInfo> {
        self.content.read().info.clone()
    }

    /// Returns the id of the disk once its label is read.
    pub(crate) fn id(&self) -> Option<DiskId> {
        self.content.read().info.as_ref().map(|info| info.id)
    }

    /// Returns the disk if it is in service.
    pub(crate) fn shards(&self) -> Result<Arc<Shards>, OutOfService> {
        match &self.content.read().state {
            SlotState::Opening(step) => Err(OutOfService((*step).to_owned())),
            SlotState::Open(shards) => Ok(Arc::clone(shards)),
            SlotState::Closed(_, reason) => Err(OutOfService(reason.clone())),
            SlotState::Vacant => Err(OutOfService("the disk was removed".to_owned())),
        }
    }

    /// Returns the health of the disk with its reason, regardless of the other disks.
    pub(crate) fn health(&self) -> (DiskHealth, String) {
        match &self.content.read().state {
            SlotState::Opening(_) | SlotState::Vacant => (DiskHealth::In, String::new()),
            SlotState::Open(shards) => shards.health(),
            SlotState::Closed(health, reason) => (*health, reason.clone()),
        }
    }

    pub(super) fn is_opening(&self) -> bool {
        matches!(self.content.read().state, SlotState::Opening(_))
    }

    pub(super) fn is_vacant(&self) -> bool {
        matches!(self.content.read().state, SlotState::Vacant)
    }

    /// Returns whether a disk in this slot has files open.
    pub(super) fn has_open_files(&self) -> bool {
        let content = self.content.read();
        matches!(content.state, SlotState::Open(_)) || content.released.strong_count() > 0
    }

    /// Records the identity of the disk that is opened next.
    pub(super) fn assign(&self, info: DiskInfo) {
        self.content.write().info = Some(info);
    }

    /// Replaces the state of a disk that is still opening. If the disk was closed meanwhile, the state is
    /// kept and `next` is returned as the error.
    pub(super) fn advance(&self, next: SlotState) -> Result<(), SlotState> {
        let mut content = self.content.write();
        if !matches!(content.state, SlotState::Opening(_)) {
            return Err(next);
        }
        content.state = next;
        Ok(())
    }

    /// Replaces the state. If a disk was open, starts to close it, and returns the thread that does so.
    pub(super) fn release(&self, next: SlotState) -> Option<JoinHandle<()>> {
        Self::replace(&mut self.content.write(), next)
    }

    /// Closes a disk that has gone out of service, so that its file system can be unmounted.
    pub(super) fn release_if_failed(&self) {
        let mut content = self.content.write();
        if let SlotState::Open(shards) = &content.state
            && shards.out_of_service().is_some()
        {
            let (health, reason) = shards.health();
            Self::replace(&mut content, SlotState::Closed(health, reason));
        }
    }

    fn replace(content: &mut SlotContent, next: SlotState) -> Option<JoinHandle<()>> {
        if matches!(next, SlotState::Vacant) {
            content.info = None;
        }
        let SlotState::Open(shards) = std::mem::replace(&mut content.state, next) else {
            return None;
        };
        content.released = shards.open_marker();
        start_closing(shards)
    }
}

/// Closes a disk on a separate thread, because the call never returns if the disk hangs.
fn start_closing(shards: Arc<Shards>) -> Option<JoinHandle<()>> {
    threads::spawn("disk-close", move || shards.close())
        .inspect_err(|error| tracing::warn!(%error, "failed to start a thread to close a disk"))
        .ok()
}
