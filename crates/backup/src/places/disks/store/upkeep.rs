//! Stores files anew that could be better protected. This one rule covers lost and drained disks, writes during an
//! outage, a new profile and a new master key.

use std::io;
use std::time::Duration;

use cairn_crypto::KeyId;
use cairn_meta::{DiskUpkeep, UpkeepReport};
use cairn_runtime::polling;
use cairn_types::id::{DiskId, Epoch};

use super::{Cluster, DiskStore, remove_superseded};
use crate::places::disks::inventory::Inventory;
use crate::places::disks::placement::Placement;

/// Longest time between two runs, normally and while a disk fails or a file is weak.
const INTERVAL: Duration = Duration::from_mins(1);
const TROUBLE_INTERVAL: Duration = Duration::from_secs(5);

/// Time after which a run ends, so that the next one finds the disks that have returned.
const RUN_TIME: Duration = Duration::from_secs(30);

/// A run is due when the backup has grown by these bytes plus a quarter of its size. The size that a run measures
/// decides on the next snapshot.
const GROWTH_BYTES: u64 = 32 * 1024 * 1024;

/// Time after which a file is removed that cannot be read although all disks respond. Such a file is the rest
/// of an interrupted write or deletion, or its master key is gone.
const LEFTOVER_AGE: Duration = Duration::from_hours(1);

/// Epoch of the topology, preferred disks and master keys.
type Conditions = (Epoch, Vec<DiskId>, Vec<KeyId>);

/// Values that decide when the next run is due.
#[derive(Default)]
pub(super) struct LastRun {
    conditions: Option<Conditions>,
    /// Monotonic time at which the run ended.
    ended: Duration,
    /// Time from `ended` until the next run.
    pause: Duration,
    /// Bytes that may be written before the next run.
    room: u64,
}

impl LastRun {
    pub(super) fn count_write(&mut self, len: usize, has_trouble: bool) {
        self.room = self.room.saturating_sub(len as u64);
        if has_trouble {
            self.pause = self.pause.min(polling::scaled(TROUBLE_INTERVAL));
        }
    }

    pub(super) fn count_deletion(&mut self) {
        self.pause = self.pause.min(polling::scaled(TROUBLE_INTERVAL));
    }
}

#[tonic::async_trait]
impl DiskUpkeep for DiskStore {
    async fn forget(&self) {
        *self.inventory.lock().await = None;
        self.last_run.lock().conditions = None;
    }

    fn is_due(&self) -> bool {
        self.cluster.get().is_some_and(|cluster| {
            let last = self.last_run.lock();
            last.room == 0
                || cluster.clock.monotonic() >= last.ended + last.pause
                || last.conditions != Some(conditions(cluster))
        })
    }

    async fn run(&self) -> io::Result<UpkeepReport> {
        let cluster = self.cluster()?;
        cluster.topology.refresh().await.map_err(io::Error::other)?;
        let conditions = conditions(cluster);
        self.forget().await;
        let files: Vec<_> = self.inventory().await?.files.keys().cloned().collect();
        let placement = self.placement()?;
        let deadline = cluster.clock.monotonic() + RUN_TIME;
        let mut is_finished = true;
        for file in &files {
            let was_written = self
                .improve(&mut *self.inventory().await?, &placement, file)
                .await?;
            if was_written && cluster.clock.monotonic() > deadline {
                is_finished = false;
                break;
            }
        }
        let mut inventory = self.inventory().await?;
        let now = cluster.clock.monotonic();
        for file in self.leftovers(&inventory, now) {
            inventory.remove(&file, &|_, _| true).await;
        }
        let mut report = measure(&inventory, &placement);
        if is_finished {
            report.topology_epoch = conditions.0.get();
            let has_trouble = inventory.failure.is_some() || report.weak_files > 0;
            *self.last_run.lock() = LastRun {
                conditions: Some(conditions),
                ended: now,
                pause: if has_trouble {
                    polling::scaled(TROUBLE_INTERVAL)
                } else {
                    INTERVAL
                },
                room: GROWTH_BYTES + report.content_bytes / 4,
            };
        }
        Ok(report)
    }
}

impl DiskStore {
    /// Returns whether the file was stored anew.
    async fn improve(
        &self,
        inventory: &mut Inventory,
        placement: &Placement,
        file: &str,
    ) -> io::Result<bool> {
        remove_superseded(inventory, placement, file).await;
        let cluster = self.cluster()?;
        let Some((edition, holders)) = inventory.current(file) else {
            return Ok(false);
        };
        let has_newest_key = cluster.keys.ids().first() == Some(&edition.key);
        let present = (placement.strength(edition.profile, holders), has_newest_key);
        if present == (placement.width(), true) {
            return Ok(false);
        }
        let target = placement.target(&inventory.working, cluster.disks.as_ref());
        // While disks are away, a file follows a new key if that costs none of its present redundancy. The stronger
        // edition under the old key stays until they are back.
        let spare = holders.len().saturating_sub(edition.profile.k());
        let target = target.filter(|target| {
            (placement.strength(target.profile, &target.holders), true) > present
                || (!has_newest_key && target.holders.len() >= target.profile.k() + spare)
        });
        if let Some(target) = target
            && let Some(content) = inventory.read(file).await?
            && inventory.write(file, content, &target).await?
        {
            remove_superseded(inventory, placement, file).await;
            return Ok(true);
        }
        Ok(false)
    }

    fn leftovers(&self, inventory: &Inventory, now: Duration) -> Vec<String> {
        let files = inventory.files.keys();
        let unreadable =
            files.filter(|file| inventory.failure.is_none() && inventory.current(file).is_none());
        let mut since = self.unreadable_since.lock();
        *since = unreadable
            .map(|file| (file.clone(), since.get(file).copied().unwrap_or(now)))
            .collect();
        let old = since
            .iter()
            .filter(|(_, since)| now >= **since + LEFTOVER_AGE);
        old.map(|(file, _)| file.clone()).collect()
    }
}

fn conditions(cluster: &Cluster) -> Conditions {
    let layout = cluster.topology.current();
    let disks = layout.topology().disks.iter().map(|disk| disk.id);
    let preferred = disks.filter(|disk| cluster.disks.is_preferred(*disk));
    (
        layout.topology().epoch,
        preferred.collect(),
        cluster.keys.ids(),
    )
}

fn measure(inventory: &Inventory, placement: &Placement) -> UpkeepReport {
    let mut report = UpkeepReport::default();
    for (file, editions) in &inventory.files {
        for (edition, holders) in editions {
            report.stored_bytes += (edition.piece_len() * holders.len()) as u64;
        }
        if let Some((edition, holders)) = inventory.current(file) {
            report.content_bytes += edition.len as u64;
            report.master_keys.insert(edition.key.to_u64());
            report.weak_files +=
                u64::from(placement.strength(edition.profile, holders) < placement.width());
        }
    }
    report
}
