//! Description of a node's disks for the rest of the cluster.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cairn_cluster_client::shards::{ScrubProgress, hang_reason, slow_disks};
use cairn_rpc::bytes::from_u128;
use cairn_rpc::proto::storage as proto;
use cairn_runtime::millis;
use cairn_types::cluster::DiskHealth;
use futures::future::join_all;

use crate::shards::OutOfService;
use crate::storage::{DiskSlot, Storage};

/// Timeout for measuring the free space of a disk, after which the last known value is reported.
const STATUS_TIMEOUT: Duration = Duration::from_millis(250);

impl Storage {
    /// Returns the summary of each disk. Does not wait for a disk that hangs, and reports it as out of service.
    pub(crate) async fn describe(&self) -> Vec<proto::DiskSummary> {
        let slots = self.slots();
        let period = self.scrub_period();
        let mut summaries = join_all(slots.iter().map(|slot| describe(slot, period))).await;
        judge_delays(&slots, &mut summaries);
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

/// Compares the delays of the disks in service, and adds the results to their summaries.
fn judge_delays(slots: &[Arc<DiskSlot>], summaries: &mut [proto::DiskSummary]) {
    let disks: Vec<_> = slots
        .iter()
        .zip(summaries)
        .filter(|(_, summary)| summary.in_service)
        .filter_map(|(slot, summary)| Some((slot.shards().ok()?, summary)))
        .collect();
    let peaks = disks
        .iter()
        .map(|(shards, _)| (shards.peak_delay(), shards.is_hung()));
    let peaks: Vec<_> = peaks.collect();
    let as_ms = |delay| u32::try_from(millis(delay)).unwrap_or(u32::MAX);
    for (number, ((shards, summary), (peak, _))) in disks.into_iter().zip(&peaks).enumerate() {
        let others = peaks.iter().enumerate();
        let others = others
            .filter_map(|(other, (peak, is_hung))| (other != number && !is_hung).then_some(*peak));
        let delay = shards.delay();
        summary.delay_ms = as_ms(delay);
        summary.peak_delay_ms = as_ms(*peak);
        summary.is_hung = shards.judge(others);
        if summary.is_hung {
            summary.in_service = false;
            summary.reason = hang_reason(delay);
        }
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

#[cfg(test)]
mod tests {
    use cairn_runtime::{ManualClock, Metrics, Tasks};
    use cairn_types::id::{ClusterId, NodeId};
    use cairn_types::time::Timestamp;
    use rustix::fs::{CWD, FileType, Mode, mknodat};

    use super::*;
    use crate::StorageConfig;

    #[tokio::test]
    async fn hung_disk_is_described_as_out_of_service_without_having_failed() {
        let dir = tempfile::tempdir().unwrap();
        let config = StorageConfig::new(["a", "b"].map(|name| dir.path().join(name)).into());
        let clock = ManualClock::new(Timestamp::from_millis(1_000_000));
        let node = NodeId::new(1);
        let cluster = ClusterId::new(1);
        let tasks = Tasks::new();
        let opened = Storage::open(
            &config,
            node,
            cluster,
            clock.clone(),
            &tasks,
            &Metrics::new(),
        );
        let storage = opened.unwrap();
        // Reading a pipe blocks until it is written.
        let path = dir.path().join("a").join(crate::label::FILE_NAME);
        let label = std::fs::read(&path).unwrap();
        std::fs::remove_file(&path).unwrap();
        mknodat(CWD, &path, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0).unwrap();
        let shards = storage.slots()[0].shards().unwrap();

        let meanwhile = async {
            let pipe = loop {
                // Opening succeeds once the check has opened the other end.
                let flags = rustix::fs::OFlags::WRONLY | rustix::fs::OFlags::NONBLOCK;
                match rustix::fs::open(&path, flags, Mode::empty()) {
                    Ok(pipe) => break pipe,
                    Err(_) => tokio::time::sleep(Duration::from_millis(1)).await,
                }
            };
            clock.advance(Duration::from_secs(30));
            let summaries = storage.describe().await;
            rustix::io::write(pipe, &label).unwrap();
            summaries
        };
        let (checked, summaries) = futures::join!(shards.check(), meanwhile);

        checked.unwrap();
        let hung = &summaries[0];
        assert!(hung.is_hung && !hung.in_service && summaries[1].in_service);
        assert_eq!(hung.reason, "an operation has not returned for 30 s");
        assert_eq!(
            (hung.delay_ms, hung.health()),
            (30_000, proto::DiskHealth::In)
        );
        storage.close().await;
    }
}
