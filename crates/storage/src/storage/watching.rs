//! Background tasks that check and scrub each disk.

use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::TopologyCache;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups};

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
    let mut job = Job::new(
        "check disks",
        Interval::ScaledBeat(CHECK_INTERVAL),
        NoGroups,
        DiskNeed::KeptAwake,
    );
    loop {
        let mut run = job.due().await;
        if let Ok(shards) = slot.shards() {
            // An error was logged when it occurred.
            let _ = run.perform(shards.check()).await;
        }
        slot.release_if_failed();
    }
}

async fn keep_scrubbing(slot: Arc<DiskSlot>, topology: TopologyCache, own_period: Duration) {
    let mut job = Job::new(
        "scrub disks",
        Interval::Beat(SCRUB_IDLE_INTERVAL),
        NoGroups,
        DiskNeed::Awake,
    )
    .at_once();
    loop {
        let mut run = job.due().await;
        let Ok(shards) = slot.shards() else {
            run.stand_by();
            continue;
        };
        let settings = scrub_settings(&topology, own_period);
        match run.perform(shards.scrub(settings)).await {
            Ok(pause) if pause == SCRUB_IDLE_INTERVAL => run.stand_by(),
            Ok(pause) => job.wait_next(Interval::Pause(pause)),
            // The error was logged when it occurred.
            Err(_) => {}
        }
    }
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
