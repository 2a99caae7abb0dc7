//! Keeps a backup on the cluster's own disks redundant while disks fail, join and leave.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};

use super::{Backup, DISK_RETRY_INTERVAL};

/// Longest pause after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Work that a `BackupStore` needs if it is the cluster's own disks. Only the writer of the backup uses it.
#[tonic::async_trait]
pub trait DiskUpkeep: Send + Sync {
    /// Forgets which files exist, because another node may have changed them.
    async fn forget(&self);

    /// Whether the disks or the master keys have changed since the last run, or that was long ago.
    fn is_due(&self) -> bool;

    /// Lists the disks, and stores those files anew that could be better protected.
    ///
    /// # Errors
    /// Too many disks are away.
    async fn run(&self) -> io::Result<UpkeepReport>;
}

/// State of the files after an upkeep.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UpkeepReport {
    /// Epoch of the topology in which the files were placed as well as possible; 0 if the work is unfinished.
    pub topology_epoch: u64,
    /// Length of all files.
    pub content_bytes: u64,
    /// Space that they take on all disks together.
    pub stored_bytes: u64,
    /// Number of files that are not on all members of a placement group.
    pub weak_files: u64,
    /// Ids of the master keys that encrypt the files.
    pub master_keys: BTreeSet<u64>,
}

/// Runs forever, if the backup is on the disks.
pub(super) async fn run(backup: Arc<Backup>) {
    let Some(disks) = backup.config.store.disks() else {
        return;
    };
    let job = Job::new(
        "check the backup on the disks",
        Interval::Beat(DISK_RETRY_INTERVAL),
        NoGroups,
        DiskNeed::KeptAwake,
    )
    .with_backoff(Backup::backoff(RETRY_INTERVAL))
    .with_own_finding();
    job.repeat((&backup, disks), |(backup, disks), _| {
        Box::pin(async move {
            let (has_stream, is_awaited) = {
                let progress = backup.progress();
                let is_awaited = progress.upkeep.topology_epoch < progress.shipped.topology_epoch;
                (progress.unbroken_from.is_some(), is_awaited)
            };
            if !has_stream {
                return Ok(Outcome::StandBy);
            }
            if !(is_awaited || disks.is_due()) {
                return Ok(Outcome::NotDue);
            }
            let result = disks.run().await;
            backup.update(|progress| {
                progress.is_look_up_due = true;
                if let Ok(report) = &result {
                    let topology_epoch = report.topology_epoch.max(progress.upkeep.topology_epoch);
                    progress.upkeep = UpkeepReport {
                        topology_epoch,
                        ..report.clone()
                    };
                    progress.status.stored_bytes = report.stored_bytes;
                    progress.status.weak_files = report.weak_files;
                    progress.status.master_keys = report.master_keys.iter().copied().collect();
                }
            });
            // The lookup of the snapshot meets the same obstacle, and reports it.
            result?;
            Ok(Outcome::Done)
        })
    })
    .await;
}
