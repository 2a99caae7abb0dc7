//! Opens the moves that spread placement groups better and fill the disks evenly.

use std::time::Duration;

use cairn_census::Census;
use cairn_census::placement::balance;
use cairn_client::topology::Layout;
use cairn_types::cluster::DiskHealth;
use cairn_types::id::{DiskId, Epoch, PlacementGroupId};

use super::{must_leave, open, usage};
use crate::coordinator::{StepError, Term};

/// Time for which the same disks must have been available, so that nodes which are added or restarted
/// together are all there when the moves are planned.
const STABILITY_GRACE: Duration = Duration::from_secs(10);

/// Maximum number of open moves.
const MOVES_MAX: usize = 4;

/// State that rebalancing carries over from one round to the next.
#[derive(Debug, Default)]
pub(super) struct Rebalancer {
    /// Available disks, and the time since which they have been the same.
    disks: (Vec<DiskId>, Duration),
    /// Topology epoch and end of the census for which no move was needed.
    balanced_at: Option<(Epoch, u64)>,
}

impl Rebalancer {
    /// Opens moves until `MOVES_MAX` are open, if the cluster has nothing more important to do.
    pub(super) async fn run_round(&mut self, term: &Term<'_>) -> Result<(), StepError> {
        let disks = term.disks.readable_ids();
        if self.disks.0 != disks {
            self.disks = (disks, term.now());
        }
        let layout = term.topology.current();
        let Some(census) = term.census.last() else {
            return Ok(());
        };
        let input = (layout.topology().epoch, census.finished_ms);
        let mut room = MOVES_MAX.saturating_sub(layout.topology().maintenance.moves.len());
        if room == 0
            || self.balanced_at == Some(input)
            || layout.controls().is_rebalancing_paused
            || term.since(self.disks.1) < STABILITY_GRACE
            || !is_settled(term, &layout)
        {
            return Ok(());
        }
        let is_usable = |disk| term.disks.health(disk) == Some(DiskHealth::In);
        let mut plan = balance(&layout, &usage(term), is_usable);
        plan.retain(|planned| !may_have_unreadable_blobs(&census, planned.group));
        self.balanced_at = plan.is_empty().then_some(input);
        for planned in plan {
            let newest = term.topology.current();
            // The group's last move may still have a copy on the disk that is to become a member.
            let is_idle =
                newest.moves_of(planned.group).is_empty() && !term.queue.has_work(planned.group);
            // The epoch of the plan's layout makes the opening fail if the group has changed since.
            if let Some(group) = layout.placement_group(planned.group)
                && is_idle
                && room > 0
            {
                open(term, group, planned.shard, planned.to).await?;
                room -= 1;
            }
        }
        Ok(())
    }
}

/// Returns whether all disks of all placement groups are available and stay, and no lost shard waits.
pub(super) fn is_settled(term: &Term<'_>, layout: &Layout) -> bool {
    let groups = layout.topology().placement_groups.iter();
    let mut holders = groups.flat_map(|group| layout.holders(group.id));
    holders.all(|disk| term.disks.is_readable(disk) && !must_leave(term, layout, disk))
        && !term.queue.has_lost_shards()
}

/// Returns whether a move in the group might never finish.
fn may_have_unreadable_blobs(census: &Census, group: PlacementGroupId) -> bool {
    let mut groups = census.placement_groups.iter();
    census.counts.unreadable_versions + census.counts.unreadable_parts > 0
        && groups.any(|counted| counted.group == group.get() && counted.short_blobs > 0)
}
