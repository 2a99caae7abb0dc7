//! Pins that keep disks from removing the blobs of a long download.
//!
//! The shards of a replaced version stay readable for about 30 seconds, or for 2 on a disk that is about to fill
//! up. Before that, a download that is still running pins the blobs it has yet to deliver, so that the disks keep
//! them. It renews the pins before they expire. So replacing an object does not end a download of it.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use cairn_runtime::Backoff;
use cairn_types::id::{BlobId, DiskId};
use tokio::sync::oneshot;

use super::plan::{ReadPlan, Section};
use crate::engine::SharedEngine;

/// First and longest interval of renewals. It doubles each time, so that a short download keeps the space of a
/// deleted object only for a short time.
const RENEWAL_INTERVALS: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(20));

/// Number of renewal intervals after which a pin expires on the disk.
const INTERVALS_PER_PIN: u32 = 3;

/// Task that pins the blobs a download has yet to deliver. Dropping this value stops the task.
#[derive(Debug)]
pub(crate) struct BlobPins {
    _stop: oneshot::Sender<()>,
}

impl BlobPins {
    /// Starts the pinning task. It first waits for `first_pause`, so most downloads finish without pinning
    /// anything.
    pub(crate) fn start(shared: &Arc<SharedEngine>, plan: &ReadPlan) -> Self {
        let (stop, stopped) = oneshot::channel::<()>();
        let task_shared = Arc::clone(shared);
        let progress = plan.progress();
        shared.tasks.spawn("pin blobs", async move {
            // Nothing is ever sent: the receiver resolves when the sender is dropped.
            let _ = pin_during(&task_shared, progress, stopped).await;
        });
        Self { _stop: stop }
    }
}

/// Runs `work`, and meanwhile pins the undelivered blobs of a plan: see `ReadPlan::progress`.
pub(super) async fn pin_during<F: Future>(
    shared: &SharedEngine,
    (sections, position): (Arc<[Section]>, Arc<AtomicUsize>),
    work: F,
) -> F::Output {
    let mut work = std::pin::pin!(work);
    let mut pause = first_pause(shared);
    let (shortest, longest) = RENEWAL_INTERVALS;
    let mut renewals = Backoff::new((pause * 2).clamp(shortest, longest), longest);
    loop {
        if let Ok(output) = tokio::time::timeout(pause, &mut work).await {
            return output;
        }
        let unread = sections.get(position.load(Ordering::Relaxed)..);
        pause = renewals.next_delay();
        // Boxed because this future is large, and hardly any download needs it.
        let pinning = Box::pin(pin(
            shared,
            unread.unwrap_or_default(),
            pause * INTERVALS_PER_PIN,
        ));
        tokio::select! {
            output = &mut work => return output,
            () = pinning => {}
        }
    }
}

/// Returns the delay before a download first pins its blobs. The delay is well below the time for which disks
/// keep a removed blob, so the pins arrive before its space is reused.
fn first_pause(shared: &SharedEngine) -> Duration {
    let pause = shared.config.pin_after;
    let grace = shared.shards.read_grace();
    grace.map_or(pause, |grace| pause.min(grace / 3))
}

/// Pins the blobs on all their disks at once. If a disk does not reply, its shards may be removed meanwhile.
async fn pin(shared: &SharedEngine, sections: &[Section], timeout: Duration) {
    let mut by_disk: HashMap<DiskId, Vec<BlobId>> = HashMap::new();
    for section in sections {
        if let Section::Blob { location, .. } = section {
            for disk in location.holders.disks(shared) {
                by_disk.entry(disk).or_default().push(location.blob);
            }
        }
    }
    let pins = by_disk.iter().map(|(disk, blobs)| async move {
        if let Err(error) = shared.shards.pin_blobs(*disk, blobs, timeout).await {
            tracing::debug!(%disk, %error, "failed to pin blobs");
        }
    });
    futures::future::join_all(pins).await;
}
