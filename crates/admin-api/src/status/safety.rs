//! Losses that a cluster survives, and the directories of a single server.

use std::collections::BTreeSet;
use std::path::Path;

use cairn_types::id::DiskId;
use cairn_types::mode::Mode;
use serde::{Deserialize, Serialize};

use super::FullBackup;
use crate::medium::Medium;
use crate::{json, renamed_fields};

/// Further losses after which every object is still readable, whichever disks, nodes or zones they hit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Survival {
    /// Number of disks, counted over data, metadata and master key.
    pub disks: usize,
    /// Number of metadata and storage nodes; `None` on a single server.
    pub nodes: Option<usize>,
    /// Number of zones of the storage nodes; `None` if there is only one.
    pub zones: Option<usize>,
    /// Number of zones whose loss the metadata survives; `None` if there is only one zone, or a running voter has none.
    pub metadata_zones: Option<usize>,
    /// Number of the storage nodes' disks, if it is above `disks`, which counts those of the metadata too.
    pub storage_disks: Option<usize>,
    /// Number of physical disks, if it is below `disks` or `storage_disks`, which count each directory as a disk.
    pub physical_disks: Option<usize>,
    /// Whether some objects are unreadable already.
    pub is_exceeded: bool,
    /// Estimate of the bytes of further large objects that fit, after parity. Narrow blobs take more space.
    pub storable_bytes: u64,
    /// Cautious estimate of the further objects of up to 16 KiB that fit instead, in the metadata and on the disks.
    /// `None` if the room of the metadata is unknown.
    pub storable_objects: Option<u64>,
}

/// Single server, in which one process runs all roles.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerStatus {
    /// URL of the S3 API.
    pub endpoint: String,
    /// Region that clients sign for.
    pub region: String,
    /// Directories that the server uses or waits for.
    pub directories: Vec<DirectoryStatus>,
    /// Number of copies of the metadata without which the server cannot run.
    pub metadata_copies_needed: usize,
    /// Number of copies that the directories should have.
    pub metadata_copies_wanted: usize,
    /// Configured file or variable with the master key; `None` if only the directories have it.
    pub master_key_source: Option<String>,
    /// Reason why a restart would not find the master keys that are in use.
    pub master_key_error: Option<String>,
    /// Whether the backup on the disks has changes that the metadata has lost.
    pub is_backup_ahead: bool,
    /// Whether the state directory records which directories are up to date.
    pub has_witness: bool,
    /// Whether the erasure profile is configured, and so does not follow the number of disks.
    pub has_fixed_profile: bool,
    /// Mode of the server.
    #[serde(flatten, with = "renamed_fields::mode")]
    pub mode: Mode,
    /// Copy of `ClusterStatus::full_backup`.
    pub backup: Option<FullBackup>,
    /// Clause about another store that was known when this one was created, while this one has had no object.
    #[serde(skip)]
    pub other_store: Option<String>,
    /// Current sleep of the disks; `None` while they are awake.
    #[serde(rename = "rest")]
    pub sleep: Option<DiskSleep>,
}

/// Time in which an idle server leaves its disks alone, so that the status shows them as they were at its start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskSleep {
    /// Last check of the disks, in milliseconds since 1970.
    pub checked_ms: u64,
    /// Next check of the disks unless work wakes them earlier, in milliseconds since 1970.
    pub next_check_ms: u64,
}

/// Directory of a single server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct DirectoryStatus {
    /// Absolute path without links.
    pub path: String,
    /// Id of the directory's disk; `None` if it has none, or the id is unknown.
    #[serde(with = "json")]
    pub disk: Option<DiskId>,
    /// Whether the directory is only for metadata.
    pub is_for_metadata: bool,
    /// Whether the path leads to the directory's contents.
    pub is_present: bool,
    /// Whether the server was started without the directory, so that `path` is only the last known one.
    pub is_omitted: bool,
    /// New, empty path that the server was started with instead of this directory, and that it leaves alone.
    pub new_path: Option<String>,
    /// Description of the other history of the store that the directory holds, with the way out. The server leaves
    /// such a directory untouched, and it is not present.
    pub other_history: Option<String>,
    /// Whether the directory has a copy of the metadata that is in use and up to date.
    pub has_metadata: bool,
    /// Whether the directory has a copy of the metadata that does not count, because its disk hangs.
    pub is_metadata_ill: bool,
    /// Whether the directory has a file with the master key that is in use.
    pub has_master_key: bool,
    /// Message about a key file there that cannot be repaired, or whose change was undone.
    pub master_key_warning: Option<String>,
    /// Device number of the directory's file system.
    pub file_system: Option<u64>,
    /// Name of the btrfs file system or ZFS pool that the directory is on.
    pub volume: Option<String>,
    /// Kernel names of the disks below the directory; empty if they are unknown.
    pub physical_disks: Vec<String>,
}

impl ServerStatus {
    /// Returns the directory of a disk.
    pub fn directory_of(&self, disk: DiskId) -> Option<&DirectoryStatus> {
        self.directories.iter().find(|one| one.disk == Some(disk))
    }

    /// Returns the directory that an operator has named: as `PATH`, `PATH/disk`, or either after `dev:`. Blocks
    /// briefly if the path has links.
    pub fn find(&self, text: &str) -> Option<&DirectoryStatus> {
        let path = Path::new(text.strip_prefix("dev:").unwrap_or(text));
        let at = |path: &Path| {
            let mut all = self.directories.iter();
            all.find(|one| {
                Path::new(&one.path) == path || Path::new(&one.path).join("disk") == path
            })
        };
        at(path).or_else(|| at(&path.canonicalize().ok().filter(|_| path.is_absolute())?))
    }

    /// Returns the number of copies of the metadata that are in use and up to date.
    pub fn metadata_copies(&self) -> usize {
        self.directories
            .iter()
            .filter(|one| one.has_metadata)
            .count()
    }

    /// Whether the master key is on no disk of the server.
    pub fn is_key_apart(&self) -> bool {
        self.master_key_source.is_some() && self.directories.iter().all(|one| !one.has_master_key)
    }

    /// Returns the number of further directories that metadata and master key can lose after the `lost` ones;
    /// `None` if they cannot lose these.
    pub fn spare_directories(&self, lost: &BTreeSet<&str>) -> Option<usize> {
        let left = || {
            self.directories
                .iter()
                .filter(|one| !lost.contains(one.path.as_str()))
        };
        let spare = left()
            .filter(|one| one.has_metadata)
            .count()
            .checked_sub(self.metadata_copies_needed)?;
        let is_outside = |source: &String| {
            self.directories
                .iter()
                .all(|one| !Path::new(source).starts_with(&one.path))
        };
        if self.master_key_error.is_none()
            && self.master_key_source.as_ref().is_some_and(is_outside)
        {
            return Some(spare);
        }
        Some(
            spare.min(
                left()
                    .filter(|one| one.has_master_key)
                    .count()
                    .checked_sub(1)?,
            ),
        )
    }

    /// Returns the number of directories of the same kind that share the free space of this one, including itself.
    pub fn sharing(&self, directory: &DirectoryStatus) -> usize {
        let own = directory.medium();
        let same = |one: &&DirectoryStatus| {
            one.is_for_metadata == directory.is_for_metadata && one.medium().shares_space_with(&own)
        };
        self.directories.iter().filter(same).count().max(1)
    }

    /// Returns the other directories that would fail together with this one.
    pub fn failing_with(
        &self,
        directory: &DirectoryStatus,
    ) -> impl Iterator<Item = &DirectoryStatus> {
        let path = &directory.path;
        let own = directory.medium();
        let others = self.directories.iter().filter(move |one| one.path != *path);
        others.filter(move |one| one.medium().fails_with(&own))
    }

    /// Returns each directory with a number for its physical disk. Those of `cairn dev` count as separate.
    pub fn by_physical_disk(&self) -> impl Iterator<Item = (usize, &DirectoryStatus)> {
        let mut media = vec![Medium::default(); self.directories.len()];
        if self.mode.considers_physical_disks() {
            media = self
                .directories
                .iter()
                .map(DirectoryStatus::medium)
                .collect();
        }
        let numbers = Medium::number_physical_disks(&media);
        numbers.into_iter().zip(&self.directories)
    }

    /// Returns the directories of `cairn serve` that share a physical disk with another one of the same kind.
    pub fn on_shared_disks(&self) -> Vec<&DirectoryStatus> {
        let is_shared = |one: &&DirectoryStatus| {
            let mut others = self.failing_with(one);
            self.mode.considers_physical_disks()
                && others.any(|other| other.is_for_metadata == one.is_for_metadata)
        };
        self.directories.iter().filter(is_shared).collect()
    }
}

impl From<Medium> for DirectoryStatus {
    fn from(medium: Medium) -> Self {
        Self {
            file_system: medium.file_system,
            volume: medium.volume,
            physical_disks: medium.disks,
            ..Self::default()
        }
    }
}

impl DirectoryStatus {
    /// Returns the storage below the directory. It is empty if the directory is missing.
    pub fn medium(&self) -> Medium {
        Medium {
            file_system: self.file_system,
            volume: self.volume.clone(),
            disks: self.physical_disks.clone(),
        }
    }
}
