//! Rewrites the shards in which reads or the scrub have found damage.
//!
//! A blob that nothing refers to has no committed root, so its shards cannot be rewritten. The collector removes
//! it instead, because its damage would count against the disk until the blob is old enough for an orphan.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::future::{pending, ready};
use std::time::Duration;

use cairn_runtime::jobs::{self, DiskNeed, Failure, Interval, Job, JobResult, NoGroups};
use cairn_runtime::{Backoff, polling};
use cairn_types::id::{BlobId, DiskId};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;

use super::PAUSE_PER_SEARCH_TIME;
use super::restore::{by_data_group, survey_and_restore};
use crate::collect::CollectError;
use crate::coordinator::{StepError, Term};

/// Interval at which the last reports of the nodes are checked for damage.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Maximum number of blobs that are repaired together.
const PAGE_LEN: usize = 500;

/// Time in which a write may still commit a damaged blob, which is then repaired. A later commit is refused.
const COMMIT_GRACE: Duration = Duration::from_secs(20);

/// Damaged blobs that nothing refers to, with the times at which that was first seen, on the monotonic clock.
type Unreferenced = BTreeMap<BlobId, Duration>;

/// Result of an attempt to repair a disk.
#[derive(Debug, Default)]
struct Outcome {
    /// Number of shards that were restored.
    restored: usize,
    /// Number of shards of the damaged blobs that are still not intact.
    lacking: usize,
    unreferenced: Unreferenced,
    /// Failure to rebuild one of the shards.
    failure: Option<Failure>,
}

/// Repair of the damage on one disk. Times are on the monotonic clock.
#[derive(Debug, Default)]
struct DiskRepair {
    is_running: bool,
    /// Number of damaged cells at the start of the last attempt.
    damaged_cells: u64,
    /// Earliest time of the next attempt, if the number has changed by then.
    ready_at: Duration,
    /// Time of the next attempt in any case.
    retry_at: Duration,
    backoff: Backoff,
    unreferenced: Unreferenced,
    /// Whether the last attempt has failed.
    has_failed: bool,
}

/// Disk of an attempt, its duration if it has restored nothing, the unreferenced blobs, and the error.
type Attempt = (DiskId, Option<Duration>, Unreferenced, Option<Failure>);

/// Repairs of all disks with damage.
struct Repairs<'a, 'term> {
    term: &'a Term<'term>,
    by_disk: HashMap<DiskId, DiskRepair>,
    running: FuturesUnordered<BoxFuture<'a, Attempt>>,
    /// Failure of the attempt that has ended since the last run.
    failure: Option<Failure>,
}

/// Repairs the damage that the nodes report, forever. Each disk is handled on its own.
pub(super) async fn run(term: &Term<'_>) {
    let repairs = Repairs {
        term,
        by_disk: HashMap::new(),
        running: FuturesUnordered::new(),
        failure: None,
    };
    let job = Job::new(
        "repair damaged data",
        Interval::Beat(CHECK_INTERVAL),
        NoGroups,
        DiskNeed::None,
    )
    .at_once()
    .with_own_finding();
    job.repeat_or_wake(
        repairs,
        |repairs| Box::pin(repairs.finish_next()),
        |repairs, _| Box::pin(ready(repairs.start_due())),
    )
    .await;
}

impl Repairs<'_, '_> {
    /// Drives the running attempts until one has ended. Cancel safe.
    async fn finish_next(&mut self) {
        let Some((disk, fruitless, unreferenced, failure)) = self.running.next().await else {
            return pending().await;
        };
        let repair = self.by_disk.entry(disk).or_default();
        repair.has_failed = failure.is_some();
        self.failure = failure.map(|failure| Failure::of(format!("disk {disk}"), failure));
        repair.unreferenced = unreferenced;
        repair.finish(fruitless, self.term.now());
    }

    fn start_due(&mut self) -> JobResult {
        let damaged = self.term.disks.damaged_cells();
        let now = self.term.now();
        self.by_disk
            .retain(|disk, repair| repair.is_running || damaged.contains_key(disk));
        for (disk, damaged_cells) in damaged {
            let repair = self.by_disk.entry(disk).or_default();
            let is_new = damaged_cells != repair.damaged_cells;
            let is_due = now >= repair.ready_at && (is_new || now >= repair.retry_at);
            if is_due && !repair.is_running {
                repair.is_running = true;
                repair.damaged_cells = damaged_cells;
                let unreferenced = std::mem::take(&mut repair.unreferenced);
                self.running
                    .push(Box::pin(attempt(self.term, disk, is_new, unreferenced)));
            }
        }
        match self.failure.take() {
            Some(failure) => Err(failure),
            // The failed attempt has not been repeated yet.
            None if self.by_disk.values().any(|repair| repair.has_failed) => {
                Ok(jobs::Outcome::NotDue)
            }
            None => Ok(jobs::Outcome::Done),
        }
    }
}

impl DiskRepair {
    /// Schedules the next attempt. `fruitless` is the duration of an attempt that has restored nothing.
    fn finish(&mut self, fruitless: Option<Duration>, now: Duration) {
        self.is_running = false;
        if fruitless.is_none() {
            self.backoff.reset();
        }
        self.retry_at = now + self.backoff.next_delay();
        self.ready_at = now + fruitless.unwrap_or_default() * PAUSE_PER_SEARCH_TIME;
    }
}

/// Tries to repair a disk. Returns the disk, the duration of the attempt if it has restored nothing, and the
/// successor of `known`.
async fn attempt(term: &Term<'_>, disk: DiskId, is_new: bool, known: Unreferenced) -> Attempt {
    let started = term.now();
    let outcome = match repair_disk(term, disk, &known).await {
        Ok(outcome) => outcome,
        Err(error) => return (disk, Some(term.since(started)), known, Some(error.into())),
    };
    if outcome.restored > 0 {
        tracing::info!(%disk, shards = outcome.restored, "rewrote damaged shards");
    }
    if is_new && outcome.lacking > 0 {
        term.census.request();
    }
    let removed = remove_overdue(term, disk, &outcome.unreferenced).await;
    let fruitless = (outcome.restored == 0).then(|| term.since(started));
    let failure = outcome.failure.or(removed.err());
    (disk, fruitless, outcome.unreferenced, failure)
}

async fn repair_disk(
    term: &Term<'_>,
    disk: DiskId,
    known: &Unreferenced,
) -> Result<Outcome, StepError> {
    let damaged = term.shards.list_damaged(disk).await?;
    let blobs: Vec<BlobId> = damaged.into_iter().map(|(blob, _)| blob).collect();
    let is_selected = |member| member == disk;
    let mut outcome = Outcome::default();
    for (group, blobs) in by_data_group(blobs) {
        for page in blobs.chunks(PAGE_LEN) {
            let entries = term.blobs.entries(group, page).await?;
            let referenced: BTreeSet<BlobId> = entries.iter().map(|one| one.extent.blob).collect();
            for blob in page {
                if !referenced.contains(blob) {
                    let since = known.get(blob).copied().unwrap_or_else(|| term.now());
                    outcome.unreferenced.insert(*blob, since);
                }
            }
            let (_, restoration) = survey_and_restore(term, entries, &is_selected).await?;
            outcome.restored += restoration.restored;
            outcome.lacking += restoration.lacking.len();
            if let Some(error) = restoration.error {
                outcome.failure = Some(error.into());
            }
        }
    }
    Ok(outcome)
}

/// Passes the blobs to the collector whose grace has ended.
async fn remove_overdue(
    term: &Term<'_>,
    disk: DiskId,
    unreferenced: &Unreferenced,
) -> Result<(), Failure> {
    let Some(collector) = term.collector else {
        return Ok(());
    };
    let grace = polling::scaled(COMMIT_GRACE);
    let overdue = by_data_group(
        (unreferenced.iter())
            .filter(|(_, since)| term.since(**since) >= grace)
            .map(|(blob, _)| *blob),
    );
    let mut result = Ok(());
    for (group, blobs) in overdue {
        match collector.remove_damaged(disk, group, &blobs).await {
            Ok(()) | Err(CollectError::Off | CollectError::Leased) => {}
            Err(error) => result = Err(Failure::of("remove damaged orphans", error)),
        }
    }
    result
}
