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
//! The leader of each data group takes the first step. The census finds the unreferenced blobs, and passes them to
//! the [`Collector`] once per interval. Only removed placement groups, which no census covers, are searched here.
//! Repair passes those with damage early, without the first step.
//!
//! Age is judged by the clock of the blob's group. Nothing happens while the collector is switched off, as it
//! is after a restore of the metadata: blobs that were committed after the backup look like orphans.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cairn_cluster_client::{Blobs, MutateError, QueryError, ShardError};
use cairn_runtime::Mutex;
use cairn_runtime::jobs::{DiskNeed, Failure, Interval, Job, JobResult, NoGroups, Outcome};
use cairn_types::id::{BlobId, DiskId, GroupId};
use cairn_types::time::Timestamp;

use crate::removal::ShardRemover;
use crate::{Workers, WorkersConfig};

/// Maximum number of blobs per query.
const PAGE: usize = 500;

/// Reason why orphan collection stopped early.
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
    /// The collector was switched off during the round, or this process is no longer responsible.
    #[error("the collector is off")]
    Off,
    /// A running backup may need the blobs.
    #[error("a backup holds its lease")]
    Leased,
}

/// Remover of the orphans that the coordinator's census finds.
pub struct Collector {
    workers: Workers,
    config: WorkersConfig,
    /// End of the last round, or start of the process, on the monotonic clock.
    ended_at: Mutex<Duration>,
}

/// One search for orphans.
pub(crate) struct Round<'a> {
    workers: &'a Workers,
    /// Time before which an unreferenced blob is an orphan. Blobs of other data groups are left alone.
    horizons: BTreeMap<GroupId, Timestamp>,
    remover: tokio::sync::Mutex<ShardRemover>,
}

impl Collector {
    /// Creates a collector, which removes nothing unless `workers` are responsible for the root group.
    pub fn new(workers: Workers, config: WorkersConfig) -> Self {
        Self {
            ended_at: Mutex::new(workers.clock.monotonic()),
            workers,
            config,
        }
    }

    pub(crate) fn interval(&self) -> Duration {
        self.config.collect_interval
    }

    pub(crate) fn is_due(&self) -> bool {
        let due_at = self.ended_at.lock().saturating_add(self.interval());
        self.workers.clock.monotonic() >= due_at && may_collect(&self.workers)
    }

    pub(crate) async fn begin_round(&self) -> Round<'_> {
        Round::begin(&self.workers, self.config.collect_age).await
    }

    /// Removes the unreferenced ones among `damaged` whatever their age, unless the collector is off. A write that
    /// has not committed its blob yet then fails.
    pub(crate) async fn remove_damaged(
        &self,
        disk: DiskId,
        group: GroupId,
        damaged: &[BlobId],
    ) -> Result<(), CollectError> {
        if !may_collect(&self.workers) {
            return Err(CollectError::Off);
        }
        let mut remover = ShardRemover::new(self.workers.clock.clone());
        for page in damaged.chunks(PAGE) {
            remove_orphans(&self.workers, &mut remover, Some(disk), group, page).await?;
        }
        Ok(())
    }

    pub(crate) fn end_round(&self) {
        *self.ended_at.lock() = self.workers.clock.monotonic();
    }
}

impl<'a> Round<'a> {
    async fn begin(workers: &'a Workers, age: Duration) -> Self {
        let mut horizons = BTreeMap::new();
        for &group in &workers.topology.current().topology().data_groups {
            if let Ok(horizon) = time_before(&workers.blobs, group, age).await {
                horizons.insert(group, horizon);
            }
        }
        Self {
            workers,
            horizons,
            remover: ShardRemover::new(workers.clock.clone()).into(),
        }
    }

    /// Removes the orphans among `candidates` from their placement groups. Work that the operator or a backup has
    /// postponed is no failure.
    pub(crate) async fn collect(&self, candidates: &BTreeSet<BlobId>) -> Result<(), Failure> {
        match self.remove(candidates, None).await {
            Ok(()) if !candidates.is_empty() => self.check_disks().await,
            Ok(()) | Err(CollectError::Off | CollectError::Leased) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    async fn check_disks(&self) -> Result<(), Failure> {
        self.remover.lock().await.check_disks(self.workers)
    }

    /// Removes the orphans among `candidates` from their placement groups, and from `found_on`. Any blob is safe as a
    /// candidate, because its data group decides.
    async fn remove(
        &self,
        candidates: &BTreeSet<BlobId>,
        found_on: Option<DiskId>,
    ) -> Result<(), CollectError> {
        let mut result = Ok(());
        for (&group, horizon) in &self.horizons {
            let is_old =
                |blob: &BlobId| blob.group() == group && blob.time_ms() < horizon.as_millis();
            let old: Vec<BlobId> = candidates.iter().copied().filter(is_old).collect();
            for page in old.chunks(PAGE) {
                let mut remover = self.remover.lock().await;
                match remove_orphans(self.workers, &mut remover, found_on, group, page).await {
                    Ok(()) => {}
                    Err(error @ (CollectError::Off | CollectError::Leased)) => return Err(error),
                    // A data group that fails must not hold up the others.
                    Err(error) => {
                        result = Err(error);
                        break;
                    }
                }
            }
        }
        result
    }

    /// Removes the orphans that a disk has of placement groups which no longer exist.
    async fn clear_removed_groups(&self, disk: DiskId) -> Result<(), CollectError> {
        let layout = self.workers.topology.current();
        let mut after = None;
        let is_removed = |blob: &BlobId| layout.placement_group(blob.placement_group()).is_none();
        loop {
            let page = self
                .workers
                .shards
                .list_other_groups(&layout, disk, after)
                .await?;
            let Some(last) = page.last().map(|listed| listed.blob) else {
                return Ok(());
            };
            let live = page.iter().filter(|listed| !listed.is_removed);
            let candidates = live.map(|listed| listed.blob).filter(is_removed).collect();
            self.remove(&candidates, Some(disk)).await?;
            after = Some(if is_removed(&last) {
                last
            } else {
                BlobId::last_in(last.placement_group())
            });
        }
    }
}

/// Raises the horizons and clears removed placement groups every `interval`, forever. A blob younger than `age` does
/// not count as an orphan.
pub(crate) async fn run(workers: &Workers, interval: Duration, age: Duration) {
    let job = Job::new(
        "collect orphans",
        Interval::Pause(interval),
        NoGroups,
        DiskNeed::Awake,
    );
    job.repeat(workers, move |workers, _| {
        Box::pin(collect_orphans(workers, age))
    })
    .await;
}

async fn collect_orphans(workers: &Workers, age: Duration) -> JobResult {
    let mut result = raise_horizons(workers, age).await;
    if !may_collect(workers) {
        return result;
    }
    let round = Round::begin(workers, age).await;
    let layout = workers.topology.current();
    let is_absent =
        |disk: DiskId| workers.shards.is_away(disk) || layout.condition(disk).is_replaced();
    for disk in &layout.topology().disks {
        match round.clear_removed_groups(disk.id).await {
            // The operator or a backup has postponed the work.
            Ok(()) | Err(CollectError::Off | CollectError::Leased) => {}
            // A missing disk has its own finding, and a replaced one is not expected back.
            Err(CollectError::List(_)) if is_absent(disk.id) => {}
            Err(error) => result = Err(Failure::of(format!("disk {}", disk.id), error)),
        }
    }
    round.check_disks().await.and(result)
}

/// Raises the horizons of the groups that this process is responsible for, unless the collector is off.
async fn raise_horizons(workers: &Workers, age: Duration) -> JobResult {
    let groups = workers.responsibilities();
    if groups.is_empty()
        || workers
            .topology
            .refresh()
            .await?
            .controls()
            .is_collector_off
    {
        return Ok(Outcome::Done);
    }
    let mut result = Ok(Outcome::Done);
    for group in groups {
        // If this fails, condemning blobs is still safe. But the group keeps a row for each condemned blob
        // until the horizon has been raised.
        if let Err(error) = raise_horizon(workers, group, age).await {
            result = Err(Failure::of(
                format!("raise the horizon of group {group}"),
                error,
            ));
        }
    }
    result
}

async fn raise_horizon(workers: &Workers, group: GroupId, age: Duration) -> Result<(), Failure> {
    let horizon = time_before(&workers.blobs, group, age).await?;
    workers.blobs.raise_horizon(group, horizon).await?;
    Ok(())
}

/// Condemns the unreferenced blobs among `candidates`, and removes their shards from all disks that reply.
/// First finds these blobs with a read-only query, which avoids a commit in the usual case that there are
/// none.
async fn remove_orphans(
    workers: &Workers,
    remover: &mut ShardRemover,
    found_on: Option<DiskId>,
    group: GroupId,
    candidates: &[BlobId],
) -> Result<(), CollectError> {
    let unreferenced = workers.blobs.unreferenced(group, candidates).await?;
    if unreferenced.is_empty() {
        return Ok(());
    }
    workers.topology.refresh().await?;
    if !may_collect(workers) {
        return Err(CollectError::Off);
    }
    if workers.leases.is_held().await? {
        return Err(CollectError::Leased);
    }
    let condemned = workers.blobs.condemn(group, &unreferenced).await?;
    if condemned.is_empty() {
        return Ok(());
    }
    // Since the first check, a blob may have been committed, seen by a backup, and freed.
    if workers.leases.is_held().await? {
        return Err(CollectError::Leased);
    }
    tracing::info!(%group, count = condemned.len(), "condemned unreferenced data");
    workers
        .metrics
        .counter("cairn_worker_condemned_blobs_total", &[])
        .inc_by(condemned.len() as u64);
    // The disk may have left the placement group, or the group may be gone.
    remover.remove(workers, &condemned, found_on).await;
    Ok(())
}

/// Returns whether the collector is on, and this process is responsible.
fn may_collect(workers: &Workers) -> bool {
    (workers.is_responsible)(GroupId::ROOT)
        && !workers.topology.current().controls().is_collector_off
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
