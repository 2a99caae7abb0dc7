//! Reads the directories that a server is started with, and those that were added to it.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};

use anyhow::{Result, ensure};
use cairn_config::Config;
use cairn_runtime::io_fault::is_disk_fault;
use cairn_startup::system::paths::canonical;
use cairn_types::id::{ClusterId, NodeId};
use rustix::fs::Access;

use super::has_entries;
use super::histories::{Fork, Histories};
use super::origin::{self, Inode};
use super::presence::FILE_TIMEOUT;
use super::roster::{Directory, Presence, Roster};

/// Contents of a directory before the server opens it.
pub(super) struct Contents {
    /// The directory with the ids on its labels. It is `Missing` if it has nothing of a store, or its medium fails.
    pub(super) directory: Directory,
    pub(super) cluster: Option<ClusterId>,
    pub(super) roster: Option<Roster>,
}

impl Contents {
    /// Reads the configured directories. Blocks.
    pub(super) fn of_configured(config: &Config) -> Result<Vec<Self>> {
        let data = config.data_directories().iter().map(|path| (path, false));
        let meta = config
            .serve
            .meta_directories
            .iter()
            .map(|path| (path, true));
        let configured: Vec<_> = data.chain(meta).collect();
        // Less than half of the directories could not start the server, so the start then keeps waiting: the other
        // disks may still be spinning up.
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
                 directory, and copy the objects from the running MinIO with `cairn admin import`",
                path.display()
            );
            all.push(contents);
        }
        Ok(all)
    }

    /// Reads one directory, unless it does not respond. Blocks.
    pub(super) fn at(path: &PathBuf, is_for_metadata: bool) -> Self {
        let mut contents = Self::read_all(&[(path, is_for_metadata)], |_| true).remove(0);
        contents.directory.path.clone_from(path);
        contents
    }

    /// Reads directories at the same time, each with its flag `is_for_metadata`. After a timeout, those that have
    /// not responded are given up if the others `suffice`. Blocks.
    fn read_all(paths: &[(&PathBuf, bool)], suffice: impl Fn(&[Self]) -> bool) -> Vec<Self> {
        let (sender, replies) = sync_channel(paths.len());
        let mut all = Vec::new();
        for (index, &(path, is_for_metadata)) in paths.iter().enumerate() {
            all.push(Self::unresponsive(path, is_for_metadata));
            let path = path.clone();
            let sender = sender.clone();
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
        let disk = directory.disk_path();
        let meta = directory.meta_path();
        // Labels that cannot be read are reported when the disk or the replica is opened.
        let label = cairn_storage::identify(&disk).ok().flatten();
        let joined = cairn_meta::identify(&meta).ok().flatten();
        let roster = Roster::read(&directory.path);
        directory.disk = label.map(|(_, _, disk)| disk.to_string());
        directory.replica = cairn_meta::node_of(&meta).ok().flatten().map(NodeId::get);
        directory.inode = Inode::of(&directory);
        let is_used = roster.is_some() || has_entries(&disk) || has_entries(&meta);
        let access = rustix::fs::access(&directory.path, Access::WRITE_OK);
        let is_broken = access.is_err_and(|errno| is_disk_fault(&errno.into()));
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

/// Adds the directories that were added to the running server. A copy of a store in another place must not take
/// the added directories of its original. Blocks.
pub(super) fn add_unconfigured(found: &mut Vec<Contents>, state: Option<&Path>) {
    let configured = found.len();
    // An added directory may have a newer roster, which names further ones.
    loop {
        let named = found.get(..configured).unwrap_or_default();
        let is_copy_elsewhere = |roster: &Roster| {
            origin::has_moved(roster, named) && origin::are_copies(roster, named, state)
        };
        let is_new =
            |listed: &&Directory| found.iter().all(|one| one.directory.path != listed.path);
        let path = Histories::among(found, state).rosters().find_map(|roster| {
            let listed = added(roster).find(is_new)?;
            (!is_copy_elsewhere(roster)).then(|| listed.path.clone())
        });
        let Some(path) = path else {
            return;
        };
        found.push(added_directory(&path));
    }
}

/// Marks the directories of other histories, and drops those that only other histories have added. Blocks.
pub(super) fn keep_out_other_histories(found: &mut Vec<Contents>, roster: &Roster) {
    found.retain(|Contents { directory, .. }| {
        !directory.is_added || added(roster).any(|listed| listed.path == directory.path)
    });
    for Contents { directory, .. } in found.iter_mut().filter(|one| one.directory.is_present()) {
        if let Some(fork) = Fork::find(&directory.path, roster) {
            directory.presence = Presence::Diverged(fork);
        }
    }
}

/// Adds the directories that a witness lists as added, if no configured directory has a roster, because they are
/// missing or the file is damaged. Blocks.
///
/// # Errors
/// When the witness shows that the configured directories held a store, and nothing of it is found.
pub(super) fn add_from_witness(found: &mut Vec<Contents>, state: &Path) -> Result<()> {
    let present = found.iter().filter(|one| one.directory.is_present());
    if present.clone().any(|one| one.roster.is_some()) {
        return Ok(());
    }
    let is_configured =
        |listed: &&Directory| found.iter().any(|one| one.directory.path == listed.path);
    let mut former = None;
    for witness in Roster::all_witnesses(state) {
        let Some(listed) = witness.directories.iter().find(is_configured) else {
            continue;
        };
        let is_in_place = |Contents { directory, .. }: &Contents| {
            let entry = witness.entry_of(directory);
            entry.is_some_and(|entry| entry.path == directory.path)
        };
        if !present.clone().all(is_in_place) {
            continue;
        }
        former = Some(listed.path.clone());
        let mut added = added(&witness).map(|listed| added_directory(&listed.path));
        if let Some(contents) = added.find(|one| {
            one.cluster
                .is_some_and(|id| id.to_string() == witness.cluster)
        }) {
            found.push(contents);
            return Ok(());
        }
    }
    ensure!(
        former.is_none() || present.count() > 0,
        "{} held a store, but is empty or unreadable: mount its disk, or run `cairn recover` if that is lost; to create a new, empty store there, add --replace-lost",
        former.unwrap_or_default().display()
    );
    Ok(())
}

/// Returns a directory of a store for real data that the state directory records, other than `own`. Blocks.
pub(crate) fn other_store(state: &Path, own: ClusterId) -> Option<PathBuf> {
    let mut real = Roster::all_witnesses(state).filter(|witness| witness.has_own_keys);
    real.find_map(|witness| {
        let is_there = |listed: &Directory| {
            let found = Contents::at(&listed.path, listed.is_for_metadata).cluster;
            found.is_some_and(|id| id != own && id.to_string() == witness.cluster)
        };
        let listed = witness.directories.iter().find(|listed| is_there(listed))?;
        Some(listed.path.clone())
    })
}

fn added(roster: &Roster) -> impl Iterator<Item = &Directory> {
    let listed = roster.directories.iter();
    listed.filter(|listed| listed.is_added && !listed.is_removed)
}

fn added_directory(path: &PathBuf) -> Contents {
    let mut contents = Contents::at(path, false);
    contents.directory.is_added = true;
    contents
}

/// Warns if a directory is used for the first time and contains other files. Empty directories do not count.
pub(super) fn warn_of_foreign_files(directory: &Directory) {
    const EXPECTED_NAMES: [&str; 7] = [
        "restore-unfinished",
        cairn_backup::restore::REPLACED_FOLDER,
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
