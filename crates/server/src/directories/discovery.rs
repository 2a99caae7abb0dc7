//! Compares the directories that a server is started with to those of its roster.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};

use anyhow::{Result, ensure};
use cairn_config::Config;
use cairn_types::id::{ClusterId, NodeId};
use rustix::fs::Access;
use rustix::io::Errno;

use super::records::FILE_TIMEOUT;
use super::roster::{Directory, Presence, Roster};
use super::{canonical, has_entries};

/// Contents of a directory before the server opens it.
pub(super) struct Contents {
    /// The directory with the ids on its labels. It is `Missing` if it has nothing of a store, or its medium fails.
    pub(super) directory: Directory,
    cluster: Option<ClusterId>,
    roster: Option<Roster>,
}

impl Contents {
    /// Reads the configured directories. Blocks.
    pub(super) fn of_configured(config: &Config) -> Result<Vec<Self>> {
        let data = config.dev.directories.iter().map(|path| (path, false));
        let meta = config
            .serve
            .meta_directories
            .iter()
            .map(|path| (path, true));
        let configured: Vec<_> = data.chain(meta).collect();
        // Fewer could not start the server. The others may be disks that are still spinning up.
        let has_half = |all: &[Self]| {
            [false, true].into_iter().all(|is_for_metadata| {
                let kind = all.iter().map(|one| &one.directory);
                let kind = kind.filter(|one| one.is_for_metadata == is_for_metadata);
                2 * kind.clone().filter(|one| one.is_present()).count() >= kind.count()
            })
        };
        let mut all: Vec<Self> = Vec::new();
        for contents in Self::read_all(&configured, has_half) {
            let path = &contents.directory.path;
            ensure!(
                all.iter().all(|other| other.directory.path != *path),
                "{} is given twice: use a separate directory for each disk",
                path.display()
            );
            ensure!(
                contents.directory.presence != Presence::Missing
                    || !path.join(".minio.sys").exists(),
                "{} holds the data of MinIO, which Cairn cannot serve and has not changed: give Cairn an empty \
                 directory, and copy the objects from the running MinIO, for example with `mc mirror`",
                path.display()
            );
            all.push(contents);
        }
        Ok(all)
    }

    /// Reads directories at the same time, each with its flag `is_for_metadata`. After a timeout, those that have
    /// not responded are given up if the others `suffice`. Blocks.
    fn read_all(paths: &[(&PathBuf, bool)], suffice: impl Fn(&[Self]) -> bool) -> Vec<Self> {
        let (sender, replies) = sync_channel(paths.len());
        let mut all = Vec::new();
        for (index, &(path, is_for_metadata)) in paths.iter().enumerate() {
            all.push(Self::unresponsive(path, is_for_metadata));
            let (path, sender) = (path.clone(), sender.clone());
            std::thread::spawn(move || {
                // Fails if the directory has been given up.
                let _ = sender.send((index, Self::read(canonical(&path), is_for_metadata)));
            });
        }
        drop(sender);
        loop {
            match replies.recv_timeout(FILE_TIMEOUT) {
                Ok((index, read)) => *all.get_mut(index).expect("an index of `paths`") = read,
                Err(RecvTimeoutError::Disconnected) => return all,
                Err(RecvTimeoutError::Timeout) => {
                    let gives_up = suffice(&all);
                    for Self { directory, .. } in &all {
                        if !directory.responds() {
                            let path = directory.path.display();
                            tracing::warn!(%path, is_waiting = !gives_up, "a directory does not respond");
                        }
                    }
                    if gives_up {
                        return all;
                    }
                }
            }
        }
    }

    fn unresponsive(path: &Path, is_for_metadata: bool) -> Self {
        Self {
            directory: Directory {
                path: std::path::absolute(path).unwrap_or_else(|_| path.to_owned()),
                is_for_metadata,
                presence: Presence::Unresponsive,
                ..Directory::default()
            },
            cluster: None,
            roster: None,
        }
    }

    fn read(path: PathBuf, is_for_metadata: bool) -> Self {
        let mut directory = Directory {
            path,
            is_for_metadata,
            ..Directory::default()
        };
        let (disk, meta) = (directory.disk_path(), directory.meta_path());
        // Labels that cannot be read are reported when the disk or the replica is opened.
        let label = cairn_storage::identify(&disk).ok().flatten();
        let joined = cairn_meta::identify(&meta).ok().flatten();
        let roster = Roster::read(&directory.path);
        directory.disk = label.map(|(_, _, disk)| disk.to_string());
        directory.replica = cairn_meta::node_of(&meta).ok().flatten().map(NodeId::get);
        let is_used = roster.is_some() || has_entries(&disk) || has_entries(&meta);
        let is_broken = rustix::fs::access(&directory.path, Access::WRITE_OK) == Err(Errno::IO);
        directory.presence = if is_used && !is_broken {
            directory.wait_for_medium();
            Presence::Present
        } else {
            Presence::Missing
        };
        Self {
            cluster: joined.map(|joined| joined.0).or(label.map(|label| label.0)),
            directory,
            roster,
        }
    }
}

/// Returns the newest roster of the store that the directories belong to; an empty one for a new store.
pub(super) fn newest_roster(found: &[Contents]) -> Roster {
    let Some(cluster) = found.iter().find_map(|contents| contents.cluster) else {
        return Roster::default();
    };
    let rosters = found.iter().filter_map(|contents| contents.roster.as_ref());
    let own =
        rosters.filter(|roster| roster.cluster.is_empty() || roster.cluster == cluster.to_string());
    own.max_by_key(|roster| (roster.era, roster.generation))
        .cloned()
        .unwrap_or_default()
}

/// Whether a directory of the roster is found at another path, as in a copy of the store.
pub(super) fn has_moved(roster: &Roster, found: &[Contents]) -> bool {
    found.iter().any(|Contents { directory, .. }| {
        let mut listed = roster.directories.iter();
        listed.any(|listed| listed.is_same_as(directory) && listed.path != directory.path)
    })
}

/// Adds the directories that were added to the running server. A copy of a store must not take those of its
/// original. Blocks.
pub(super) fn add_unconfigured(found: &mut Vec<Contents>) {
    // An added directory may have a newer roster, which names further ones.
    loop {
        let roster = newest_roster(found);
        let is_new =
            |listed: &&Directory| found.iter().all(|one| one.directory.path != listed.path);
        let mut added = roster
            .directories
            .iter()
            .filter(|listed| listed.is_added && !listed.is_removed);
        let Some(listed) = added.find(is_new).filter(|_| !has_moved(&roster, found)) else {
            return;
        };
        found.push(added_directory(&listed.path));
    }
}

/// Adds the directories that a witness lists beside the configured ones, if all of those are missing. Blocks.
///
/// # Errors
/// When the witness shows that they held a store, and nothing of it is found.
pub(super) fn add_from_witness(found: &mut Vec<Contents>, state: &Path) -> Result<()> {
    if found.iter().any(|one| one.directory.is_present()) {
        return Ok(());
    }
    let is_configured =
        |listed: &&Directory| found.iter().any(|one| one.directory.path == listed.path);
    let mut former = None;
    for witness in Roster::all_witnesses(state) {
        let Some(listed) = witness.directories.iter().find(is_configured) else {
            continue;
        };
        former = Some(listed.path.clone());
        let added = witness
            .directories
            .iter()
            .filter(|listed| listed.is_added && !listed.is_removed);
        let mut added = added.map(|listed| added_directory(&listed.path));
        if let Some(contents) = added.find(|one| {
            one.cluster
                .is_some_and(|id| id.to_string() == witness.cluster)
        }) {
            found.push(contents);
            return Ok(());
        }
    }
    ensure!(
        former.is_none(),
        "{} held a store, but is empty or unreadable: mount its disk; to create a new, empty store there, add --replace-lost",
        former.unwrap_or_default().display()
    );
    Ok(())
}

fn added_directory(path: &PathBuf) -> Contents {
    let mut contents = Contents::read_all(&[(path, false)], |_| true).remove(0);
    contents.directory.path.clone_from(path);
    contents.directory.is_added = true;
    contents
}

/// Returns all directories with their states. An empty one is `Present`, and so becomes a new disk, only if it
/// cannot be the mount point of a known disk, or if `replaces_lost` is set.
///
/// # Errors
/// When a directory that the roster does not list is unresponsive.
pub(super) fn merge(
    roster: &Roster,
    found: &[Contents],
    replaces_lost: bool,
) -> Result<Vec<Directory>> {
    let is_found = |listed: &&Directory| {
        let mut present = found
            .iter()
            .map(|one| &one.directory)
            .filter(|one| one.is_present());
        present.any(|one| {
            let is_unknown = || !roster.directories.iter().any(|other| other.is_same_as(one));
            listed.is_same_as(one) || (listed.path == one.path && is_unknown())
        })
    };
    let mut lost: Vec<_> = roster
        .directories
        .iter()
        .filter(|listed| !is_found(listed))
        .collect();
    let has_moved = has_moved(roster, found);
    let mut merged = Vec::new();
    for Contents { directory, .. } in found {
        let mut directory = directory.clone();
        let at_path = lost.iter().position(|listed| listed.path == directory.path);
        let any = lost
            .iter()
            .position(|listed| has_moved && !listed.is_removed && listed.disk.is_some());
        let responds = directory.responds();
        if directory.is_present() {
            let mut listed = roster.directories.iter();
            directory.is_removed =
                listed.any(|listed| listed.is_removed && listed.is_same_as(&directory));
        } else if let Some(listed) = at_path
            .or(any)
            .map(|at| lost.remove(at))
            .filter(|_| !(replaces_lost && responds))
        {
            directory.disk.clone_from(&listed.disk);
            (directory.replica, directory.is_removed) = (listed.replica, listed.is_removed);
        } else {
            ensure!(
                responds,
                "{} does not respond: check its disk, or start without this directory",
                directory.path.display()
            );
            directory.presence = Presence::Present;
        }
        merged.push(directory);
    }
    merged.extend(
        lost.into_iter()
            .filter(|listed| !listed.is_removed)
            .cloned(),
    );
    Ok(merged)
}

/// Warns if a directory is used for the first time and contains other files. Empty directories do not count.
pub(super) fn warn_of_foreign_files(directory: &Directory) {
    const EXPECTED_NAMES: [&str; 6] = [
        "restore-unfinished",
        "lost+found",
        "master.key",
        "meta.damaged-",
        ".state",
        super::roster::FILE,
    ];
    if directory.disk_path().exists() || directory.meta_path().exists() {
        return;
    }
    let entries = fs::read_dir(&directory.path)
        .into_iter()
        .flatten()
        .flatten();
    let entries = entries.filter(|entry| !super::is_empty_directory(&entry.path()));
    let mut names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    if let Some(example) =
        names.find(|name| !EXPECTED_NAMES.iter().any(|start| name.starts_with(start)))
    {
        tracing::warn!(dir = %directory.path.display(), example, "the data directory contains other files: Cairn stores its own beside them, and neither changes nor serves them");
    }
}
