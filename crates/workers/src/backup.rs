//! Keeps the shards that a restore of the metadata would need.
//!
//! Background work relocates objects that no client has touched. Until the backup has such a change, restored
//! metadata would refer to the old place. So:
//!
//! - A replaced blob is removed only when the backup has its replacement. If too many bytes are held for this,
//!   conversions and transitions wait.
//! - A move is closed only when the backup has its opening, from which on the topology names the new member.
//!
//! Both rules compare counters, so no clock can release anything early.

use std::time::Duration;

use cairn_census::reports::Obstacle;
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{Blobs, MetaClient};
use cairn_runtime::Mutex;
use cairn_types::id::{BlobId, GroupId};
use cairn_types::namespace::data::FreedBlob;

/// Time for which a move waits for a backup that has not failed. A change of the topology is shipped at once.
const SHIPMENT_TIMEOUT: Duration = Duration::from_secs(10);

/// Shortest interval between two queries of one task for the state of the backup.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Recent result of `has_room`, for work that begins many times a second.
#[derive(Default)]
pub(crate) struct RoomCache {
    /// Monotonic time until which the result holds, and the result.
    last: Mutex<(Duration, bool)>,
}

impl RoomCache {
    pub(crate) async fn has_room(&self, meta: &MetaClient) -> bool {
        let now = meta.clock().monotonic();
        let (until, cached) = *self.last.lock();
        if now < until {
            return cached;
        }
        let result = has_room(meta).await;
        *self.last.lock() = (now + POLL_INTERVAL, result);
        result
    }
}

/// Returns whether more blobs may be replaced: less than the limit is known to be held for the backup.
pub(crate) async fn has_room(meta: &MetaClient) -> bool {
    let backup = Blobs::new(meta.clone()).backup().await;
    backup.is_ok_and(|backup| backup.is_none_or(|backup| !backup.is_hold_full))
}

/// Returns whether replaced blobs are held for a backup that is not about to release them.
pub(crate) async fn is_holding_for_long(blobs: &Blobs) -> bool {
    let backup = blobs.backup().await.ok().flatten();
    backup.is_some_and(|backup| {
        backup.held_bytes > 0 && (backup.restorable_ms == 0 || !backup.log_error.is_empty())
    })
}

/// Returns those of a group's freed blobs whose shards may be removed now.
pub(crate) async fn releasable(blobs: &Blobs, group: GroupId, page: &[FreedBlob]) -> Vec<BlobId> {
    let mut saved = 0;
    if page.iter().any(|freed| freed.replaced_at > 0)
        && let Ok(backup) = blobs.backup().await
    {
        saved = backup.map_or(u64::MAX, |backup| {
            let count = backup.saved_replaced_bytes.get(usize::from(group.get()));
            count.copied().unwrap_or(0)
        });
    }
    let released = page.iter().filter(|freed| freed.replaced_at <= saved);
    released.map(|freed| freed.blob).collect()
}

/// Next step for an operator whose work waits for the backup.
pub(crate) const ADVICE: &str = "see `cairn admin backup`";

/// Waits until the backup has the topology of `layout`, if a backup is configured.
///
/// # Errors
/// When the backup fails or is late.
pub(crate) async fn await_topology(blobs: &Blobs, layout: &Layout) -> Result<(), Obstacle> {
    let epoch = layout.topology().epoch;
    let shipping = async {
        loop {
            match blobs.backup().await {
                Ok(None) => return true,
                Ok(Some(backup)) if backup.saved_topology_epoch >= epoch.get() => return true,
                Ok(Some(backup)) if !backup.log_error.is_empty() => return false,
                Ok(Some(_)) | Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    };
    match tokio::time::timeout(SHIPMENT_TIMEOUT, shipping).await {
        Ok(true) => Ok(()),
        Ok(false) | Err(_) => Err(Obstacle {
            reason: "a move cannot finish until the backup of the metadata has it".to_owned(),
            advice: format!("{ADVICE}, and keep the old disks until then"),
        }),
    }
}
