//! Second step of a restore of everything: writes the blobs of the point to the new disks.
//!
//! The installed metadata refers to blobs in placement groups that no longer exist. `transfer` replaces each by a new
//! blob with the same bytes. So the metadata itself shows what is left to do, and the job can be interrupted anywhere,
//! or run twice at once. `pools` waits for the new disks, `meter` estimates the rest, `tiers` checks the
//! archived versions, and `ending` clears up.

mod ending;
mod meter;
mod pools;
mod tiers;
mod transfer;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use cairn_census::restore::{RestorePlan, RestoreProgress, RestoreState};
use cairn_cluster_client::{Blobs, MetaClient, ShardClient, TopologyCache, WorkRecords};
use cairn_crypto::KeyRing;
use cairn_engine::Engine;
use cairn_meta::BackupStore;
use cairn_runtime::Backoff;
use cairn_s3_client::Bucket;
use cairn_types::id::GroupId;
use cairn_workers::IsResponsible;
use futures::future::BoxFuture;

use super::source::blob_volumes;
use crate::archive::Archive;
use crate::archive::point::Point;
use crate::error::Error;
use meter::Meter;
use transfer::Transfer;

/// Interval at which a metadata node checks its leadership, and a waiting leader the disks.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Interval at which the progress is stored.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Pauses after failed attempts, each of which may have downloaded some packs in vain.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(15));

/// Maximum number of characters of an obstacle.
const OBSTACLE_LEN_MAX: usize = 1000;

/// Function that opens the place with a path or URL, with the credentials of this process. The second argument is
/// `RestorePlan::ca_file`. May block briefly.
pub type OpenPlace = Box<dyn Fn(&str, &str) -> Result<Arc<dyn BackupStore>> + Send + Sync>;

/// Writer of the blobs of the restore that the metadata has a plan for.
pub struct RestoreJob {
    /// Client of the restored metadata.
    pub meta: MetaClient,
    /// Source of the new disks and pools.
    pub topology: TopologyCache,
    /// Source of the disks' health and free space.
    pub shards: ShardClient,
    /// Engine that waits for late disks, because a restored blob needs all its shards.
    pub engine: Engine,
    /// Master keys of this process.
    pub keys: Option<KeyRing>,
    /// Configured place, which is tried before that of the plan because the backup may have moved; may be empty.
    pub configured_place: String,
    /// Access to both places.
    pub open_place: OpenPlace,
    /// Cold tiers of the restored store, by name. They are only listed.
    pub tiers: BTreeMap<String, Bucket>,
}

impl RestoreJob {
    /// Works whenever this process leads the root group, and retries after any failure. Ends when the restore has
    /// ended on any node. May be dropped at any time.
    pub fn run_in_cluster(self, is_responsible: IsResponsible) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut backoff = BACKOFF;
            while let Some(state) = last_restore(&self.meta).await
                && state.is_running
            {
                tokio::select! {
                    biased;
                    () = await_deposition(&is_responsible) => {}
                    () = Box::pin(self.lead(&state, &mut backoff)) => {}
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        })
    }

    /// Works until the restore has ended, on a single server whose disks are registered. `show` receives the lines for
    /// the operator. Returns the number of blobs that the backup lacks.
    ///
    /// # Errors
    /// When the place, the disks or the metadata keep failing. Repeating the call continues the work.
    pub fn run_on_server(&self, show: fn(&str)) -> BoxFuture<'_, Result<u64>> {
        Box::pin(async move {
            let state = RestoreState::load(&self.records()).await?;
            let state = state.context("the metadata has no record of a restore")?;
            let result = if state.is_running {
                let meter = Meter::new(&state, self.meta.clock());
                Box::pin(self.attempt(&state.plan, &meter, show)).await?
            } else {
                state.progress
            };
            show("100 %");
            for note in &result.notes {
                show(note);
            }
            Ok(result.missing_blobs)
        })
    }

    /// Makes one attempt. After a failure, publishes it and pauses.
    async fn lead(&self, state: &RestoreState, backoff: &mut Backoff) {
        let meter = Meter::new(state, self.meta.clock());
        pools::await_disks(self, state, &meter).await;
        let Err(error) = Box::pin(self.attempt(&state.plan, &meter, |_| {})).await else {
            return;
        };
        let obstacle = format!("{error:#}");
        let obstacle: String = obstacle.chars().take(OBSTACLE_LEN_MAX).collect();
        if state.progress.obstacle.as_ref() != Some(&obstacle) {
            tracing::warn!(obstacle, "failed to restore objects; retrying");
        }
        if meter.has_written() {
            *backoff = BACKOFF;
        }
        self.publish(&meter.stalled(obstacle)).await;
        tokio::time::sleep(backoff.next_delay()).await;
    }

    /// Writes the remaining blobs, and ends the restore. Returns its result.
    async fn attempt(
        &self,
        plan: &RestorePlan,
        meter: &Meter,
        show: fn(&str),
    ) -> Result<RestoreProgress> {
        let (archive, point) = self.find_point(plan).await?;
        meter.set_notes(pools::map_classes(self, plan).await?);
        let transfer = Transfer {
            archive: &archive,
            point: point.number,
            engine: &self.engine,
            blobs: Blobs::new(self.meta.clone()),
            meter,
        };
        let volumes = blob_volumes(&point);
        tokio::select! {
            written = transfer.run(&volumes) => written?,
            never = self.report(meter, show) => match never {},
        }
        let result = ending::run(self, plan, meter.finished(), &archive, &point).await?;
        let missing_blobs = result.missing_blobs;
        tracing::info!(point = plan.point, missing_blobs, "the restore has ended");
        Ok(result)
    }

    /// Reads the point of the plan from the first place that has it.
    async fn find_point(&self, plan: &RestorePlan) -> Result<(Archive, Point)> {
        let configured = &self.configured_place;
        if !configured.is_empty()
            && *configured != plan.source
            && let Ok(found) = self.read_point(configured, plan).await
        {
            return Ok(found);
        }
        let found = self.read_point(&plan.source, plan).await;
        found.with_context(|| format!("cannot read the backup at {}", plan.source))
    }

    async fn read_point(&self, place: &str, plan: &RestorePlan) -> Result<(Archive, Point)> {
        const GONE: &str = "the point is not there: give all metadata nodes access to the place. If the point was \
                            deleted, restore another one into empty directories";
        let keys = self.keys.as_ref();
        let keys = keys.context("this process has no master key: set cluster.master_key_file")?;
        let store = (self.open_place)(place, &plan.ca_file)?;
        let cluster = self.topology.current().topology().cluster;
        let mut archives = Archive::find(&store, keys).await?;
        archives.retain(|one| one.cluster == cluster && one.history_ms == plan.history_ms);
        let archive = archives.pop().context(GONE)?;
        match archive.point(plan.point).await {
            Err(Error::Damaged(_)) => anyhow::bail!(GONE),
            point => Ok((archive, point?)),
        }
    }

    /// Stores and shows the progress whenever it has changed.
    async fn report(&self, meter: &Meter, show: fn(&str)) -> Infallible {
        let mut published = None;
        let mut shown_percent = 0;
        loop {
            tokio::time::sleep(REPORT_INTERVAL).await;
            let mut progress = meter.current();
            if progress.obstacle.is_none() {
                progress.obstacle = pools::lack_of_space(self, meter.left_bytes());
            }
            if published.as_ref() != Some(&progress) {
                self.publish(&progress).await;
                published = Some(progress);
            }
            let percent = meter.percent();
            if (shown_percent + 1..100).contains(&percent) {
                show(&format!("{percent} %"));
                shown_percent = percent;
            }
        }
    }

    /// Stores the progress. The work does not depend on that.
    async fn publish(&self, progress: &RestoreProgress) {
        if let Err(error) = progress.store(&self.records()).await {
            tracing::debug!(%error, "failed to store the progress of the restore");
        }
    }

    fn records(&self) -> WorkRecords {
        WorkRecords::new(self.meta.clone())
    }
}

/// Returns the state of a store's last restore of everything; `None` if it has had none. Waits indefinitely for the root
/// group, whose format must have work records.
pub fn last_restore(meta: &MetaClient) -> BoxFuture<'_, Option<RestoreState>> {
    Box::pin(async move {
        loop {
            match RestoreState::load(&WorkRecords::new(meta.clone())).await {
                Ok(state) => return state,
                Err(error) => tracing::debug!(%error, "failed to read the state of the restore"),
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    })
}

/// Returns as soon as this process does not lead the root group.
async fn await_deposition(is_responsible: &IsResponsible) {
    while is_responsible(GroupId::ROOT) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
