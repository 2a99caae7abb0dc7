//! Placeholder file that reserves disk space, so that other programs cannot use that space.

use std::fs::{self, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::FallocateFlags;

/// Name of the file in a node's directory.
pub(crate) const FILE: &str = "BALLAST";

pub(super) struct Ballast {
    path: PathBuf,
    len: u64,
}

impl Ballast {
    /// Finds the ballast of a directory, without creating it.
    pub(super) fn open(dir: &Path) -> Self {
        let path = dir.join(FILE);
        let len = file_len(&path);
        Self { path, len }
    }

    pub(super) fn len(&self) -> u64 {
        self.len
    }

    /// Grows or shrinks the file without writing any data. Failures are only logged, because some file
    /// systems cannot preallocate and the node also works without ballast.
    pub(super) fn resize(&mut self, len: u64) {
        if len == self.len {
            return;
        }
        if let Err(error) = self.allocate(len) {
            tracing::debug!(%error, path = %self.path.display(), len, "failed to resize the ballast");
        }
        self.len = file_len(&self.path);
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        let mut options = OpenOptions::new();
        let file = options
            .write(true)
            .create(true)
            .truncate(false)
            .open(&self.path)?;
        if len > self.len {
            return Ok(rustix::fs::fallocate(
                &file,
                FallocateFlags::empty(),
                0,
                len,
            )?);
        }
        file.set_len(len)?;
        // A journaling file system can reuse the freed blocks only after the truncation is synced.
        file.sync_all()
    }
}

fn file_len(path: &Path) -> u64 {
    fs::metadata(path).map_or(0, |file| file.len())
}
