//! Directories of the server that `cairn restore` creates.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use cairn_runtime::atomic_file;

/// File that keeps a server from starting with a part of its objects.
const MARKER: &str = "restore-unfinished";

/// Directories of a new server. Each must be empty or missing.
pub struct NewDirectories {
    /// Directories only for copies of the metadata; may be empty.
    pub metadata: Vec<PathBuf>,
    /// One directory for each disk.
    pub data: Vec<PathBuf>,
}

impl NewDirectories {
    /// Checks that the directories are empty, and marks them. Returns the place of the first replica. Blocks.
    pub(super) fn claim(&self) -> Result<PathBuf> {
        let first = self.all().next().filter(|_| !self.data.is_empty());
        let meta = first
            .context("name one empty directory for each disk")?
            .join("meta");
        for directory in self.all() {
            ensure!(
                !directory.join(MARKER).exists(),
                "{} has the files of a restore that has not ended: if none is running, empty its directories and repeat it",
                directory.display()
            );
            let mut entries = fs::read_dir(directory).into_iter().flatten().flatten();
            ensure!(
                entries.all(|entry| entry.file_name() == "lost+found"),
                "{} is not empty, and nothing was changed: a restore needs empty directories",
                directory.display()
            );
            let owner = fs::metadata(directory).map_or(0, |found| found.uid());
            ensure!(
                owner == 0 || !rustix::process::geteuid().is_root(),
                "the owner of {} could not use files of root: run the restore as that user, as with `sudo -u cairn`",
                directory.display()
            );
        }
        for directory in self.all() {
            let marked = fs::create_dir_all(directory)
                .and_then(|()| atomic_file::write(&directory.join(MARKER), 0o644, ""));
            marked.with_context(|| format!("cannot use the directory {}", directory.display()))?;
        }
        fs::create_dir(&meta)?;
        Ok(meta)
    }

    /// Removes the marks, so that a server may start. Blocks.
    pub(super) fn release(&self) -> Result<()> {
        for directory in self.all() {
            fs::remove_file(directory.join(MARKER))?;
            fs::File::open(directory)?.sync_all()?;
        }
        Ok(())
    }

    /// Returns all directories, first those for the metadata.
    fn all(&self) -> impl Iterator<Item = &PathBuf> {
        self.metadata.iter().chain(&self.data)
    }
}

/// Checks the directories of a server before its start. Blocks.
///
/// # Errors
/// When a restore into one of the directories has not ended.
pub fn check_complete<'a>(mut directories: impl Iterator<Item = &'a Path>) -> Result<()> {
    match directories.find(|path| path.join(MARKER).exists()) {
        Some(path) => bail!(
            "the restore into {} has not ended: wait for it, or empty all its directories and repeat `cairn restore`",
            path.display()
        ),
        None => Ok(()),
    }
}
