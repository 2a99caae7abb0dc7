//! Warning about directories of a storage node that are on one physical disk. The cluster counts each as a disk.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cairn_admin::Medium;
use cairn_runtime::{polling, threads};
use cairn_storage::Storage;

/// Interval at which the node's list of disks is checked for changes.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Logs the warning now, and after each change of the disks.
pub(super) async fn keep_warning(storage: Arc<Storage>) {
    let mut known = Vec::new();
    loop {
        let disks = storage.disks();
        if disks.len() > 1 && disks != known {
            let paths: Vec<_> = disks.iter().map(|disk| disk.path.clone()).collect();
            let shared = threads::spawn_blocking(move || shared_among(&paths)).await;
            if let Ok(shared) = shared
                && !shared.is_empty()
            {
                tracing::warn!(
                    directories = shared.join(", "),
                    "directories share a physical disk, so the cluster may survive the loss of fewer disks than its status shows: give each its own disk"
                );
            }
        }
        known = disks;
        polling::pause(CHECK_INTERVAL).await;
    }
}

/// Returns the directories that would fail together with another one. Blocks.
fn shared_among(paths: &[PathBuf]) -> Vec<String> {
    let media = paths
        .iter()
        .filter_map(|path| Some((path, Medium::of(path)?)));
    let media: Vec<_> = media.collect();
    let shared = media.iter().filter(|(path, medium)| {
        let mut others = media.iter().filter(|(other, _)| other != path);
        others.any(|(_, other)| other.fails_with(medium))
    });
    shared.map(|(path, _)| path.display().to_string()).collect()
}
