//! Removal of orphans: blobs that are on a disk although no version or part refers to them.
//!
//! An unreferenced blob may also belong to a write that is still running. So orphans are removed in three
//! steps:
//!
//! 1. A commit raises the group's collection horizon. From then on, the group refuses to commit blobs older
//!    than the horizon.
//! 2. Older blobs that are unreferenced are condemned for good.
//! 3. The shards of condemned blobs are removed.
//!
//! Age is judged by the clock of the blob's group. Nothing happens while the collector is switched off, as it
//! is after a restore of the metadata: blobs that were committed after the backup look like orphans.

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_client::{Blobs, MutateError, QueryError, ShardError};
use cairn_types::id::{BlobId, DiskId, GroupId};
use cairn_types::time::Timestamp;

use crate::Workers;
use crate::removal::ShardRemover;

/// Maximum number of blobs per query.
const PAGE: usize = 500;

/// Reason why orphan collection on a disk stopped early.
#[derive(Debug, thiserror::Error)]
pub enum CollectError {
    /// Listing the blobs on the disk failed.
    #[error("list the blobs of a disk")]
    List(#[from] ShardError),
    /// Querying the metadata group for unreferenced blobs failed.
    #[error("query unreferenced blobs")]
    Query(#[from] QueryError),
    /// The group did not confirm that it condemned the blobs.
    #[error("condemn blobs")]
    Condemn(#[from] MutateError),
    /// The collector was switched off during the round.
    #[error("the collector is off")]
    Off,
}

/// Removes orphans every `interval`, forever. A blob younger than `age` does not count as an orphan.
pub(crate) async fn run(workers: &Workers, interval: Duration, age: Duration) {
    let mut remover = ShardRemover::new(workers.clock.clone());
    loop {
        tokio::time::sleep(interval).await;
        remover.catch_up(workers).await;
        if let Err(error) = collect_all(workers, &mut remover, age).await {
            tracing::debug!(%error, "failed to collect orphans");
        }
    }
}

/// Removes the orphans on all disks that reply, for the groups that this process is responsible for.
async fn collect_all(
    workers: &Workers,
    remover: &mut ShardRemover,
    age: Duration,
) -> Result<(), CollectError> {
    let groups = workers.responsibilities();
    if groups.is_empty() {
        return Ok(());
    }
    check_switch(workers).await?;
    let mut horizons = BTreeMap::new();
    for group in groups {
        let Ok(horizon) = time_before(&workers.blobs, group, age).await else {
            continue;
        };
        // If this fails, condemning blobs is still safe. But the group keeps a row for each condemned blob
        // until the horizon has been raised.
        if let Err(error) = workers.blobs.raise_horizon(group, horizon).await {
            tracing::debug!(%error, %group, "failed to raise the collection horizon");
        }
        horizons.insert(group, horizon);
    }
    for disk in &workers.topology.current().topology().disks {
        match collect_disk(workers, remover, &horizons, disk.id).await {
            Ok(()) => {}
            Err(CollectError::Off) => return Err(CollectError::Off),
            Err(error) => {
                tracing::debug!(%error, disk = %disk.id, "failed to collect the orphans of a disk");
            }
        }
    }
    Ok(())
}

async fn collect_disk(
    workers: &Workers,
    remover: &mut ShardRemover,
    horizons: &BTreeMap<GroupId, Timestamp>,
    disk: DiskId,
) -> Result<(), CollectError> {
    let mut candidates: BTreeMap<GroupId, Vec<BlobId>> = BTreeMap::new();
    let mut list = workers.shards.list_blobs(disk, None, None).await?;
    while let Some(page) = list.next().await? {
        for shard in page {
            let group = shard.blob.group();
            let horizon = horizons.get(&group);
            let is_old = horizon.is_some_and(|horizon| shard.blob.time_ms() < horizon.as_millis());
            if shard.is_removed || !is_old {
                continue;
            }
            let candidates = candidates.entry(group).or_default();
            candidates.push(shard.blob);
            if candidates.len() >= PAGE {
                let full = std::mem::take(candidates);
                remove_orphans(workers, remover, disk, group, &full).await?;
            }
        }
    }
    for (group, rest) in candidates {
        remove_orphans(workers, remover, disk, group, &rest).await?;
    }
    Ok(())
}

/// Condemns the unreferenced blobs among `candidates`, and removes their shards from all disks that reply.
/// First finds these blobs with a read-only query, which avoids a commit in the usual case that there are
/// none.
async fn remove_orphans(
    workers: &Workers,
    remover: &mut ShardRemover,
    found_on: DiskId,
    group: GroupId,
    candidates: &[BlobId],
) -> Result<(), CollectError> {
    let unreferenced = workers.blobs.unreferenced(group, candidates).await?;
    if unreferenced.is_empty() {
        return Ok(());
    }
    check_switch(workers).await?;
    let condemned = workers.blobs.condemn(group, &unreferenced).await?;
    if condemned.is_empty() {
        return Ok(());
    }
    tracing::info!(%group, count = condemned.len(), "condemned unreferenced blobs");
    workers
        .metrics
        .counter("cairn_worker_condemned_blobs_total", &[])
        .inc_by(condemned.len() as u64);
    // The disk may have left the placement group, or the group may be gone.
    remover.remove(workers, &condemned, Some(found_on)).await;
    Ok(())
}

/// Fails if the newest topology has the collector switched off, or cannot be read.
async fn check_switch(workers: &Workers) -> Result<(), CollectError> {
    if workers
        .topology
        .refresh()
        .await?
        .controls()
        .is_collector_off
    {
        return Err(CollectError::Off);
    }
    Ok(())
}

/// Returns a time before which the dates of a group are certainly older than `age`.
pub(crate) async fn time_before(
    blobs: &Blobs,
    group: GroupId,
    age: Duration,
) -> Result<Timestamp, QueryError> {
    // Only commands advance the clock of a group, and this one has no other effect. If it fails, the clock is
    // merely behind, so that everything looks younger.
    if let Err(error) = blobs.raise_horizon(group, Timestamp::from_millis(0)).await {
        tracing::debug!(%error, %group, "failed to advance the clock of a group");
    }
    let status = blobs.status(group).await?;
    Ok(status.time_before(cairn_runtime::millis(age)))
}
