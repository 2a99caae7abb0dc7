//! Decisions of the coordinator about disks and members. Does no I/O, so that simulations can run them too.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cairn_census::Census;
use cairn_census::placement::{DiskUsage, NoReplacement, PlannedMove, Replacer, Usage};
use cairn_cluster_client::shards::DiskSummary;
use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::{DiskHealth, PlacementGroup};
use cairn_types::id::{DiskId, NodeId, PlacementGroupId};
use cairn_types::namespace::MaintenanceMutation;
use cairn_types::namespace::maintenance::MAX_BATCH_LEN;

use crate::disk_states::{Absences, DiskStates, NodeReport, NodeReports};
use crate::moves::Rebalancer;

/// State of a coordinator without its clients. The caller supplies the reports and the monotonic time, and commits
/// the mutations.
#[derive(Debug)]
pub struct Decisions {
    reports: NodeReports,
    disks: DiskStates,
    absences: Absences,
    rebalancer: Rebalancer,
}

/// Input of decisions.
#[derive(Clone, Copy)]
pub(crate) struct Situation<'a> {
    pub(crate) layout: &'a Layout,
    pub(crate) disks: &'a DiskStates,
    pub(crate) absences: &'a Absences,
    /// Time on the monotonic clock.
    pub(crate) now: Duration,
}

impl Decisions {
    /// Creates the state of a new coordinator.
    pub fn new(away_grace: Duration) -> Self {
        Self {
            reports: NodeReports::default(),
            disks: DiskStates::default(),
            absences: Absences::new(away_grace),
            rebalancer: Rebalancer::default(),
        }
    }

    /// Records the disks that each node lists, or `None` if it is silent. Returns the changes of health, and the
    /// replaced disks that can be retired.
    pub fn judge_disks(
        &mut self,
        layout: &Arc<Layout>,
        replies: Vec<(NodeId, Option<Vec<DiskSummary>>)>,
        now: Duration,
    ) -> (Vec<MaintenanceMutation>, Vec<DiskId>) {
        for (node, disks) in replies {
            let report = disks.map_or(NodeReport::Silence { since: now }, |disks| {
                NodeReport::Reply {
                    layout: Arc::clone(layout),
                    disks,
                    has_unlabelled: false,
                }
            });
            self.reports.record(node, report);
        }
        self.disks
            .update(layout, &mut self.reports, &self.absences, now);
        self.disks.due_changes(layout)
    }

    /// Returns the next moves away from lost and draining disks.
    pub fn replace_members(
        &self,
        layout: &Layout,
        census: &Census,
        now: Duration,
    ) -> Vec<MaintenanceMutation> {
        let disks = &self.disks;
        let absences = &self.absences;
        absences.record(&layout.topology().maintenance.conditions, now);
        let situation = Situation {
            layout,
            disks,
            absences,
            now,
        };
        let mut groups = situation.groups_with_leaving_members();
        groups.retain(|group| situation.is_readable(group));
        situation.replacements(&groups, Some(census)).0
    }

    /// Returns the next moves of rebalancing. `has_lost_shards` is set while rebuilds are pending.
    pub fn rebalance(
        &mut self,
        layout: &Layout,
        census: &Census,
        has_lost_shards: bool,
        now: Duration,
    ) -> Vec<MaintenanceMutation> {
        let disks = &self.disks;
        let absences = &self.absences;
        let situation = Situation {
            layout,
            disks,
            absences,
            now,
        };
        self.rebalancer
            .plan(situation, Some(census), has_lost_shards, &|_| false)
    }
}

impl<'a> Situation<'a> {
    pub(crate) fn must_leave(self, disk: DiskId) -> bool {
        self.layout.condition(disk).is_draining() || self.is_lost(disk)
    }

    /// Returns whether the cluster no longer counts on a disk: it has failed, takes no more writes, or has been
    /// gone for the whole grace.
    pub(crate) fn is_lost(self, disk: DiskId) -> bool {
        let condition = self.layout.condition(disk);
        match condition.health {
            DiskHealth::Failed => !self.disks.is_readable(disk),
            DiskHealth::ReadOnly => {
                matches!(self.disks.health(disk), None | Some(DiskHealth::ReadOnly))
            }
            DiskHealth::Gone => {
                !self.disks.is_readable(disk) && self.absences.has_expired(&condition, self.now)
            }
            DiskHealth::In | DiskHealth::Slow | DiskHealth::Full => false,
        }
    }

    /// Returns the groups with a member that should be replaced now, those with the fewest survivors first.
    ///
    /// Cost: linear in the disks and in the affected groups.
    pub(crate) fn groups_with_leaving_members(self) -> Vec<&'a PlacementGroup> {
        let layout = self.layout;
        let mut ids = BTreeSet::new();
        let maintenance = &layout.topology().maintenance;
        for condition in maintenance
            .conditions
            .iter()
            .filter(|one| self.must_leave(one.disk))
        {
            ids.extend(layout.groups_on(condition.disk).map(|(group, _)| group.id));
        }
        if self.disks.has_any(DiskHealth::Full) {
            ids.extend(maintenance.moves.iter().map(|open| open.group));
        }
        ids.extend(layout.groups_with_wrong_class());
        let mut ranked: Vec<_> = (ids.into_iter().filter_map(|id| layout.placement_group(id)))
            .filter(|group| !self.leaving_members(group).is_empty())
            .map(|group| (self.readable_shards(group), group.id))
            .collect();
        ranked.sort_unstable();
        ranked
            .iter()
            .filter_map(|(_, id)| layout.placement_group(*id))
            .collect()
    }

    /// Returns whether enough disks of a group serve reads to rebuild the others.
    pub(crate) fn is_readable(self, group: &PlacementGroup) -> bool {
        let pool = self.layout.pool(group.pool);
        pool.is_some_and(|pool| self.readable_shards(group) >= pool.profile.k())
    }

    /// Returns a move for each of the `groups` until a batch is full, and the groups for which there is none. A
    /// slow disk is chosen only if there is no other.
    pub(crate) fn replacements(
        self,
        groups: &[&'a PlacementGroup],
        census: Option<&Census>,
    ) -> (
        Vec<MaintenanceMutation>,
        Vec<(&'a PlacementGroup, NoReplacement)>,
    ) {
        let mut openings = Vec::new();
        let mut blocked = Vec::new();
        if groups.is_empty() {
            return (openings, blocked);
        }
        let usage = self.usage(census);
        let mut replacer = Replacer::new(self.layout, &usage);
        let is_prompt = |disk| self.disks.health(disk) == Some(DiskHealth::In);
        let takes_shards = |disk| {
            matches!(
                self.disks.health(disk),
                Some(DiskHealth::In | DiskHealth::Slow)
            )
        };
        for group in groups {
            let mut chosen = Err(NoReplacement::Unknown);
            for shard in self.leaving_members(group) {
                chosen = chosen
                    .or_else(|_| replacer.choose(group.id, shard, &is_prompt))
                    .or_else(|_| replacer.choose(group.id, shard, &takes_shards));
            }
            match chosen {
                Ok(planned) => openings.extend(self.opening(&planned)),
                Err(NoReplacement::Unknown) => {}
                Err(no_place) => blocked.push((*group, no_place)),
            }
            if openings.len() == MAX_BATCH_LEN {
                break;
            }
        }
        (openings, blocked)
    }

    /// Returns the mutation that opens a move, and that is refused if the group has changed since the plan.
    pub(crate) fn opening(self, planned: &PlannedMove) -> Option<MaintenanceMutation> {
        Some(MaintenanceMutation::OpenMove {
            group: planned.group,
            epoch: self.layout.placement_group(planned.group)?.epoch,
            shard: planned.shard,
            to: planned.to,
        })
    }

    /// Returns the space of the disks, and the sizes of the placement groups at a census.
    pub(crate) fn usage(self, census: Option<&Census>) -> Usage {
        let disks = self.disks.readable();
        let disks = disks.iter().map(|disk| (disk.disk, DiskUsage::from(disk)));
        let sizes = census.map_or_default(Census::member_bytes).into_iter();
        Usage {
            disks: disks.collect(),
            groups: sizes
                .map(|(group, bytes)| (PlacementGroupId::new(group), bytes))
                .collect(),
        }
    }

    /// Returns the indexes of the members that should be replaced now, those that serve no reads first.
    ///
    /// A member that still takes writes is replaced only while no other member of the group moves. So a gateway
    /// with an outdated topology loses at most one shard of a write to the fences.
    fn leaving_members(self, group: &PlacementGroup) -> Vec<u8> {
        let moves = self.layout.moves_of(group.id);
        let mut leaving = Vec::new();
        for (shard, &member) in (0..).zip(&group.members) {
            let health = self.disks.health(member);
            let is_moving = moves.iter().any(|open| open.shard == shard);
            let has_filled_up = is_moving && health == Some(DiskHealth::Full);
            let takes_writes = health.is_some_and(|health| health != DiskHealth::ReadOnly);
            let has_turn = !takes_writes || is_moving || moves.is_empty();
            let is_unfit = has_filled_up || self.layout.has_wrong_class(group, member);
            if has_turn && (is_unfit || self.must_leave(member)) {
                leaving.push((health.is_some(), shard));
            }
        }
        leaving.sort_unstable();
        leaving.into_iter().map(|(_, shard)| shard).collect()
    }

    /// Returns the number of a group's indexes with a member or a source that serves reads.
    fn readable_shards(self, group: &PlacementGroup) -> usize {
        let is_readable = |(shard, member): &(u8, &DiskId)| {
            let mut holders = self
                .layout
                .sources(group.id, *shard)
                .iter()
                .chain([*member]);
            holders.any(|disk| self.disks.is_readable(*disk))
        };
        (0..).zip(&group.members).filter(is_readable).count()
    }
}
