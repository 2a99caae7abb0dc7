//! Opens the moves that spread placement groups better and fill the disks evenly.

use std::collections::BTreeSet;
use std::time::Duration;

use cairn_census::Census;
use cairn_census::placement::next_moves;
use cairn_types::cluster::DiskHealth;
use cairn_types::id::{DiskId, Epoch, PlacementGroupId};
use cairn_types::namespace::MaintenanceMutation;

use super::open;
use crate::coordinator::{StepError, Term};
use crate::decisions::Situation;

/// Time for which the same disks must have been available, so that nodes which are added or restarted
/// together are all there when the moves are planned.
const STABILITY_GRACE: Duration = Duration::from_secs(10);

/// State that rebalancing carries over from one round to the next.
#[derive(Debug, Default)]
pub(crate) struct Rebalancer {
    /// Available disks, and the time since which they have been the same.
    disks: (Vec<DiskId>, Duration),
    /// Topology epoch and end of the census for which no move could be added.
    balanced_at: Option<(Epoch, u64)>,
}

impl Rebalancer {
    /// Opens as many moves as the disks have room for.
    pub(super) async fn run_round(&mut self, term: &Term<'_>) -> Result<(), StepError> {
        let layout = term.topology.current();
        let census = term.census.last();
        // The group's last move may still have a copy on the disk that is to become a member.
        let has_work = |group| term.queue.has_work(group);
        let situation = term.situation(&layout);
        let has_lost_shards = term.queue.has_lost_shards();
        let openings = self.plan(situation, census.as_deref(), has_lost_shards, &has_work);
        open(term, &layout, &openings).await
    }

    /// Returns the moves to open now; none while lost shards are being rebuilt. A disk that is away holds up only
    /// its own groups.
    pub(crate) fn plan(
        &mut self,
        situation: Situation<'_>,
        census: Option<&Census>,
        has_lost_shards: bool,
        has_work: &dyn Fn(PlacementGroupId) -> bool,
    ) -> Vec<MaintenanceMutation> {
        let Situation {
            layout, disks, now, ..
        } = situation;
        let readable = disks.readable_ids();
        if self.disks.0 != readable {
            self.disks = (readable, now);
            self.balanced_at = None;
        }
        let Some(census) = census.filter(|census| !census.is_abridged) else {
            return Vec::new();
        };
        let input = (layout.topology().epoch, census.finished_ms);
        if has_lost_shards
            || self.balanced_at == Some(input)
            || layout.controls().is_rebalancing_paused
            || now.saturating_sub(self.disks.1) < STABILITY_GRACE
        {
            return Vec::new();
        }
        let endless = groups_with_unreadable_blobs(census);
        let is_idle = |group| !has_work(group) && !endless.contains(&group);
        let is_usable = |disk| disks.health(disk) == Some(DiskHealth::In);
        let (moves, has_waiting) =
            next_moves(layout, &situation.usage(Some(census)), &is_usable, &is_idle);
        self.balanced_at = (moves.is_empty() && !has_waiting).then_some(input);
        moves
            .iter()
            .filter_map(|planned| situation.opening(planned))
            .collect()
    }
}

/// Returns the groups in which a move might never finish.
fn groups_with_unreadable_blobs(census: &Census) -> BTreeSet<PlacementGroupId> {
    let mut groups = BTreeSet::new();
    if census.counts.unreadable_versions + census.counts.unreadable_parts > 0 {
        let short = census
            .placement_groups
            .iter()
            .filter(|one| one.short_blobs > 0);
        groups.extend(short.map(|one| PlacementGroupId::new(one.group)));
    }
    groups
}
