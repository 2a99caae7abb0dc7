//! Removal of orphans: blobs that are on a disk although no version or part refers to them.
//!
//! An unreferenced blob may also belong to a write that is still running. So orphans are removed in three
//! steps:
//!
//! 1. A commit raises the group's collection horizon. From then on, the group refuses to commit blobs older
//!    than the horizon.
//! 2. Older blobs that are unreferenced are condemned for good.
//! 3. The shards of condemned blobs are removed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cairn_client::{MutateError, QueryError, ShardError};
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
}

/// Removes orphans every `interval`, forever. A blob younger than `age` does not count as an orphan.
pub(crate) async fn run(workers: &Workers, interval: Duration, age: Duration) {
    let mut remover = ShardRemover::new(workers.clock.clone());
    loop {
        tokio::time::sleep(interval).await;
        let age_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
        let now = workers.clock.now().as_millis();
        let horizon = Timestamp::from_millis(now.saturating_sub(age_ms));
        collect_all(workers, &mut remover, horizon).await;
    }
}

/// Removes the orphans on all disks that reply, for the groups that this process is responsible for.
async fn collect_all(workers: &Workers, remover: &mut ShardRemover, horizon: Timestamp) {
    let groups = workers.responsibilities();
    if groups.is_empty() {
        return;
    }
    for group in &groups {
        // If this fails, condemning blobs is still safe. But the group keeps a row for each condemned blob
        // until the horizon has been raised.
        if let Err(error) = workers.blobs.raise_horizon(*group, horizon).await {
            tracing::debug!(%error, %group, "failed to raise the collection horizon");
        }
    }
    for disk in &workers.topology.current().topology().disks {
        if let Err(error) = collect_disk(workers, remover, &groups, disk.id, horizon).await {
            tracing::debug!(%error, disk = %disk.id, "failed to collect the orphans of a disk");
        }
    }
}

async fn collect_disk(
    workers: &Workers,
    remover: &mut ShardRemover,
    groups: &BTreeSet<GroupId>,
    disk: DiskId,
    horizon: Timestamp,
) -> Result<(), CollectError> {
    let mut candidates: BTreeMap<GroupId, Vec<BlobId>> = BTreeMap::new();
    let mut list = workers.shards.list_blobs(disk, None, None).await?;
    while let Some(page) = list.next().await? {
        for shard in page {
            let is_young = shard.blob.time_ms() >= horizon.as_millis();
            let group = shard.blob.group();
            if shard.is_removed || is_young || !groups.contains(&group) {
                continue;
            }
            let candidates = candidates.entry(group).or_default();
            candidates.push(shard.blob);
            if candidates.len() >= PAGE {
                let full = std::mem::take(candidates);
                remove_orphans(workers, remover, group, &full).await?;
            }
        }
    }
    for (group, rest) in candidates {
        remove_orphans(workers, remover, group, &rest).await?;
    }
    Ok(())
}

/// Condemns the unreferenced blobs among `candidates`, and removes their shards from all disks that reply.
/// First finds these blobs with a read-only query, which avoids a commit in the usual case that there are
/// none.
async fn remove_orphans(
    workers: &Workers,
    remover: &mut ShardRemover,
    group: GroupId,
    candidates: &[BlobId],
) -> Result<(), CollectError> {
    let unreferenced = workers.blobs.unreferenced(group, candidates).await?;
    let condemned = workers.blobs.condemn(group, &unreferenced).await?;
    if condemned.is_empty() {
        return Ok(());
    }
    tracing::info!(%group, count = condemned.len(), "condemned unreferenced blobs");
    workers
        .metrics
        .counter("cairn_worker_condemned_blobs_total", &[])
        .inc_by(condemned.len() as u64);
    remover
        .remove(&workers.shards, &workers.topology, &condemned)
        .await;
    Ok(())
}
