//! Directories of the server that `cairn restore` creates.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};

use super::marker::{self, Marker};

/// Folder of a directory that holds a replica of the metadata.
const META: &str = "meta";

/// Folder of a directory that keeps the files of the stores that restores have replaced.
pub const REPLACED_FOLDER: &str = "replaced";

/// Entries that an empty directory may have: that of a new file system, and a container's state directory.
const TOLERATED_NAMES: [&str; 2] = ["lost+found", ".state"];

/// Directories of a new server. Each must be empty or missing, or have the files of an interrupted restore.
pub struct NewDirectories {
    /// Directories only for copies of the metadata; may be empty.
    pub metadata: Vec<PathBuf>,
    /// One directory for each disk.
    pub data: Vec<PathBuf>,
}

impl NewDirectories {
    /// Whether a restore into one of the directories has begun and not ended. Blocks.
    pub fn are_unfinished(&self) -> bool {
        self.all().any(|directory| Marker::is_in(directory))
    }

    /// Begins a restore in directories that may hold a store: moves the entries that are `is_of_store` to the folder
    /// `name` in [`REPLACED_FOLDER`]. From the first move on, no server starts. Does nothing if a restore has come
    /// further. Blocks.
    ///
    /// # Errors
    /// When a directory cannot be changed. Repeating the call goes on.
    pub fn make_room(&self, name: &str, is_of_store: fn(&str) -> bool) -> Result<()> {
        let _locks = self.lock()?;
        if self.stage()? > Some(Marker::Clearing) {
            return Ok(());
        }
        self.mark(Marker::Clearing)?;
        for directory in self.all() {
            let aside = directory.join(REPLACED_FOLDER).join(name);
            move_entries(directory, &aside, is_of_store).with_context(|| {
                format!("cannot move the files in {} aside", directory.display())
            })?;
        }
        // This stage allows the deletion of `meta`, so it follows the moves in all directories.
        self.mark(Marker::Begun)
    }

    /// Returns the stage that an earlier restore has reached, and checks that the other directories are empty. Blocks.
    pub(super) fn inspect(&self) -> Result<Option<Marker>> {
        ensure!(
            !self.data.is_empty(),
            "name one empty directory for each disk, or the configuration of a metadata node with --config"
        );
        let reached = self.stage()?;
        if matches!(reached, Some(Marker::Written { .. })) {
            return Ok(reached);
        }
        for directory in self.all().filter(|directory| !Marker::is_in(directory)) {
            let entries = fs::read_dir(directory).into_iter().flatten().flatten();
            let mut names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
            ensure!(
                names.all(
                    |name| TOLERATED_NAMES.contains(&name.as_str()) || Marker::owns_name(&name)
                ),
                "{} is not empty, and nothing was changed: a restore needs empty directories",
                directory.display()
            );
        }
        let has_replica =
            |one: &PathBuf| matches!(cairn_meta::identify(&one.join(META)), Ok(Some(_)));
        ensure!(
            reached <= Some(Marker::Begun) || self.all().any(has_replica),
            "the directories lack the metadata of the restore that was begun in them: name all its directories"
        );
        Ok(reached)
    }

    /// Creates the missing directories, and keeps other restores out until the result is dropped. Blocks.
    pub(super) fn lock(&self) -> Result<Vec<File>> {
        self.all()
            .map(|directory| marker::lock(directory))
            .collect()
    }

    /// Records a stage in all directories. Blocks.
    pub(super) fn mark(&self, marker: Marker) -> Result<()> {
        self.all().try_for_each(|directory| marker.write(directory))
    }

    /// Removes the metadata of an interrupted installation, and returns an empty folder for the first replica. Blocks.
    pub(super) fn clear_metadata(&self) -> Result<PathBuf> {
        let folders: Vec<_> = self.all().map(|directory| directory.join(META)).collect();
        for folder in folders.iter().filter(|folder| folder.exists()) {
            fs::remove_dir_all(folder)?;
        }
        let first = folders
            .into_iter()
            .next()
            .context("there is no directory")?;
        fs::create_dir(&first)?;
        Ok(first)
    }

    /// Removes the markers, so that a server may start. Blocks.
    pub(super) fn release(&self) -> Result<()> {
        self.all()
            .try_for_each(|directory| Marker::remove(directory))
    }

    /// Returns the last stage that any directory records. Blocks.
    fn stage(&self) -> Result<Option<Marker>> {
        let mut reached = None;
        for directory in self.all() {
            reached = reached.max(Marker::read(directory)?);
        }
        Ok(reached)
    }

    /// Returns all directories, first those for the metadata.
    fn all(&self) -> impl Iterator<Item = &PathBuf> {
        self.metadata.iter().chain(&self.data)
    }
}

/// Moves the selected entries of a directory durably into `target`, which is created if there are any. Blocks.
#[expect(
    clippy::disallowed_methods,
    reason = "followed by a sync of the directories"
)]
fn move_entries(directory: &Path, target: &Path, is_selected: fn(&str) -> bool) -> io::Result<()> {
    for entry in fs::read_dir(directory)?.collect::<io::Result<Vec<_>>>()? {
        let name = entry.file_name();
        if name.to_str().is_some_and(is_selected) {
            fs::create_dir_all(target)?;
            fs::rename(entry.path(), target.join(name))?;
            for changed in [target, &target.with_file_name(""), directory] {
                File::open(changed)?.sync_all()?;
            }
        }
    }
    Ok(())
}

/// Checks the directories of a server before its start. Blocks.
///
/// # Errors
/// When a restore into one of the directories has not ended.
pub fn check_complete<'a>(mut directories: impl Iterator<Item = &'a Path>) -> Result<()> {
    match directories.find(|path| Marker::is_in(path)) {
        Some(path) => bail!(
            "the restore into {} has not ended: wait for it, or continue it with `cairn recover` and the same files of keys",
            path.display()
        ),
        None => Ok(()),
    }
}
