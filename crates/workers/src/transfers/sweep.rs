//! Deletion of the remote copies that no version refers to.
//!
//! A copy is deleted only after the metadata has listed it as freed, because no version can come to refer to it
//! from then on. Its row is removed last, so that an interrupted deletion is repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cairn_cluster_client::Changes;
use cairn_runtime::jobs::{DiskNeed, Interval, Job};
use cairn_runtime::polling;
use cairn_types::archive::RemoteCopy;
use cairn_types::id::GroupId;
use cairn_types::namespace::LIFECYCLE_VERSION;
use cairn_types::namespace::data::UnreferencedCopy;
use futures::future::BoxFuture;
use futures::future::join_all;

use super::tiers::{Operation, TierError};
use super::{TierAccess, Transfers};
use crate::IsResponsible;
use crate::coordinator::StepError;

/// Pause between two passes.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

/// Pause after a pass in which a tier has failed.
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
    grace: Duration,
    /// Newest failure to delete copies.
    last_error: Option<String>,
    /// Tiers in which a full batch has failed. The rest of the pass skips them.
    unavailable: BTreeSet<String>,
}

impl Transfers {
    /// Deletes freed and abandoned copies, forever. `day` is the length of a day of lifecycle rules: no pause or
    /// grace is longer.
    pub fn sweep(self, is_responsible: IsResponsible, day: Duration) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let interval = polling::scaled(SWEEP_INTERVAL).min(day);
            while self.meta.apply_version().await.unwrap_or(0) < LIFECYCLE_VERSION {
                tokio::time::sleep(interval).await;
            }
            let mut empty_groups = BTreeSet::new();
            let mut job = Job::new(
                "delete freed copies in tiers",
                Interval::Pause(interval),
                Changes::new(&self.meta),
                DiskNeed::None,
            )
            .at_once();
            loop {
                let mut run = job.due().await;
                let mut pass = Pass {
                    transfers: &self,
                    is_responsible: &is_responsible,
                    grace: ABANDONED_GRACE.min(day),
                    last_error: None,
                    unavailable: BTreeSet::new(),
                };
                for &group in &self.topology.current().topology().data_groups {
                    if !is_responsible(group)
                        || (!job.groups().take(group) && empty_groups.contains(&group))
                    {
                        continue;
                    }
                    empty_groups.remove(&group);
                    match run.perform(pass.sweep_group(group)).await {
                        Ok(is_empty) => empty_groups.extend(is_empty.then_some(group)),
                        Err(error) => {
                            tracing::debug!(%error, %group, "failed to sweep remote copies");
                        }
                    }
                }
                if let Some(error) = pass.last_error {
                    run.fail_because(&error);
                    job.wait_next(Interval::Pause(RETRY_INTERVAL.min(day)));
                }
            }
        })
    }

    async fn delete_copy(&self, copy: &RemoteCopy) -> Result<u128, TierError> {
        let failed = |reason| Operation::Delete.failed(copy, reason);
        let series = self.tiers.series(copy).map_err(failed)?;
        series.delete().await.map_err(failed)?;
        let labels = [("tier", copy.tier.as_str())];
        self.metrics
            .counter("cairn_tier_deleted_copies_total", &labels)
            .inc();
        Ok(copy.id)
    }
}

impl Pass<'_> {
    /// Goes through the unreferenced copies of a group once. Returns whether it has found that there are none.
    async fn sweep_group(&mut self, group: GroupId) -> Result<bool, StepError> {
        let Transfers {
            schedule, topology, ..
        } = self.transfers;
        let mut after = None;
        while (self.is_responsible)(group) {
            let page = schedule.unreferenced_copies(group, after).await?;
            if page.is_empty() {
                return Ok(after.is_none());
            }
            // In metadata from a backup, a reserved copy may hold the only bytes that are left of a version.
            let controls = topology.refresh().await?.controls();
            if controls.is_collector_off || controls.is_quiet {
                break;
            }
            let mut abandoned = Vec::new();
            let mut freed: BTreeMap<String, Vec<RemoteCopy>> = BTreeMap::new();
            for row in page {
                after = Some(row.copy.id);
                if row.is_freed {
                    freed
                        .entry(row.copy.tier.clone())
                        .or_default()
                        .push(row.copy);
                } else if self.is_abandoned(&row) {
                    abandoned.push(row.copy.id);
                }
            }
            schedule.free_copies(group, &abandoned).await?;
            for (tier, copies) in freed {
                let deleted = self.delete(&tier, &copies).await;
                schedule.forget_copies(group, &deleted).await?;
            }
        }
        Ok(false)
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

    /// Deletes copies from one tier. Returns the ids of those that are gone.
    async fn delete(&mut self, tier: &str, copies: &[RemoteCopy]) -> Vec<u128> {
        let mut deleted = Vec::new();
        let mut last_error = None;
        for batch in copies.chunks(BATCH_LEN) {
            if self.unavailable.contains(tier) {
                break;
            }
            let results = match (self.transfers.guard)(tier, TierAccess::Delete).await {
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
            for result in results {
                match result {
                    Ok(id) => deleted.push(id),
                    Err(error) => self.transfers.tiers.count_failure(last_error.insert(error)),
                }
            }
        }
        if let Some(reason) = last_error {
            tracing::warn!(%reason, "failed to delete copies from a cold tier");
            self.last_error = Some(reason.to_string());
        }
        deleted
    }
}
