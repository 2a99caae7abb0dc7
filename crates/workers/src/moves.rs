//! Moves members of placement groups to other disks.
//!
//! A move has two epochs. The opening makes another disk the member, and keeps the old one as a source: writes
//! go to the new member, and reads try both. An opening forgets nothing, so it is always safe. Repair then
//! fills the new member, and `closing` forgets the source. Only after that does `stale` remove the old copy.
//!
//! This module opens the moves away from lost and draining disks, and from disks whose class has changed.
//! `rebalancing` opens all others. `retiring` removes the groups that a pool has too many of.

pub(crate) mod closing;
mod empty;
mod losses;
mod rebalancing;
pub(crate) mod retiring;
pub(crate) mod stale;

use std::time::Duration;

use cairn_census::filling;
use cairn_census::reports::Obstacle;
use cairn_cluster_client::topology::Layout;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, JobResult, NoGroups, Outcome, Run};
use cairn_types::cluster::{DiskHealth, PlacementGroup};
use cairn_types::id::{DiskId, Epoch};
use cairn_types::namespace::MaintenanceMutation;

use crate::coordinator::{StepError, Term};
use crate::disk_states::until_change;
use crate::repair::PAUSE_PER_SEARCH_TIME;
use losses::Losses;
pub(crate) use rebalancing::Rebalancer;

/// Interval of searches for members that have to move.
const SEARCH_INTERVAL: Duration = Duration::from_millis(500);

/// Interval of searches for fences that an earlier coordinator has left behind.
const LEFTOVER_INTERVAL: Duration = Duration::from_mins(1);

/// State that the search for moves carries over from one round to the next.
#[derive(Default)]
struct MovePlanner {
    rebalancer: Rebalancer,
    losses: Losses,
    marked_at: Option<(Epoch, u64)>,
    /// Time of the next search for leftover fences.
    leftovers_due: Duration,
}

impl MovePlanner {
    async fn run_round(&mut self, term: &Term<'_>, run: &mut Run) -> JobResult {
        if term.now() >= self.leftovers_due {
            empty::lift_leftover_fences(term).await?;
            self.leftovers_due = term.now() + LEFTOVER_INTERVAL;
        }
        if term.is_paused() {
            term.progress
                .set_obstacles(&term.topology.current(), Vec::new());
            return Ok(Outcome::Done);
        }
        let started = term.now();
        let epoch = term.topology.current().topology().epoch;
        replace_leaving_members(term, &mut self.losses).await?;
        mark_filled_groups(term, &mut self.marked_at).await?;
        self.rebalancer.run_round(term).await?;
        if term.topology.current().topology().epoch == epoch {
            run.wait_at_least(term.since(started) * PAUSE_PER_SEARCH_TIME);
        }
        Ok(Outcome::Done)
    }
}

/// Opens moves, forever.
pub(crate) async fn run(term: &Term<'_>) {
    let changes = term.disks.changes();
    let job = Job::new(
        "plan moves",
        Interval::Beat(SEARCH_INTERVAL),
        NoGroups,
        DiskNeed::None,
    )
    .at_once();
    let state = (term, changes, MovePlanner::default());
    job.repeat_or_wake(
        state,
        |(_, changes, _)| Box::pin(until_change(changes)),
        |(term, _, planner), run| {
            Box::pin(async move {
                let result = planner.run_round(term, run).await;
                if result.is_err() {
                    // The failed step may have left a fence behind.
                    planner.leftovers_due = Duration::ZERO;
                }
                result
            })
        },
    )
    .await;
}

/// Returns whether the data on a disk is not expected back: the disk has failed, or it is gone and the
/// operator is removing it.
fn is_given_up(term: &Term<'_>, layout: &Layout, disk: DiskId) -> bool {
    let condition = layout.condition(disk);
    let is_removed = condition.health == DiskHealth::Gone && condition.is_draining();
    (condition.health == DiskHealth::Failed || is_removed) && !term.disks.is_readable(disk)
}

/// Returns whether a disk without members has joined, and is not known to serve yet. It may be the place that is
/// missing. If it does not come into service, its health changes.
fn has_unreported_disk(term: &Term<'_>, layout: &Layout) -> bool {
    layout.topology().disks.iter().any(|disk| {
        layout.condition(disk.id).health == DiskHealth::In
            && !term.disks.is_readable(disk.id)
            && layout.groups_on(disk.id).next().is_none()
    })
}

/// Opens the moves of all members that have to leave their groups, and publishes what prevents others.
async fn replace_leaving_members(term: &Term<'_>, losses: &mut Losses) -> Result<(), StepError> {
    loop {
        let layout = term.topology.current();
        let awaits_disk = has_unreported_disk(term, &layout);
        let situation = term.situation(&layout);
        let mut groups = Vec::new();
        let mut blocked = Vec::new();
        let leaving = situation.groups_with_leaving_members();
        losses.keep_only(&leaving);
        for group in leaving {
            if situation.is_readable(group)
                || losses.is_beyond_loss(term, &layout, group.id).await?
            {
                groups.push(group);
            } else {
                // New members could not be filled, and would only keep the old ones from serving when they return.
                blocked.push((group, too_few_disks()));
            }
        }
        let (openings, placeless) = situation.replacements(&groups, term.census.last().as_deref());
        if placeless.is_empty() && blocked.is_empty() {
            // Opening all moves takes seconds, in which the status must not demand another disk.
            term.progress.set_obstacles(&layout, Vec::new());
        }
        let mut result = open(term, &layout, &openings).await;
        if !openings.is_empty() && result.is_ok() {
            continue;
        }
        for (group, no_place) in placeless.into_iter().filter(|_| !awaits_disk) {
            let reason = format!("a disk cannot be replaced: {}", no_place.reason());
            let advice = if layout.is_one_server() {
                "bring back or replace the missing and failed disks, add a disk, or delete objects"
                    .to_owned()
            } else {
                no_place.advice()
            };
            blocked.push((group, Obstacle { reason, advice }));
        }
        let mut obstacles = Vec::new();
        for (group, obstacle) in blocked {
            match resolve_without_move(term, group).await {
                Ok(true) => {}
                Ok(false) => obstacles.push(obstacle),
                Err(error @ StepError::Query(_)) => return Err(error),
                // A refused change or a failing disk must not hold up the other groups.
                Err(error) => result = Err(error),
            }
        }
        term.progress.set_obstacles(&layout, obstacles);
        return result;
    }
}

fn too_few_disks() -> Obstacle {
    Obstacle {
        reason: "too few disks are left to rebuild the others".to_owned(),
        advice:
            "bring back the missing and failed disks, and do not wipe any; if they are lost for \
                 good, delete or give up the objects that `cairn admin fsck` lists"
                .to_owned(),
    }
}

/// Removes a group whose leaving member has no place, if the group is unused. Returns whether it needs no operator.
async fn resolve_without_move(term: &Term<'_>, group: &PlacementGroup) -> Result<bool, StepError> {
    let layout = term.topology.current();
    let is_unchanged = layout.placement_group(group.id) == Some(group);
    let Some(pool) = layout.pool(group.pool).filter(|_| is_unchanged) else {
        return Ok(true);
    };
    let is_written = layout.written_pools().contains(&pool.id);
    if !is_written && empty::remove(term, &layout, group, pool.profile).await? {
        return Ok(true);
    }
    // The blobs of an outgrown group are re-encoded, which needs no operator while they are readable.
    Ok(layout.is_outgrown(group) && term.situation(&layout).is_readable(group))
}

/// Updates the flags of filled groups. `marked_at` is the topology epoch and the end of the census for which that
/// was last done.
async fn mark_filled_groups(
    term: &Term<'_>,
    marked_at: &mut Option<(Epoch, u64)>,
) -> Result<(), StepError> {
    let layout = term.topology.current();
    let Some(census) = term.census.last().filter(|census| !census.is_abridged) else {
        return Ok(());
    };
    let input = Some((layout.topology().epoch, census.finished_ms));
    if *marked_at == input {
        return Ok(());
    }
    let sizes = census.member_bytes();
    let changes = filling::flag_changes(&layout, &|id| sizes.get(&id.get()).copied().unwrap_or(0));
    if !changes.is_empty() {
        term.change_all(&changes, &|_| {}).await?;
        tracing::info!(
            count = changes.len(),
            "changed the marks of filled placement groups"
        );
    }
    *marked_at = input;
    Ok(())
}

/// Commits `openings`, which were planned for `layout`.
async fn open(
    term: &Term<'_>,
    layout: &Layout,
    openings: &[MaintenanceMutation],
) -> Result<(), StepError> {
    let log = |opening: &MaintenanceMutation| {
        if let MaintenanceMutation::OpenMove {
            group, shard, to, ..
        } = *opening
        {
            let before = layout.placement_group(group);
            let from = before.and_then(|group| group.members.get(usize::from(shard)));
            let from = from.map(tracing::field::display);
            tracing::info!(%group, shard, from, %to, "opened a move");
        }
    };
    term.change_all(openings, &log).await
}
