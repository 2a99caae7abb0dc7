//! Finds the directories of a storage node that are on one physical disk, for the status.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cairn_admin_api::Medium;
use cairn_cluster_client::shards::SharedDisk;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::threads;
use cairn_storage::Storage;

/// Interval at which the node's list of disks is checked for changes.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Passes the shared disks to `storage` now, and after each change of its disks.
pub(super) async fn keep_reporting(storage: Arc<Storage>) {
    let known = Vec::new();
    let job = Job::new(
        "find shared disks",
        Interval::ScaledBeat(CHECK_INTERVAL),
        NoGroups,
        DiskNeed::None,
    )
    .at_once();
    job.repeat((storage, known), |(storage, known), _| {
        Box::pin(async move {
            let disks = storage.disks();
            if disks != *known {
                let paths: Vec<_> = disks.iter().map(|disk| disk.path.clone()).collect();
                let shared = threads::spawn_blocking(move || shared_among(&paths)).await?;
                storage.set_shared_disks(shared);
                *known = disks;
            }
            Ok(Outcome::Done)
        })
    })
    .await;
}

/// Returns the directories that would fail together with another one. Blocks.
fn shared_among(paths: &[PathBuf]) -> Vec<SharedDisk> {
    let media = paths.iter().map(|path| Medium::of(path));
    let media: Vec<_> = media.map(Option::unwrap_or_default).collect();
    let numbers = Medium::number_physical_disks(&media);
    let narrow = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    let mut shared = Vec::new();
    for ((path, medium), number) in paths.iter().zip(&media).zip(&numbers) {
        if numbers.iter().filter(|other| *other == number).count() > 1 {
            let sharers = media.iter().filter(|other| other.shares_space_with(medium));
            shared.push(SharedDisk {
                path: path.display().to_string(),
                physical_disk: narrow(*number),
                space_sharers: narrow(sharers.count()),
            });
        }
    }
    shared
}
