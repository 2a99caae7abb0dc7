//! Results of the examination of a stopped server. Does no I/O.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cairn_backup::restore::PointPreview;
use cairn_census::restore::ReplacedStore;

use crate::directories::HistorySide;

/// State of the directories, the metadata, the master key and the backup.
#[derive(Debug, Clone, Default)]
pub(super) struct Facts {
    pub(super) contents: StoreContents,
    /// Directories that the server uses or waits for.
    pub(super) directories: Vec<DirectoryFacts>,
    /// Time of the point of an unfinished restore in milliseconds since 1970, if it is known.
    pub(super) restore_until_ms: Option<u64>,
    /// Histories in the directories, the one to keep first; empty unless there are several.
    pub(super) histories: Vec<HistorySide>,
    /// Readable copies of the metadata, of the history to keep.
    pub(super) copies: Vec<MetadataCopy>,
    /// Directories whose copies cannot be read at all.
    pub(super) unreadable: Vec<PathBuf>,
    /// Whether the intact copies are or may be outdated, so that a plain start is refused.
    pub(super) is_doubted: bool,
    /// Message of a start that has failed although the copies looked sufficient.
    pub(super) refusal: Option<String>,
    /// Id of a master key that the store needs, and that is not available.
    pub(super) lacking_key: Option<String>,
    /// Whether the operator's copy of the master key would take the place of a key that the store uses.
    pub(super) has_wrong_key_copy: bool,
    /// File to which the operator's copy of the master key has to be written.
    pub(super) key_target: Option<PathBuf>,
    /// Backup of the metadata on the disks.
    pub(super) on_disks: Lookup<MetadataState>,
    /// Backup of everything.
    pub(super) backup: Lookup<Backup>,
    /// Reason to doubt that each directory is on a disk of its own.
    pub(super) shared_disk: Option<String>,
}

/// Contents of all directories together.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum StoreContents {
    #[default]
    Nothing,
    UnfinishedRestore,
    Store,
}

#[derive(Debug, Clone, Default)]
pub(super) struct DirectoryFacts {
    pub(super) path: PathBuf,
    pub(super) is_for_metadata: bool,
    pub(super) state: DirectoryState,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum DirectoryState {
    /// The directory has files of the store.
    #[default]
    Present,
    /// The directory has none, and its disk may only be unmounted.
    Missing,
    /// The directory is empty, and on a disk that may take the place of a lost one.
    NewDisk,
}

/// Result of the search for a source.
#[derive(Debug, Clone, Default)]
pub(super) enum Lookup<T> {
    /// No place is known, or the search was not needed.
    #[default]
    Skipped,
    Failed(String),
    Found(T),
}

/// Metadata as one source would bring it back.
#[derive(Debug, Clone, Default)]
pub(super) struct MetadataState {
    /// Time up to which the source has the changes, in milliseconds since 1970.
    pub(super) until_ms: u64,
    /// Index of the last entry, by group.
    pub(super) last_indexes: Vec<u64>,
    /// Damage by which changes are missing, one line each.
    pub(super) losses: Vec<String>,
    /// Whether the present disks suffice to read the objects.
    pub(super) has_enough_disks: bool,
    /// Number of objects and parts on the disks that are known to be newer.
    pub(super) newer_blobs: usize,
}

/// Copy of the metadata in one directory.
#[derive(Debug, Clone, Default)]
pub(super) struct MetadataCopy {
    pub(super) directory: PathBuf,
    pub(super) node: u64,
    /// Voters according to this copy.
    pub(super) voters: BTreeSet<u64>,
    /// Time of the last restore in milliseconds since 1970. A start replaces the copies from before it.
    pub(super) restored_ms: u64,
    pub(super) health: CopyHealth,
    pub(super) state: MetadataState,
    /// Point from which the store was restored, if the store is still quiet.
    pub(super) restored_point: Option<u64>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum CopyHealth {
    #[default]
    Intact,
    /// A salvage makes all rows readable, but may lose the newest changes.
    Mendable,
    /// Some rows stay unreadable.
    Holed,
}

/// Point that a restore would use.
#[derive(Debug, Clone)]
pub(super) struct Backup {
    /// Path or URL.
    pub(super) place: String,
    pub(super) point: PointPreview,
    /// Whether the directories hold another store than that of the point.
    pub(super) is_of_other_store: bool,
    /// Facts that the restored store takes over from the present one; empty if that is another store.
    pub(super) replaced: ReplacedStore,
}

impl<T> Lookup<T> {
    pub(super) const fn found(&self) -> Option<&T> {
        match self {
            Self::Found(found) => Some(found),
            Self::Skipped | Self::Failed(_) => None,
        }
    }
}

impl Facts {
    /// Returns the copy with the most changes since the last restore.
    pub(super) fn newest_copy(&self) -> Option<&MetadataCopy> {
        self.copies.iter().max_by_key(|copy| copy.progress())
    }

    /// Returns the number of voters.
    pub(super) fn voter_count(&self) -> usize {
        self.newest_copy().map_or(0, |newest| newest.voters.len())
    }

    /// Returns the voters that a start would open and keep.
    pub(super) fn intact_voters(&self) -> Vec<&MetadataCopy> {
        let Some(newest) = self.newest_copy() else {
            return Vec::new();
        };
        let is_usable = |copy: &&MetadataCopy| {
            copy.health == CopyHealth::Intact
                && copy.restored_ms == newest.restored_ms
                && newest.voters.contains(&copy.node)
        };
        self.copies.iter().filter(is_usable).collect()
    }

    /// Returns the paths of the directories in a state.
    pub(super) fn paths(&self, state: DirectoryState) -> Vec<&Path> {
        let alike = self.directories.iter().filter(|one| one.state == state);
        alike.map(|directory| directory.path.as_path()).collect()
    }

    /// Returns the new disks that replace lost ones for the metadata. The flag for that gives up every absent
    /// directory, so there are none while any other is absent.
    pub(super) fn new_metadata_directories(&self) -> Vec<&Path> {
        let is_settled = |directory: &DirectoryFacts| match directory.state {
            DirectoryState::Present => true,
            DirectoryState::Missing => false,
            DirectoryState::NewDisk => directory.is_for_metadata,
        };
        if self.directories.iter().all(is_settled) {
            self.paths(DirectoryState::NewDisk)
        } else {
            Vec::new()
        }
    }
}

impl MetadataCopy {
    /// Returns a value that is greater for a newer copy.
    pub(super) fn progress(&self) -> (u64, u64) {
        (self.restored_ms, self.state.last_indexes.iter().sum())
    }
}
