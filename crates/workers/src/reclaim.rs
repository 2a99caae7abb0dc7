//! Removal of freed blobs: first their shards are removed from the disks, then their rows from the metadata.
//!
//! The metadata keeps the row of a blob until every disk has tombstoned its shard, is known to be down, or has
//! been absent for ten minutes. So after a crash, the removal is repeated.

use std::collections::HashMap;
use std::time::Duration;

use cairn_cluster_client::{Changes, QueryError};
use cairn_runtime::Backoff;
use cairn_runtime::jobs::{DiskNeed, Failure, Interval, Job, Outcome};
use cairn_types::id::GroupId;
use cairn_types::namespace::data::FreedBlob;

use crate::removal::ShardRemover;
use crate::{Workers, backup};

/// Maximum number of blobs per round. A round takes one request to each disk and one commit.
const PAGE: u32 = 500;

/// Longest pause after a round that has removed blobs. While clients delete, a longer one would hold much space.
const BUSY_INTERVAL: Duration = Duration::from_secs(1);

/// Failure of a round.
#[derive(Debug, thiserror::Error)]
pub enum ReclaimError {
    /// Querying the metadata for freed blobs or for leases failed.
    #[error("list freed blobs")]
    List(#[from] QueryError),
    /// The shards were removed, but the metadata group did not confirm that it deleted the blobs' rows.
    #[error("forget removed blobs")]
    Forget(#[from] cairn_cluster_client::MutateError),
}

/// Position in a group's list of freed blobs, which is scanned repeatedly.
///
/// Blobs that a disk did not remove are skipped until `retry_at`, so that they do not delay the blobs that
/// were freed later.
#[derive(Debug, Default)]
struct FreedListCursor {
    after: Option<FreedBlob>,
    has_skipped: bool,
    backoff: Backoff,
    /// End of the retry pause, on the monotonic clock.
    retry_at: Duration,
    /// Whether the last round found the whole list empty.
    is_empty: bool,
}

/// Removes freed blobs every `interval`, forever. Pauses less while it finds some, and not at all while there
/// is a backlog.
pub(crate) async fn run(workers: &Workers, interval: Duration) {
    let remover = ShardRemover::new(workers.clock.clone());
    let cursors: HashMap<GroupId, FreedListCursor> = HashMap::new();
    let job = Job::new(
        "remove deleted data",
        Interval::Beat(interval),
        Changes::new(&workers.meta),
        DiskNeed::None,
    )
    .at_once();
    let state = (workers, interval, remover, cursors);
    job.repeat(state, |(workers, interval, remover, cursors), run| {
        Box::pin(async move {
            let mut result = Ok(Outcome::Done);
            let mut pause = *interval;
            let groups = workers.responsibilities();
            cursors.retain(|group, _| groups.contains(group));
            for group in groups {
                let cursor = cursors.entry(group).or_default();
                if !run.groups().take(group) && cursor.is_empty {
                    continue;
                }
                cursor.is_empty = false;
                match run_round(workers, remover, cursor, group).await {
                    Ok(longest) => pause = pause.min(longest),
                    Err(error) => result = Err(Failure::of(format!("group {group}"), error)),
                }
            }
            let has_more = remover.catch_up(workers).await;
            run.wait_next(if has_more || pause.is_zero() {
                Interval::NONE
            } else {
                Interval::Beat(pause)
            });
            remover.check_disks(workers).and(result)
        })
    })
    .await;
}

/// Reclaims one page of a group's freed blobs. Returns the longest pause that may follow.
async fn run_round(
    workers: &Workers,
    remover: &mut ShardRemover,
    cursor: &mut FreedListCursor,
    group: GroupId,
) -> Result<Duration, ReclaimError> {
    let after = cursor.position(workers.clock.monotonic());
    let is_first_page = after.is_none();
    let page = workers.blobs.freed(group, after, PAGE).await?;
    let freed = backup::releasable(&workers.blobs, group, &page).await;
    let mut done = Vec::new();
    if !freed.is_empty() {
        if workers.leases.is_held().await? {
            return Ok(BUSY_INTERVAL);
        }
        done = remover.remove(workers, &freed, None).await;
        workers.blobs.forget(group, &done).await?;
        workers
            .metrics
            .counter("cairn_worker_reclaimed_blobs_total", &[])
            .inc_by(done.len() as u64);
    }
    let has_skipped = done.len() < page.len();
    let is_empty = is_first_page && page.is_empty();
    let has_more = cursor.advance(page, has_skipped, workers.clock.monotonic());
    cursor.is_empty = is_empty;
    Ok(if has_more {
        Duration::ZERO
    } else if done.is_empty() {
        Duration::MAX
    } else {
        BUSY_INTERVAL
    })
}

impl FreedListCursor {
    /// Returns the blob after which the next page begins; `None` for the start of the list.
    fn position(&mut self, now: Duration) -> Option<FreedBlob> {
        if self.has_skipped && now >= self.retry_at {
            self.after = None;
            self.has_skipped = false;
        }
        self.after.clone()
    }

    /// Moves past a page. `has_skipped` means that some of the page's blobs were not removed. Returns whether
    /// another page follows.
    fn advance(&mut self, page: Vec<FreedBlob>, has_skipped: bool, now: Duration) -> bool {
        let is_full = page.len() == PAGE as usize;
        if has_skipped && !self.has_skipped {
            self.has_skipped = true;
            self.retry_at = now + self.backoff.next_delay();
        }
        if is_full || self.has_skipped {
            self.after = page.into_iter().next_back().or(self.after.take());
        } else {
            // The scan reached the end of the list without skipping a blob, so the next one starts from the
            // beginning.
            *self = Self::default();
        }
        is_full
    }
}

#[cfg(test)]
mod tests {
    use cairn_types::id::{BlobId, PlacementGroupId};
    use cairn_types::time::Timestamp;

    use super::*;

    fn page(len: u32, freed: u64) -> Vec<FreedBlob> {
        let blob = |number| BlobId::new(PlacementGroupId::new(1), GroupId::new(1), freed, number);
        let freed = Timestamp::from_millis(freed);
        let blobs = (0..len).map(|number| FreedBlob {
            blob: blob(number),
            freed,
            replaced_at: 0,
        });
        blobs.collect()
    }

    #[test]
    fn cursor_returns_to_the_start_when_nothing_was_skipped() {
        let mut cursor = FreedListCursor::default();
        let now = Duration::ZERO;
        assert_eq!(cursor.position(now), None);
        assert!(cursor.advance(page(PAGE, 1), false, now));
        assert_eq!(cursor.position(now), page(PAGE, 1).pop());
        assert!(!cursor.advance(page(3, 2), false, now));
        assert_eq!(cursor.position(now), None);
    }

    #[test]
    fn skipped_blobs_do_not_delay_later_ones() {
        let mut cursor = FreedListCursor::default();
        let mut now = Duration::from_secs(5);
        let mut restarts = 0;
        for second in 1..=600 {
            // Simulates a full page of blobs that no disk removes, followed by one newly freed blob.
            while match cursor.position(now) {
                None => {
                    restarts += 1;
                    cursor.advance(page(PAGE, 1), true, now)
                }
                Some(_) => cursor.advance(page(1, second + 1), false, now),
            } {}
            assert_eq!(cursor.after, page(1, second + 1).pop());
            now += Duration::from_secs(1);
        }
        assert!((10..20).contains(&restarts), "{restarts}");
        // Once all blobs have been removed, the backoff is reset to its minimum.
        now += Duration::from_mins(2);
        assert_eq!(cursor.position(now), None);
        assert!(!cursor.advance(page(2, 1), false, now));
        assert!(!cursor.advance(page(2, 1), true, now));
        assert_eq!(cursor.retry_at, now + Duration::from_secs(1));
    }
}
