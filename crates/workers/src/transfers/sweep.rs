//! Deletion of the remote copies that no version refers to, neither in the store nor in a point of its backup.
//!
//! A copy is deleted only after the metadata has listed it as freed, because no version can come to refer to it
//! from then on. Its row is removed last, so that an interrupted deletion is repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use cairn_census::backup_places::BackupPlaces;
use cairn_census::deletion::{Evidence, Item};
use cairn_census::history::{History, place_of_tier};
use cairn_census::tiers::TierState;
use cairn_cluster_client::{Changes, WorkRecords};
use cairn_runtime::jobs::{DiskNeed, Failure, Interval, Job, JobResult, Outcome};
use cairn_runtime::polling;
use cairn_s3_client::Space;
use cairn_types::archive::RemoteCopy;
use cairn_types::id::GroupId;
use cairn_types::namespace::data::UnreferencedCopy;
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;
use futures::future::join_all;

use super::holds::{BackupPoints, CopyHolder, Holds};
use super::tiers::{Operation, TierError};
use super::{TierAccess, Transfers};
use crate::IsResponsible;
use crate::coordinator::StepError;

/// Pause between two passes.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

/// Pause between two passes that read the backup, whose requests may cost money. A change of its points ends it.
const SWEEP_WITH_BACKUP_INTERVAL: Duration = Duration::from_mins(10);

/// Shortest pause after a pass in which a tier or the backup has failed.
const RETRY_INTERVAL: Duration = Duration::from_mins(1);

/// Age from which a reserved copy is freed, unless this process is writing it. Freeing a copy early loses no
/// data, but a request that is still on its way could create an object after the deletion.
const ABANDONED_GRACE: Duration = Duration::from_hours(1);

/// Number of copies that are deleted at the same time.
const BATCH_LEN: usize = 16;

/// Pass over the unreferenced copies of all data groups that this process is responsible for.
struct Pass<'a> {
    transfers: &'a Transfers,
    is_responsible: &'a IsResponsible,
    points: &'a dyn BackupPoints,
    grace: Duration,
    /// Newest failure to delete copies, or to read the backup.
    last_error: Option<String>,
    /// Tiers in which a full batch has failed. The rest of the pass skips them.
    unavailable: BTreeSet<String>,
}

/// Result of the earlier passes over a group.
#[derive(Default)]
struct SweptGroup {
    /// Whether the group had no unreferenced copies, except for those that points hold.
    is_settled: bool,
    holds: Holds,
}

/// Schedule of the passes.
struct Pace {
    /// Longest pause between two passes.
    interval: Duration,
    /// Monotonic time at which the next pass is due.
    next: Duration,
    /// Record of the backup's points at the last look.
    places: Option<BackupPlaces>,
}

impl Pace {
    /// Whether a pass is due. `places` is the present record of the points, if that may have changed.
    fn is_due(&mut self, now: Duration, places: Option<BackupPlaces>) -> bool {
        let has_other_points = places.is_some() && places != self.places;
        if has_other_points {
            self.places = places;
        }
        let is_due = has_other_points || now >= self.next;
        if is_due {
            self.next = now + self.interval;
        }
        is_due
    }
}

impl Transfers {
    /// Deletes freed and abandoned copies, forever. `day` is the length of a day of lifecycle rules: no pause or
    /// grace is longer.
    pub fn sweep(
        self,
        is_responsible: IsResponsible,
        day: Duration,
        points: Arc<dyn BackupPoints>,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let interval = if points.has_destination() {
                SWEEP_WITH_BACKUP_INTERVAL
            } else {
                SWEEP_INTERVAL
            };
            let interval = polling::scaled(interval).min(day);
            let pace = Pace {
                interval,
                next: Duration::ZERO,
                places: None,
            };
            let swept = BTreeMap::<GroupId, SweptGroup>::new();
            let job = Job::new(
                "delete freed copies in tiers",
                Interval::Pause(polling::scaled(SWEEP_INTERVAL).min(day)),
                Changes::new(&self.meta),
                DiskNeed::None,
            )
            .at_once();
            let state = (self, is_responsible, points, pace, swept);
            job.repeat(
                state,
                move |(transfers, is_responsible, points, pace, swept), run| {
                    Box::pin(async move {
                        let places = transfers.changed_places(run.groups()).await;
                        if !pace.is_due(transfers.meta.clock().monotonic(), places) {
                            return Ok(Outcome::NotDue);
                        }
                        let mut pass = Pass {
                            transfers,
                            is_responsible,
                            points: &**points,
                            grace: ABANDONED_GRACE.min(day),
                            last_error: None,
                            unavailable: BTreeSet::new(),
                        };
                        let result = pass.sweep_groups(swept, run.groups()).await;
                        if result.is_err() {
                            pace.next = Duration::ZERO;
                            run.wait_next(Interval::Pause(RETRY_INTERVAL.min(interval)));
                        }
                        if let Some(error) = pass.last_error {
                            run.wait_next(Interval::Pause(RETRY_INTERVAL.min(day).max(interval)));
                            return result.and(Err(Failure::from(error).with_own_finding()));
                        }
                        result
                    })
                },
            )
            .await;
        })
    }

    /// Reads the record of the backup's points, if the store has a tier and the root group has changed. Copies may have
    /// been freed since the last pass, so its result does not matter.
    async fn changed_places(&self, changes: &mut Changes) -> Option<BackupPlaces> {
        if self.tiers.buckets.is_empty() || !changes.take(GroupId::ROOT) {
            return None;
        }
        BackupPlaces::load(&WorkRecords::new(self.meta.clone()))
            .await
            .ok()
    }

    /// Whether copies may be deleted from a tier now. The history is read after the guard, whose check ends an
    /// operator's confirmation that was given for another address of the tier.
    async fn may_delete(&self, tier: &str, copies: &[RemoteCopy]) -> io::Result<bool> {
        if !(self.guard)(tier, TierAccess::Delete).await? {
            return Ok(false);
        }
        let history = History::load(&WorkRecords::new(self.meta.clone())).await;
        let history = history.as_ref().ok();
        Ok(!copies.iter().any(|copy| may_be_shared(history, copy)))
    }

    async fn delete_copy(&self, copy: &RemoteCopy) -> Result<Space, TierError> {
        let failed = |reason| Operation::Delete.failed(copy, reason);
        let series = self.tiers.series(copy).map_err(failed)?;
        let space = series.delete().await.map_err(failed)?;
        let health = &self.tiers.health;
        health.record_success(&copy.tier, Operation::Delete);
        let labels = [("tier", copy.tier.as_str())];
        self.metrics
            .counter("cairn_tier_deleted_copies_total", &labels)
            .inc();
        Ok(space)
    }
}

impl Pass<'_> {
    /// Lets the groups be swept again whose copies were held by points that are gone.
    async fn notice_deleted_points(&mut self, swept: &mut BTreeMap<GroupId, SweptGroup>) {
        if !swept.values().any(|known| known.holds.has_points()) {
            return;
        }
        match self.points.numbers().await {
            Ok(existing) => {
                for known in swept.values_mut() {
                    known.is_settled &= !known.holds.release(&existing);
                }
            }
            Err(error) => self.record_backup_failure(&error),
        }
    }

    /// Sweeps the groups of this process, except those that are settled and unchanged.
    async fn sweep_groups(
        &mut self,
        swept: &mut BTreeMap<GroupId, SweptGroup>,
        changes: &mut Changes,
    ) -> JobResult {
        let is_responsible = self.is_responsible;
        swept.retain(|group, _| is_responsible(*group));
        self.notice_deleted_points(swept).await;
        let layout = self.transfers.topology.current();
        let mut result = Ok(Outcome::Done);
        for &group in &layout.topology().data_groups {
            if !is_responsible(group) {
                continue;
            }
            let known = swept.entry(group).or_default();
            if !changes.take(group) && known.is_settled {
                continue;
            }
            let is_settled = Box::pin(self.sweep_group(group, &mut known.holds)).await;
            known.is_settled = matches!(is_settled, Ok(true));
            if let Err(error) = is_settled {
                result = Err(Failure::of(format!("group {group}"), error));
            }
        }
        result
    }

    /// Goes through the unreferenced copies of a group once. Returns whether it has found that there are none, except
    /// for those that points hold.
    async fn sweep_group(&mut self, group: GroupId, holds: &mut Holds) -> Result<bool, StepError> {
        let Transfers {
            meta,
            schedule,
            topology,
            ..
        } = self.transfers;
        let began = meta.clock().now();
        holds.begin_pass(began);
        let mut has_reserved = false;
        let mut left = None;
        let mut after = None;
        while (self.is_responsible)(group) {
            let page = schedule.unreferenced_copies(group, after).await?;
            let Some(last) = page.last() else {
                holds.end_pass(began, left);
                return Ok(!has_reserved && left.is_none());
            };
            after = Some(last.copy.id);
            // In metadata from a backup, a reserved copy may hold the only bytes that are left of a version.
            let controls = topology.refresh().await?.controls();
            if controls.is_collector_off || controls.is_quiet {
                break;
            }
            let (mut freed, reserved): (Vec<_>, Vec<_>) =
                page.into_iter().partition(|row| row.is_freed);
            has_reserved |= !reserved.is_empty();
            let abandoned = reserved.iter().filter(|row| self.is_abandoned(row));
            let abandoned: Vec<_> = abandoned.map(|row| row.copy.id).collect();
            schedule.free_copies(group, &abandoned).await?;
            freed.retain(|row| !holds.covers(row.since));
            let inherited = self.withhold_inherited(&mut freed).await?;
            let earliest = self.delete_unheld(group, freed, holds).await?;
            left = left.into_iter().chain(inherited).chain(earliest).min();
        }
        Ok(false)
    }

    /// Takes the copies that another copy of the store may need out of `freed`, and records their tiers for the status.
    /// Returns the date of the earliest one.
    async fn withhold_inherited(
        &self,
        freed: &mut Vec<UnreferencedCopy>,
    ) -> Result<Option<Timestamp>, StepError> {
        if freed.is_empty() {
            return Ok(None);
        }
        let records = WorkRecords::new(self.transfers.meta.clone());
        let mut history = History::load(&records).await?;
        let inherited = freed.extract_if(.., |row| may_be_shared(Some(&history), &row.copy));
        let inherited: Vec<_> = inherited.collect();
        for row in &inherited {
            let place = place_of_tier(&row.copy.tier);
            if history.waiting.insert(place.clone()) {
                History::store_waiting(&records, &place, true).await?;
            }
        }
        Ok(inherited.iter().map(|row| row.since).min())
    }

    /// Deletes the freed copies that no point needs, and enters the others in `holds`. Returns the date of the earliest
    /// one that is neither deleted nor held by a finished point.
    async fn delete_unheld(
        &mut self,
        group: GroupId,
        freed: Vec<UnreferencedCopy>,
        holds: &mut Holds,
    ) -> Result<Option<Timestamp>, StepError> {
        if freed.is_empty() {
            return Ok(None);
        }
        let holders = match self.points.holders(group, &freed).await {
            Ok(holders) => holders,
            Err(error) => {
                self.record_backup_failure(&error);
                return Ok(freed.iter().map(|row| row.since).min());
            }
        };
        let mut left = BTreeMap::new();
        let mut unheld: BTreeMap<String, Vec<RemoteCopy>> = BTreeMap::new();
        for UnreferencedCopy { copy, since, .. } in freed {
            match holders.get(&copy.id) {
                Some(CopyHolder::Point(number)) => holds.add(*number, since),
                Some(CopyHolder::UnfinishedPoint) => {
                    left.insert(copy.id, since);
                }
                None => {
                    left.insert(copy.id, since);
                    unheld.entry(copy.tier.clone()).or_default().push(copy);
                }
            }
        }
        for (tier, copies) in unheld {
            let results = self.delete(&tier, &copies).await;
            // The record comes first, because nothing else refers to a copy without a row.
            if let Some((copy, _)) = results.iter().rfind(|(_, space)| *space == Space::Kept) {
                let records = WorkRecords::new(self.transfers.meta.clone());
                TierState::store_kept(&records, &tier, Some(&copy.name())).await?;
            }
            let deleted: Vec<u128> = results.iter().map(|(copy, _)| copy.id).collect();
            let schedule = &self.transfers.schedule;
            schedule.forget_copies(group, &deleted).await?;
            for id in &deleted {
                left.remove(id);
            }
        }
        Ok(left.into_values().min())
    }

    /// Records that the points cannot be read. The backup has its own findings for that.
    fn record_backup_failure(&mut self, error: &io::Error) {
        self.last_error = Some(format!("read the backup: {error}"));
    }

    fn is_abandoned(&self, reserved: &UnreferencedCopy) -> bool {
        let age_ms = self
            .transfers
            .meta
            .clock()
            .now()
            .millis_since(reserved.since);
        Duration::from_millis(age_ms) >= self.grace
            && !self.transfers.tiers.is_active(reserved.copy.id)
    }

    /// Deletes copies from one tier. Returns those that are gone, each with the fate of its space.
    async fn delete<'c>(
        &mut self,
        tier: &str,
        copies: &'c [RemoteCopy],
    ) -> Vec<(&'c RemoteCopy, Space)> {
        let mut deleted = Vec::new();
        let mut last_error = None;
        for batch in copies.chunks(BATCH_LEN) {
            if self.unavailable.contains(tier) {
                break;
            }
            let results = match self.transfers.may_delete(tier, batch).await {
                Ok(true) => {
                    join_all(batch.iter().map(|copy| self.transfers.delete_copy(copy))).await
                }
                // The status has the reason.
                Ok(false) => Vec::new(),
                Err(reason) => {
                    let failed = |copy| Err(Operation::Delete.failed(copy, reason));
                    batch.first().map(failed).into_iter().collect()
                }
            };
            if batch.len() == BATCH_LEN && results.iter().all(Result::is_err) {
                self.unavailable.insert(tier.to_owned());
            }
            for (copy, result) in batch.iter().zip(results) {
                match result {
                    Ok(space) => deleted.push((copy, space)),
                    Err(error) => self.transfers.tiers.count_failure(last_error.insert(error)),
                }
            }
        }
        if let Some(reason) = last_error {
            let now = self.transfers.meta.clock().monotonic();
            self.transfers.tiers.record_fault(&reason, now);
            tracing::warn!(%reason, "failed to delete copies from a cold tier");
            self.last_error = Some(reason.to_string());
        }
        deleted
    }
}

fn may_be_shared(history: Option<&History>, copy: &RemoteCopy) -> bool {
    let evidence = Evidence {
        history,
        ..Evidence::default()
    };
    evidence.may_go(Item::SharedObject(copy)).is_err()
}

#[cfg(test)]
mod tests {
    use cairn_census::backup_places::KnownPlace;

    use super::*;

    #[test]
    fn change_of_the_points_ends_the_pause() {
        let mut pace = Pace {
            interval: Duration::from_mins(10),
            next: Duration::ZERO,
            places: None,
        };
        let with_points = |points| {
            let mut places = BackupPlaces::default();
            places.present = Some(KnownPlace {
                points,
                ..KnownPlace::default()
            });
            places
        };
        for (minute, points, is_due) in [
            (0, Some(2), true),
            (1, None, false),
            (2, Some(2), false),
            (3, Some(1), true),
            (12, None, false),
            (13, None, true),
        ] {
            let now = Duration::from_mins(minute);
            assert_eq!(
                pace.is_due(now, points.map(with_points)),
                is_due,
                "{minute}"
            );
        }
    }
}
