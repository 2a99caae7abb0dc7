//! Placement groups that need work, and the order in which they get a pass.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_census::reports::Obstacle;
use cairn_client::topology::Layout;
use cairn_runtime::{Backoff, Mutex};
use cairn_types::cluster::PlacementGroup;
use cairn_types::id::{DiskId, Epoch, PlacementGroupId};
use futures::StreamExt;
use futures::stream::FuturesUnordered;

use super::pass::{self, Assignment, PassResult, Sequel};
use super::{Backlog, Urgency};
use crate::coordinator::Term;

/// Interval at which the queue is checked for passes that are due.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Number of passes that run at the same time. As many again may start if they are more urgent than one of
/// the running passes.
const CONCURRENCY: usize = 16;

/// Time after a change of a placement group until its disks are fenced, and until a former member loses its
/// copy. Gateways refresh the topology every two seconds, so their requests do not fail because of either.
const NOTICE_GRACE: Duration = Duration::from_secs(3);

/// Pause before a retry from which a failure is shown to the operator: that of the fourth in a row.
const PERSISTENT_FAILURE_INTERVAL: Duration = Duration::from_secs(8);

/// Work of placement groups. A group without work has no entry.
#[derive(Debug, Default)]
pub(crate) struct Queue(Mutex<BTreeMap<PlacementGroupId, GroupWork>>);

/// Work of one placement group. Times are on the monotonic clock.
#[derive(Debug, Default)]
struct GroupWork {
    /// Time of the next pass; `None` if a pass is running and no further one is needed so far.
    due: Option<Duration>,
    /// Urgency of the running pass.
    running: Option<Urgency>,
    backoff: Backoff,
    backlog: Backlog,
    /// Disks that have shards of the group, although they are neither member nor source.
    stale_copies: Vec<DiskId>,
    /// Newest epoch of the group, and the time by which all gateways have seen it.
    noticed: Option<(Epoch, Duration)>,
    obstacle: Option<Obstacle>,
}

impl Queue {
    /// Records the restorable shards that the census has found in a group.
    pub(super) fn record_backlog(&self, group: PlacementGroupId, backlog: Backlog, now: Duration) {
        let mut groups = self.0.lock();
        if backlog.shards > 0 || groups.contains_key(&group) {
            let work = groups.entry(group).or_default();
            work.backlog = backlog;
            if backlog.shards > 0 {
                work.due.get_or_insert(now);
            }
        }
    }

    /// Records that a disk has shards of a group, although it is neither member nor source.
    pub(crate) fn record_stale_copy(&self, group: PlacementGroupId, disk: DiskId, now: Duration) {
        let mut groups = self.0.lock();
        let work = groups.entry(group).or_default();
        if !work.stale_copies.contains(&disk) {
            work.stale_copies.push(disk);
            work.due.get_or_insert(now);
        }
    }

    /// Records that a stale copy needs no more work.
    pub(crate) fn forget_stale_copy(&self, group: PlacementGroupId, disk: DiskId) {
        if let Some(work) = self.0.lock().get_mut(&group) {
            work.stale_copies.retain(|other| *other != disk);
        }
    }

    /// Records that a shard of the group was written.
    pub(super) fn record_shard(&self, group: PlacementGroupId, len_bytes: u64) {
        if let Some(GroupWork { backlog, .. }) = self.0.lock().get_mut(&group) {
            backlog.shards = backlog.shards.saturating_sub(1);
            backlog.bytes = backlog.bytes.saturating_sub(len_bytes);
        }
    }

    pub(crate) fn has_work(&self, group: PlacementGroupId) -> bool {
        self.0.lock().contains_key(&group)
    }

    /// Returns the backlog of all groups together.
    pub(super) fn backlog(&self) -> Backlog {
        let mut sum = Backlog::default();
        let groups = self.0.lock();
        for work in groups.values().filter(|work| work.backlog.shards > 0) {
            sum.merge(work.backlog);
        }
        sum
    }

    /// Returns whether shards that can be restored are lost, and not only on the way to another disk.
    pub(crate) fn has_lost_shards(&self) -> bool {
        self.backlog().urgency != Urgency::Whole
    }

    /// Returns the obstacle of each group that has one.
    pub(super) fn obstacles(&self) -> Vec<Obstacle> {
        let groups = self.0.lock();
        let obstacles = groups.values().filter_map(|work| work.obstacle.clone());
        obstacles.collect()
    }

    /// Adds the groups with open moves, and makes groups that have changed due. If `have_disks_changed`, all
    /// groups become due.
    fn follow(&self, layout: &Layout, have_disks_changed: bool, now: Duration) {
        let mut groups = self.0.lock();
        for open in &layout.topology().maintenance.moves {
            groups.entry(open.group).or_default();
        }
        groups.retain(|id, work| {
            let Some(group) = layout.placement_group(*id) else {
                return work.running.is_some();
            };
            let has_changed = work.noticed.is_none_or(|(epoch, _)| epoch != group.epoch);
            if has_changed {
                work.noticed = Some((group.epoch, now + NOTICE_GRACE));
            }
            if has_changed || have_disks_changed {
                work.due = Some(now);
                work.backoff.reset();
            }
            true
        });
    }

    /// Marks the passes that may start now as running, and returns them.
    fn start_due(&self, term: &Term<'_>, layout: &Layout) -> Vec<Assignment> {
        let (mut groups, now) = (self.0.lock(), term.now());
        let mut running: Vec<Urgency> = groups.values().filter_map(|work| work.running).collect();
        let mut due = Vec::new();
        for (id, work) in groups.iter_mut() {
            // A pass that has nothing to restore would only find that it is too early for the rest.
            let is_early = work.noticed.is_some_and(|(_, at)| now < at)
                && work.backlog.shards == 0
                && layout.moves_of(*id).is_empty();
            if let Some(at) = work
                .due
                .filter(|at| *at <= now && !is_early && work.running.is_none())
                && let Some(group) = layout.placement_group(*id)
            {
                let urgency = work.backlog.urgency.min(urgency_of(term, layout, group));
                due.push((urgency, at, group, work));
            }
        }
        due.sort_by_key(|(urgency, at, ..)| (*urgency, *at));
        let mut assignments = Vec::new();
        for (urgency, _, group, work) in due {
            let may_overtake = running.iter().any(|other| urgency < *other);
            if running.len() >= CONCURRENCY * (1 + usize::from(may_overtake)) {
                break;
            }
            running.push(urgency);
            (work.due, work.running) = (None, Some(urgency));
            assignments.push(Assignment {
                group: group.clone(),
                noticed_at: work.noticed.map_or(now, |(_, at)| at),
                stale_copies: work.stale_copies.clone(),
            });
        }
        assignments
    }

    fn finish(&self, group: PlacementGroupId, result: PassResult, now: Duration) {
        let mut groups = self.0.lock();
        let work = groups.entry(group).or_default();
        work.running = None;
        work.backlog = result.backlog.unwrap_or(work.backlog);
        work.obstacle = result.obstacle;
        match result.sequel {
            Sequel::Nothing if work.due.is_none() => drop(groups.remove(&group)),
            Sequel::Nothing => {}
            Sequel::At(at) => work.due = Some(at),
            // Only a change of the group or of the disks resets the pause, and so overrides the backoff.
            Sequel::Retry { least_pause } => {
                let is_woken = work.due.is_some() && work.backoff.last_delay().is_zero();
                let pause = work.backoff.next_delay();
                if !is_woken {
                    work.due = Some(now + pause.max(least_pause));
                }
                if pause >= PERSISTENT_FAILURE_INTERVAL && work.obstacle.is_none() {
                    work.obstacle = result.error.map(|error| Obstacle {
                        reason: format!("repair keeps failing ({error})"),
                        advice: "check that disk and the log of its node".to_owned(),
                    });
                }
            }
        }
    }
}

/// Estimates the urgency of a group from the state of its disks.
fn urgency_of(term: &Term<'_>, layout: &Layout, group: &PlacementGroup) -> Urgency {
    let is_lost = |(shard, member): &(u8, &DiskId)| match layout.sources(group.id, *shard) {
        [] => !term.disks.is_readable(**member),
        sources => !sources.iter().any(|disk| term.disks.is_readable(*disk)),
    };
    let lost = (0..).zip(&group.members).filter(is_lost).count();
    Urgency::new(
        lost,
        layout.pool(group.pool).map_or(0, |pool| pool.profile.m()),
    )
}

/// Runs the passes that are due, forever.
pub(super) async fn run(term: &Term<'_>) {
    let mut changes = term.disks.changes();
    let mut passes = FuturesUnordered::new();
    loop {
        let layout = term.topology.current();
        let have_disks_changed = changes.borrow_and_update().has_changed();
        term.queue.follow(&layout, have_disks_changed, term.now());
        if !layout.controls().is_repair_paused {
            for assignment in term.queue.start_due(term, &layout) {
                let layout = Arc::clone(&layout);
                passes.push(async move {
                    let result = pass::run(term, &layout, &assignment).await;
                    (assignment.group.id, result)
                });
            }
        }
        tokio::select! {
            Some((group, result)) = passes.next() => term.queue.finish(group, result, term.now()),
            () = tokio::time::sleep(CHECK_INTERVAL) => {}
        }
    }
}
