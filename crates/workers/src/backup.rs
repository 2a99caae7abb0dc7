//! Keeps the blobs of retiring placement groups for as long as a restore of the metadata would need them.
//!
//! The converter replaces these blobs although no client or operator has touched them. Until the backup has the
//! replacement, a restored version would refer to the old blob. A group is removed only when its disks have no
//! shard of it, so keeping the blobs also keeps the group.

use std::time::Duration;

use cairn_client::Blobs;
use cairn_client::meta::MetaBackup;
use cairn_runtime::millis;
use cairn_types::id::BlobId;
use cairn_types::namespace::data::FreedBlob;

use crate::Workers;

/// Allowance for the duration of a commit, and for the difference between the clocks of metadata nodes.
const COMMIT_GRACE: Duration = Duration::from_secs(10);

/// Time by which a backup may miss its interval and still count as current.
const LAG_GRACE: Duration = Duration::from_mins(1);

/// Longest time for which a freed blob is kept, so that a backup that keeps failing does not fill the disks.
const HOLD_TIMEOUT: Duration = Duration::from_hours(24);

/// Interval of queries while waiting for the backup.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Returns whether the backup keeps up with the changes, or none is configured.
pub(crate) async fn is_current(blobs: &Blobs) -> bool {
    let backup = blobs.backup().await;
    backup.is_ok_and(|backup| backup.as_ref().is_none_or(keeps_up))
}

/// Returns those of the freed blobs whose shards may be removed now.
pub(crate) async fn releasable(workers: &Workers, page: &[FreedBlob]) -> Vec<BlobId> {
    let layout = workers.topology.current();
    let is_retiring = |freed: &FreedBlob| layout.is_retiring(freed.blob.placement_group());
    let mut held_from_ms = u64::MAX;
    if page.iter().any(is_retiring) {
        held_from_ms = match workers.blobs.backup().await {
            Ok(None) => u64::MAX,
            Ok(Some(backup)) => {
                let saved_ms = backup.restorable_ms.saturating_sub(millis(COMMIT_GRACE));
                saved_ms.max(backup.now_ms.saturating_sub(millis(HOLD_TIMEOUT)))
            }
            Err(_) => 0,
        };
    }
    let page = page.iter();
    page.filter(|freed| !is_retiring(freed) || freed.freed.as_millis() < held_from_ms)
        .map(|freed| freed.blob)
        .collect()
}

/// Returns those of the unreferenced blobs whose shards may be removed. If some are in retiring groups, waits
/// for the next shipment of the backup, because they may have been replaced just now.
pub(crate) async fn await_release(workers: &Workers, mut unreferenced: Vec<BlobId>) -> Vec<BlobId> {
    let layout = workers.topology.current();
    let is_retiring = |blob: &BlobId| layout.is_retiring(blob.placement_group());
    if unreferenced.iter().any(is_retiring) && !await_shipment(&workers.blobs).await {
        unreferenced.retain(|blob| !is_retiring(blob));
    }
    unreferenced
}

/// Waits until the backup has all changes so far. Returns `false` as soon as the backup is not current.
async fn await_shipment(blobs: &Blobs) -> bool {
    let mut started_ms = None;
    loop {
        match blobs.backup().await {
            Ok(None) => return true,
            Ok(Some(backup)) if keeps_up(&backup) => {
                if backup.restorable_ms > *started_ms.get_or_insert(backup.now_ms) {
                    return true;
                }
            }
            Ok(Some(_)) | Err(_) => return false,
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn keeps_up(backup: &MetaBackup) -> bool {
    let lag_ms = backup.now_ms.saturating_sub(backup.restorable_ms);
    lag_ms <= backup.interval_ms.saturating_add(millis(LAG_GRACE))
}
