//! Closes moves whose new member is complete.
//!
//! A gateway may write to a source until the source is fenced, and may commit that blob hours later. So the
//! order is:
//!
//! 1. The new member and the sources are fenced, and the sources have no older writes open. From then on, no
//!    source gains a shard, and no request of a deposed coordinator removes one from the member.
//! 2. A scan gives the member the shards of all referenced blobs, and copies all other shards of the sources.
//! 3. The backup of the metadata has the opening, so that a restore does not depend on the sources.
//! 4. The move is closed, if the group still has the epoch of the fences.
//!
//! Only a source that is lost need not take part. If it returns, `stale` saves what the member lacks.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use cairn_census::reports::Obstacle;
use cairn_cluster_client::shards::ShardSummary;
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{ShardError, ShardErrorKind};
use cairn_types::cluster::{MemberMove, PlacementGroup};
use cairn_types::id::{DiskId, Epoch};
use cairn_types::namespace::MaintenanceMutation;
use futures::future::join_all;

use super::is_given_up;
use crate::backup;
use crate::coordinator::{StepError, Term};
use crate::repair::transfer_uncommitted;

/// Moves of one placement group that have passed all steps so far, by the index of their member.
#[derive(Debug, Default)]
pub(crate) struct FencedMoves(BTreeMap<u8, FencedMove>);

#[derive(Debug)]
struct FencedMove {
    member: DiskId,
    sources: Vec<DiskId>,
    /// Sources without whose shards the move must not be closed.
    required: Vec<DiskId>,
}

impl FencedMoves {
    /// Fences the disks of the group's open moves, and returns the moves for which that is complete.
    pub(crate) async fn fence(term: &Term<'_>, layout: &Layout, group: &PlacementGroup) -> Self {
        let mut fenced = BTreeMap::new();
        for open in layout.moves_of(group.id) {
            match fence_move(term, layout, group, open).await {
                Ok(ready) => fenced.extend(ready.map(|ready| (open.shard, ready))),
                Err(error) => tracing::debug!(%error, group = %group.id, "failed to fence a disk"),
            }
        }
        Self(fenced)
    }

    /// Gives the new members those shards of their sources that no committed blob refers to. `unreferenced`
    /// has such shards of all holders, for a range of blob ids.
    pub(crate) async fn copy_uncommitted(
        &mut self,
        term: &Term<'_>,
        group: &PlacementGroup,
        unreferenced: &[(DiskId, ShardSummary)],
    ) {
        let intact = unreferenced.iter();
        let intact = intact.filter(|(_, listed)| listed.damaged_stripes.is_empty());
        let intact: HashSet<_> = intact
            .map(|(disk, listed)| (*disk, listed.blob, listed.shard))
            .collect();
        let mut copies = Vec::new();
        for (disk, listed) in unreferenced {
            if let Some(fenced) = self.0.get(&listed.shard)
                && fenced.sources.contains(disk)
                && !intact.contains(&(fenced.member, listed.blob, listed.shard))
            {
                let is_required = fenced.required.contains(disk);
                let copy = transfer_uncommitted(term, group, *disk, listed);
                copies.push(async move { (listed.shard, is_required, copy.await) });
            }
        }
        for (shard, is_required, result) in join_all(copies).await {
            // A shard that the source has removed meanwhile, or cannot read, is not lost by the closing.
            let is_done = result.unwrap_or_else(|error| error.kind == ShardErrorKind::Damaged);
            if is_required && !is_done {
                self.0.remove(&shard);
            }
        }
    }

    /// Keeps the moves open that need a source whose list the scan has not read completely.
    pub(crate) fn require_lists(&mut self, unlisted: &BTreeSet<DiskId>) {
        self.0
            .retain(|_, fenced| !fenced.required.iter().any(|disk| unlisted.contains(disk)));
    }

    /// Keeps the moves open that the backup lacks, and returns the obstacle then. A move whose sources are all
    /// given up does not wait, because they are of no use to a restore.
    pub(crate) async fn require_backup(
        &mut self,
        term: &Term<'_>,
        layout: &Layout,
    ) -> Option<Obstacle> {
        let is_exempt = |fenced: &FencedMove| {
            fenced
                .sources
                .iter()
                .all(|disk| is_given_up(term, layout, *disk))
        };
        if self.0.values().all(is_exempt) {
            return None;
        }
        let obstacle = backup::await_topology(&term.blobs, layout).await.err()?;
        self.0.retain(|_, fenced| is_exempt(fenced));
        Some(obstacle)
    }

    /// Closes the moves, except those of the members `short`. Returns whether it has closed any.
    ///
    /// # Errors
    /// When the group has changed since the fences, or the root group does not reply.
    pub(crate) async fn close(
        self,
        term: &Term<'_>,
        group: &PlacementGroup,
        short: &BTreeSet<u8>,
    ) -> Result<bool, StepError> {
        let mut epoch = group.epoch;
        for (shard, fenced) in self.0 {
            if short.contains(&shard) {
                continue;
            }
            let group = group.id;
            term.change(MaintenanceMutation::CloseMove {
                group,
                epoch,
                shard,
            })
            .await?;
            tracing::info!(%group, shard, to = %fenced.member, "closed a move");
            // Each closing advances the epoch by one. Any other change makes the next closing fail.
            epoch = Epoch::new(epoch.get() + 1);
            for source in fenced.sources {
                term.queue.record_stale_copy(group, source, term.now());
            }
        }
        Ok(epoch != group.epoch)
    }
}

/// Fences the disks of one move. Returns `None` if the move has to wait for a disk or for open writes.
async fn fence_move(
    term: &Term<'_>,
    layout: &Layout,
    group: &PlacementGroup,
    open: &MemberMove,
) -> Result<Option<FencedMove>, ShardError> {
    let member = group.members.get(usize::from(open.shard));
    let Some(&member) = member.filter(|member| term.disks.is_readable(**member)) else {
        return Ok(None);
    };
    term.shards
        .advance_epoch(member, group.id, group.epoch)
        .await?;
    let has_parity = layout
        .pool(group.pool)
        .is_some_and(|pool| pool.profile.m() > 0);
    let mut required = Vec::new();
    for &source in &open.sources {
        if term.situation(layout).is_lost(source)
            || (has_parity && is_given_up(term, layout, source))
        {
            continue;
        }
        if !term.disks.is_readable(source) {
            return Ok(None);
        }
        let fencing = term.shards.advance_epoch(source, group.id, group.epoch);
        if fencing.await? > 0 {
            return Ok(None);
        }
        required.push(source);
    }
    Ok(Some(FencedMove {
        member,
        sources: open.sources.clone(),
        required,
    }))
}
