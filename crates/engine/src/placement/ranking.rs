//! Draws among the placement groups that are fittest for a new blob, without ranking all groups for each blob.
//!
//! No group ranks above one whose members are all well. While such groups are common, a few draws find two of
//! them. Otherwise all groups are ranked, once for each topology and state of the disks.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use cairn_cluster_client::topology::Layout;
use cairn_runtime::Mutex;
use cairn_types::cluster::{PlacementGroup, Pool};
use cairn_types::id::{DiskId, Epoch, PlacementGroupId, PoolId};

use super::DiskStates;
use super::fallback_plan::FallbackPlans;

/// Number of random groups that are tried before a ranking is used.
const DRAWS_MAX: usize = 8;

/// Fitness of a group for a new blob. A greater value is better, and earlier fields take precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    /// Whether the live members are a write quorum of the group.
    pub(super) has_quorum: bool,
    /// Whether the writable members would be one if their failure domains did not matter.
    pub(super) has_profile_quorum: bool,
    /// Number of live members that are not slow.
    prompt: usize,
    /// Number of members that can be written to, and are not doubtful.
    live: usize,
    /// Number of members that can be written to.
    pub(super) writable: usize,
    /// Number of members that are not draining. A draining member still takes its shard.
    staying: usize,
}

/// Groups to draw from.
pub(super) struct Candidates<'a> {
    pub(super) layout: &'a Layout,
    pub(super) pool: &'a Pool,
    /// Preferred or active groups of the pool.
    pub(super) groups: &'a [PlacementGroupId],
}

/// Results of passes over all groups, which hold until the topology or the state of a disk changes.
#[derive(Debug, Default)]
pub(crate) struct Rankings {
    /// Newest rankings, by pool and number of candidates. That number separates the preferred groups from the active
    /// ones, which include them.
    newest: Mutex<HashMap<(PoolId, usize), Arc<Ranking>>>,
    pub(super) fallbacks: FallbackPlans,
}

#[derive(Debug)]
struct Ranking {
    /// Epoch of the topology for which the ranking holds.
    epoch: Epoch,
    /// States of the disks for which the ranking holds.
    impaired: BTreeMap<DiskId, Impairment>,
    rank: Rank,
    /// Groups of the best rank.
    best: Vec<PlacementGroupId>,
}

/// State of a disk that is not well. A greater value is worse.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Impairment {
    Slow,
    /// Left to fallback groups, which use the disk only if that improves their protection.
    Doubtful,
    Unwritable,
}

impl Rank {
    /// Ranks a group by the present states of its members.
    fn now(group: &PlacementGroup, layout: &Layout, pool: &Pool, disks: &impl DiskStates) -> Self {
        Self::of(group, layout, pool, |disk| impairment(disks, disk))
    }

    fn of(
        group: &PlacementGroup,
        layout: &Layout,
        pool: &Pool,
        impairment: impl Fn(DiskId) -> Option<Impairment>,
    ) -> Self {
        let mut prompt = 0;
        let mut live = 0;
        let mut writable = 0;
        let mut staying = 0;
        for disk in &group.members {
            let impairment = impairment(*disk);
            prompt += usize::from(impairment.is_none());
            live += usize::from(impairment < Some(Impairment::Doubtful));
            writable += usize::from(impairment != Some(Impairment::Unwritable));
            staying += usize::from(!layout.condition(*disk).is_draining());
        }
        let has_profile_quorum = writable >= pool.profile.write_quorum();
        let has_quorum = live == group.members.len()
            || (has_profile_quorum && live >= layout.write_quorum(pool.profile, &group.members));
        Self {
            has_quorum,
            has_profile_quorum,
            prompt,
            live,
            writable,
            staying,
        }
    }
}

impl Rankings {
    /// Returns the best rank of the candidates, and two random ones of that rank, which may be the same. Returns
    /// `None` if there are no candidates. `draw` returns a random index below its argument.
    ///
    /// Cost: constant while most groups are well, otherwise linear in the number of disks.
    pub(super) fn draw_two<'a>(
        &self,
        candidates: &Candidates<'a>,
        disks: &impl DiskStates,
        draw: &mut impl FnMut(usize) -> usize,
    ) -> Option<(Rank, [&'a PlacementGroup; 2])> {
        let layout = candidates.layout;
        let pool = candidates.pool;
        if candidates.groups.is_empty() {
            return None;
        }
        let mut draw_from =
            |ids: &[PlacementGroupId]| layout.placement_group(*ids.get(draw(ids.len()))?);
        let width = pool.profile.width();
        let mut well = (0..DRAWS_MAX).filter_map(|_| {
            let group = draw_from(candidates.groups)?;
            let rank = Rank::now(group, layout, pool, disks);
            (rank.prompt == width && rank.staying == width).then_some((rank, group))
        });
        if let Some(((rank, first), (_, second))) = well.next().zip(well.next()) {
            return Some((rank, [first, second]));
        }
        let ranking = self.current(candidates, disks)?;
        let drawn = [draw_from(&ranking.best)?, draw_from(&ranking.best)?];
        Some((ranking.rank, drawn))
    }

    fn current(
        &self,
        candidates: &Candidates<'_>,
        disks: &impl DiskStates,
    ) -> Option<Arc<Ranking>> {
        let layout = candidates.layout;
        let pool = candidates.pool;
        let epoch = layout.topology().epoch;
        let key = (pool.id, candidates.groups.len());
        let impaired = impaired_disks(layout, disks);
        let known = self.newest.lock().get(&key).cloned();
        let known = known.filter(|known| known.epoch == epoch && known.impaired == impaired);
        if known.is_some() {
            return known;
        }
        let rank = |group| Rank::of(group, layout, pool, |disk| impaired.get(&disk).copied());
        let groups = layout.groups(candidates.groups);
        let ranked: Vec<_> = groups.map(|group| (rank(group), group.id)).collect();
        let rank = ranked.iter().map(|(rank, _)| *rank).max()?;
        let best = ranked.into_iter().filter(|(other, _)| *other == rank);
        let ranking = Arc::new(Ranking {
            epoch,
            impaired,
            rank,
            best: best.map(|(_, group)| group).collect(),
        });
        let mut rankings = self.newest.lock();
        rankings.retain(|_, other| other.epoch >= epoch);
        rankings.insert(key, Arc::clone(&ranking));
        Some(ranking)
    }
}

/// Returns the states of all disks that are not well.
pub(super) fn impaired_disks(
    layout: &Layout,
    disks: &impl DiskStates,
) -> BTreeMap<DiskId, Impairment> {
    let all = layout.topology().disks.iter();
    all.filter_map(|disk| Some((disk.id, impairment(disks, disk.id)?)))
        .collect()
}

pub(super) fn impairment(disks: &impl DiskStates, disk: DiskId) -> Option<Impairment> {
    if !disks.is_writable(disk) {
        Some(Impairment::Unwritable)
    } else if disks.is_doubtful(disk) {
        Some(Impairment::Doubtful)
    } else {
        disks.is_slow(disk).then_some(Impairment::Slow)
    }
}
