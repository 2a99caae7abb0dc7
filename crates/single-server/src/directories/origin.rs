//! Distinguishes the directories of a store from copies of their files.
//!
//! A clone of a whole disk or machine looks like the original here. Such a clone is found by the marks
//! in the places that it shares with the original, such as `backup.destination`.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{AtFlags, CWD, StatxFlags};
use serde::{Deserialize, Serialize};

use super::discovery::Contents;
use super::histories::is_witnessed;
use super::merging::SEARCHED_ENTRIES_MAX;
use super::roster::{Directory, Presence, Roster};

/// Types of the file systems on which a file keeps its inode through remounts: ext4, XFS, Btrfs, ZFS, F2FS, bcachefs
/// and tmpfs. Others, such as FUSE, overlay, CIFS and FAT, may not.
const STABLE_FILE_SYSTEMS: [i128; 7] = [
    0xEF53,
    0x5846_5342,
    0x9123_683E,
    0x2FC1_2FC1,
    0xF2F5_2010,
    0xCA45_1A4E,
    0x0102_1994,
];

/// Inode of a file that is never replaced. It survives a rename and a move of the disk, but not a copy of the files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Inode {
    number: u64,
    /// Time of the file's creation in seconds since 1970 and nanoseconds, if the file system records that.
    birth: Option<(i64, u32)>,
    /// Id of the file system. On some file systems the id changes with the device number, so it is no sign of a copy.
    file_system: Option<u64>,
}

impl Inode {
    /// Reads the inode of a directory's label or replica; `None` if it is missing or may not last. Blocks.
    pub(super) fn of(directory: &Directory) -> Option<Self> {
        let path = if directory.is_for_metadata {
            directory.meta_path()
        } else {
            directory.disk_path().join(cairn_storage::label::FILE_NAME)
        };
        Self::at(&path)
    }

    /// Like `of`, for any file or directory. Blocks.
    pub(super) fn at(path: &Path) -> Option<Self> {
        let kind = i128::from(rustix::fs::statfs(path).ok()?.f_type);
        let fields = StatxFlags::INO | StatxFlags::BTIME;
        let found = rustix::fs::statx(CWD, path, AtFlags::empty(), fields).ok()?;
        let has_birth = found.stx_mask & StatxFlags::BTIME.bits() != 0;
        STABLE_FILE_SYSTEMS.contains(&kind).then_some(Self {
            number: found.stx_ino,
            birth: has_birth.then_some((found.stx_btime.tv_sec, found.stx_btime.tv_nsec)),
            file_system: file_system_of(path),
        })
    }

    /// Compares by birth if possible, because shrinking a file system renumbers its inodes.
    fn is_same_as(self, other: Self) -> bool {
        match (self.birth, other.birth) {
            (Some(own), Some(other)) => own == other,
            _ => self.number == other.number,
        }
    }
}

/// Whether the roster lists some of the present directories, and all of those are copies. Blocks.
///
/// They count as moved instead if the witness in `state` shows that no server has used their originals since, and those
/// have been deleted or replaced. Originals that return are behind the witness, and so count as put back.
pub(super) fn are_copies(roster: &Roster, found: &[Contents], state: Option<&Path>) -> bool {
    let known = || with_entries(roster, found);
    // Without a stop, the original may still run, or may have had changes that the copy lacks.
    let are_replaced = |state| roster.is_stopped && are_in_usual_place(roster, found, state);
    let are_moved = || {
        state.is_some_and(|state| {
            is_witnessed(roster, state)
                && (are_replaced(state) || known().all(|(_, listed)| is_deleted(listed)))
        })
    };
    known().next().is_some()
        && known().all(|(directory, listed)| is_copy(directory, listed))
        && !are_moved()
}

/// Whether the directories have the paths at which the store has last run, and `state` is the very directory to which it
/// has written its witness. A copy of the whole machine has the same paths too, but a copy of `state`. Blocks.
pub(super) fn are_in_usual_place(roster: &Roster, found: &[Contents], state: &Path) -> bool {
    roster.read_witness(state).is_some_and(|witness| {
        let inodes = witness.state_inode.zip(Inode::at(state));
        !has_moved(&witness, found) && inodes.is_some_and(|(then, now)| then.is_same_as(now))
    })
}

/// Whether the directory at `path`, with the roster `found`, was copied like those of the store `own`, but has been
/// absent from all its starts. The original of that directory has the same roster, and must stay out. Blocks.
pub(super) fn is_late_copy(path: &Path, found: &Roster, own: &Roster) -> bool {
    let is_awaited = |entry: &&Directory| {
        entry
            .revision
            .is_none_or(|revision| !own.lineage.contains(revision))
    };
    let is_copied_here = |entry: &Directory| {
        let here = Directory {
            path: path.to_owned(),
            ..entry.clone()
        };
        let here = here.read_again().filter(|here| here.is_same_as(entry));
        here.is_some_and(|here| {
            let listed = found.entry_of(&here);
            listed.is_some_and(|listed| is_copy(&here, listed))
        })
    };
    let mut awaited = own.directories.iter().filter(is_awaited);
    own.lineage.is_copy_of(&found.lineage) && found.era <= own.era && awaited.any(is_copied_here)
}

/// Whether a directory of the roster is found at another path.
pub(super) fn has_moved(roster: &Roster, found: &[Contents]) -> bool {
    with_entries(roster, found).any(|(directory, listed)| directory.path != listed.path)
}

/// Returns each present directory that the roster lists, with its entry.
fn with_entries<'a>(
    roster: &'a Roster,
    found: &'a [Contents],
) -> impl Iterator<Item = (&'a Directory, &'a Directory)> {
    let present = found.iter().map(|one| &one.directory);
    let present = present.filter(|one| one.is_present());
    present.filter_map(|one| Some((one, roster.entry_of(one)?)))
}

fn is_copy(directory: &Directory, listed: &Directory) -> bool {
    let has_listed_inode = |one: &Directory| Some(one.inode?.is_same_as(listed.inode?));
    if has_listed_inode(directory) == Some(false) {
        return true;
    }
    if directory.path == listed.path {
        return false;
    }
    // A snapshot keeps its inodes, and some rosters have none. But the original may still be in its place.
    let former = Contents::at(&listed.path, listed.is_for_metadata).directory;
    former.is_same_as(listed)
        && has_listed_inode(&former) != Some(false)
        && !is_same_directory(&former.path, &directory.path)
}

/// Whether a directory has been deleted from a file system that is still mounted, as `mv` to another one does. Blocks.
fn is_deleted(listed: &Directory) -> bool {
    let Some(inode) = listed.inode.filter(|inode| inode.file_system.is_some()) else {
        return false;
    };
    let former = Contents::at(&listed.path, listed.is_for_metadata).directory;
    former.presence == Presence::Missing
        && !former.has_label()
        && listed.path.ancestors().find_map(file_system_of) == inode.file_system
        && !is_renamed(listed, inode)
}

/// Whether a directory still exists, because it or one of the directories above it has another name. Blocks.
fn is_renamed(listed: &Directory, inode: Inode) -> bool {
    let has_original = |path| {
        let candidate = Directory {
            path,
            ..listed.clone()
        };
        Inode::of(&candidate).is_some_and(|found| found.is_same_as(inode))
    };
    let is_renamed_ancestor = |ancestor: &Path| {
        let below = listed.path.strip_prefix(ancestor).ok()?;
        // A rename cannot lead to another file system.
        let is_on_same_file_system = |parent: &&Path| file_system_of(parent) == inode.file_system;
        let parent = ancestor.parent().filter(is_on_same_file_system)?;
        let siblings = fs::read_dir(parent).ok()?.flatten();
        let mut searched = siblings.take(SEARCHED_ENTRIES_MAX);
        Some(searched.any(|sibling| has_original(sibling.path().join(below))))
    };
    let mut ancestors = listed.path.ancestors();
    ancestors.any(|ancestor| is_renamed_ancestor(ancestor) == Some(true))
}

/// Returns the id of the file system of an existing path, if it has one. Blocks.
fn file_system_of(path: &Path) -> Option<u64> {
    Some(rustix::fs::statvfs(path).ok()?.f_fsid).filter(|id| *id != 0)
}

/// Whether two paths lead to one directory, as with a bind mount.
fn is_same_directory(one: &Path, other: &Path) -> bool {
    let place = |path| fs::metadata(path).map(|found| (found.dev(), found.ino()));
    place(one).ok() == place(other).ok()
}
