//! Removal of blobs' shards from all disks of their placement groups.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use cairn_client::{ShardClient, TopologyCache};
use cairn_runtime::SharedClock;
use cairn_types::id::{BlobId, DiskId};
use futures::future::join_all;

/// Initial and maximum backoff before retrying a disk that did not reply. The pause doubles each time.
const RETRY_PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_mins(1));

/// Time after which a removal stops waiting for a disk that does not reply. If the disk comes back, its
/// remaining shards are orphans, and the orphan collector removes them.
const ABSENCE_TIMEOUT: Duration = Duration::from_mins(10);

/// Removes shards, and remembers which disks do not reply.
pub(crate) struct ShardRemover {
    clock: SharedClock,
    absences: Absences,
}

/// Disks that did not reply to their last request.
#[derive(Debug, Default)]
struct Absences(HashMap<DiskId, Absence>);

/// Record of an unresponsive disk: when it first failed to reply, and when to retry it. Both times are on the
/// monotonic clock.
#[derive(Debug)]
struct Absence {
    since: Duration,
    next_pause: Duration,
    retry_at: Duration,
}

impl ShardRemover {
    pub(crate) fn new(clock: SharedClock) -> Self {
        Self {
            clock,
            absences: Absences::default(),
        }
    }

    /// Tombstones the shards of `blobs`, on all disks in parallel. Returns the blobs whose metadata rows may
    /// now be deleted (see `is_removed`). The caller has to retry the others.
    pub(crate) async fn remove(
        &mut self,
        shards: &ShardClient,
        topology: &TopologyCache,
        blobs: &[BlobId],
    ) -> Vec<BlobId> {
        let members = members(topology, blobs).await;
        let mut by_disk: BTreeMap<DiskId, Vec<BlobId>> = BTreeMap::new();
        for (blob, disks) in &members {
            for disk in disks {
                by_disk.entry(*disk).or_default().push(*blob);
            }
        }
        let now = self.clock.monotonic();
        by_disk.retain(|disk, _| self.absences.is_retry_due(*disk, now));
        let removals = by_disk.iter().map(|(disk, blobs)| async move {
            let removed = shards.remove_blobs(*disk, blobs).await;
            (*disk, removed)
        });
        let removals = join_all(removals).await;
        let now = self.clock.monotonic();
        let mut done = BTreeSet::new();
        for (disk, removed) in removals {
            match removed {
                Ok(()) => {
                    self.absences.record_reply(disk);
                    done.insert(disk);
                }
                Err(error) => {
                    tracing::debug!(%error, "failed to remove shards");
                    if self.absences.record_missing_reply(disk, now) {
                        tracing::warn!(%error, "disk has not removed shards for ten minutes, left them to the orphan collector");
                    }
                }
            }
        }
        let is_long_absent = |disk: &DiskId| self.absences.is_long_absent(*disk, now);
        members
            .into_iter()
            .filter(|(_, disks)| is_removed(disks, &done, is_long_absent))
            .map(|(blob, _)| blob)
            .collect()
    }
}

impl Absences {
    /// Returns whether a request should be sent to the disk.
    fn is_retry_due(&self, disk: DiskId, now: Duration) -> bool {
        let absence = self.0.get(&disk);
        absence.is_none_or(|absence| absence.retry_at <= now)
    }

    fn record_reply(&mut self, disk: DiskId) {
        self.0.remove(&disk);
    }

    /// Records that the disk did not reply, and schedules a retry. Returns `true` once per absence: for the
    /// first retry that is scheduled at least `ABSENCE_TIMEOUT` after the absence began.
    fn record_missing_reply(&mut self, disk: DiskId, now: Duration) -> bool {
        let (first, longest) = RETRY_PAUSES;
        let absence = self.0.entry(disk).or_insert(Absence {
            since: now,
            next_pause: first,
            retry_at: now,
        });
        let was_long = absence.retry_at.saturating_sub(absence.since) >= ABSENCE_TIMEOUT;
        absence.retry_at = now + absence.next_pause;
        absence.next_pause = (absence.next_pause * 2).min(longest);
        !was_long && absence.retry_at.saturating_sub(absence.since) >= ABSENCE_TIMEOUT
    }

    /// Returns whether the disk has not replied for at least `ABSENCE_TIMEOUT`.
    fn is_long_absent(&self, disk: DiskId, now: Duration) -> bool {
        let absence = self.0.get(&disk);
        absence.is_some_and(|absence| now.saturating_sub(absence.since) >= ABSENCE_TIMEOUT)
    }
}

/// Returns, for each blob, the disks that may have its shards. Blobs whose placement group is unknown are
/// omitted.
async fn members(topology: &TopologyCache, blobs: &[BlobId]) -> BTreeMap<BlobId, Vec<DiskId>> {
    let mut members = BTreeMap::new();
    for blob in blobs {
        let id = blob.placement_group();
        let layout = topology.with_placement_group(id).await.ok();
        let group = layout
            .as_ref()
            .and_then(|layout| layout.placement_group(id));
        let Some(group) = group else {
            tracing::warn!(%blob, "failed to find the placement group of a blob to be removed");
            continue;
        };
        members.insert(*blob, group.members.clone());
    }
    members
}

/// Returns whether the metadata row of a blob may be deleted. Each of the blob's disks (`members`) must have
/// tombstoned its shard, or have been absent for `ABSENCE_TIMEOUT`. But if no disk replied at all, the row is
/// kept, because this process has probably lost its connection.
fn is_removed(
    members: &[DiskId],
    done: &BTreeSet<DiskId>,
    is_long_absent: impl Fn(&DiskId) -> bool,
) -> bool {
    members.iter().any(|disk| done.contains(disk))
        && members
            .iter()
            .all(|disk| done.contains(disk) || is_long_absent(disk))
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: DiskId = DiskId::new(1);
    const B: DiskId = DiskId::new(2);
    const C: DiskId = DiskId::new(3);

    #[test]
    fn blob_is_forgotten_when_every_disk_removed_its_shard_or_is_long_absent() {
        for (done, long_absent, is_forgotten) in [
            (&[A, B, C][..], &[][..], true),
            (&[A, B], &[], false),
            (&[A, B], &[C], true),
            (&[A], &[C], false),
            // No disk replied, so no shard was tombstoned.
            (&[], &[A, B, C], false),
        ] {
            let done = done.iter().copied().collect();
            let removed = is_removed(&[A, B, C], &done, |disk| long_absent.contains(disk));
            assert_eq!(removed, is_forgotten, "{done:?} {long_absent:?}");
        }
    }

    #[test]
    fn absent_disk_is_tried_less_and_less_often_until_it_replies() {
        let mut absences = Absences::default();
        let mut now = Duration::from_secs(100);
        assert!(absences.is_retry_due(A, now));
        let mut requests = 0;
        let mut warnings = 0;
        for _ in 0..1_200 {
            if absences.is_retry_due(A, now) {
                requests += 1;
                warnings += u32::from(absences.record_missing_reply(A, now));
            }
            now += Duration::from_secs(1);
        }
        assert!((20..30).contains(&requests), "{requests}");
        assert_eq!(warnings, 1);
        assert!(absences.is_long_absent(A, now) && !absences.is_long_absent(B, now));
        absences.record_reply(A);
        assert!(absences.is_retry_due(A, now) && !absences.is_long_absent(A, now));
    }
}
