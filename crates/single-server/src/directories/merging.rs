//! Matches the directories of a start with the entries of the roster, by their labels.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail, ensure};

use super::discovery::Contents;
use super::roster::{self, Directory, Presence, Roster};
use super::{has_entries, origin};

/// Maximum number of entries of a directory that are searched for a store.
pub(super) const SEARCHED_ENTRIES_MAX: usize = 1000;

/// Rule by which a directory stands for an entry of the roster.
type Match<'a> = &'a dyn Fn(&Directory, &Directory) -> bool;

/// Directories of a start, after their comparison with the roster.
pub(super) struct Merged {
    /// Entries of the new roster, with their states.
    pub(super) directories: Vec<Directory>,
    /// New, empty directories that may be mistyped paths of known ones, which the start does not name.
    pub(super) left_alone: Vec<Directory>,
}

/// Returns all directories with their states. An empty directory is `Present`, and so becomes a new disk, only if it
/// cannot stand for a known disk, or if `replaces_lost` is set.
///
/// # Errors
/// When a directory has no place in the store.
pub(super) fn merge(roster: &Roster, found: &[Contents], replaces_lost: bool) -> Result<Merged> {
    let has_moved = origin::has_moved(roster, found);
    let mut merged: Vec<_> = found.iter().map(|one| one.directory.clone()).collect();
    recognize_unlabelled(roster, &mut merged);
    let mut lost = lost_entries(roster, &merged);
    for directory in merged.iter_mut().filter(|one| one.is_present()) {
        if let Some(listed) = roster.entry_of(directory) {
            directory.is_removed = listed.is_removed;
            directory.revision = listed.revision;
        }
    }
    // Each other directory stands for a lost one. The surest matches are made first.
    let matches: [Match<'_>; 3] = [
        &|one, listed| listed.is_same_as(one),
        &|one, listed| listed.path == one.path,
        &|one, listed| has_moved && may_stand_for(one, listed),
    ];
    let mut unmatched: Vec<_> = merged.iter_mut().filter(|one| !one.is_present()).collect();
    for is_match in matches {
        unmatched.retain_mut(|directory| {
            let at = lost.iter().position(|listed| is_match(directory, listed));
            at.map(|at| stand_for(directory, &lost.remove(at), replaces_lost))
                .is_none()
        });
    }
    let mut left_alone = Vec::new();
    for directory in unmatched {
        if directory.is_added {
            // The disk of this mount point was found elsewhere.
            directory.presence = Presence::GivenUp;
            continue;
        }
        check_new(directory)?;
        if !replaces_lost && lost.iter().any(|listed| may_stand_for(directory, listed)) {
            directory.presence = Presence::GivenUp;
            left_alone.push(directory.clone());
        } else {
            directory.presence = Presence::Present;
        }
    }
    merged.retain(|one| one.presence != Presence::GivenUp);
    for listed in lost.into_iter().filter(|listed| !listed.is_removed) {
        // The metadata has other copies, and leaves a directory that is only taken out of the settings.
        let has_new_path = left_alone.iter().any(|new| may_stand_for(new, &listed));
        let is_needed = !replaces_lost && (!listed.is_for_metadata || has_new_path);
        let omitted = omitted(listed, roster, &merged, is_needed);
        merged.push(omitted);
    }
    Ok(Merged {
        directories: merged,
        left_alone,
    })
}

/// Refuses a new store above or inside another one. Blocks.
pub(crate) fn check_apart_from_stores(path: &Path) -> Result<()> {
    let is_store = |path: &PathBuf| {
        let label = path.join(super::DISK).join(cairn_storage::label::FILE_NAME);
        path.join(roster::FILE).exists() || label.exists()
    };
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let children = entries.take(SEARCHED_ENTRIES_MAX).map(|entry| entry.path());
    let parents = path.ancestors().skip(1).map(Path::to_owned);
    if let Some(store) = parents.chain(children).find(is_store) {
        let path = path.display();
        let store = store.display();
        bail!(
            "{path} is not a store, but {store} is, and nothing was changed: name {store} instead; for a new store, use a \
             directory that neither contains one nor is inside one"
        );
    }
    Ok(())
}

/// Gives each disk whose label is damaged or gone the id that the roster has for its replica, or else for its path, so
/// that the status and the commands can name the disk by its directory. Blocks.
fn recognize_unlabelled(roster: &Roster, found: &mut [Directory]) {
    let unseen = roster
        .directories
        .iter()
        .filter(|listed| !listed.is_removed && found.iter().all(|one| one.disk != listed.disk));
    for listed in unseen.collect::<Vec<_>>() {
        let is_its_place = |one: &&mut Directory| {
            let entry = roster.entry_of(one);
            one.is_present()
                && one.disk.is_none()
                && entry.map_or(one.path == listed.path, |entry| entry == listed)
                && has_entries(&one.disk_path())
        };
        if let Some(directory) = found.iter_mut().find(is_its_place) {
            directory.disk.clone_from(&listed.disk);
        }
    }
}

/// Returns the entries whose media are in none of the present directories.
fn lost_entries(roster: &Roster, found: &[Directory]) -> Vec<Directory> {
    let is_found = |listed: &Directory| {
        let mut present = found.iter().filter(|one| one.is_present());
        present.any(|one| {
            listed.is_same_as(one) || (listed.path == one.path && roster.entry_of(one).is_none())
        })
    };
    let listed = roster.directories.iter();
    let lost = listed.filter(|listed| listed.has_label() && !is_found(listed));
    lost.cloned().collect()
}

fn may_stand_for(directory: &Directory, listed: &Directory) -> bool {
    !listed.is_removed && listed.is_for_metadata == directory.is_for_metadata
}

/// Makes a directory that is not present wait for a lost medium, or replace it.
fn stand_for(directory: &mut Directory, listed: &Directory, replaces_lost: bool) {
    *directory = if replaces_lost && directory.presence == Presence::Missing {
        Directory {
            presence: Presence::Present,
            ..directory.clone()
        }
    } else {
        Directory {
            path: directory.path.clone(),
            is_for_metadata: directory.is_for_metadata,
            is_added: directory.is_added,
            presence: directory.presence,
            ..listed.clone()
        }
    };
}

/// Checks that a directory which stands for no known one can be added.
fn check_new(directory: &Directory) -> Result<()> {
    let path = directory.path.display();
    ensure!(
        !matches!(directory.presence, Presence::Diverged(_)),
        "{path} holds another history of this store, and nothing was changed: start without it, or run \
         `cairn recover`, which keeps one history"
    );
    ensure!(
        directory.responds(),
        "{path} does not respond: check its disk, or start without this directory"
    );
    Ok(())
}

/// Returns the entry for a medium that no directory of the start stands for. Unless it `is_needed`, it is given up.
fn omitted(listed: Directory, roster: &Roster, merged: &[Directory], is_needed: bool) -> Directory {
    // If another disk has taken its path, it gets the path that such a disk has left.
    let paths = std::iter::once(&listed).chain(&roster.directories);
    let mut paths = paths.map(|one| &one.path);
    let free = paths.find(|path| merged.iter().all(|one| one.path != **path));
    let is_awaited = free.is_some() && is_needed;
    Directory {
        path: free.unwrap_or(&listed.path).clone(),
        // At this path, a copy of a store would find a disk of its original.
        is_added: false,
        presence: if is_awaited {
            Presence::Omitted
        } else {
            Presence::GivenUp
        },
        ..listed
    }
}
