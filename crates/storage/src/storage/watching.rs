//! Background tasks that check and scrub each disk.

use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::TopologyCache;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};

use super::{DiskSlot, Storage};
use crate::shards::{CHECK_INTERVAL, SCRUB_IDLE_INTERVAL, ScrubSettings};

impl Storage {
    /// Starts to check and scrub all disks, including those that are added later. The scrub follows the
    /// operator's controls in `topology`. Has no effect on disks in memory, or if it was called before.
    pub fn watch(&self, topology: &TopologyCache) {
        let disks = &self.disks;
        let slots = disks.lock_slots();
        if disks.opener.config.memory.is_none() && disks.topology.set(topology.clone()).is_ok() {
            slots.iter().for_each(|slot| self.start_watching(slot));
        }
    }

    /// Returns the time within which each disk is scrubbed; `None` if the disks are not watched.
    pub(crate) fn scrub_period(&self) -> Option<Duration> {
        let own_period = self.disks.opener.config.scrub_period;
        Some(scrub_settings(self.disks.topology.get()?, own_period).period)
    }

    /// Starts the tasks for one slot, unless `watch` has not been called.
    pub(super) fn start_watching(&self, slot: &Arc<DiskSlot>) {
        let Some(topology) = self.disks.topology.get().cloned() else {
            return;
        };
        let period = self.disks.opener.config.scrub_period;
        let checking = keep_checking(Arc::clone(slot));
        self.tasks.spawn_essential("disk-check", checking);
        let scrubbing = keep_scrubbing(Arc::clone(slot), topology, period);
        self.tasks.spawn_essential("disk-scrub", scrubbing);
    }
}

async fn keep_checking(slot: Arc<DiskSlot>) {
    let job = Job::new(
        "check disks",
        Interval::ScaledBeat(CHECK_INTERVAL),
        NoGroups,
        DiskNeed::KeptAwake,
    );
    job.repeat(slot, |slot, _| {
        Box::pin(async move {
            let checked = match slot.shards() {
                Ok(shards) => shards.check().await.map(|()| Outcome::Done),
                Err(_) => Ok(Outcome::StandBy),
            };
            slot.release_if_failed();
            Ok(checked?)
        })
    })
    .await;
}

async fn keep_scrubbing(slot: Arc<DiskSlot>, topology: TopologyCache, own_period: Duration) {
    let job = Job::new(
        "scrub disks",
        Interval::Beat(SCRUB_IDLE_INTERVAL),
        NoGroups,
        DiskNeed::Awake,
    )
    .at_once();
    job.repeat(
        (slot, topology, own_period),
        |(slot, topology, own_period), run| {
            Box::pin(async move {
                let Ok(shards) = slot.shards() else {
                    return Ok(Outcome::StandBy);
                };
                let settings = scrub_settings(topology, *own_period);
                let pause = shards.scrub(settings).await?;
                if pause == SCRUB_IDLE_INTERVAL {
                    return Ok(Outcome::StandBy);
                }
                run.wait_next(Interval::Pause(pause));
                Ok(Outcome::Done)
            })
        },
    )
    .await;
}

fn scrub_settings(topology: &TopologyCache, own_period: Duration) -> ScrubSettings {
    let controls = topology.current().controls();
    let period = controls.scrub_period_ms.map(Duration::from_millis);
    ScrubSettings {
        period: period.unwrap_or(own_period),
        requested: controls.scrub_requested,
        share_percent: controls.repair_share_percent,
    }
}
