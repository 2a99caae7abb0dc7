//! Distinguishes a directory that was deleted from one that was only moved or unmounted.

use std::fs::File;
use std::path::Path;

use rustix::fs::{AtFlags, StatxFlags, statx};

/// Handle of a directory, which follows it wherever it is moved.
pub(super) struct OpenDirectory(File);

impl OpenDirectory {
    /// Returns `None` if the directory cannot be opened, or its file system counts no links.
    pub(super) async fn open(path: &Path) -> Option<Self> {
        let file = tokio::fs::File::open(path).await.ok()?;
        Some(Self(file.into_std().await)).filter(|opened| !opened.is_deleted())
    }

    /// Does not wait for the disk.
    pub(super) fn is_deleted(&self) -> bool {
        let flags = AtFlags::EMPTY_PATH | AtFlags::STATX_DONT_SYNC;
        statx(&self.0, "", flags, StatxFlags::NLINK).is_ok_and(|found| found.stx_nlink == 0)
    }
}
