//! File that keeps a process from starting in a directory whose restore has not ended.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use cairn_runtime::atomic_file;
use rustix::fs::FlockOperation;
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

const FILE: &str = "restore-unfinished";

/// Content of the file, in JSON: the last stage that the restore has reached. Later stages compare as greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Marker {
    /// The directory may still have files of the store that the restore replaces.
    Clearing,
    /// The directory had nothing of a store, and may now have a part of the metadata.
    Begun,
    /// The metadata of the point with this number is complete.
    Installed { point: u64 },
    /// Only the markers are left to remove.
    Written { missing_blobs: u64 },
}

impl Marker {
    /// Whether a directory has the file. Blocks.
    pub(super) fn is_in(directory: &Path) -> bool {
        directory.join(FILE).exists()
    }

    /// Reads the file, if there is one. Blocks.
    pub(super) fn read(directory: &Path) -> Result<Option<Self>> {
        let content = match fs::read(directory.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.with_context(|| unusable(directory))?,
        };
        let marker = serde_json::from_slice(&content).ok().with_context(|| {
            format!(
                "{} has the files of a restore that has not ended, and that this release cannot continue: empty its \
                 directories and repeat it",
                directory.display()
            )
        })?;
        Ok(Some(marker))
    }

    /// Writes the file durably. Blocks.
    pub(super) fn write(self, directory: &Path) -> Result<()> {
        let content = serde_json::to_vec(&self)?;
        atomic_file::write(&directory.join(FILE), 0o644, content)
            .with_context(|| unusable(directory))
    }

    /// Removes the file durably, if there is one. Blocks.
    pub(super) fn remove(directory: &Path) -> Result<()> {
        if Self::is_in(directory) {
            fs::remove_file(directory.join(FILE))?;
            File::open(directory)?.sync_all()?;
        }
        Ok(())
    }

    /// Whether a file name is that of the marker, or of an interrupted write of one.
    pub(super) fn owns_name(name: &str) -> bool {
        name.contains(FILE)
    }
}

/// Creates a directory if it is missing, and keeps other restores out until the result is dropped. Blocks.
pub(super) fn lock(directory: &Path) -> Result<File> {
    let owner = fs::metadata(directory).map_or(0, |found| found.uid());
    ensure!(
        owner == 0 || !rustix::process::geteuid().is_root(),
        "the owner of {} could not use files of root: run the restore as that user, as with `runuser -u cairn --`",
        directory.display()
    );
    let opened = fs::create_dir_all(directory).and_then(|()| File::open(directory));
    let file = opened.with_context(|| unusable(directory))?;
    // Other errors come from file systems that cannot lock directories.
    ensure!(
        rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive)
            != Err(Errno::WOULDBLOCK),
        "a restore into {} is running, or the directory is given twice",
        directory.display()
    );
    Ok(file)
}

fn unusable(directory: &Path) -> String {
    format!("cannot use the directory {}", directory.display())
}
