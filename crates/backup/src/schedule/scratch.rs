//! Temporary directories of backups and trial restores, beside the metadata.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use cairn_runtime::{random, threads};
use futures::future::join_all;

use super::{LocalMetadata, Site};

/// Folder of all temporary directories in the directory of a metadata node.
const FOLDER: &str = "full-backup";

/// Time for which a removal is waited for. One disk of a single server may hang.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Creates an empty directory. Each has a new name, because the threads of dropped work may still use an earlier one.
pub(super) async fn create(site: &Site) -> Result<PathBuf> {
    let folder = site.local.root_leader()?.directory.join(FOLDER);
    let directory = folder.join(random::u64().to_string());
    let path = directory.clone();
    let created = threads::spawn_blocking(move || {
        // The node's own directory is never created, because its disk may be unmounted.
        if !folder.try_exists()? {
            std::fs::create_dir(folder)?;
        }
        std::fs::create_dir(path)
    });
    let context = || format!("create {}", directory.display());
    created.await?.with_context(context)?;
    Ok(directory)
}

/// Removes all temporary directories, also those that a crash has left. The next call repeats what fails.
pub(super) async fn remove_all(local: &LocalMetadata) {
    let removals = local.nodes().into_iter().map(|node| {
        let folder = node.directory.join(FOLDER);
        threads::spawn_blocking(move || {
            if let Err(error) = std::fs::remove_dir_all(&folder)
                && error.kind() != io::ErrorKind::NotFound
            {
                tracing::debug!(%error, folder = %folder.display(), "failed to remove temporary files");
            }
        })
    });
    drop(tokio::time::timeout(REMOVAL_TIMEOUT, join_all(removals)).await);
}
