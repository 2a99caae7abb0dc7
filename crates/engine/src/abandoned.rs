//! Removal of blobs that were written and not committed.
//!
//! When a write ends before its commit (an error, a disconnected client, a dropped future), its
//! `UncommittedBlobs` value is dropped and queues the blobs here. Then:
//!
//! 1. The metadata group condemns each blob that no version refers to.
//! 2. The shards of the condemned blobs are removed.
//!
//! This is also safe after a commit with an unknown outcome. If the commit was applied, its blobs are not
//! condemned. If the commit arrives later, the group refuses it, because the group remembers condemned blobs
//! until they are older than its collection horizon.

use std::time::Duration;

use cairn_cluster_client::{Blobs, ShardClient, ShardErrorKind};
use cairn_runtime::metrics::Counter;
use cairn_runtime::{Backoff, Tasks};
use cairn_types::id::{BlobId, DiskId, GroupId};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;

/// Maximum number of abandoned writes that are queued for removal. The blobs of any further writes are left
/// to the orphan collector.
const QUEUE_LEN: usize = 1024;

/// Maximum number of abandoned writes whose blobs are removed at the same time.
const CONCURRENT_REMOVALS: usize = 16;

/// Maximum number of attempts to remove the blobs of a write. After that, the blobs are left to the orphan
/// collector. The pause between attempts starts at one second and doubles each time.
const ATTEMPTS: u32 = 8;

/// Interval at which a removal checks whether a backup still holds its lease.
const LEASE_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Blobs of one abandoned write, with the disks that may hold shards of them.
#[derive(Debug)]
struct AbandonedWrite {
    group: GroupId,
    blobs: Vec<(BlobId, Vec<DiskId>)>,
}

/// Queue of the task that removes abandoned blobs.
#[derive(Debug, Clone)]
pub(crate) struct AbandonedQueue {
    sender: mpsc::Sender<AbandonedWrite>,
    abandoned_blobs: Counter,
}

/// Drop guard for the blobs of a write that is not committed yet. Dropping the guard queues the blobs for
/// removal in the background.
#[derive(Debug)]
pub(crate) struct UncommittedBlobs {
    queue: AbandonedQueue,
    group: GroupId,
    blobs: Vec<(BlobId, Vec<DiskId>)>,
}

impl AbandonedQueue {
    /// Creates an empty drop guard for a write whose version will be committed in `group`.
    pub(crate) fn guard(&self, group: GroupId) -> UncommittedBlobs {
        UncommittedBlobs {
            queue: self.clone(),
            group,
            blobs: Vec::new(),
        }
    }
}

impl UncommittedBlobs {
    /// Returns the group in which the version will be committed.
    pub(crate) fn group(&self) -> GroupId {
        self.group
    }

    /// Adds a blob. Must be called before anything is sent to its disks. A blob of the write probe needs no
    /// removal.
    pub(crate) fn add(&mut self, blob: BlobId, disks: Vec<DiskId>) {
        if !blob.is_probe() {
            self.blobs.push((blob, disks));
        }
    }

    /// Queues the most recently added blob for removal, even if the write later succeeds.
    pub(crate) fn abandon_last(&mut self) {
        let mut last = self.queue.guard(self.group);
        last.blobs.extend(self.blobs.pop());
    }

    /// Queues the blob `old` for removal, and guards the blobs of `new` instead.
    pub(crate) fn replace(&mut self, old: BlobId, mut new: Self) {
        let mut replaced = self.queue.guard(self.group);
        let removed = self.blobs.extract_if(.., |(blob, _)| *blob == old);
        replaced.blobs.extend(removed);
        self.blobs.append(&mut new.blobs);
    }

    /// Disarms the guard, so that the blobs are kept. Call this once a committed version refers to them.
    pub(crate) fn keep(mut self) {
        self.blobs.clear();
    }
}

impl Drop for UncommittedBlobs {
    fn drop(&mut self) {
        if self.blobs.is_empty() {
            return;
        }
        let blobs = std::mem::take(&mut self.blobs);
        let count = u64::try_from(blobs.len()).unwrap_or(u64::MAX);
        self.queue.abandoned_blobs.inc_by(count);
        let abandoned = AbandonedWrite {
            group: self.group,
            blobs,
        };
        match self.queue.sender.try_send(abandoned) {
            Ok(()) => {}
            Err(TrySendError::Full(_)) => tracing::warn!(
                blobs = count,
                "queue of abandoned writes is full, left their data to the orphan collector"
            ),
            // The process is stopping. The orphan collector will remove these blobs.
            Err(TrySendError::Closed(_)) => {
                tracing::debug!(blobs = count, "left blobs to the orphan collector");
            }
        }
    }
}

/// Starts the task that removes abandoned blobs.
pub(crate) fn start(
    tasks: &Tasks,
    blobs: Blobs,
    shards: ShardClient,
    abandoned_blobs: Counter,
) -> AbandonedQueue {
    let (sender, mut queue) = mpsc::channel(QUEUE_LEN);
    tasks.spawn_essential("remove abandoned blobs", async move {
        let mut removals = FuturesUnordered::new();
        loop {
            tokio::select! {
                next = queue.recv(), if removals.len() < CONCURRENT_REMOVALS => match next {
                    Some(abandoned) => removals.push(remove(abandoned, &blobs, &shards)),
                    None => break,
                },
                Some(()) = removals.next() => {}
            }
        }
        while removals.next().await.is_some() {}
    });
    AbandonedQueue {
        sender,
        abandoned_blobs,
    }
}

/// Removes the blobs of one abandoned write, retrying for about two minutes if necessary.
async fn remove(mut abandoned: AbandonedWrite, blobs: &Blobs, shards: &ShardClient) {
    let group = abandoned.group;
    let mut pauses = retry_pauses();
    while let Err(error) = try_remove(&mut abandoned, blobs, shards).await {
        let Some(pause) = pauses.next() else {
            tracing::warn!(
                %group,
                blobs = abandoned.blobs.len(),
                error,
                "failed to remove abandoned blobs, left them to the orphan collector"
            );
            return;
        };
        tracing::debug!(%group, error, "failed to remove abandoned blobs, will retry");
        tokio::time::sleep(pause).await;
    }
}

/// Returns the pauses between the attempts of one removal. No pause follows the last attempt.
fn retry_pauses() -> impl Iterator<Item = Duration> {
    let mut backoff = Backoff::new(Duration::from_secs(1), Duration::MAX);
    (1..ATTEMPTS).map(move |_| backoff.next_delay())
}

async fn try_remove(
    abandoned: &mut AbandonedWrite,
    blobs: &Blobs,
    shards: &ShardClient,
) -> Result<(), String> {
    let ids: Vec<_> = abandoned.blobs.iter().map(|(blob, _)| *blob).collect();
    // The blobs must be condemned before any shard is removed. The metadata group does not condemn a blob
    // that a committed version refers to.
    let condemned = blobs
        .condemn(abandoned.group, &ids)
        .await
        .map_err(|error| error.to_string())?;
    abandoned.blobs.retain(|(blob, _)| condemned.contains(blob));
    // A commit with an unknown outcome may have succeeded, and a backup may have seen the version before its deletion.
    while !abandoned.blobs.is_empty() {
        let leases = blobs.leases().await.map_err(|error| error.to_string())?;
        if leases.is_empty() {
            break;
        }
        tokio::time::sleep(LEASE_CHECK_INTERVAL).await;
    }
    let removals = abandoned.blobs.iter().flat_map(|(blob, disks)| {
        disks
            .iter()
            .map(|disk| async { shards.remove_blobs(*disk, &[*blob]).await })
    });
    let removals: FuturesUnordered<_> = removals.collect();
    let failed: Vec<_> = removals
        .filter_map(|removed| async { removed.err() })
        // Unavailable disks are not retried: they may be down for a long time, and waiting would delay other
        // removals. Once such a disk is back, the orphan collector removes its shards, because no version
        // refers to them.
        .filter(|error| {
            let is_unavailable = matches!(
                error.kind,
                ShardErrorKind::Unavailable | ShardErrorKind::Unknown
            );
            std::future::ready(!is_unavailable)
        })
        .collect()
        .await;
    if let Some(error) = failed.first() {
        return Err(error.to_string());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn eight_attempts_have_seven_pauses() {
        let seconds: Vec<u64> = retry_pauses().map(|pause| pause.as_secs()).collect();
        assert_eq!(seconds, [1, 2, 4, 8, 16, 32, 64]);
    }
}
