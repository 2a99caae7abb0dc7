//! Description of a node's disks for the rest of the cluster.

use std::sync::atomic::Ordering;
use std::time::Duration;

use cairn_cluster_client::shards::{ScrubProgress, slow_disks};
use cairn_rpc::bytes::from_u128;
use cairn_rpc::proto::storage as proto;
use cairn_types::cluster::DiskHealth;
use futures::future::join_all;

use crate::shards::OutOfService;
use crate::storage::{DiskSlot, Storage};

/// Timeout for measuring the free space of a disk.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

impl Storage {
    /// Returns the summary of each disk. A disk that does not respond is reported as out of service, and does
    /// not delay the others.
    pub(crate) async fn describe(&self) -> Vec<proto::DiskSummary> {
        let slots = self.slots();
        let period = self.scrub_period();
        let mut summaries = join_all(slots.iter().map(|slot| describe(slot, period))).await;
        let probed = slots.iter().zip(&summaries);
        let probed =
            probed.filter_map(|(slot, summary)| Some((slot.id()?, summary.latency?.into())));
        let was_slow = |disk| {
            let slot = slots.iter().find(|slot| slot.id() == Some(disk));
            slot.is_some_and(|slot| slot.is_slow.load(Ordering::Relaxed))
        };
        let mut slow = slow_disks(&probed.collect::<Vec<_>>(), was_slow);
        for (slot, summary) in slots.iter().zip(&mut summaries) {
            let slow_reason = slot.id().and_then(|disk| slow.remove(&disk));
            slot.is_slow.store(slow_reason.is_some(), Ordering::Relaxed);
            let (health, reason) = match (slot.health(), slow_reason) {
                ((DiskHealth::In, _), Some(reason)) => (DiskHealth::Slow, reason),
                (own, _) => own,
            };
            summary.set_health(health_message(health));
            summary.health_reason = reason;
        }
        summaries
    }
}

async fn describe(slot: &DiskSlot, scrub_period: Option<Duration>) -> proto::DiskSummary {
    let progress = slot.shards().map(|shards| shards.scrub_progress());
    let progress = progress.unwrap_or_default();
    let scrub = ScrubProgress {
        period: scrub_period,
        // A disk that is not scrubbed would wait for its pass forever.
        is_unconfirmed: progress.is_unconfirmed && scrub_period.is_some(),
        ..progress
    };
    let info = slot.info();
    let id = info.as_ref().map(|info| from_u128(info.id.get()));
    let mut summary = proto::DiskSummary {
        disk: id.unwrap_or_default(),
        path: slot.path.display().to_string(),
        capacity_bytes: info.map_or(0, |info| info.capacity_bytes),
        scrub: Some(scrub.into()),
        ..proto::DiskSummary::default()
    };
    let measuring = async {
        let shards = slot.shards()?;
        summary.latency = shards.latency().map(Into::into);
        let status = shards.status_within(STATUS_TIMEOUT).await?;
        Ok::<_, OutOfService>((status, shards.reserve_bytes()))
    };
    match measuring.await {
        Ok((status, reserve_bytes)) => {
            summary.in_service = true;
            summary.capacity_bytes = status.space.capacity_bytes;
            // Report only the space that shards can use, which excludes the disk's reserve.
            summary.available_bytes = status.space.available_bytes.saturating_sub(reserve_bytes);
            summary.live_bytes = status.totals.live_bytes;
            summary.removed_bytes = status.totals.garbage_bytes;
            summary.damaged_cells = status.damaged_cells;
        }
        Err(error) => summary.reason = error.0,
    }
    summary
}

const fn health_message(health: DiskHealth) -> proto::DiskHealth {
    match health {
        DiskHealth::In => proto::DiskHealth::In,
        DiskHealth::Slow => proto::DiskHealth::Slow,
        DiskHealth::Full => proto::DiskHealth::Full,
        DiskHealth::ReadOnly => proto::DiskHealth::ReadOnly,
        DiskHealth::Failed => proto::DiskHealth::Failed,
        DiskHealth::Gone => proto::DiskHealth::Gone,
    }
}
