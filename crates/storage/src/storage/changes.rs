//! Changes to the set of disks while the node runs.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::shards::AddedDisk;
use cairn_runtime::threads;
use cairn_types::cluster::DiskHealth;
use cairn_types::id::DiskId;
use futures::future::BoxFuture;
use futures::future::join_all;

use super::{DiskSlot, OpenError, SlotState, Storage};
use crate::disk_list::{self, DiskList};
use crate::identity::identify;
use crate::shards::{OutOfService, remove_disk_gauges};

/// Timeout for a failed disk to close its files, and for a disk to store the list of disks.
const DISK_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval at which a closing disk is checked.
const CLOSING_INTERVAL: Duration = Duration::from_millis(50);

/// Reason why a directory is not added as a disk.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AddError {
    #[error("{0:?}: use an absolute path without line breaks")]
    Path(PathBuf),
    #[error("{0}: the directory is inside the disk in {1}; use a directory of its own")]
    Nested(PathBuf, PathBuf),
    #[error("{0}: the directory holds disk {1}; replace the medium, or empty the directory")]
    NotEmpty(PathBuf, DiskId),
    #[error(
        "{0}: the disk is still in service; drain and remove it, or take out the medium, before you replace it; a disk that hangs can be replaced after two minutes"
    )]
    InService(PathBuf),
    #[error(
        "{0}: the disk in this directory is being opened or closed, or hangs; try again later, or mount the new disk elsewhere"
    )]
    Busy(PathBuf),
    #[error("{0}: {1}")]
    Failed(PathBuf, OutOfService),
    #[error(transparent)]
    NotAdmitted(std::io::Error),
    #[error(transparent)]
    Open(#[from] OpenError),
}

impl Storage {
    /// Closes a disk that was removed from the cluster, and records that later starts must not use it.
    pub fn retire(&self, disk: DiskId) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut list = self.disks.list.lock().await;
            let Some(slot) = self.slot(disk) else {
                return;
            };
            list.extend([(disk, slot.path.as_path())]);
            self.store_list(&list).await;
            self.vacate(&slot);
            tracing::info!(path = %slot.path.display(), %disk, "closed a disk that was removed from the store");
        })
    }

    /// Brings a disk of this node into service again, whose directory has been away. Returns whether it serves.
    pub fn reopen<'a>(&'a self, path: &'a Path) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let added = self.add(path, None).await;
            added
                .inspect_err(|error| tracing::debug!(%error, "failed to open a disk again"))
                .is_ok()
        })
    }

    /// Stops waiting for a disk in a directory that has had none since the start.
    pub fn forget(&self, path: &Path) {
        if let Some(slot) = self.find_slot_at(path).filter(|slot| slot.id().is_none()) {
            self.vacate(&slot);
        }
    }

    /// Returns the place of the disk for a directory that an operator has named: see `StorageConfig::subdirectory`.
    /// A missing subdirectory is created if `creates`; otherwise the result is the directory itself.
    pub(crate) async fn place_of(&self, named: &Path, creates: bool) -> Result<PathBuf, AddError> {
        let opener = self.disks.opener.clone();
        if opener.config.subdirectory.is_empty() || !named.is_absolute() {
            return Ok(named.to_owned());
        }
        let parent = named
            .parent()
            .filter(|_| self.find_slot_at(named).is_some());
        let directory = parent.unwrap_or(named).to_owned();
        let find = move || {
            let directory = directory.canonicalize().unwrap_or(directory);
            if let Some(admission) = &opener.config.admission {
                let admitted = admission.admit(&directory, !creates);
                admitted.map_err(AddError::NotAdmitted)?;
            }
            let place = directory.join(opener.config.subdirectory);
            if !place.exists() {
                check_place(&directory, true)?;
                opener.check_directory(&directory)?;
                if !creates {
                    return Ok(directory);
                }
                let synced =
                    fs::create_dir(&place).and_then(|()| fs::File::open(&directory)?.sync_all());
                synced.map_err(|error| OpenError::Unusable {
                    path: directory,
                    source: error.into(),
                })?;
            }
            Ok(place)
        };
        let found = threads::spawn_blocking(find).await;
        found.map_err(|_| AddError::Busy(named.to_owned()))?
    }

    /// Brings the directory into service, instead of the disk `replaces` if one is given.
    pub(crate) async fn add(
        &self,
        path: &Path,
        replaces: Option<DiskId>,
    ) -> Result<AddedDisk, AddError> {
        let mut list = self.disks.list.lock().await;
        let old = replaces.and_then(|disk| Some((disk, self.slot(disk)?)));
        let is_other_directory = self.find_slot_at(path).is_none_or(|slot| slot.is_vacant());
        let added = if let Some(disk) = self.check_slots(path, replaces).await? {
            let is_new = false;
            AddedDisk { disk, is_new }
        } else {
            if let Some(slot) = self.find_slot_at(path) {
                slot.release_if_failed();
                wait_until_closed(&slot).await?;
            }
            let storage = self.clone();
            let directory = path.to_owned();
            let open = move || storage.open_directory(&directory, replaces.is_some());
            let opened = threads::spawn_blocking(open).await;
            opened.map_err(|_| AddError::Busy(path.to_owned()))??
        };
        if let Some((disk, slot)) = old {
            list.extend([(disk, slot.path.as_path())]);
            if slot.id() == Some(disk) {
                self.vacate(&slot);
            }
        } else if replaces.is_some() {
            self.give_up_directories(replaces.filter(|_| is_other_directory), &mut list);
        }
        list.extend([(added.disk, path)]);
        self.store_list(&list).await;
        Ok(added)
    }

    /// Stops waiting for the directories that have had no disk since the start, once as many disks are replaced
    /// elsewhere. Nothing records which disk was in which of them. A single server uses `forget` instead.
    fn give_up_directories(&self, replaced: Option<DiskId>, list: &mut DiskList) {
        let mut empty = self.slots();
        empty.retain(|slot| slot.id().is_none() && !slot.is_opening());
        let mut disks = self.disks.replaced_elsewhere.lock();
        disks.extend(replaced);
        if disks.len() >= empty.len() && self.disks.opener.config.subdirectory.is_empty() {
            for (disk, slot) in std::mem::take(&mut *disks).into_iter().zip(empty) {
                // This entry keeps the next start from labelling the empty mount point.
                list.extend([(disk, slot.path.as_path())]);
                self.vacate(&slot);
            }
        }
    }

    /// Makes the checks of `add`, and changes nothing. Returns the disk that the directory holds.
    pub(crate) async fn check_addition(
        &self,
        path: &Path,
        replaces: Option<DiskId>,
    ) -> Result<Option<DiskId>, AddError> {
        if let Some(disk) = self.check_slots(path, replaces).await? {
            return Ok(Some(disk));
        }
        let opener = self.disks.opener.clone();
        let directory = path.to_owned();
        let check = move || {
            let existing = check_place(&directory, replaces.is_some())?;
            opener.check_directory(&directory)?;
            Ok(existing)
        };
        let checked = threads::spawn_blocking(check).await;
        checked.map_err(|_| AddError::Busy(path.to_owned()))?
    }

    /// Checks the path, and that the disk to be replaced is lost. Returns the disk that is in service at `path`.
    async fn check_slots(
        &self,
        path: &Path,
        replaces: Option<DiskId>,
    ) -> Result<Option<DiskId>, AddError> {
        if !path.is_absolute() || path.to_string_lossy().contains(['\n', '\r']) {
            return Err(AddError::Path(path.to_owned()));
        }
        let old = replaces.and_then(|disk| self.slot(disk));
        let slot = self.find_slot_at(path);
        for slot in old.iter().chain(&slot) {
            check_now(slot).await;
        }
        let is_usable = |slot: &Arc<DiskSlot>| {
            !matches!(slot.health().0, DiskHealth::Failed | DiskHealth::Gone)
        };
        if let Some(old) = old.filter(is_usable) {
            return Err(AddError::InService(old.path.clone()));
        }
        Ok(slot.filter(is_usable).and_then(|slot| slot.id()))
    }

    /// Labels the directory unless it holds a disk of this node, and opens the disk. Blocks.
    fn open_directory(&self, path: &Path, must_be_empty: bool) -> Result<AddedDisk, AddError> {
        let existing = check_place(path, must_be_empty)?;
        let opener = &self.disks.opener;
        let labelled = opener.open_directory(path, true)?;
        let info = labelled.info(path);
        let disk = info.id;
        if let Some(other) = self.slot(disk).filter(|other| other.path != path) {
            other.release_if_failed();
            if other.has_open_files() || other.is_opening() {
                let path = path.to_owned();
                let original = other.path.clone();
                return Err(OpenError::Copy { path, original }.into());
            }
            // The disk is now mounted at another directory.
            self.vacate(&other);
        }
        let slot = self
            .find_slot_at(path)
            .unwrap_or_else(|| self.add_slot(path));
        self.vacate(&slot);
        slot.release(SlotState::Opening("the disk is being opened"));
        slot.assign(info);
        opener.open(&slot, labelled);
        slot.shards()
            .map_err(|error| AddError::Failed(path.to_owned(), error))?;
        let is_new = existing.is_none();
        Ok(AddedDisk { disk, is_new })
    }

    /// Returns the slot of a directory, even if it is vacant.
    pub(super) fn find_slot_at(&self, path: &Path) -> Option<Arc<DiskSlot>> {
        let slots = self.disks.lock_slots();
        slots.iter().find(|slot| slot.path == path).cloned()
    }

    fn add_slot(&self, path: &Path) -> Arc<DiskSlot> {
        let mut slots = self.disks.lock_slots();
        let slot = DiskSlot::new(path.to_owned(), SlotState::Vacant);
        slots.push(Arc::clone(&slot));
        self.start_collecting(&slot);
        self.start_watching(&slot);
        slot
    }

    fn vacate(&self, slot: &DiskSlot) {
        let opener = &self.disks.opener;
        if let Some(disk) = slot.id() {
            remove_disk_gauges(&opener.metrics, disk, &opener.config.node_name, &slot.path);
        }
        slot.release(SlotState::Vacant);
    }

    /// Writes the list to every disk in service. Any one copy is enough for the next start.
    async fn store_list(&self, list: &DiskList) {
        let slots = self.slots();
        let disks = slots.iter().filter_map(|slot| slot.shards().ok());
        let writes = disks.map(|shards| async move {
            let writing = shards.replace_file(disk_list::FILE_NAME, list.encode());
            matches!(
                tokio::time::timeout(DISK_TIMEOUT, writing).await,
                Ok(Ok(()))
            )
        });
        if !join_all(writes).await.contains(&true) {
            tracing::warn!(
                "failed to store the list of disks: update storage.directories before the next start"
            );
        }
    }
}

/// Checks that a directory is not inside a disk, and returns the disk that it holds. Blocks.
fn check_place(path: &Path, must_be_empty: bool) -> Result<Option<DiskId>, AddError> {
    let real_path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let mut parents = real_path.ancestors().skip(1);
    if let Some(parent) = parents.find(|parent| matches!(identify(parent), Ok(Some(_)))) {
        return Err(AddError::Nested(path.to_owned(), parent.to_owned()));
    }
    match identify(path)? {
        Some((_, _, disk)) if must_be_empty => Err(AddError::NotEmpty(path.to_owned(), disk)),
        existing => Ok(existing.map(|(_, _, disk)| disk)),
    }
}

/// Updates the health of a disk, whose medium may have been exchanged since the last periodic check.
async fn check_now(slot: &DiskSlot) {
    if let Some(shards) = slot.shards().ok().filter(|shards| !shards.is_hung()) {
        // A failure is recorded in the disk's health, and a disk that hangs keeps its health.
        let _ = tokio::time::timeout(DISK_TIMEOUT, shards.check()).await;
    }
}

/// Waits until the slot's earlier disk has closed its files, which must not mix with those of the next.
async fn wait_until_closed(slot: &DiskSlot) -> Result<(), AddError> {
    let closed = async {
        while slot.has_open_files() || slot.is_opening() {
            tokio::time::sleep(CLOSING_INTERVAL).await;
        }
    };
    let in_time = tokio::time::timeout(DISK_TIMEOUT, closed).await;
    in_time.map_err(|_| AddError::Busy(slot.path.clone()))
}
