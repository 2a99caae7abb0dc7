//! One pass over a placement group: restores its shards, closes its finished moves, and removes the copies
//! of its former members.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cairn_census::reports::Obstacle;
use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::{DiskHealth, PlacementGroup};
use cairn_types::id::DiskId;

use super::restore::restore;
use super::transfer::yield_to_rebuilds;
use super::{Backlog, PAUSE_PER_SEARCH_TIME};
use crate::coordinator::{StepError, Term};
use crate::moves::closing::FencedMoves;
use crate::moves::stale;

/// Number of blobs per query. Hundreds of passes may run, each with about 3 MiB of memory.
const PAGE_LEN: u32 = 500;

/// Input of a pass.
#[derive(Debug)]
pub(super) struct Assignment {
    pub(super) group: PlacementGroup,
    /// Time by which all gateways have seen this state of the group, on the monotonic clock.
    pub(super) noticed_at: Duration,
    /// Disks that have shards of the group, but may be neither member nor source.
    pub(super) stale_copies: Vec<DiskId>,
}

/// Output of a pass.
#[derive(Debug)]
pub(super) struct PassResult {
    pub(super) sequel: Sequel,
    /// Restorable shards that are left; `None` if the pass has not seen all blobs.
    pub(super) backlog: Option<Backlog>,
    pub(super) obstacle: Option<Obstacle>,
    pub(super) error: Option<StepError>,
}

/// Next pass of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Sequel {
    /// No further pass is needed.
    Nothing,
    /// The work continues at this time on the monotonic clock.
    At(Duration),
    /// The work has failed or is blocked.
    Retry { least_pause: Duration },
}

/// Result of the scan of a group.
#[derive(Debug, Default)]
struct ScanResult {
    /// Indexes of the members that lack a shard of a referenced blob.
    short_members: BTreeSet<u8>,
    backlog: Backlog,
    restored: usize,
    has_unreadable_blobs: bool,
    error: Option<StepError>,
}

/// Runs a pass over the group as it is in `layout`. Ends early if the group changes or repair is paused.
pub(super) async fn run(
    term: &Term<'_>,
    layout: &Arc<Layout>,
    assignment: &Assignment,
) -> PassResult {
    let result = work_on(term, layout, assignment).await;
    result.unwrap_or_else(|error| PassResult {
        error: Some(error),
        ..PassResult::unfinished(Sequel::Retry {
            least_pause: Duration::ZERO,
        })
    })
}

impl PassResult {
    fn unfinished(sequel: Sequel) -> Self {
        Self {
            sequel,
            backlog: None,
            obstacle: None,
            error: None,
        }
    }
}

async fn work_on(
    term: &Term<'_>,
    layout: &Arc<Layout>,
    assignment: &Assignment,
) -> Result<PassResult, StepError> {
    let group = &assignment.group;
    let started = term.now();
    let is_noticed = started >= assignment.noticed_at;
    // The fences come before the scan, so that the scan sees every shard that the sources will ever have.
    let mut fenced = FencedMoves::default();
    if is_noticed {
        fenced = FencedMoves::fence(term, layout, group).await;
    }
    let Some(scan) = scan(term, layout, group, &mut fenced).await? else {
        return Ok(PassResult::unfinished(Sequel::At(term.now())));
    };
    // The scan has not seen the blobs of a data group that was added after `layout`.
    if term.topology.refresh().await?.topology().data_groups != layout.topology().data_groups {
        return Ok(PassResult::unfinished(Sequel::At(term.now())));
    }
    let has_moves = !layout.moves_of(group.id).is_empty();
    let backup_obstacle = fenced.require_backup(term, layout).await;
    let has_closed = fenced.close(term, group, &scan.short_members).await?;
    let mut is_unfinished = has_moves || scan.backlog.shards > 0;
    if is_noticed && !has_closed {
        let is_whole = scan.short_members.is_empty();
        for disk in &assignment.stale_copies {
            if stale::clear(term, layout, group, *disk, is_whole).await? {
                term.queue.forget_stale_copy(group.id, *disk);
            } else {
                is_unfinished = true;
            }
        }
    }
    let sequel = if has_closed {
        Sequel::At(term.now())
    } else if !is_noticed && (has_moves || !assignment.stale_copies.is_empty()) {
        Sequel::At(assignment.noticed_at)
    } else if is_unfinished {
        let fruitless = (scan.restored == 0 && scan.error.is_none()).then(|| term.since(started));
        Sequel::Retry {
            least_pause: fruitless.unwrap_or_default() * PAUSE_PER_SEARCH_TIME,
        }
    } else {
        Sequel::Nothing
    };
    Ok(PassResult {
        sequel,
        backlog: Some(scan.backlog),
        obstacle: (has_moves && scan.has_unreadable_blobs).then(|| Obstacle {
            reason: "a move cannot finish, because objects are unreadable".to_owned(),
            advice: "bring back the disks that are down; if they are lost for good, delete or give up the objects \
                     that `cairn admin fsck` lists"
                .to_owned(),
        }).or(backup_obstacle),
        error: scan.error,
    })
}

/// Restores all shards of the group that can be restored. Returns `None` if the work was interrupted.
async fn scan(
    term: &Term<'_>,
    layout: &Arc<Layout>,
    group: &PlacementGroup,
    fenced: &mut FencedMoves,
) -> Result<Option<ScanResult>, StepError> {
    let moves = layout.moves_of(group.id);
    let is_moving = |disk: DiskId| {
        let mut targets = moves.iter().map(|open| usize::from(open.shard));
        targets.any(|shard| group.members.get(shard) == Some(&disk))
    };
    // A move does not wait for another member that is slow.
    let is_selected = |disk| {
        moves.is_empty() || is_moving(disk) || term.disks.health(disk) != Some(DiskHealth::Slow)
    };
    let mut result = ScanResult::default();
    let scan = term.surveyor.scan(Arc::clone(layout), group.id);
    let mut scan = scan.with_page_len(PAGE_LEN);
    let mut is_whole = true;
    while let Some(page) = scan.next_page().await? {
        stale::record_misplaced(term, group.id, &page);
        is_whole &= page.blobs.iter().all(|blob| blob.lost() == 0);
        if is_whole && page.blobs.iter().any(|blob| !blob.is_in_place()) {
            yield_to_rebuilds(term, &[group]).await;
        }
        let restoration = restore(term, layout, &page.blobs, &is_selected).await?;
        fenced
            .copy_uncommitted(term, group, &page.unreferenced)
            .await;
        if !term.may_work_on(group) {
            return Ok(None);
        }
        let lacking = restoration.lacking.iter();
        result.short_members.extend(lacking.map(|(_, shard)| shard));
        result.backlog.merge(restoration.backlog);
        result.restored += restoration.restored;
        result.has_unreadable_blobs |= page.blobs.iter().any(|blob| !blob.is_readable());
        if let Some(error) = restoration.error {
            result.error = Some(error.into());
        }
    }
    fenced.require_lists(scan.unreachable_disks());
    for (shard, member) in (0..).zip(&group.members) {
        if scan.unreachable_disks().contains(member) {
            result.short_members.insert(shard);
        }
    }
    Ok(Some(result))
}
