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
mod rebalancing;
pub(crate) mod retiring;
pub(crate) mod stale;

use std::time::Duration;

use cairn_census::placement::{DiskUsage, NoPlace, Usage, replacement};
use cairn_census::reports::Obstacle;
use cairn_client::topology::Layout;
use cairn_types::cluster::{DiskHealth, PlacementGroup};
use cairn_types::id::{DiskId, PlacementGroupId};
use cairn_types::namespace::MaintenanceMutation;

use crate::coordinator::{StepError, Term};
use crate::disk_states::pause_until_change;
use crate::repair::PAUSE_PER_SEARCH_TIME;
use rebalancing::Rebalancer;

/// Interval of searches for members that have to move.
const SEARCH_INTERVAL: Duration = Duration::from_millis(500);

/// Interval of searches for fences that an earlier coordinator has left behind.
const LEFTOVER_INTERVAL: Duration = Duration::from_mins(1);

/// Result of one look at a placement group.
enum Step {
    /// The group has no member that can or must move now.
    Nothing,
    /// The group has changed, and needs another look.
    Changed,
    Blocked(Obstacle),
}

/// Opens moves, forever.
pub(crate) async fn run(term: &Term<'_>) {
    let mut changes = term.disks.changes();
    let mut rebalancer = Rebalancer::default();
    let mut leftovers_due = Duration::ZERO;
    loop {
        let mut pause = SEARCH_INTERVAL;
        let round = async {
            if term.now() >= leftovers_due {
                empty::lift_leftover_fences(term).await?;
                leftovers_due = term.now() + LEFTOVER_INTERVAL;
            }
            if term.is_paused() {
                term.progress.set_obstacles(Vec::new());
                return Ok(());
            }
            let (started, epoch) = (term.now(), term.topology.current().topology().epoch);
            replace_leaving_members(term).await?;
            rebalancer.run_round(term).await?;
            if term.topology.current().topology().epoch == epoch {
                pause = pause.max(term.since(started) * PAUSE_PER_SEARCH_TIME);
            }
            Ok::<(), StepError>(())
        };
        if let Err(error) = round.await {
            tracing::debug!(%error, "failed to open a move");
            // The failed step may have left a fence behind.
            leftovers_due = Duration::ZERO;
        }
        pause_until_change(&mut changes, pause).await;
    }
}

/// Returns whether the cluster no longer counts on a disk: it has failed, takes no more writes, or has been
/// gone for the whole grace.
fn is_lost(term: &Term<'_>, layout: &Layout, disk: DiskId) -> bool {
    let condition = layout.condition(disk);
    match (condition.health, term.disks.health(disk)) {
        (DiskHealth::Failed, None) | (DiskHealth::ReadOnly, None | Some(DiskHealth::ReadOnly)) => {
            true
        }
        (DiskHealth::Gone, None) => term.absences.has_expired(&condition, term.now()),
        _ => false,
    }
}

/// Returns whether the data on a disk is not expected back: the disk has failed, or it is gone and the
/// operator is removing it.
fn is_given_up(term: &Term<'_>, layout: &Layout, disk: DiskId) -> bool {
    let condition = layout.condition(disk);
    let is_removed = condition.health == DiskHealth::Gone && condition.is_draining();
    (condition.health == DiskHealth::Failed || is_removed) && !term.disks.is_readable(disk)
}

fn must_leave(term: &Term<'_>, layout: &Layout, disk: DiskId) -> bool {
    layout.condition(disk).is_draining() || is_lost(term, layout, disk)
}

/// Opens the moves of all members that have to leave their groups, and publishes what prevents others.
async fn replace_leaving_members(term: &Term<'_>) -> Result<(), StepError> {
    let layout = term.topology.current();
    let mut obstacles = Vec::new();
    let mut groups = Vec::new();
    for group in &layout.topology().placement_groups {
        let leaving = leaving_members(term, &layout, group);
        if !leaving.is_empty() {
            groups.push((readable_shards(term, &layout, group), group.id));
        }
    }
    // The groups with the fewest survivors get the first choice of disks.
    groups.sort_unstable();
    let mut result = Ok(());
    for (_, group) in groups {
        loop {
            match replace_one_member(term, group).await {
                Ok(Step::Changed) => continue,
                Ok(Step::Blocked(obstacle)) => obstacles.push(obstacle),
                Ok(Step::Nothing) => {}
                Err(error @ StepError::Query(_)) => return Err(error),
                // A refused change or a failing disk must not hold up the other groups.
                Err(error) => result = Err(error),
            }
            break;
        }
    }
    term.progress.set_obstacles(obstacles);
    result
}

/// Returns the indexes of the members that should be replaced now, those that serve no reads first.
///
/// A member that still takes writes is replaced only while no other member of the group moves. So a gateway
/// with an outdated topology loses at most one shard of a write to the fences.
fn leaving_members(term: &Term<'_>, layout: &Layout, group: &PlacementGroup) -> Vec<u8> {
    let moves = layout.moves_of(group.id);
    let mut leaving = Vec::new();
    for (shard, &member) in (0..).zip(&group.members) {
        let health = term.disks.health(member);
        let is_moving = moves.iter().any(|open| open.shard == shard);
        let has_filled_up = is_moving && health == Some(DiskHealth::Full);
        let takes_writes = health.is_some_and(|health| health != DiskHealth::ReadOnly);
        let has_turn = !takes_writes || is_moving || moves.is_empty();
        let is_unfit = has_filled_up || layout.is_foreign(group, member);
        if has_turn && (is_unfit || must_leave(term, layout, member)) {
            leaving.push((health.is_some(), shard));
        }
    }
    leaving.sort_unstable();
    leaving.into_iter().map(|(_, shard)| shard).collect()
}

/// Returns the number of a group's indexes with a member or a source that serves reads.
fn readable_shards(term: &Term<'_>, layout: &Layout, group: &PlacementGroup) -> usize {
    let is_readable = |(shard, member): &(u8, &DiskId)| {
        let mut holders = layout.sources(group.id, *shard).iter().chain([*member]);
        holders.any(|disk| term.disks.is_readable(*disk))
    };
    (0..).zip(&group.members).filter(is_readable).count()
}

async fn replace_one_member(term: &Term<'_>, id: PlacementGroupId) -> Result<Step, StepError> {
    let layout = term.topology.current();
    let Some(group) = layout.placement_group(id) else {
        return Ok(Step::Nothing);
    };
    let leaving = leaving_members(term, &layout, group);
    let Some(pool) = layout.pool(group.pool).filter(|_| !leaving.is_empty()) else {
        return Ok(Step::Nothing);
    };
    let obstacle = if readable_shards(term, &layout, group) < pool.profile.k()
        && !empty::is_beyond_loss(term, &layout, group).await?
    {
        // New members could not be filled, and would only keep the old ones from serving when they return.
        Obstacle {
            reason: "too few disks are left to rebuild the others".to_owned(),
            advice: "bring back the nodes and disks that are down, and do not wipe any; if they are lost for \
                     good, delete the objects that `cairn admin fsck` lists"
                .to_owned(),
        }
    } else {
        match choose_move(term, &layout, id, &leaving) {
            Ok((shard, to)) => {
                open(term, group, shard, to).await?;
                return Ok(Step::Changed);
            }
            Err(no_place) => Obstacle {
                reason: format!("a disk cannot be replaced: {}", no_place.reason()),
                advice: no_place.advice(),
            },
        }
    };
    let is_written = layout.written_pools().contains(&pool.id);
    if !is_written && empty::remove(term, &layout, group, pool.profile).await? {
        return Ok(Step::Nothing);
    }
    // The blobs of an outgrown group are re-encoded, which needs no operator while they are readable.
    if layout.is_outgrown(group) && readable_shards(term, &layout, group) >= pool.profile.k() {
        return Ok(Step::Nothing);
    }
    Ok(Step::Blocked(obstacle))
}

/// Returns the first of the members `leaving` that has a new place, with that place. A slow disk is chosen
/// only if there is no other.
fn choose_move(
    term: &Term<'_>,
    layout: &Layout,
    group: PlacementGroupId,
    leaving: &[u8],
) -> Result<(u8, DiskId), NoPlace> {
    let usage = usage(term);
    let is_prompt = |disk| term.disks.health(disk) == Some(DiskHealth::In);
    let takes_shards = |disk| is_prompt(disk) || term.disks.health(disk) == Some(DiskHealth::Slow);
    let mut chosen = Err(NoPlace::Unknown);
    for &shard in leaving {
        chosen = chosen
            .or_else(|_| Ok((shard, replacement(layout, &usage, group, shard, is_prompt)?)))
            .or_else(|_: NoPlace| {
                Ok((
                    shard,
                    replacement(layout, &usage, group, shard, takes_shards)?,
                ))
            });
    }
    chosen
}

/// Returns the space of the disks, and the sizes of the placement groups at the last census.
fn usage(term: &Term<'_>) -> Usage {
    let disks = term.disks.readable();
    let disks = disks.iter().map(|disk| (disk.disk, DiskUsage::from(disk)));
    let sizes = term.census.last().map(|census| census.member_bytes());
    let sizes = sizes.unwrap_or_default().into_iter();
    Usage {
        disks: disks.collect(),
        groups: sizes
            .map(|(group, bytes)| (PlacementGroupId::new(group), bytes))
            .collect(),
    }
}

async fn open(
    term: &Term<'_>,
    group: &PlacementGroup,
    shard: u8,
    to: DiskId,
) -> Result<(), StepError> {
    let opening = MaintenanceMutation::OpenMove {
        group: group.id,
        epoch: group.epoch,
        shard,
        to,
    };
    term.change(opening).await?;
    let from = group.members.get(usize::from(shard));
    let from = from.map(tracing::field::display);
    tracing::info!(group = %group.id, shard, from, %to, "opened a move");
    Ok(())
}
