//! Retires surplus placement groups, and removes them once they are empty. Also removes the fallback groups that
//! `convert` has emptied. Those are never marked as retiring, so that another outage can use them until then.
//!
//! A retiring group gets no new blobs, and `convert` moves its blobs to other groups. It is read and repaired
//! like any other group. Unlike `empty`, this module condemns nothing, so that no write in flight fails:
//!
//! 1. Neither the metadata nor the disks have anything of the group. A blob that awaits its commit, or that
//!    `backup` keeps, has shards on the disks.
//! 2. The read grace passes, for downloads and for gateways with an old topology.
//! 3. The disks are fenced, have no write open, and still have nothing. So no blob can be committed any more.
//! 4. The group is removed, if it still has the epoch at which all this was found.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use cairn_census::conversion;
use cairn_census::retirement::{is_allowed, surplus};
use cairn_cluster_client::topology::Layout;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_types::cluster::PlacementGroup;
use cairn_types::id::{DiskId, Epoch, PlacementGroupId};
use cairn_types::namespace::MaintenanceMutation;
use cairn_types::namespace::maintenance::MAX_RETIRED_GROUPS;
use futures::future::join_all;

use super::empty::{has_blobs, lift_leftover_fences, record_fence};
use super::is_given_up;
use super::stale::{may_clear, next_page};
use crate::coordinator::{StepError, Term};
use crate::repair::PAUSE_PER_SEARCH_TIME;

/// Shortest pause between two rounds.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// Shortest time for which a group must have been empty. Gateways refresh the topology every two seconds.
const EMPTY_GRACE: Duration = Duration::from_secs(3);

/// Number of groups that are checked or removed at the same time.
const BATCH_LEN: usize = 16;

/// State that is carried over from one round to the next.
#[derive(Default)]
struct Retirer {
    /// Disks that were available in the last round.
    disks: Vec<DiskId>,
    /// Times at which groups were found empty, on the monotonic clock.
    empty_since: HashMap<PlacementGroupId, Duration>,
}

/// Retires and removes groups, forever.
pub(crate) async fn run(term: &Term<'_>) {
    let retirer = Retirer::default();
    let job = Job::new(
        "finish moves",
        Interval::Beat(ROUND_INTERVAL),
        NoGroups,
        DiskNeed::None,
    )
    .at_once();
    job.repeat((term, retirer), |(term, retirer), run| {
        Box::pin(async move {
            let started = term.now();
            let result = retirer.run_round(term).await;
            let factor = if retirer.empty_since.is_empty() {
                PAUSE_PER_SEARCH_TIME
            } else {
                1
            };
            run.wait_at_least(term.since(started) * factor);
            result?;
            Ok(Outcome::Done)
        })
    })
    .await;
}

impl Retirer {
    async fn run_round(&mut self, term: &Term<'_>) -> Result<(), StepError> {
        retire_surplus(term).await?;
        let layout = term.topology.current();
        let groups = [layout.retiring_groups(), &unused_fallbacks(term, &layout)].concat();
        let ids: HashSet<_> = groups.iter().copied().collect();
        self.empty_since.retain(|id, _| ids.contains(id));
        let mut result = Ok(());
        for batch in groups.chunks(BATCH_LEN) {
            // A disk that returns may have shards that no member has. The grace leaves time to find them.
            let disks = term.disks.readable_ids();
            if self.disks != disks {
                self.disks = disks;
                self.empty_since.clear();
            }
            let layout = term.topology.current();
            if !is_allowed(layout.controls()) {
                break;
            }
            match self.advance(term, &layout, batch).await {
                // A refused change or a failing disk must not hold up the other groups.
                Err(error @ (StepError::Change(_) | StepError::Disk(_))) => result = Err(error),
                advanced => advanced?,
            }
        }
        result
    }

    /// Looks for empty groups in `batch`, and removes those that have been empty for the grace.
    async fn advance(
        &mut self,
        term: &Term<'_>,
        layout: &Layout,
        batch: &[PlacementGroupId],
    ) -> Result<(), StepError> {
        let grace = term
            .shards
            .read_grace()
            .unwrap_or_default()
            .max(EMPTY_GRACE);
        let mut checks = Vec::new();
        let mut removals = Vec::new();
        for group in layout.groups(batch) {
            match self.empty_since.remove(&group.id) {
                _ if !is_in_sight(term, layout, group) => {}
                None => checks.push(async move { (group.id, is_empty(term, layout, group).await) }),
                Some(since) if term.since(since) >= grace => {
                    removals.push(remove(term, group));
                }
                Some(since) => drop(self.empty_since.insert(group.id, since)),
            }
        }
        let mut result = Ok(());
        for (id, is_empty) in join_all(checks).await {
            match is_empty {
                Ok(true) => drop(self.empty_since.insert(id, term.now())),
                Ok(false) => {}
                Err(error) => result = Err(error),
            }
        }
        if !removals.is_empty() {
            let removed: Result<(), StepError> = join_all(removals).await.into_iter().collect();
            lift_leftover_fences(term).await?;
            result = result.and(removed);
        }
        result
    }
}

/// Marks the surplus groups as retiring, if the cluster has nothing more important to do.
async fn retire_surplus(term: &Term<'_>) -> Result<(), StepError> {
    let layout = term.topology.current();
    let Some(census) = term.census.last() else {
        return Ok(());
    };
    if !is_allowed(layout.controls())
        || surplus(&layout, |_| 0).is_empty()
        || !is_settled(term, &layout)
    {
        return Ok(());
    }
    let sizes = census.member_bytes();
    let groups = surplus(&layout, |id| sizes.get(&id.get()).copied().unwrap_or(0));
    // Each retirement advances the epoch by one. Any other change makes the next retirement fail.
    let epochs = layout.topology().epoch.get()..;
    for (groups, epoch) in groups.chunks(MAX_RETIRED_GROUPS).zip(epochs) {
        let retirement = MaintenanceMutation::RetirePlacementGroups {
            groups: groups.to_vec(),
            topology_epoch: Epoch::new(epoch),
        };
        term.change(retirement).await?;
        tracing::info!(count = groups.len(), "retiring surplus placement groups");
    }
    Ok(())
}

/// Returns the active fallback groups, unless new blobs may need them.
fn unused_fallbacks(term: &Term<'_>, layout: &Layout) -> Vec<PlacementGroupId> {
    let pools = layout.topology().pools.iter();
    let fallbacks = pools.filter(|pool| pool.is_fallback);
    let groups = fallbacks.flat_map(|pool| layout.active_groups(pool.id));
    let groups: Vec<_> = groups.copied().collect();
    let is_writable = |pool| conversion::pool_obstacle(layout, term.shards, pool).is_none();
    let is_unused = !groups.is_empty()
        && is_settled(term, layout)
        && layout.written_pools().into_iter().all(is_writable);
    if is_unused { groups } else { Vec::new() }
}

/// Returns whether all disks of all placement groups are available and stay, and no lost shard waits.
fn is_settled(term: &Term<'_>, layout: &Layout) -> bool {
    let situation = term.situation(layout);
    let stays = |disk| term.disks.is_readable(disk) && !situation.must_leave(disk);
    let mut disks = layout.topology().disks.iter();
    disks.all(|disk| stays(disk.id) || !layout.is_in_use(disk.id)) && !term.queue.has_lost_shards()
}

/// Returns whether every write to a group that can still be committed has a shard on one of its members, and
/// all members can be fenced. A disk that is away may have been a member when such a write began.
fn is_in_sight(term: &Term<'_>, layout: &Layout, group: &PlacementGroup) -> bool {
    let Some(pool) = layout.pool(group.pool) else {
        return false;
    };
    let disks = layout.topology().disks.iter().map(|disk| disk.id);
    let away =
        disks.filter(|disk| !term.disks.is_readable(*disk) && !is_given_up(term, layout, *disk));
    layout.moves_of(group.id).is_empty()
        && !term.queue.has_work(group.id)
        && group.members.iter().all(|disk| may_clear(term, *disk))
        && away.count() < pool.profile.narrow().write_quorum()
}

/// Returns whether the metadata has no blob of a group, and its members have no live shard.
async fn is_empty(
    term: &Term<'_>,
    layout: &Layout,
    group: &PlacementGroup,
) -> Result<bool, StepError> {
    if has_blobs(term, layout, group.id).await? {
        return Ok(false);
    }
    for &disk in &group.members {
        let mut page = next_page(term, disk, None, Some(group.id)).await?;
        while let Some(last) = page.last().map(|listed| listed.blob) {
            if page.iter().any(|listed| !listed.is_removed) {
                return Ok(false);
            }
            page = next_page(term, disk, Some(last), Some(group.id)).await?;
        }
    }
    Ok(true)
}

/// Removes a group unless a write has reached it. The caller must call `lift_leftover_fences` afterwards.
async fn remove(term: &Term<'_>, group: &PlacementGroup) -> Result<(), StepError> {
    let fence = record_fence(term, group).await?;
    for &disk in &group.members {
        if term.shards.advance_epoch(disk, group.id, fence).await? > 0 {
            return Ok(());
        }
    }
    // A data group may have been added before the fences.
    let layout = term.topology.refresh().await?;
    if is_empty(term, &layout, group).await? {
        let removal = MaintenanceMutation::RemovePlacementGroup {
            group: group.id,
            epoch: group.epoch,
        };
        term.meta.maintain(removal).await?;
        if group.is_retiring {
            tracing::info!(group = %group.id, "removed a retiring placement group");
        } else {
            tracing::info!(group = %group.id, "removed an unused fallback group");
        }
    }
    Ok(())
}
