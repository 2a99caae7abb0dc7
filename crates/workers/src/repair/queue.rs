//! Placement groups that need work, and the order in which they get a sweep or a pass.

use std::collections::BTreeMap;
use std::future::{pending, ready};
use std::sync::Arc;
use std::time::Duration;

use cairn_census::Census;
use cairn_census::reports::Obstacle;
use cairn_census::schedule::{self, Job, Load};
use cairn_cluster_client::topology::Layout;
use cairn_runtime::jobs::{self, DiskNeed, Failure, Interval, JobResult, NoGroups, Outcome};
use cairn_runtime::{Backoff, Mutex};
use cairn_types::cluster::DiskHealth;
use cairn_types::id::{DiskId, Epoch, PlacementGroupId};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use tokio::sync::watch;

use super::pass::{self, Assignment, PassResult, Sequel};
use super::{Backlog, Urgency, sweep};
use crate::coordinator::{StepError, Term};
use crate::disk_states::Outline;

/// Interval at which the queue is checked for passes that are due.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Time without a new move after which sweeps start, so that the groups of a lost disk start together.
const OPENING_GRACE: Duration = Duration::from_millis(400);

/// Time after a change of a placement group until its disks are fenced, and until a former member loses its
/// copy. Gateways refresh the topology every two seconds, so their requests do not fail because of either.
const NOTICE_GRACE: Duration = Duration::from_secs(3);

/// Pause before a retry from which a failure is shown to the operator: that of the fourth in a row.
const PERSISTENT_FAILURE_INTERVAL: Duration = Duration::from_secs(8);

/// Work of placement groups. A group without work has no entry.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    groups: Mutex<BTreeMap<PlacementGroupId, GroupWork>>,
    load: Mutex<Arc<Load>>,
}

/// Work of one placement group. Times are on the monotonic clock.
#[derive(Debug, Default)]
struct GroupWork {
    /// Time of the next pass; `None` if a pass is running and no further one is needed so far.
    due: Option<Duration>,
    /// Running sweep or pass.
    running: Option<Job>,
    /// New members whose sweep is complete.
    swept: Vec<DiskId>,
    /// Number of open moves.
    move_count: usize,
    backoff: Backoff,
    backlog: Backlog,
    /// Disks that have shards of the group for which they are neither member nor source.
    stale_copies: Vec<DiskId>,
    /// Newest epoch of the group, and the time by which all gateways have seen it.
    noticed: Option<(Epoch, Duration)>,
    obstacle: Option<Obstacle>,
    /// Error of the last pass, unless a shard was written since.
    error: Option<StepError>,
}

impl Queue {
    /// Records the restorable shards that the census has found in a group.
    pub(super) fn record_backlog(&self, group: PlacementGroupId, backlog: Backlog, now: Duration) {
        let mut groups = self.groups.lock();
        if backlog.shards > 0 || groups.contains_key(&group) {
            let work = groups.entry(group).or_default();
            work.backlog = backlog;
            if backlog.shards > 0 {
                work.due.get_or_insert(now);
            }
        }
    }

    /// Records that a disk has shards of a group for which it is neither member nor source.
    pub(crate) fn record_stale_copy(&self, group: PlacementGroupId, disk: DiskId, now: Duration) {
        let mut groups = self.groups.lock();
        let work = groups.entry(group).or_default();
        if !work.stale_copies.contains(&disk) {
            work.stale_copies.push(disk);
            work.due.get_or_insert(now);
        }
    }

    /// Records that a stale copy needs no more work.
    pub(crate) fn forget_stale_copy(&self, group: PlacementGroupId, disk: DiskId) {
        if let Some(work) = self.groups.lock().get_mut(&group) {
            work.stale_copies.retain(|other| *other != disk);
        }
    }

    /// Records that a shard of the group was written.
    pub(super) fn record_shard(&self, group: PlacementGroupId, len_bytes: u64) {
        if let Some(GroupWork { backlog, error, .. }) = self.groups.lock().get_mut(&group) {
            *error = None;
            backlog.shards = backlog.shards.saturating_sub(1);
            backlog.bytes = backlog.bytes.saturating_sub(len_bytes);
        }
    }

    /// Returns the use of the disks by the running sweeps and passes.
    pub(super) fn load(&self) -> Arc<Load> {
        Arc::clone(&self.load.lock())
    }

    /// Returns whether a group has no shards that are known to be lost, and no stale copy to rescue shards from.
    pub(super) fn can_wait(&self, group: PlacementGroupId) -> bool {
        self.groups.lock().get(&group).is_none_or(|work| {
            work.backlog.urgency == Urgency::Whole && work.stale_copies.is_empty()
        })
    }

    /// Makes a group due whose sweep has ended.
    pub(super) fn finish_sweep(&self, group: PlacementGroupId, is_complete: bool, now: Duration) {
        if let Some(work) = self.groups.lock().get_mut(&group) {
            let job = work.running.take().filter(|_| is_complete);
            work.swept = job.map_or_default(|job| job.targets);
            work.due = Some(now);
        }
    }

    pub(crate) fn has_work(&self, group: PlacementGroupId) -> bool {
        self.groups.lock().contains_key(&group)
    }

    /// Returns the backlog of all groups together.
    pub(super) fn backlog(&self) -> Backlog {
        let mut sum = Backlog::default();
        let groups = self.groups.lock();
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
        let groups = self.groups.lock();
        let obstacles = groups.values().filter_map(|work| work.obstacle.clone());
        obstacles.collect()
    }

    /// Returns the failure of a group whose last pass has failed, preferably one that leads to no obstacle.
    fn failure(&self) -> Option<Failure> {
        let groups = self.groups.lock();
        let errors = groups
            .iter()
            .filter_map(|(group, work)| Some((group, work.error.as_ref()?)));
        let (group, error) = errors.min_by_key(|(_, error)| leads_to_obstacle(error))?;
        let failure = Failure::of(format!("placement group {group}"), error.to_string());
        Some(if leads_to_obstacle(error) {
            failure.with_own_finding()
        } else {
            failure
        })
    }

    /// Adds the groups with open moves, and makes groups that have changed due. If `have_disks_changed`, all
    /// groups become due.
    fn follow(
        &self,
        layout: &Layout,
        census: Option<&Census>,
        have_disks_changed: bool,
        now: Duration,
    ) {
        let mut groups = self.groups.lock();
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
                work.follow_moves(*id, layout.moves_of(*id).len(), census);
            }
            if has_changed || have_disks_changed {
                work.due = Some(now);
                work.backoff.reset();
            }
            true
        });
    }

    /// Marks the passes and the sweeps that may start now as running, and returns them.
    fn start_due(&self, term: &Term<'_>, layout: &Layout) -> (Vec<Assignment>, Vec<Job>) {
        let mut groups = self.groups.lock();
        let now = term.now();
        let mut running: Vec<Job> = groups
            .values()
            .filter_map(|work| work.running.clone())
            .collect();
        let moving = groups.values().filter(|work| work.move_count > 0);
        let mut notices = moving.filter_map(|work| work.noticed);
        let are_moves_opening = notices.any(|(_, at)| now + NOTICE_GRACE < at + OPENING_GRACE);
        let mut due = Vec::new();
        for (id, work) in groups.iter() {
            // A pass that has nothing to restore would only find that it is too early for the rest.
            let is_early = work.noticed.is_some_and(|(_, at)| now < at)
                && match work.move_count {
                    0 => work.backlog.shards == 0,
                    _ => are_moves_opening,
                };
            if let Some(at) = work
                .due
                .filter(|at| *at <= now && !is_early && work.running.is_none())
                && let Some(group) = layout.placement_group(*id)
            {
                let mut job = Job::new(layout, group, &|disk| term.disks.is_readable(disk));
                job.urgency = job.urgency.min(work.backlog.urgency);
                due.push((at, job));
            }
        }
        due.sort_unstable_by_key(|(at, job)| (*at, job.group));
        let due: Vec<Job> = due.into_iter().map(|(_, job)| job).collect();
        let mut passes = Vec::new();
        let mut sweeps = Vec::new();
        for job in schedule::start(&running, &due) {
            let started = groups
                .get_mut(&job.group)
                .zip(layout.placement_group(job.group));
            let (work, group) = started.expect("the job was made from these");
            let mut unswept = job.targets.iter().filter(|disk| !work.swept.contains(disk));
            if unswept.any(|disk| sweep::takes_shards(term, *disk)) {
                sweeps.push(job.clone());
            } else {
                passes.push(Assignment {
                    group: group.clone(),
                    noticed_at: work.noticed.map_or(now, |(_, at)| at),
                    stale_copies: work.stale_copies.clone(),
                });
            }
            work.due = None;
            work.running = Some(job.clone());
            running.push(job);
        }
        *self.load.lock() = Arc::new(Load::new(&running));
        running.retain(Job::is_rebuild);
        if !running.is_empty() {
            term.progress
                .record_rebuilds(schedule::parallelism(&running));
        }
        (passes, sweeps)
    }

    fn finish(&self, group: PlacementGroupId, result: PassResult, now: Duration) {
        let mut groups = self.groups.lock();
        let work = groups.entry(group).or_default();
        work.running = None;
        work.backlog = result.backlog.unwrap_or(work.backlog);
        work.obstacle = result.obstacle;
        work.error = result.error;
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
                    let error = work.error.as_ref().filter(|error| leads_to_obstacle(error));
                    work.obstacle = error.map(|error| Obstacle {
                        reason: format!("repair keeps failing ({error})"),
                        advice: "check that disk and the log".to_owned(),
                    });
                }
            }
        }
    }
}

impl GroupWork {
    /// Records the number of open moves. Until the shards of a new move are counted, which may take hours, the
    /// backlog has the size of a member at the last census.
    fn follow_moves(&mut self, group: PlacementGroupId, count: usize, census: Option<&Census>) {
        let opened = count.saturating_sub(std::mem::replace(&mut self.move_count, count)) as u64;
        if count == 0 {
            self.swept.clear();
        }
        let sizes = census.map_or(&[][..], |census| &census.placement_groups);
        let at = sizes.binary_search_by_key(&group.get(), |size| size.group);
        if let Some(size) = at.ok().and_then(|at| sizes.get(at)) {
            self.backlog.shards = self.backlog.shards.max(opened * size.blobs);
            self.backlog.bytes = self.backlog.bytes.max(opened * size.member_bytes);
        }
    }
}

/// Whether an error becomes an obstacle if it is repeated. One of the metadata does not, because an election causes it.
const fn leads_to_obstacle(error: &StepError) -> bool {
    matches!(error, StepError::Disk(_))
}

/// Running sweeps and passes.
struct Dispatcher<'a, 'term> {
    term: &'a Term<'term>,
    changes: watch::Receiver<Option<Outline>>,
    passes: FuturesUnordered<BoxFuture<'a, (PlacementGroupId, PassResult)>>,
    sweeps: FuturesUnordered<BoxFuture<'a, ()>>,
    /// Whether a pass has failed since the last run.
    has_failed: bool,
}

/// Runs the sweeps and passes that are due, forever.
pub(super) async fn run(term: &Term<'_>) {
    let dispatcher = Dispatcher {
        term,
        changes: term.disks.changes(),
        passes: FuturesUnordered::new(),
        sweeps: FuturesUnordered::new(),
        has_failed: false,
    };
    let job = jobs::Job::new(
        "repair lost data",
        Interval::Beat(CHECK_INTERVAL),
        NoGroups,
        DiskNeed::None,
    )
    .at_once();
    job.repeat_or_wake(
        dispatcher,
        |dispatcher| Box::pin(dispatcher.finish_next()),
        |dispatcher, _| Box::pin(ready(dispatcher.start_due())),
    )
    .await;
}

impl Dispatcher<'_, '_> {
    /// Drives the sweeps and passes until one has ended. Cancel safe.
    async fn finish_next(&mut self) {
        tokio::select! {
            Some((group, result)) = self.passes.next() => {
                self.has_failed = result.error.is_some();
                self.term.queue.finish(group, result, self.term.now());
            }
            Some(()) = self.sweeps.next() => {}
            else => pending().await,
        }
    }

    fn start_due(&mut self) -> JobResult {
        let term = self.term;
        let layout = term.topology.current();
        let have_disks_changed = self.changes.borrow_and_update().has_changed();
        let census = term.census.last();
        term.queue
            .follow(&layout, census.as_deref(), have_disks_changed, term.now());
        if !layout.controls().is_repair_paused {
            let (assignments, jobs) = term.queue.start_due(term, &layout);
            // A slow target would hold up all groups of its sweep.
            let is_slow = |disk: &DiskId| term.disks.health(*disk) == Some(DiskHealth::Slow);
            let (slow, prompt): (Vec<_>, Vec<_>) = jobs
                .into_iter()
                .partition(|job| job.targets.iter().any(is_slow));
            for groups in [schedule::sweeps(&prompt), schedule::sweeps(&slow)].concat() {
                self.sweeps
                    .push(Box::pin(sweep::run(term, Arc::clone(&layout), groups)));
            }
            for assignment in assignments {
                let layout = Arc::clone(&layout);
                self.passes.push(Box::pin(async move {
                    let result = pass::run(term, &layout, &assignment).await;
                    (assignment.group.id, result)
                }));
            }
        }
        let has_failed = std::mem::take(&mut self.has_failed);
        match term.queue.failure() {
            _ if layout.controls().is_repair_paused => Ok(Outcome::StandBy),
            Some(failure) if has_failed => Err(failure),
            // The failed pass has not been repeated yet.
            Some(_) => Ok(Outcome::NotDue),
            None => Ok(Outcome::Done),
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_cluster_client::{QueryError, ShardError};

    use super::*;

    const FIRST: PlacementGroupId = PlacementGroupId::new(1);
    const SECOND: PlacementGroupId = PlacementGroupId::new(2);

    fn finish(queue: &Queue, group: PlacementGroupId, error: Option<StepError>) {
        let result = PassResult {
            sequel: Sequel::Retry {
                least_pause: Duration::ZERO,
            },
            backlog: None,
            obstacle: None,
            error,
        };
        queue.finish(group, result, Duration::ZERO);
    }

    #[test]
    fn failure_of_a_pass_stays_until_its_group_makes_progress() {
        let queue = Queue::default();
        let of_disk = || StepError::from(ShardError::late(DiskId::new(1)));
        let of_metadata = || StepError::from(QueryError::unexpected_view());
        let failure = |group, error: StepError| {
            Failure::of(format!("placement group {group}"), error.to_string())
        };

        for _ in 0..10 {
            finish(&queue, FIRST, Some(of_disk()));
            finish(&queue, SECOND, Some(of_metadata()));
        }
        assert_eq!(queue.obstacles().len(), 1);
        assert_eq!(queue.failure(), Some(failure(SECOND, of_metadata())));

        finish(&queue, SECOND, None);
        let explained = failure(FIRST, of_disk()).with_own_finding();
        assert_eq!(queue.failure(), Some(explained));

        queue.record_shard(FIRST, 1);
        assert_eq!(queue.failure(), None);
    }
}
