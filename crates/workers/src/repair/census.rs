//! Periodic comparison of all metadata with all disks. It publishes the census that status and metrics show,
//! finds the placement groups that need work, and finds the collector's orphans.

mod counting;
mod postponing;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_census::reports::CENSUS_RECORD;
use cairn_census::{Census, GivenUp, GroupTotals, PASS_RECORD, Pass};
use cairn_cluster_client::QueryError;
use cairn_runtime::jobs::{DiskNeed, Failure, Interval, Job, JobResult, NoGroups, Outcome, Run};
use cairn_runtime::{Mutex, millis, polling};
use cairn_types::cluster::DiskHealth;
use cairn_types::id::{BlobId, Epoch, PlacementGroupId};
use cairn_types::time::Timestamp;
use tokio::sync::watch;

use crate::collect::Collector;
use crate::coordinator::Term;
use crate::disk_states::Outline;
use crate::moves::stale;

/// Interval at which the need for a census is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Age at which a record is written again although its counts are the same, so that it shows a recent time.
const REWRITE_INTERVAL: Duration = Duration::from_mins(30);

/// Longest pause between two censuses.
const LONGEST_INTERVAL: Duration = Duration::from_hours(6);

/// Interval at which a pass saves its position. A shorter pass writes nothing unless it fails.
const SAVE_INTERVAL: Duration = Duration::from_secs(30);

/// Pause before the steps that follow a census are repeated after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Last census, and the need for the next one.
#[derive(Debug, Default)]
pub(crate) struct CensusState {
    last: Mutex<Option<Arc<Census>>>,
    is_requested: AtomicBool,
    /// Unreferenced blobs that the last pass has found, so that they do not make the digests differ again.
    strays: Mutex<BTreeMap<PlacementGroupId, BTreeSet<BlobId>>>,
    /// Some of the strays on which the collector has failed.
    uncollected: Mutex<BTreeSet<BlobId>>,
    totals: GroupTotals,
}

/// Pass that has been interrupted.
#[derive(Default)]
struct UnfinishedPass {
    pass: Option<Pass>,
    /// Number of counted blobs in the work record; `None` if there is no such record.
    saved_blobs: Option<u64>,
}

/// Reason for the next census.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Occasion {
    /// Disks or the topology have changed, or repair has made progress.
    Change,
    /// The search for orphans is due.
    Collection,
    /// Shards are missing, or will be because a member takes none; or the last census is not published.
    Shortfall,
    Routine,
    /// Like `Routine`, while the contents of the disks do not change.
    Idle,
}

impl CensusState {
    /// Returns the last census. It may be that of an earlier coordinator.
    pub(crate) fn last(&self) -> Option<Arc<Census>> {
        self.last.lock().clone()
    }

    /// Makes the next census start soon.
    pub(crate) fn request(&self) {
        self.is_requested.store(true, Ordering::Relaxed);
    }

    /// Records that a shard was restored, which outdates a census that shows a shortfall.
    pub(super) fn record_repair(&self) {
        if !self.is_whole() {
            self.request();
        }
    }

    /// Whether the last census looks far older than any pause allows, as it does after a step of the clock.
    fn looks_outdated(&self, now: Timestamp) -> bool {
        let age_ms = |last: Arc<Census>| now.as_millis().saturating_sub(last.finished_ms);
        self.last().map_or(0, age_ms) > millis(2 * LONGEST_INTERVAL)
    }

    fn is_whole(&self) -> bool {
        self.last().is_some_and(|census| census.counts.is_whole())
    }
}

impl Occasion {
    /// Returns the reason for the next census if nothing has changed since the last one.
    fn without_change(term: &Term<'_>, is_published: bool) -> Self {
        if term.collector.is_some_and(Collector::is_due) {
            Self::Collection
        } else if !(is_published && term.census.is_whole() && all_members_take_shards(term)) {
            Self::Shortfall
        } else if term.disks.is_idle(term.now()) {
            Self::Idle
        } else {
            Self::Routine
        }
    }

    /// Returns the pause after a census that took `duration`.
    fn pause(self, duration: Duration) -> Duration {
        let (factor, shortest_secs) = match self {
            Self::Change => (2, 0),
            // A small store collects as often as configured.
            Self::Collection if duration < Duration::from_secs(1) => (0, 0),
            Self::Collection => (10, 0),
            Self::Shortfall => (10, 2),
            Self::Routine => (100, 30),
            Self::Idle => (100, 120),
        };
        (duration * factor).clamp(Duration::from_secs(shortest_secs), LONGEST_INTERVAL)
    }
}

/// Complete pass, from which the time of the next one follows.
struct EndedPass {
    /// Epoch of the topology at the start.
    epoch: Epoch,
    /// End on the monotonic clock.
    ended: Duration,
    duration: Duration,
}

impl EndedPass {
    /// Returns whether the pause after this pass is over. `is_published` is set if its result was stored.
    fn is_next_due(&self, term: &Term<'_>, have_disks_changed: bool, is_published: bool) -> bool {
        let has_changed = have_disks_changed
            || term.census.is_requested.load(Ordering::Relaxed)
            || term.census.looks_outdated(term.clock.now())
            || term.topology.current().topology().epoch != self.epoch;
        let occasion = if has_changed {
            Occasion::Change
        } else {
            Occasion::without_change(term, is_published)
        };
        term.since(self.ended) >= occasion.pause(self.duration)
    }
}

/// State that is carried over from one census to the next.
struct CensusTaker {
    /// `None` until the records of an earlier coordinator have been read.
    unfinished: Option<UnfinishedPass>,
    changes: watch::Receiver<Option<Outline>>,
    /// Time at which the last census was stored; `None` if that has failed.
    written_at: Option<Duration>,
    previous: Option<EndedPass>,
    /// Time at which the steps after the last census are repeated; `None` if they have succeeded.
    retry_at: Option<Duration>,
}

/// Takes a census now, and then whenever one is due.
pub(super) async fn run(term: &Term<'_>) {
    let interval = term.collector.map_or(Duration::MAX, Collector::interval);
    let taker = CensusTaker {
        unfinished: None,
        changes: term.disks.changes(),
        written_at: None,
        previous: None,
        retry_at: None,
    };
    let beat = Interval::Beat(CHECK_INTERVAL.min(interval));
    let job = Job::new("take a census", beat, NoGroups, DiskNeed::KeptAwake).at_once();
    job.repeat((term, taker), |(term, taker), run| {
        Box::pin(taker.take_if_due(term, run))
    })
    .await;
}

impl CensusTaker {
    async fn take_if_due(&mut self, term: &Term<'_>, run: &mut Run) -> JobResult {
        let unfinished = match &mut self.unfinished {
            Some(unfinished) => unfinished,
            unread => unread.insert(load(term).await?),
        };
        let have_disks_changed = self.changes.has_changed().unwrap_or(false);
        if let Some(pass) = &self.previous
            && !pass.is_next_due(term, have_disks_changed, self.written_at.is_some())
        {
            return Box::pin(self.retry_if_due(term)).await;
        }
        self.previous = None;
        postponing::await_disks(term).await;
        let started = term.now();
        let epoch = term.topology.current().topology().epoch;
        term.census.is_requested.store(false, Ordering::Relaxed);
        self.changes.mark_unchanged();
        let now = term.clock.now();
        unfinished
            .pass
            .take_if(|pass| !pass.is_worth_continuing(now));
        let is_continued = unfinished.pass.is_some();
        let counted = Box::pin(unfinished.count(term)).await;
        let duration = term.since(started);
        let delay = (duration * 2).clamp(CHECK_INTERVAL, SAVE_INTERVAL);
        let census = counted.inspect_err(|_| run.wait_next(Interval::Pause(delay)))?;
        let duration_ms = census.finished_ms.saturating_sub(census.started_ms);
        let published = publish(term, Arc::new(census), self.written_at).await;
        self.written_at = published.as_ref().ok().copied();
        if unfinished.saved_blobs.is_some() && term.records.delete(PASS_RECORD).await.is_ok() {
            unfinished.saved_blobs = None;
        }
        record_pass(term, duration_ms);
        let result = Box::pin(self.follow_up(term, published.map(drop))).await;
        // The first part of a continued pass has missed all changes since, and its backlog may be forgotten.
        if is_continued {
            run.wait_next(Interval::NONE);
        } else {
            self.previous = Some(EndedPass {
                epoch,
                ended: term.now(),
                duration,
            });
        }
        result
    }

    /// Repeats the steps after the last census if one has failed, because the next census may be hours away.
    async fn retry_if_due(&mut self, term: &Term<'_>) -> JobResult {
        if self.retry_at.is_none_or(|at| term.now() < at) {
            return Ok(Outcome::NotDue);
        }
        let mut published = Ok(());
        if self.written_at.is_none()
            && let Some(last) = term.census.last()
        {
            published = publish(term, last, None)
                .await
                .map(|at| self.written_at = Some(at));
        }
        self.follow_up(term, published).await
    }

    /// Takes the steps that follow the publication of a census. A failure of one does not hold up the others.
    async fn follow_up(&mut self, term: &Term<'_>, published: Result<(), Failure>) -> JobResult {
        let forgotten = Box::pin(forget_readable(term)).await;
        let searched = stale::search_disks(term).await;
        let collected = Box::pin(collect_again(term)).await;
        let result = published.and(forgotten).and(searched).and(collected);
        self.retry_at = result
            .is_err()
            .then(|| term.now() + polling::scaled(RETRY_INTERVAL));
        result.map(|()| Outcome::Done)
    }
}

/// Passes the strays to the collector on which it has failed, and keeps them if it fails again.
async fn collect_again(term: &Term<'_>) -> Result<(), Failure> {
    let strays = term.census.uncollected.lock().clone();
    if let Some(collector) = term.collector
        && !strays.is_empty()
    {
        let round = collector.begin_round().await;
        let collected = round.collect(&strays).await;
        collected.map_err(|failure| Failure::of("collect orphans", failure))?;
        term.census.uncollected.lock().clear();
    }
    Ok(())
}

/// Ends the giving up of blobs that have come back.
async fn forget_readable(term: &Term<'_>) -> Result<(), Failure> {
    let layout = term.topology.current();
    let forgotten = GivenUp::forget_readable(&term.surveyor, &layout).await;
    forgotten.map_err(|error| Failure::of("check the blobs that were given up", error))?;
    Ok(())
}

fn record_pass(term: &Term<'_>, duration_ms: u64) {
    let gauge = term
        .metrics
        .gauge("cairn_census_last_pass_milliseconds", &[]);
    gauge.set(duration_ms.try_into().unwrap_or(i64::MAX));
    term.metrics.counter("cairn_census_passes_total", &[]).inc();
}

fn all_members_take_shards(term: &Term<'_>) -> bool {
    let layout = term.topology.current();
    layout.topology().disks.iter().all(|disk| {
        let health = term.disks.health(disk.id);
        matches!(health, Some(DiskHealth::In | DiskHealth::Slow))
            || layout.groups_on(disk.id).next().is_none()
    })
}

/// Makes a census the last one, and writes its record unless that is recent and has the same counts.
/// Returns the time at which the record was written. `written_at` is the previous one; `None` if it may be outdated.
async fn publish(
    term: &Term<'_>,
    census: Arc<Census>,
    written_at: Option<Duration>,
) -> Result<Duration, Failure> {
    let written_at = written_at.filter(|_| !term.census.looks_outdated(term.clock.now()));
    let last = term.census.last.lock().replace(Arc::clone(&census));
    if let Some(at) = written_at
        && term.since(at) < REWRITE_INTERVAL
        && last.is_some_and(|last| last.has_same_counts(&census))
    {
        return Ok(at);
    }
    let written = term.records.put(CENSUS_RECORD, census.to_record()).await;
    written.map_err(|error| Failure::of("publish the census", error))?;
    Ok(term.now())
}

/// Reads the last census and the unfinished pass of an earlier coordinator.
async fn load(term: &Term<'_>) -> Result<UnfinishedPass, QueryError> {
    let last = term.records.get(CENSUS_RECORD).await?;
    let last = last.and_then(|record| Census::from_record(&record));
    let last_started_ms = last.as_ref().map_or(0, |last| last.started_ms);
    // The sizes in the last census let moves begin before the first census of this coordinator has ended.
    *term.census.last.lock() = last.map(Arc::new);
    let Some(record) = term.records.get(PASS_RECORD).await? else {
        return Ok(UnfinishedPass::default());
    };
    // A pass must not replace a later one, which may have found more losses.
    let pass =
        Pass::from_record(&record).filter(|pass| pass.tally().started_ms() > last_started_ms);
    Ok(UnfinishedPass {
        pass,
        saved_blobs: Some(0),
    })
}

impl UnfinishedPass {
    /// Continues the pass, or begins one. Keeps it after an error.
    async fn count(&mut self, term: &Term<'_>) -> Result<Census, QueryError> {
        let layout = term.topology.refresh().await?;
        let pass = Mutex::new(self.pass.take().unwrap_or_else(|| {
            let collects = term.collector.is_some_and(Collector::is_due);
            Pass::new(term.clock.now(), layout.topology().epoch, collects)
        }));
        let saving = async {
            loop {
                tokio::time::sleep(SAVE_INTERVAL).await;
                self.save(term, &pass).await;
            }
        };
        let counted = tokio::select! {
            counted = counting::finish(term, &layout, &pass) => counted,
            never = saving => never,
        };
        if counted.is_err() {
            self.save(term, &pass).await;
            self.pass = Some(pass.into_inner());
        }
        counted
    }

    /// Writes the work record if the pass has counted more blobs since the last attempt.
    async fn save(&mut self, term: &Term<'_>, pass: &Mutex<Pass>) {
        let blobs = pass.lock().blobs();
        if blobs == 0 || self.saved_blobs.replace(blobs) == Some(blobs) {
            return;
        }
        let record = pass.lock().to_record();
        if let Some(record) = record
            && let Err(error) = term.records.put(PASS_RECORD, record).await
        {
            tracing::warn!(%error, "failed to save the position of the census");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn due_collector_leaves_a_pause_that_grows_with_the_pass() {
        assert!(
            Occasion::Collection
                .pause(Duration::from_millis(999))
                .is_zero()
        );
        for duration in [Duration::from_secs(1), Duration::from_mins(20)] {
            assert_eq!(Occasion::Collection.pause(duration), duration * 10);
        }
    }
}
