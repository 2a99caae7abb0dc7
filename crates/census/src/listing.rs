//! Lists the shards that one disk has of one placement group, a window at a time.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::shards::ShardSummary;
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{ShardClient, ShardError};
use cairn_erasure::Geometry;
use cairn_runtime::{Mutex, timer_now};
use cairn_types::cluster::DiskHealth;
use cairn_types::id::{BlobId, DiskId};
use cairn_types::object::Extent;
use tokio::time::{Instant, timeout};

use crate::presence::Presence;

/// Timeout for listing a disk that the root group has recorded as failed or gone.
const DEAD_DISK_TIMEOUT: Duration = Duration::from_secs(2);

/// Ratio of the pause after a failed listing to the time that the failure took. A refused connection is
/// tried again almost at once, while timeouts take only a small share of a scan.
const PAUSE_PER_FAILURE_TIME: u32 = 10;

/// Longest pause after a failed listing.
const MAX_RETRY_INTERVAL: Duration = Duration::from_mins(1);

/// Lists disks, and skips those that have just failed. Clones share the failures.
#[derive(Debug, Clone)]
pub(crate) struct Lister {
    pub(crate) shards: ShardClient,
    failures: Arc<Mutex<HashMap<DiskId, ListingFailure>>>,
}

#[derive(Debug, Clone, Copy)]
struct ListingFailure {
    retry_at: Instant,
    /// Whether the disk was known to be unavailable. If so, its return ends the pause.
    was_unavailable: bool,
}

/// Live shards of one disk in a range of blob ids.
///
/// A window is read at once, and its stream is then dropped: a stream that waited for a slow consumer would
/// use up the flow-control window of a connection that reads and writes share.
#[derive(Debug)]
pub(crate) struct Window {
    pub(crate) disk: DiskId,
    /// Shards by blob and index; `None` if the disk did not return its list.
    shards: Option<VecDeque<ShardSummary>>,
    /// Last blob id of the range.
    pub(crate) end: BlobId,
}

impl Lister {
    pub(crate) fn new(shards: ShardClient) -> Self {
        Self {
            shards,
            failures: Arc::default(),
        }
    }

    /// Lists a disk from the blob `from`, until at least `len` shards are read or the placement group ends.
    pub(crate) async fn window(
        &self,
        layout: &Layout,
        disk: DiskId,
        from: BlobId,
        len: usize,
    ) -> Window {
        let unreachable = Window {
            disk,
            shards: None,
            end: BlobId::last_in(from.placement_group()),
        };
        if self.is_paused(disk) {
            return unreachable;
        }
        let started = timer_now();
        let listing = self.read(disk, from, len);
        let health = layout.condition(disk).health;
        let listed = if matches!(health, DiskHealth::Failed | DiskHealth::Gone) {
            let listed = timeout(DEAD_DISK_TIMEOUT, listing).await;
            listed.unwrap_or_else(|_| Err(ShardError::late(disk)))
        } else {
            listing.await
        };
        listed.unwrap_or_else(|error| {
            tracing::debug!(%error, %disk, "failed to list the shards of a disk");
            let now = timer_now();
            let pause = ((now - started) * PAUSE_PER_FAILURE_TIME).min(MAX_RETRY_INTERVAL);
            let failure = ListingFailure {
                retry_at: now + pause,
                was_unavailable: !self.shards.is_readable(disk),
            };
            self.failures.lock().insert(disk, failure);
            unreachable
        })
    }

    async fn read(&self, disk: DiskId, from: BlobId, len: usize) -> Result<Window, ShardError> {
        let group = from.placement_group();
        let after = from.get().checked_sub(1).map(BlobId::from_bits);
        let mut list = self.shards.list_blobs(disk, after, Some(group)).await?;
        let mut shards: VecDeque<ShardSummary> = VecDeque::new();
        let mut end = BlobId::last_in(group);
        while let Some(page) = list.next().await? {
            shards.extend(page);
            if shards.len() >= len
                && let Some(last) = shards.back().map(|shard| shard.blob)
                && last > from
            {
                // The next message may have another shard of the last blob, so the range ends before it.
                end = BlobId::from_bits(last.get() - 1);
                break;
            }
        }
        shards.retain(|shard| !shard.is_removed && shard.blob <= end);
        Ok(Window {
            disk,
            shards: Some(shards),
            end,
        })
    }

    /// Returns whether nothing suggests that a request to the disk would run into a timeout.
    pub(crate) fn expects_reply(&self, layout: &Layout, disk: DiskId) -> bool {
        let health = layout.condition(disk).health;
        !matches!(health, DiskHealth::Failed | DiskHealth::Gone) && !self.is_paused(disk)
    }

    fn is_paused(&self, disk: DiskId) -> bool {
        let mut failures = self.failures.lock();
        let is_paused = failures.get(&disk).is_some_and(|failure| {
            let has_returned = failure.was_unavailable && self.shards.is_readable(disk);
            timer_now() < failure.retry_at && !has_returned
        });
        if !is_paused {
            failures.remove(&disk);
        }
        is_paused
    }
}

impl Window {
    pub(crate) fn is_reachable(&self) -> bool {
        self.shards.is_some()
    }

    /// Returns the state of a shard whose blob is in the window's range.
    pub(crate) fn presence(&self, extent: &Extent, shard: u8) -> Presence {
        let Some(shards) = &self.shards else {
            return Presence::Unreachable;
        };
        let at = shards.binary_search_by_key(&(extent.blob, shard), |one| (one.blob, one.shard));
        let Some(listed) = at.ok().and_then(|at| shards.get(at)) else {
            return Presence::Absent;
        };
        let has_root = extent.root_of(shard) == Some(listed.root);
        let mut stripes = listed.damaged_stripes.clone();
        if stripes.is_empty() && has_root {
            return Presence::Intact;
        }
        // A disk that has rebuilt its index cannot compute the root of a shard with missing cells. The other
        // cells are still good: their hashes are bound to blob, stripe and shard.
        let geometry = Geometry::new(extent.profile, extent.cell_len, extent.stored_len);
        let Some(geometry) = geometry.ok().filter(|_| !stripes.is_empty()) else {
            return Presence::Different;
        };
        stripes.extend(listed.stripe_count..geometry.stripe_count());
        stripes.sort_unstable();
        stripes.dedup();
        Presence::Damaged(stripes)
    }

    /// Removes and returns the shards of the blobs up to and including `last`.
    pub(crate) fn take_through(&mut self, last: BlobId) -> Vec<ShardSummary> {
        let Some(shards) = &mut self.shards else {
            return Vec::new();
        };
        let len = shards.partition_point(|shard| shard.blob <= last);
        shards.drain(..len).collect()
    }
}
