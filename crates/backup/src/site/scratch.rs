//! Temporary directories of backups, trial restores and drills, beside the metadata.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use cairn_runtime::{random, threads};
use futures::future::join_all;

use super::Site;
use super::local::LocalMetadata;

/// Folder of the temporary directories of backups, in the directory of a metadata node.
const FOLDER: &str = "full-backup";

/// Folder of those of drills, which outlast the end of a backup.
const DRILL_FOLDER: &str = "backup-drill";

/// Time for which a removal is waited for. One disk of a single server may hang.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Creates an empty directory for a backup.
pub(crate) async fn create(site: &Site) -> Result<PathBuf> {
    create_in(site, FOLDER).await
}

/// Creates an empty directory for a drill.
pub(crate) async fn create_for_drill(site: &Site) -> Result<PathBuf> {
    create_in(site, DRILL_FOLDER).await
}

/// Removes the directories of backups, also those that a crash has left. The next call repeats what fails.
pub(crate) async fn remove_all(local: &LocalMetadata) {
    remove(local, FOLDER).await;
}

/// Like `remove_all`, for the directories of drills.
pub(crate) async fn remove_drills(site: &Site) {
    remove(&site.local, DRILL_FOLDER).await;
}

/// Each directory has a new name, because the threads of dropped work may still use an earlier one.
async fn create_in(site: &Site, name: &str) -> Result<PathBuf> {
    let folder = site.local.root_leader()?.directory.join(name);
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

async fn remove(local: &LocalMetadata, name: &str) {
    let removals = local.nodes().into_iter().map(|node| {
        let folder = node.directory.join(name);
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
