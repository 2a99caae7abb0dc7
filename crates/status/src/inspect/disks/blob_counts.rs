//! Counts the blobs in placement groups that have lost a disk.
//!
//! The counts come from the metadata, so they are correct even if a placement group has lost all of its
//! disks. Counting reads one digest, or one row per blob until the digests are built. Each result is cached,
//! larger ones for longer. A count that does not finish within one status request continues in the next one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::{Blobs, MetaClient, QueryError};
use cairn_runtime::{Mutex, SharedClock};
use cairn_types::id::{BlobId, GroupId, PlacementGroupId};
use futures::future::join_all;

/// Time for which a count stays cached, for each blob that was counted.
const RECOUNT_INTERVAL_PER_BLOB: Duration = Duration::from_millis(10);

/// Longest time for which a count is reused.
const MAX_RECOUNT_INTERVAL: Duration = Duration::from_mins(10);

/// Number of referenced blobs by placement group; `None` if it is not known yet.
pub(crate) type BlobCounts = BTreeMap<PlacementGroupId, Option<u64>>;

/// Placement groups whose blobs are counted. The value is `true` if one of the group's disks was replaced.
pub(crate) type AffectedGroups = BTreeMap<PlacementGroupId, bool>;

type Tallies = BTreeMap<(GroupId, PlacementGroupId), Tally>;

/// Counts blobs and caches the results. Clones share the cache.
#[derive(Clone)]
pub(crate) struct BlobCounter {
    blobs: Blobs,
    clock: SharedClock,
    tallies: Arc<Mutex<Tallies>>,
}

/// Count of the blobs that one data group has in one placement group.
#[derive(Debug, Clone, Copy, Default)]
struct Tally {
    /// Result of the last complete count.
    total: Option<u64>,
    /// Time at which the next count is due, on the monotonic clock.
    due_at: Duration,
    /// Progress of an unfinished count: the blobs counted so far, and the id at which the next page starts.
    progress: Option<(u64, BlobId)>,
}

impl BlobCounter {
    pub(crate) fn new(meta: &MetaClient) -> Self {
        Self {
            blobs: Blobs::new(meta.clone()),
            clock: Arc::clone(meta.clock()),
            tallies: Arc::default(),
        }
    }

    /// Spends at most `limit` on counting blobs, and returns the newest complete counts.
    pub(crate) async fn count(
        &self,
        data_groups: &[GroupId],
        affected: &AffectedGroups,
        limit: Duration,
    ) -> BlobCounts {
        self.tallies
            .lock()
            .retain(|(_, placement), _| affected.contains_key(placement));
        let updates = data_groups.iter().map(|group| async move {
            if let Ok(Err(error)) = tokio::time::timeout(limit, self.update(*group, affected)).await
            {
                tracing::debug!(%error, %group, "failed to count blobs");
            }
        });
        join_all(updates).await;
        let total = |placement| {
            let groups = data_groups.iter();
            groups
                .map(|group| self.tally(*group, placement).total)
                .sum()
        };
        affected.keys().map(|id| (*id, total(*id))).collect()
    }

    /// Recounts a data group's blobs in each placement group that is due, most overdue first. Cancel safe.
    async fn update(&self, group: GroupId, affected: &AffectedGroups) -> Result<(), QueryError> {
        let now = self.clock.monotonic();
        let mut due: Vec<_> = affected
            .iter()
            .map(|(id, is_replaced)| (*id, *is_replaced, self.tally(group, *id)))
            .filter(|(_, _, tally)| tally.due_at <= now)
            .collect();
        due.sort_by_key(|(_, _, tally)| tally.due_at);
        for (placement, is_replaced, mut tally) in due {
            let first = BlobId::new(placement, GroupId::ROOT, 0, 0);
            tally.progress.get_or_insert((0, first));
            while let Some((before, from)) = tally.progress {
                let (count, next) = self.blobs.count(group, from).await?;
                let sum = before + count;
                tally.progress = next.map(|next| (sum, next));
                if next.is_none() {
                    tally.total = Some(sum);
                    tally.due_at = self.clock.monotonic() + recount_interval(sum, is_replaced);
                }
                self.tallies.lock().insert((group, placement), tally);
            }
        }
        Ok(())
    }

    fn tally(&self, group: GroupId, placement: PlacementGroupId) -> Tally {
        let tally = self.tallies.lock().get(&(group, placement)).copied();
        tally.unwrap_or_default()
    }
}

fn recount_interval(blobs: u64, is_replaced: bool) -> Duration {
    // An empty placement group with a replaced disk may stay in the topology for long, but rarely needs a
    // recount. Writers avoid the group, and any blob that is still written to it is reported as degraded
    // immediately.
    if blobs == 0 && is_replaced {
        return MAX_RECOUNT_INTERVAL;
    }
    let blobs = u32::try_from(blobs).unwrap_or(u32::MAX);
    (RECOUNT_INTERVAL_PER_BLOB * blobs).min(MAX_RECOUNT_INTERVAL)
}
