//! Periodic comparison of all metadata with all disks. It publishes the census that status and metrics show,
//! and finds the placement groups that need work.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_census::reports::CENSUS_RECORD;
use cairn_census::{Census, Tally};
use cairn_client::{Buckets, QueryError};
use cairn_runtime::Mutex;
use cairn_types::cluster::DiskHealth;
use cairn_types::id::PlacementGroupId;
use futures::{StreamExt, TryStreamExt, stream};

use super::Backlog;
use super::restore::is_restorable;
use crate::coordinator::Term;
use crate::moves::stale;

/// Interval at which the need for a census is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Age at which a record is written again although its counts are the same, so that it shows a recent time.
const REWRITE_INTERVAL: Duration = Duration::from_mins(30);

/// Longest pause between two censuses.
const LONGEST_INTERVAL: Duration = Duration::from_hours(6);

/// Number of placement groups that are scanned at the same time.
const CONCURRENCY: usize = 4;

/// Last census, and the need for the next one.
#[derive(Debug, Default)]
pub(crate) struct CensusState {
    last: Mutex<Option<Arc<Census>>>,
    is_requested: AtomicBool,
}

/// Reason for the next census.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Occasion {
    /// Disks or the topology have changed, or repair has made progress.
    Change,
    /// Shards are missing, or will be because a member takes none; or the last census is not published.
    Shortfall,
    Routine,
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

    fn is_whole(&self) -> bool {
        self.last().is_some_and(|census| census.counts.is_whole())
    }
}

impl Occasion {
    /// Returns the pause after a census that took `duration`.
    fn pause(self, duration: Duration) -> Duration {
        let (factor, shortest_secs) = match self {
            Self::Change => (2, 0),
            Self::Shortfall => (10, 2),
            Self::Routine => (100, 30),
        };
        (duration * factor).clamp(Duration::from_secs(shortest_secs), LONGEST_INTERVAL)
    }
}

/// Takes a census now, and then whenever one is due.
pub(super) async fn run(term: &Term<'_>) {
    // The sizes in the last census let moves begin before the first census of this coordinator has ended.
    if let Ok(Some(record)) = term.records.get(CENSUS_RECORD).await {
        *term.census.last.lock() = Census::from_record(&record).map(Arc::new);
    }
    let mut changes = term.disks.changes();
    let mut written_at = None;
    loop {
        let (started, epoch) = (term.now(), term.topology.current().topology().epoch);
        term.census.is_requested.store(false, Ordering::Relaxed);
        changes.mark_unchanged();
        let counted = count(term).await;
        let duration = term.since(started);
        match counted {
            Ok(census) => written_at = publish(term, census, written_at).await,
            Err(error) => {
                tracing::debug!(%error, "failed to take a census");
                term.census.request();
            }
        }
        stale::search_disks(term).await;
        let ended = term.now();
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let has_changed = term.census.is_requested.load(Ordering::Relaxed)
                || changes.has_changed().unwrap_or(false)
                || term.topology.current().topology().epoch != epoch;
            let occasion = if has_changed {
                Occasion::Change
            } else if written_at.is_some()
                && term.census.is_whole()
                && all_members_take_shards(term)
            {
                Occasion::Routine
            } else {
                Occasion::Shortfall
            };
            if term.since(ended) >= occasion.pause(duration) {
                break;
            }
        }
    }
}

fn all_members_take_shards(term: &Term<'_>) -> bool {
    let layout = term.topology.current();
    let groups = layout.topology().placement_groups.iter();
    groups.flat_map(|group| &group.members).all(|disk| {
        matches!(
            term.disks.health(*disk),
            Some(DiskHealth::In | DiskHealth::Slow)
        )
    })
}

/// Makes a census the last one, and writes its record unless that is recent and has the same counts.
/// `written_at` and the result are the time at which the record was written; `None` if it may be outdated.
async fn publish(
    term: &Term<'_>,
    census: Census,
    written_at: Option<Duration>,
) -> Option<Duration> {
    let census = Arc::new(census);
    let last = term.census.last.lock().replace(Arc::clone(&census));
    let is_recent = written_at.is_some_and(|at| term.since(at) < REWRITE_INTERVAL);
    if is_recent && last.is_some_and(|last| last.has_same_counts(&census)) {
        return written_at;
    }
    if let Err(error) = term.records.put(CENSUS_RECORD, census.to_record()).await {
        tracing::debug!(%error, "failed to publish the census");
        return None;
    }
    Some(term.now())
}

async fn count(term: &Term<'_>) -> Result<Census, QueryError> {
    let layout = term.topology.refresh().await?;
    let tally = Mutex::new(Tally::new(term.clock.now(), layout.topology().epoch));
    let mut scans = Vec::new();
    for group in &layout.topology().placement_groups {
        scans.push(count_group(term, group.id, &tally));
    }
    let scans = stream::iter(scans).buffer_unordered(CONCURRENCY);
    scans.try_collect::<()>().await?;
    let tally = tally.into_inner();
    tally.finish(&Buckets::new(term.meta.clone())).await
}

/// Adds a placement group to the tally, and gives the queue the work that the group needs.
async fn count_group(
    term: &Term<'_>,
    group: PlacementGroupId,
    tally: &Mutex<Tally>,
) -> Result<(), QueryError> {
    let scan = term.surveyor.scan(term.topology.current(), group);
    let mut scan = scan.following(term.topology.clone());
    let mut backlog = Backlog::default();
    while let Some(page) = scan.next_page().await? {
        tally.lock().add(&page);
        for blob in &page.blobs {
            for shard in &blob.shards {
                if is_restorable(term, blob, shard) {
                    backlog.add(blob);
                }
            }
        }
    }
    term.queue.record_backlog(group, backlog, term.now());
    Ok(())
}
