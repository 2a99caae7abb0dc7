//! Rewrites the shards in which reads or the scrub have found damage.

use std::collections::HashMap;
use std::time::Duration;

use cairn_runtime::Backoff;
use cairn_types::id::{BlobId, DiskId};
use futures::StreamExt;
use futures::stream::FuturesUnordered;

use super::PAUSE_PER_SEARCH_TIME;
use super::restore::{by_data_group, survey_and_restore};
use crate::coordinator::{StepError, Term};

/// Interval at which the last reports of the nodes are checked for damage.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Maximum number of blobs that are repaired together.
const PAGE_LEN: usize = 500;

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
}

/// Repairs the damage that the nodes report, forever. Each disk is handled on its own.
pub(super) async fn run(term: &Term<'_>) {
    let mut repairs: HashMap<DiskId, DiskRepair> = HashMap::new();
    let mut running = FuturesUnordered::new();
    loop {
        let (damaged, now) = (term.disks.damaged_cells(), term.now());
        repairs.retain(|disk, repair| repair.is_running || damaged.contains_key(disk));
        for (disk, damaged_cells) in damaged {
            let repair = repairs.entry(disk).or_default();
            let is_new = damaged_cells != repair.damaged_cells;
            let is_due = now >= repair.ready_at && (is_new || now >= repair.retry_at);
            if is_due && !repair.is_running {
                (repair.is_running, repair.damaged_cells) = (true, damaged_cells);
                running.push(attempt(term, disk, is_new));
            }
        }
        tokio::select! {
            Some((disk, fruitless)) = running.next() => {
                repairs.entry(disk).or_default().finish(fruitless, term.now());
            }
            () = tokio::time::sleep(CHECK_INTERVAL) => {}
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

/// Tries to repair a disk. Returns the disk, and the duration of the attempt if it has restored nothing.
async fn attempt(term: &Term<'_>, disk: DiskId, is_new: bool) -> (DiskId, Option<Duration>) {
    let started = term.now();
    let (restored, lacking) = repair_disk(term, disk).await.unwrap_or_else(|error| {
        tracing::debug!(%error, %disk, "failed to repair damaged shards");
        (0, 0)
    });
    if restored > 0 {
        tracing::info!(%disk, shards = restored, "rewrote damaged shards");
    }
    if is_new && lacking > 0 {
        term.census.request();
    }
    (disk, (restored == 0).then(|| term.since(started)))
}

/// Returns the numbers of shards of the damaged blobs that were restored, and that are still not intact.
async fn repair_disk(term: &Term<'_>, disk: DiskId) -> Result<(usize, usize), StepError> {
    let damaged = term.shards.list_damaged(disk).await?;
    let blobs: Vec<BlobId> = damaged.into_iter().map(|(blob, _)| blob).collect();
    let is_selected = |member| member == disk;
    let (mut restored, mut lacking) = (0, 0);
    for (group, blobs) in by_data_group(blobs) {
        for page in blobs.chunks(PAGE_LEN) {
            let entries = term.blobs.entries(group, page).await?;
            let (_, restoration) = survey_and_restore(term, entries, &is_selected).await?;
            restored += restoration.restored;
            lacking += restoration.lacking.len();
        }
    }
    Ok((restored, lacking))
}
