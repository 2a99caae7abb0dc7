//! Opening of the disks of a node: first all labels, then the indexes.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_runtime::io_fault::explained;
use cairn_runtime::threads::{self, JoinHandle};
use cairn_runtime::{Metrics, SharedClock, error_chain};
use cairn_types::cluster::DiskHealth;
use cairn_types::id::{ClusterId, DiskId, NodeId};
use tokio::sync::mpsc::Receiver;

use super::{DiskInfo, DiskSlot, OpenError, SlotState};
use crate::config::StorageConfig;
use crate::disk::Disk;
use crate::disk::index_location::{self, IndexLocation};
use crate::disk::memory::MemoryDisk;
use crate::disk::posix::{self, DirectoryError, PosixDisk};
use crate::epochs;
use crate::identity::run_on_each;
use crate::label::{self, Label, LabelError, segment_len_bytes};
use crate::record::Seed;
use crate::recovery::RecoveryError;
use crate::resources::DiskResources;
use crate::shards::Shards;

/// Minimum size of a file system in bytes. A disk must have 512 MiB, but this check accepts less, because the
/// file system uses part of the disk for itself.
const CAPACITY_MIN: u64 = 256 << 20;

/// Parameters for opening disks.
#[derive(Clone)]
pub(super) struct DiskOpener {
    pub(super) node: NodeId,
    pub(super) cluster: ClusterId,
    pub(super) config: StorageConfig,
    /// Canonical path of the configured directory for the indexes.
    pub(super) index_directory: Option<PathBuf>,
    pub(super) resources: DiskResources,
    pub(super) clock: SharedClock,
    pub(super) metrics: Metrics,
}

/// Index of a disk's slot, together with the labelled disk or the error from reading its label.
type LabelResult = (usize, Result<LabelledDisk, OpenError>);

type DiskSlots = Vec<Arc<DiskSlot>>;

/// Locked disk with a valid label.
pub(super) struct LabelledDisk {
    disk: Arc<dyn Disk>,
    label: Label,
    capacity_bytes: u64,
}

impl LabelledDisk {
    pub(super) fn info(&self, path: &Path) -> DiskInfo {
        DiskInfo {
            id: self.label.disk,
            path: path.to_owned(),
            capacity_bytes: self.capacity_bytes,
        }
    }
}

impl DiskOpener {
    /// Opens all disks. They are opened in parallel, because most of the time is spent waiting for I/O. Until
    /// all labels have been checked, nothing is written to the disks except new labels and directories.
    pub(super) fn open_all(&self) -> Result<DiskSlots, OpenError> {
        let paths = &self.config.disks;
        let unread = SlotState::Opening("the disk has not returned its label yet");
        let new_slot = |path| DiskSlot::new(path, unread.clone());
        let slots: DiskSlots = paths.iter().cloned().map(new_slot).collect();
        let opener = self.clone();
        let mut answers = run_on_each(paths, move |_, path| {
            if opener.config.unresponsive.contains(path) {
                let path = path.to_owned();
                return Err(OpenError::Absent { path });
            }
            opener.open_labelled(path)
        });
        let mut labelled = Vec::new();
        let mut operator_error = None;
        // Continue after an error, so that no disk is still locked when the error is returned.
        while let Some((index, answer)) =
            threads::wait_timeout(self.config.label_timeout, answers.recv()).flatten()
        {
            let slot = slots.get(index).expect("`index` is an index of `disks`");
            match answer {
                Ok(disk) => match identify(&slots, index, &disk) {
                    Ok(()) => labelled.push((index, disk)),
                    Err(error) => operator_error = Some(error),
                },
                Err(OpenError::IndexMissing { reason, mut files }) => {
                    if let Some(OpenError::IndexMissing { files: earlier, .. }) =
                        &mut operator_error
                    {
                        files.append(earlier);
                        files.sort_unstable();
                    }
                    operator_error = Some(OpenError::IndexMissing { reason, files });
                }
                Err(error) if is_operator_error(&error) && !self.tolerates(&error) => {
                    operator_error = Some(error);
                }
                Err(error) => keep_out_of_service(slot, &error),
            }
        }
        if let Some(operator_error) = operator_error {
            return Err(operator_error);
        }
        for slot in slots.iter().filter(|slot| slot.is_opening()) {
            if slot.info().is_none() {
                tracing::error!(path = %slot.path.display(), "disk is not responding and is not used until it responds");
            }
        }
        let slots = Arc::new(slots);
        let start = |(index, disk)| self.start_opening(&slots, index, disk);
        let opening: Vec<_> = labelled.into_iter().filter_map(start).collect();
        self.open_late_disks(&slots, answers);
        if !self.config.opens_in_background {
            for thread in opening {
                // A panic was logged when it happened.
                let _ = thread.join();
            }
        }
        Ok(slots.to_vec())
    }

    /// Whether a single server starts without this disk, because no other node could serve in its place.
    fn tolerates(&self, error: &OpenError) -> bool {
        let OpenError::Unusable {
            path,
            source: DirectoryError::Io(_),
        } = error
        else {
            return false;
        };
        let config = &self.config;
        !config.subdirectory.is_empty()
            && config.disks.len() > 1
            && !config.label_new.contains(path)
    }

    /// Opens disks whose labels arrive after the label timeout.
    fn open_late_disks(&self, slots: &Arc<DiskSlots>, mut answers: Receiver<LabelResult>) {
        let opener = self.clone();
        let slots = Arc::clone(slots);
        start_thread(move || {
            while let Some((index, answer)) = threads::wait(answers.recv()) {
                let disk = answer.and_then(|disk| {
                    identify(&slots, index, &disk)?;
                    Ok(disk)
                });
                match disk {
                    Ok(disk) => {
                        opener.start_opening(&slots, index, disk);
                    }
                    Err(error) => {
                        keep_out_of_service(slots.get(index).expect("an index of `disks`"), &error);
                    }
                }
            }
        });
    }

    /// Starts a thread that opens the index of the disk and brings the disk into service.
    fn start_opening(
        &self,
        slots: &Arc<DiskSlots>,
        index: usize,
        disk: LabelledDisk,
    ) -> Option<JoinHandle<()>> {
        let opener = self.clone();
        let slots = Arc::clone(slots);
        start_thread(move || {
            let slot = slots.get(index).expect("`index` is an index of `disks`");
            opener.open(slot, disk);
        })
    }

    /// Opens the index of a disk whose slot is opening, and brings the disk into service. Blocks.
    pub(super) fn open(&self, slot: &DiskSlot, disk: LabelledDisk) {
        let label = disk.label;
        let path = slot.path.display();
        let id = label.disk.to_string();
        let directory = path.to_string();
        let names = [
            ("disk", id.as_str()),
            ("node", &self.config.node_name),
            ("path", &directory),
        ];
        self.metrics.gauge("cairn_disk_info", &names).set(1);
        let reading = SlotState::Opening("the disk is being opened");
        if slot.advance(reading).is_err() {
            return;
        }
        let placed = disk
            .disk
            .place_index(label.disk, self.index_directory.as_deref());
        let opened = placed.map_err(RecoveryError::from).and_then(|()| {
            if !self.config.subdirectory.is_empty() {
                epochs::discard_if_damaged(&*disk.disk)?;
            }
            let grace = self.config.read_grace;
            let clock = Arc::clone(&self.clock);
            Shards::open_with(
                disk.disk,
                label,
                grace,
                clock,
                &self.metrics,
                &self.resources,
            )
        });
        let state = match opened {
            Ok((shards, report)) => {
                if let Some(bytes) = self.config.leave_free.get(&slot.path) {
                    shards.leave_free(*bytes);
                }
                tracing::info!(%path, disk = %label.disk, "opened disk");
                tracing::debug!(%path, ?report, "recovered the index of a disk");
                SlotState::Open(Arc::new(shards))
            }
            Err(error) => {
                tracing::error!(%path, disk = %label.disk, %error, "failed to open a disk, which is not used");
                let labels = [("disk", id.as_str())];
                self.metrics.gauge("cairn_disk_in_service", &labels).set(0);
                SlotState::Closed(DiskHealth::Failed, error.to_string())
            }
        };
        if let Err(SlotState::Open(shards)) = slot.advance(state) {
            // The storage role was closed while this disk was opening.
            shards.close();
        }
    }

    /// Opens a configured directory, which is created if it may become a new disk.
    fn open_labelled(&self, path: &Path) -> Result<LabelledDisk, OpenError> {
        if let Some(memory) = &self.config.memory {
            let capacity_bytes = memory.capacity_bytes();
            return Ok(LabelledDisk {
                disk: Arc::new(MemoryDisk::new(path, memory.clone())),
                label: self.new_label(capacity_bytes),
                capacity_bytes,
            });
        }
        let may_be_new = self.config.label_new.contains(path);
        if may_be_new {
            std::fs::create_dir_all(path).map_err(|error| OpenError::Unusable {
                path: path.to_owned(),
                source: error.into(),
            })?;
        }
        self.open_directory(path, may_be_new)
    }

    /// Opens and locks an existing directory, and reads its label or writes a new one.
    pub(super) fn open_directory(
        &self,
        path: &Path,
        may_be_new: bool,
    ) -> Result<LabelledDisk, OpenError> {
        let unusable = |source: DirectoryError| OpenError::Unusable {
            path: path.to_owned(),
            source,
        };
        let mut disk = PosixDisk::open(path).map_err(|error| match error {
            DirectoryError::Io(error) if error.kind() == std::io::ErrorKind::NotFound => {
                let path = path.to_owned();
                OpenError::Absent { path }
            }
            other => unusable(other),
        })?;
        disk.set_limits(&self.resources);
        let wanted = self.index_directory.as_deref();
        if let Some(wanted) = wanted
            && path
                .canonicalize()
                .is_ok_and(|path| wanted.starts_with(path))
        {
            return Err(OpenError::IndexDirectory(wanted.to_owned()));
        }
        let content = disk
            .read_file(label::FILE_NAME)
            .map_err(|error| unusable(error.into()))?;
        let label = match content {
            None if may_be_new => self.write_label(path, &disk)?,
            None => {
                let path = path.to_owned();
                return Err(OpenError::Unlabelled { path });
            }
            Some(content) => self.check_label(path, &content)?,
        };
        let location = IndexLocation {
            disk: &disk,
            id: label.disk,
            dir: path,
            wanted,
        };
        location.find().map_err(|source| match source.kind() {
            std::io::ErrorKind::NotFound => OpenError::IndexMissing {
                reason: source.to_string(),
                files: vec![path.join(index_location::FILE_NAME).display().to_string()],
            },
            _ => unusable(source.into()),
        })?;
        disk.create_segments_dir()
            .map_err(|error| unusable(error.into()))?;
        let disk = (self.config.mount)(path, disk);
        let capacity_bytes = disk.space().map_or(0, |space| space.capacity_bytes);
        Ok(LabelledDisk {
            disk,
            label,
            capacity_bytes,
        })
    }

    /// Checks that a directory holds a disk of this node, or can become one. Takes no lock and writes nothing.
    pub(super) fn check_directory(&self, path: &Path) -> Result<(), OpenError> {
        match std::fs::read(path.join(label::FILE_NAME)) {
            Ok(content) => self.check_label(path, &content).map(drop)?,
            Err(_) => check_empty(path).map(drop)?,
        }
        let is_writable = rustix::fs::access(path, rustix::fs::Access::WRITE_OK);
        is_writable.map_err(|errno| OpenError::Unusable {
            path: path.to_owned(),
            source: DirectoryError::Io(errno.into()),
        })
    }

    fn check_label(&self, path: &Path, content: &[u8]) -> Result<Label, OpenError> {
        let path = path.to_owned();
        let label = match Label::decode(content) {
            Ok(label) => label,
            Err(source) => return Err(OpenError::Label { path, source }),
        };
        if label.cluster != self.cluster {
            return Err(OpenError::OtherCluster {
                path,
                found: label.cluster,
                expected: self.cluster,
            });
        }
        if label.node != self.node {
            return Err(OpenError::OtherNode {
                path,
                found: label.node,
                expected: self.node,
            });
        }
        Ok(label)
    }

    fn write_label(&self, path: &Path, disk: &PosixDisk) -> Result<Label, OpenError> {
        let label = self.new_label(check_empty(path)?);
        let written = disk.replace_file(label::FILE_NAME, &label.encode());
        written.map_err(|error| OpenError::Unusable {
            path: path.to_owned(),
            source: error.into(),
        })?;
        Ok(label)
    }

    fn new_label(&self, capacity_bytes: u64) -> Label {
        Label {
            cluster: self.cluster,
            node: self.node,
            disk: DiskId::new(cairn_runtime::random::u128()),
            seed: Seed::new(cairn_runtime::random::u128()),
            segment_len_bytes: segment_len_bytes(capacity_bytes),
        }
    }
}

/// Checks the configured directory for the indexes, and returns its canonical path. The directory is not created,
/// because that would hide a medium that is not mounted.
pub(super) fn index_directory(config: &StorageConfig) -> Result<Option<PathBuf>, OpenError> {
    let named = &config.index_directory;
    if named.as_os_str().is_empty() || config.memory.is_some() {
        return Ok(None);
    }
    let usable = named.canonicalize().ok().filter(|path| {
        let is_writable = rustix::fs::access(path, rustix::fs::Access::WRITE_OK).is_ok();
        is_writable && path.is_dir() && !path.to_string_lossy().contains('\n')
    });
    usable
        .map(Some)
        .ok_or_else(|| OpenError::IndexDirectory(named.clone()))
}

/// Checks that a directory can become a new disk, and returns the size of its file system in bytes.
fn check_empty(dir: &Path) -> Result<u64, OpenError> {
    let path = dir.to_owned();
    let unusable = |error: std::io::Error| {
        let path = dir.to_owned();
        if error.kind() == std::io::ErrorKind::NotFound {
            return OpenError::Absent { path };
        }
        let source = error.into();
        OpenError::Unusable { path, source }
    };
    if let Some(entry) = posix::unexpected_entry(dir).map_err(unusable)? {
        return Err(OpenError::Foreign { path, entry });
    }
    let capacity_bytes = posix::space_of(dir).map_err(unusable)?.capacity_bytes;
    if capacity_bytes < CAPACITY_MIN {
        return Err(OpenError::TooSmall {
            path,
            capacity_bytes,
        });
    }
    Ok(capacity_bytes)
}

/// Stores the identity of a disk in its slot, unless another disk has the same id.
fn identify(slots: &DiskSlots, index: usize, disk: &LabelledDisk) -> Result<(), OpenError> {
    let slot = slots.get(index).expect("`index` is an index of `disks`");
    let id = disk.label.disk;
    if let Some(original) = slots.iter().find(|other| other.id() == Some(id)) {
        return Err(OpenError::Copy {
            path: slot.path.clone(),
            original: original.path.clone(),
        });
    }
    slot.assign(disk.info(&slot.path));
    Ok(())
}

fn keep_out_of_service(slot: &DiskSlot, error: &OpenError) {
    let reason = explained(error_chain(error));
    let closed = SlotState::Closed(DiskHealth::Failed, reason.clone());
    if slot.advance(closed).is_ok() {
        tracing::error!(path = %slot.path.display(), error = reason, "failed to open a disk, which is not used");
    }
}

fn start_thread(work: impl FnOnce() + Send + 'static) -> Option<JoinHandle<()>> {
    threads::spawn("disk-open", work)
        .inspect_err(|error| tracing::error!(%error, "failed to start a thread to open a disk"))
        .ok()
}

/// Returns whether the error must stop the node from starting. Other errors only keep the affected disk out
/// of service.
fn is_operator_error(error: &OpenError) -> bool {
    use std::io::ErrorKind;
    match error {
        OpenError::Absent { .. } | OpenError::Unlabelled { .. } => false,
        OpenError::Label { source, .. } => *source != LabelError::Damaged,
        OpenError::Unusable {
            source: DirectoryError::Io(source),
            ..
        } => matches!(
            source.kind(),
            ErrorKind::PermissionDenied
                | ErrorKind::ReadOnlyFilesystem
                | ErrorKind::StorageFull
                | ErrorKind::NotADirectory
                | ErrorKind::AlreadyExists
                | ErrorKind::NotFound
        ),
        _ => true,
    }
}
