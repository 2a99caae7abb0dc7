//! Deletes points: the expired ones after each attempt at a backup, and those that an operator has named.
//! Only the task that makes and reads back the backups deletes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cairn_admin_api::backup::PruneOrder;
use cairn_admin_api::status::BackupSpace;
use cairn_admin_api::units::counted;
use cairn_census::deletion::StoreTime;
use cairn_crypto::KeyId;

use super::Schedule;
use super::agenda::AgendaRecord;
use crate::archive::Archive;
use crate::archive::inventory::Inventory;
use crate::lookout::Depth;
use crate::retention::{Fate, Plan, Protection, Shortening, Survey, Sweep};

const NODES_DIFFER: &str =
    "the metadata nodes have not agreed on [backup]: see `cairn admin status`";

const KEY_IN_DOUBT: &str = "a backup needs a master key that this node lacks, and that may be in use elsewhere: see `cairn admin status`";

const TIME_UNKNOWN: &str = "the store's own time is unknown, because a metadata group does not reply: see `cairn admin status`";

impl Schedule {
    /// Returns the files of the present history, ready for locks.
    pub(crate) async fn open_archive(&self) -> Result<Archive> {
        let archive = self.site.archive()?;
        let retention = Duration::from_millis(self.settings.retention.all_ms);
        Ok(Box::pin(archive.locking(retention, &self.site.clock)).await?)
    }

    /// Reads the points of the place, and applies the retention to them. Changes nothing.
    pub(crate) async fn survey(&self, archive: &Archive) -> Result<(Survey, Plan)> {
        // These precede the listing, so that a point which is added meanwhile is not missed.
        let newest = self.lookout.newest().await;
        let suspect = self.lookout.damaged_point().await;
        let unmarked = self.lookout.unmarked_volumes().await;
        let survey = Box::pin(Survey::take(archive, suspect, &unmarked)).await?;
        ensure!(
            newest.is_none_or(|newest| survey.contains(newest.point.number)),
            "the newest backup has just vanished from the place"
        );
        let plan = self.plan(&survey).await;
        Ok((survey, plan))
    }

    /// Returns the reason why no point may be deleted now, if there is one.
    pub(crate) async fn deletion_obstacle(
        &self,
        survey: &Survey,
        plan: &Plan,
    ) -> Option<&'static str> {
        if !plan.time.is_known() {
            return Some(TIME_UNKNOWN);
        }
        if !(self.may_delete)().await {
            return Some(NODES_DIFFER);
        }
        let missing = survey.missing_keys();
        if missing.is_empty() {
            return None;
        }
        let in_use = self.site.key_guard.foreign_keys().await;
        waits_for_key(&missing, in_use.as_ref()).then_some(KEY_IN_DOUBT)
    }

    /// Deletes the expired points. If this is interrupted, the next backup begins with it. `has_failed` is the outcome
    /// of the backup that this follows.
    pub(super) async fn expire(&self, archive: &Archive, has_failed: bool) -> Result<()> {
        let (mut survey, plan) = self.survey(archive).await?;
        if let Some(reason) = self.deletion_obstacle(&survey, &plan).await {
            tracing::info!(reason, "kept all old backups");
            self.publish_space(&survey).await;
            return self.update_roll(&survey, |_| {}).await;
        }
        let sweep = if has_failed && self.agenda.current().await.is_saving {
            Sweep::SparingUnfinishedBackup
        } else {
            Sweep::All
        };
        self.remove(&mut survey, &plan.expired(), sweep).await
    }

    /// Deletes expired points, also the last but one, until the backup that has just failed would fit.
    /// Returns whether that has deleted a point and freed space. If they are too few, sets `shortening_makes_room`.
    pub(super) async fn make_room(&self, archive: &Archive) -> Result<bool> {
        let attempt = self.site.state();
        let lacking_bytes = attempt
            .activity_total_bytes
            .saturating_sub(attempt.activity_bytes)
            .max(1);
        let (mut survey, plan) = self.survey(archive).await?;
        let may_delete = self.deletion_obstacle(&survey, &plan).await.is_none();
        let choose = |candidates: &[u64]| {
            let chosen = survey.first_to_free(candidates, lacking_bytes);
            chosen.filter(|_| may_delete)
        };
        let Some(expendable) = choose(&plan.expendable()) else {
            let proposed = choose(&plan.expendable_if_shortened());
            *self.shortening_makes_room.lock() = proposed.is_some_and(|points| !points.is_empty());
            return Ok(false);
        };
        *self.shortening_makes_room.lock() = false;
        tracing::info!(points = ?expendable, "the backup's place is full, so expired backups give way");
        let used_bytes = survey.used_bytes;
        self.remove(&mut survey, &expendable, Sweep::All).await?;
        let has_deleted = expendable.iter().any(|number| !survey.contains(*number));
        Ok(has_deleted && survey.used_bytes < used_bytes)
    }

    /// Stores an operator's order, which `prune` carries out.
    pub(crate) async fn order_pruning(&self, order: PruneOrder) -> Result<()> {
        let retention = self.settings.retention;
        let shortening = (order.shortens_through).map(|through| Shortening { through, retention });
        self.agenda
            .change(|now| {
                now.shortening = shortening.or(now.shortening);
                now.pruning.get_or_insert_default().extend(order.points);
                now.pruning_error = None;
            })
            .await
    }

    /// Carries out the stored order, and records its outcome. The order stays if this node no longer leads.
    pub(super) async fn prune(&self) {
        let Some(ordered) = self.agenda.current().await.pruning else {
            return;
        };
        let result = Box::pin(self.delete_ordered(&ordered)).await;
        self.lookout.look(Depth::All).await;
        let recorded = self
            .agenda
            .change(|now| {
                now.pruning.take_if(|present| *present == ordered);
                now.pruning_error = result.err().map(|error| format!("{error:#}"));
            })
            .await;
        if let Err(error) = recorded {
            tracing::debug!(%error, "failed to record the deletion of backups");
        }
    }

    /// Publishes the use of the place and updates the roll, as a term begins. After a failure, the next backup does that.
    pub(super) async fn measure_place(&self) {
        if self.site.store.is_paused() {
            return;
        }
        let measured = async {
            let (survey, _) = self.survey(&self.site.archive()?).await?;
            self.publish_space(&survey).await;
            self.update_roll(&survey, |_| {}).await
        };
        if let Err(error) = measured.await {
            tracing::debug!(%error, "failed to measure the backup's place");
        }
    }

    async fn delete_ordered(&self, ordered: &BTreeSet<u64>) -> Result<()> {
        self.site.key_guard.check().await?;
        self.lookout.look(Depth::Point).await;
        let (mut survey, plan) = self.survey(&self.open_archive().await?).await?;
        if let Some(reason) = self.deletion_obstacle(&survey, &plan).await {
            bail!(reason);
        }
        // A point may have become the last good one since the review.
        let fates = plan.fates.iter();
        let unprotected = fates.filter(|fate| fate.protection <= Protection::Previous);
        let mut numbers: Vec<u64> = unprotected.map(|fate| fate.number).collect();
        numbers.retain(|number| ordered.contains(number));
        self.remove(&mut survey, &numbers, Sweep::All).await?;
        tracing::info!(points = ?numbers, "pruned the backup");
        let left = ordered.iter().filter(|number| survey.contains(**number));
        let left_count = left.count() as u64;
        ensure!(
            left_count == 0,
            "{} could not be deleted: the place has refused that, as it does for a lock, or no later one is good",
            counted(left_count, "point")
        );
        Ok(())
    }

    /// Deletes points and volumes, and publishes the space that is used afterwards.
    async fn remove(&self, survey: &mut Survey, numbers: &[u64], sweep: Sweep) -> Result<()> {
        // The next leader would sweep all, so the deletion of mere fragments is not recorded.
        let is_deleting = sweep == Sweep::All || !numbers.is_empty();
        self.update_roll(survey, |now| {
            now.is_deleting = is_deleting;
            now.roll.release(numbers.iter().copied());
        })
        .await?;
        let removed = Box::pin(survey.remove(numbers, sweep)).await;
        self.agenda.change(|now| now.is_deleting = false).await?;
        self.publish_space(survey).await;
        Ok(removed?)
    }

    /// Enters the surveyed points in the roll, except those of an operator's order. Stores `edit` in the same write.
    async fn update_roll(
        &self,
        survey: &Survey,
        edit: impl FnOnce(&mut AgendaRecord),
    ) -> Result<()> {
        let plan = self.plan(survey).await;
        // An earlier release has expired points with delete markers. Such a point is listed only until its lock ends.
        let expiry_of = |fate: &Fate| {
            if survey.has_delete_marker(fate.number) {
                fate.locked_until_ms.unwrap_or(0)
            } else {
                fate.expiry_ms
            }
        };
        let listed = plan.fates.iter().filter(|fate| fate.is_listed);
        let listed: BTreeMap<u64, u64> =
            listed.map(|fate| (fate.number, expiry_of(fate))).collect();
        self.agenda
            .change(|now| {
                now.roll.enter(listed, plan.time.earliest_ms);
                now.roll.release(now.pruning.iter().flatten().copied());
                edit(now);
            })
            .await
    }

    async fn plan(&self, survey: &Survey) -> Plan {
        let shortening = self.agenda.current().await.shortening;
        let layout = self.site.origin.topology.current();
        let groups = &layout.topology().data_groups;
        let time = Box::pin(StoreTime::read(&self.site.meta, groups)).await;
        survey.plan(self.settings.retention, shortening, time)
    }

    async fn publish_space(&self, survey: &Survey) {
        let plan = self.plan(survey).await;
        let growth = survey.growth();
        let other_histories_bytes = Box::pin(self.other_histories_bytes()).await;
        let other_histories_bytes = other_histories_bytes.unwrap_or_else(|error| {
            tracing::debug!(%error, "failed to measure the backups of other histories");
            0
        });
        let space = BackupSpace {
            used_bytes: survey.used_bytes + other_histories_bytes,
            other_histories_bytes,
            capacity_bytes: self.settings.capacity_bytes,
            backup_bytes: growth.backup_bytes,
            growth_bytes_per_day: growth.bytes_per_day,
            longer_kept_points: plan.longer_kept_count(),
        };
        let expiries = plan.fates.iter().map(|fate| (fate.number, fate.expiry_ms));
        *self.site.expiries.lock() = expiries.collect();
        self.site.update(|backup| backup.space = Some(space));
    }

    async fn other_histories_bytes(&self) -> Result<u64> {
        let present_ms = self.site.archive()?.history_ms;
        let mut bytes = 0;
        for archive in self.site.archives().await? {
            if archive.history_ms != present_ms {
                let inventory = Inventory::take(&archive).await;
                bytes += inventory.context("list another history")?.len_bytes();
            }
        }
        Ok(bytes)
    }
}

/// Whether this node's own keys may be the wrong ones, because a point needs the first key of a running process.
/// `in_use` has those keys, or is `None` if not all processes are known. A key that was retired or is lost does not
/// count, because its points would otherwise stay forever.
fn waits_for_key(missing: &BTreeSet<KeyId>, in_use: Option<&BTreeSet<KeyId>>) -> bool {
    let may_be_in_use = |key: &KeyId| in_use.is_none_or(|keys| keys.contains(key));
    missing.iter().any(may_be_in_use)
}
