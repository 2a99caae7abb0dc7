//! Removal of blobs' shards from all disks that may hold them: the members of their placement groups, and the
//! sources of open moves.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{ShardError, ShardErrorKind, TopologyCache};
use cairn_runtime::jobs::Failure;
use cairn_runtime::{Backoff, SharedClock};
use cairn_types::cluster::DiskHealth;
use cairn_types::id::{BlobId, DiskId};
use futures::future::join_all;

use crate::Workers;

/// Time after which a removal stops waiting for a disk that does not reply, although the topology does not
/// show it as down.
const ABSENCE_TIMEOUT: Duration = Duration::from_mins(10);

/// Time after a due retry for which a disk still counts as failing. If no retry has come by then, it has no work left.
const RETRY_GRACE: Duration = Duration::from_mins(2);

/// Maximum number of removals that are remembered for disks that were not waited for; 16 bytes each. The
/// shards of further ones, and of all after a restart, are left to the orphan collector.
const MISSED_MAX: usize = 1 << 20;

/// Maximum number of missed removals per request.
const CATCH_UP_LEN: usize = 1000;

/// Removes shards, and remembers which disks do not reply.
pub(crate) struct ShardRemover {
    clock: SharedClock,
    absences: Absences,
    /// Blobs that count as removed although this disk has not tombstoned them.
    missed: BTreeMap<DiskId, Vec<BlobId>>,
}

/// Disks that did not reply to their last request.
#[derive(Debug, Default)]
struct Absences(HashMap<DiskId, Absence>);

/// Record of an unresponsive disk: when it first failed to reply, and when to retry it. Both times are on the
/// monotonic clock.
#[derive(Debug)]
struct Absence {
    since: Duration,
    backoff: Backoff,
    retry_at: Duration,
    /// Error of the last request.
    error: ShardError,
}

impl ShardRemover {
    pub(crate) fn new(clock: SharedClock) -> Self {
        Self {
            clock,
            absences: Absences::default(),
            missed: BTreeMap::new(),
        }
    }

    /// Tombstones the shards of `blobs`, on all their disks and on `also_on` in parallel. Returns the blobs
    /// whose metadata rows may now be deleted (see `is_removed`). The caller has to retry the others.
    ///
    /// The caller must have found no lease since the blobs were freed or condemned.
    pub(crate) async fn remove(
        &mut self,
        workers: &Workers,
        blobs: &[BlobId],
        also_on: Option<DiskId>,
    ) -> Vec<BlobId> {
        let Some(layout) = layout_for(&workers.topology, blobs).await else {
            return Vec::new();
        };
        let holders = |blob: &BlobId| {
            let mut disks = layout.holders(blob.placement_group());
            disks.extend(also_on.filter(|disk| !disks.contains(disk)));
            disks.retain(|disk| layout.disk(*disk).is_some());
            (*blob, disks)
        };
        let mut holders: Vec<(BlobId, Vec<DiskId>)> = blobs.iter().map(holders).collect();
        let mut by_disk: BTreeMap<DiskId, Vec<BlobId>> = BTreeMap::new();
        for (blob, disks) in &holders {
            for disk in disks {
                by_disk.entry(*disk).or_default().push(*blob);
            }
        }
        let done = self.send(workers, &layout, by_disk).await;
        let now = self.clock.monotonic();
        let is_excused =
            |disk: &DiskId| is_down(&layout, *disk) || self.absences.is_long_absent(*disk, now);
        holders.retain(|(_, disks)| is_removed(disks, &done, is_excused));
        if self.missed.values().map(Vec::len).sum::<usize>() < MISSED_MAX {
            for (blob, disks) in &holders {
                for disk in disks.iter().filter(|disk| !done.contains(disk)) {
                    self.missed.entry(*disk).or_default().push(*blob);
                }
            }
        }
        holders.into_iter().map(|(blob, _)| blob).collect()
    }

    /// Sends one page of missed removals to each disk that is back. Returns whether such a disk has more.
    pub(crate) async fn catch_up(&mut self, workers: &Workers) -> bool {
        let layout = workers.topology.current();
        self.missed
            .retain(|disk, blobs| layout.disk(*disk).is_some() && !blobs.is_empty());
        let pages = self.missed.iter().map(|(disk, blobs)| {
            let page = blobs.iter().rev().take(CATCH_UP_LEN);
            (*disk, page.copied().collect())
        });
        let pages = pages.collect();
        let mut has_more = false;
        for disk in self.send(workers, &layout, pages).await {
            let blobs = self.missed.entry(disk).or_default();
            blobs.truncate(blobs.len().saturating_sub(CATCH_UP_LEN));
            has_more |= !blobs.is_empty();
        }
        has_more
    }

    /// Checks that the last request to each disk has succeeded, except to those that are known to be unable to remove
    /// shards, which have their own findings.
    pub(crate) fn check_disks(&self, workers: &Workers) -> Result<(), Failure> {
        let layout = workers.topology.current();
        let is_excused = |disk| {
            layout.disk(disk).is_none() || is_down(&layout, disk) || workers.shards.is_away(disk)
        };
        match self.absences.error(self.clock.monotonic(), is_excused) {
            Some(error) => Err(Failure::of("remove shards", error.clone())),
            None => Ok(()),
        }
    }

    /// Sends removals to the disks that are not down and not in their backoff. Returns those that confirmed.
    async fn send(
        &mut self,
        workers: &Workers,
        layout: &Layout,
        mut by_disk: BTreeMap<DiskId, Vec<BlobId>>,
    ) -> BTreeSet<DiskId> {
        let now = self.clock.monotonic();
        by_disk.retain(|disk, _| !is_down(layout, *disk) && self.absences.is_retry_due(*disk, now));
        let removals = by_disk.iter().map(|(disk, blobs)| async move {
            let removed = workers.shards.remove_blobs(*disk, blobs).await;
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
                // No backoff: the request has freed space, and only further ones can free enough.
                Err(error) if error.kind == ShardErrorKind::Full => {
                    self.absences.record_reply(disk);
                }
                Err(error) => {
                    if self.absences.record_missing_reply(disk, &error, now) {
                        tracing::warn!(%error, "disk has not removed shards for ten minutes, stopped waiting for it");
                    }
                }
            }
        }
        done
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
    fn record_missing_reply(&mut self, disk: DiskId, error: &ShardError, now: Duration) -> bool {
        let absence = self.0.entry(disk).or_insert_with(|| Absence {
            since: now,
            backoff: Backoff::default(),
            retry_at: now,
            error: error.clone(),
        });
        absence.error.clone_from(error);
        let was_long = absence.retry_at.saturating_sub(absence.since) >= ABSENCE_TIMEOUT;
        absence.retry_at = now + absence.backoff.next_delay();
        !was_long && absence.retry_at.saturating_sub(absence.since) >= ABSENCE_TIMEOUT
    }

    /// Returns the last error of a disk that is still being retried, and is not excused.
    fn error(&self, now: Duration, is_excused: impl Fn(DiskId) -> bool) -> Option<&ShardError> {
        let absences = self.0.iter();
        let failing = absences
            .filter(|(disk, absence)| now < absence.retry_at + RETRY_GRACE && !is_excused(**disk));
        let (_, absence) = failing.min_by_key(|(disk, _)| **disk)?;
        Some(&absence.error)
    }

    /// Returns whether the disk has not replied for at least `ABSENCE_TIMEOUT`.
    fn is_long_absent(&self, disk: DiskId, now: Duration) -> bool {
        let absence = self.0.get(&disk);
        absence.is_some_and(|absence| now.saturating_sub(absence.since) >= ABSENCE_TIMEOUT)
    }
}

/// Returns a topology that lacks the placement group of one of `blobs` only if that group was removed.
async fn layout_for(topology: &TopologyCache, blobs: &[BlobId]) -> Option<Arc<Layout>> {
    let cached = topology.current();
    let is_known = |blob: &BlobId| cached.placement_group(blob.placement_group()).is_some();
    if blobs.iter().all(is_known) {
        return Some(cached);
    }
    let newest = topology.refresh().await;
    newest
        .inspect_err(|error| tracing::debug!(%error, "failed to refresh the topology"))
        .ok()
}

/// Returns whether the topology shows that a disk cannot write tombstones.
fn is_down(layout: &Layout, disk: DiskId) -> bool {
    let health = layout.condition(disk).health;
    matches!(
        health,
        DiskHealth::ReadOnly | DiskHealth::Failed | DiskHealth::Gone
    )
}

/// Returns whether the metadata row of a blob may be deleted. Each of the blob's disks (`members`) must have
/// tombstoned its shard, or be excused. But if none of them replied at all, the row is kept, because this
/// process has probably lost its connection.
fn is_removed(
    members: &[DiskId],
    done: &BTreeSet<DiskId>,
    is_excused: impl Fn(&DiskId) -> bool,
) -> bool {
    (members.is_empty() || members.iter().any(|disk| done.contains(disk)))
        && members
            .iter()
            .all(|disk| done.contains(disk) || is_excused(disk))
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
        // The placement group was removed, or all its disks are retired.
        assert!(is_removed(&[], &BTreeSet::new(), |_| false));
    }

    #[test]
    fn failed_removal_counts_until_the_disk_replies_is_excused_or_has_no_work() {
        let mut absences = Absences::default();
        let now = Duration::from_secs(100);
        let error = ShardError::late(A);
        absences.record_missing_reply(A, &error, now);

        assert_eq!(absences.error(now, |disk| disk == B), Some(&error));
        assert_eq!(absences.error(now, |disk| disk == A), None);
        assert_eq!(absences.error(now + 2 * RETRY_GRACE, |_| false), None);
        absences.record_reply(A);
        assert_eq!(absences.error(now, |_| false), None);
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
                warnings += u32::from(absences.record_missing_reply(A, &ShardError::late(A), now));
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
