//! Start of the background workers.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use cairn_backup::tier_copies::TierCopyHolders;
use cairn_cluster_client::{MetaClient, MutateError};
use cairn_config::Config;
use cairn_crypto::KeyRing;
use cairn_engine::{Dependencies, Engine, StragglerLimits};
use cairn_lifecycle::Day;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::{Backoff, Metrics, Tasks};
use cairn_settings::Keeper;
use cairn_workers::{
    BackupPoints, Collector, Converter, Coordinator, IsResponsible, Lifecycle, Recoder, TierAccess,
    TierGuard, TierWatchSettings, Transfers, UploadExpiry, Workers, WorkersConfig,
};
use futures::future::BoxFuture;

use crate::clients::Clients;

use crate::clients::remotes::{Places, Remotes};

/// Memory for the few blobs that a metadata node re-encodes or transfers at a time.
const BUDGET_BYTES: u64 = 128 * 1024 * 1024;

/// Pauses after failures to write a work record.
const RECORD_BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));

/// Time for which re-encoding waits for a late disk. A copy that lacks a shard is of no use.
const STRAGGLER_GRACE: Duration = Duration::from_secs(20);

/// Setting whose default applies only to new stores.
pub(crate) const ABORT_SETTING: &str = "cluster.abort_uploads_after";

/// Parts of a process that its workers use.
pub struct WorkerParts {
    /// Re-encoder of blobs, whose engine also serves the transfers.
    pub recoder: Recoder,
    /// Master keys, which open the points of the backup; `None` if the process has none.
    pub keys: Option<KeyRing>,
    /// Settings that the store keeps.
    pub settings: Arc<Keeper>,
    /// Selection of the groups that the process works for.
    pub is_responsible: IsResponsible,
}

/// Records, in the background, that the store was just created, so that it ends forgotten uploads by default. A new
/// cluster accepts the record only once it has activated its format.
pub fn record_new_store(meta: MetaClient, tasks: &Tasks) {
    let write = move || UploadExpiry::enable_default(&meta);
    tasks.spawn("record a new store", write_record(write));
}

/// Repeats the write of a work record until it succeeds.
async fn write_record(write: impl Fn() -> BoxFuture<'static, Result<(), MutateError>> + Send) {
    let job = Job::new(
        "record the default for forgotten uploads",
        Interval::NONE,
        NoGroups,
        DiskNeed::None,
    )
    .with_backoff(RECORD_BACKOFF);
    job.repeat(write, |write, _| {
        Box::pin(async move {
            write().await?;
            Ok(Outcome::Finished)
        })
    })
    .await;
}

impl Clients {
    /// Starts the workers for the groups that this process is responsible for.
    pub fn start_workers(
        &self,
        config: &Config,
        parts: WorkerParts,
        remotes: &Remotes,
        tasks: &Tasks,
    ) {
        let is_responsible = Arc::clone(&parts.is_responsible);
        let converter = Converter {
            is_responsible: Arc::clone(&is_responsible),
            recoder: parts.recoder.clone(),
            meta: self.meta.clone(),
            topology: self.topology.clone(),
            shards: self.shards.clone(),
            metrics: self.context.metrics.clone(),
        };
        tasks.spawn_essential("convert", converter.run());
        self.follow_places(config, parts, remotes, tasks);
        let section = &config.workers;
        let workers_config = WorkersConfig {
            reclaim_interval: Duration::from_millis(section.reclaim_interval_ms),
            collect_interval: Duration::from_millis(section.collect_interval_ms),
            collect_age: Duration::from_millis(section.collect_age_ms),
        };
        self.start_upload_expiry(config, &is_responsible, tasks);
        let workers = Workers::new(
            Arc::clone(&is_responsible),
            self.meta.clone(),
            self.shards.clone(),
            self.topology.clone(),
            Arc::clone(&self.context.clock),
            self.context.metrics.clone(),
        );
        workers.start(workers_config, tasks);
        let coordinator = Coordinator {
            is_responsible,
            meta: self.meta.clone(),
            topology: self.topology.clone(),
            shards: self.shards.clone(),
            clock: Arc::clone(&self.context.clock),
            away_grace: config.cluster.away_grace.get(),
            collector: Some(Collector::new(workers, workers_config)),
            metrics: self.context.metrics.clone(),
        };
        tasks.spawn_essential("coordinator", coordinator.run());
    }

    fn start_upload_expiry(&self, config: &Config, is_responsible: &IsResponsible, tasks: &Tasks) {
        let abort_after = config.cluster.abort_uploads_after.get();
        let default = Config::default().cluster.abort_uploads_after.get();
        if abort_after.is_zero() || abort_after > default {
            let meta = self.meta.clone();
            let write = move || UploadExpiry::end_default(&meta);
            tasks.spawn("record that uploads stay longer", write_record(write));
        }
        if !abort_after.is_zero() {
            let expiry = UploadExpiry {
                is_responsible: Arc::clone(is_responsible),
                meta: self.meta.clone(),
                topology: self.topology.clone(),
                metrics: self.context.metrics.clone(),
                abort_after,
                is_default: !config.is_set(ABORT_SETTING),
            };
            tasks.spawn_essential("abort uploads", expiry.run());
        }
    }

    /// Starts the work that depends on the backup's place and on the cold tiers, and restarts it when they change.
    fn follow_places(&self, config: &Config, parts: WorkerParts, remotes: &Remotes, tasks: &Tasks) {
        let day = config.lifecycle.day();
        if day != Day::REAL {
            let day = day.duration();
            tracing::info!(?day, "lifecycle.day is set for tests: objects expire early");
        }
        let node = self.is_cluster().then(|| config.node.name.clone());
        let watch = TierWatchSettings {
            node: node.unwrap_or_default(),
            scrub_period: config.meta.scrub_period.get(),
            day: day.duration(),
        };
        let clients = self.clone();
        remotes.places.run(tasks, move |places, tasks| {
            let is_responsible = &parts.is_responsible;
            let shared = &places.shared;
            shared.keep(&clients.meta, &clients.topology, is_responsible, tasks);
            clients.start_lifecycle(day, &parts, watch.clone(), places, tasks);
        });
    }

    /// Starts the worker for lifecycle rules, the removal of unreferenced copies from the cold tiers, and the checks of
    /// the tiers.
    fn start_lifecycle(
        &self,
        day: Day,
        parts: &WorkerParts,
        watch: TierWatchSettings,
        places: &Places,
        tasks: &Tasks,
    ) {
        let is_responsible = || Arc::clone(&parts.is_responsible);
        let settings = Arc::clone(&parts.settings);
        let may_delete = move || {
            let settings = Arc::clone(&settings);
            async move { settings.may_delete_backups().await }
        };
        let transfers = Transfers::new(
            parts.recoder.clone(),
            self.meta.clone(),
            self.topology.clone(),
            places.tiers.clone(),
            tier_guard(places.shared.tier_guard(), may_delete),
            self.context.metrics.clone(),
        );
        let points = self.backup_points(places, parts.keys.as_ref());
        let sweep = transfers
            .clone()
            .sweep(is_responsible(), day.duration(), points);
        tasks.spawn_essential("sweep tiers", sweep);
        let checks = transfers.clone().watch(is_responsible(), watch);
        tasks.spawn_essential("watch tiers", checks);
        let lifecycle = Lifecycle {
            is_responsible: is_responsible(),
            meta: self.meta.clone(),
            topology: self.topology.clone(),
            metrics: self.context.metrics.clone(),
            day,
            transfers,
        };
        tasks.spawn_essential("lifecycle", lifecycle.run());
    }

    /// Returns the points of the backup of everything. A process that makes none still has the record of earlier ones.
    fn backup_points(&self, places: &Places, keys: Option<&KeyRing>) -> Arc<dyn BackupPoints> {
        Arc::new(TierCopyHolders {
            destination: places.shared.backup().zip(keys.cloned()),
            meta: self.meta.clone(),
            topology: self.topology.clone(),
        })
    }

    /// Creates a re-encoder that does all work in this process.
    pub fn recoder(&self, engine: Engine) -> Recoder {
        Recoder::new(engine, self.topology.clone(), self.context.metrics.clone())
    }

    /// Creates a small engine for re-encoding and transfers, in a process that has no gateway.
    ///
    /// # Errors
    /// When its thread cannot be started.
    pub fn conversion_engine(&self, config: &Config, tasks: &Tasks) -> Result<Engine> {
        let parts = Dependencies {
            // The published metrics of an engine describe the requests of clients.
            metrics: Metrics::new(),
            ..self.engine_parts(1, tasks)?
        };
        let config = cairn_engine::Config {
            narrow_len_max: config.engine.small_limit_bytes,
            budget_bytes: BUDGET_BYTES,
            stragglers: patient_limits(),
            ..cairn_engine::Config::default()
        };
        Ok(Engine::new(parts, config))
    }
}

/// Returns the check that precedes each change of a cold tier. It refuses deletions while `[backup]` is in doubt, because
/// this process may then not see the points that need a copy.
fn tier_guard<F>(
    of_marks: TierGuard,
    may_delete: impl Fn() -> F + Send + Sync + 'static,
) -> TierGuard
where
    F: Future<Output = bool> + Send + 'static,
{
    Arc::new(move |tier, access| {
        let mark_check = of_marks(tier, access);
        let settings_check = may_delete();
        Box::pin(async move {
            if access == TierAccess::Delete && !settings_check.await {
                return Ok(false);
            }
            mark_check.await
        })
    })
}

/// Returns the limits of an engine whose blobs need all their shards.
pub(crate) fn patient_limits() -> StragglerLimits {
    StragglerLimits {
        min_grace: STRAGGLER_GRACE,
        grace: STRAGGLER_GRACE,
        ..StragglerLimits::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn deletion_in_a_tier_needs_the_mark_and_agreed_backup_settings() {
        for (access, has_mark, is_agreed, expected) in [
            (TierAccess::Delete, true, true, true),
            (TierAccess::Delete, true, false, false),
            (TierAccess::Delete, false, true, false),
            (TierAccess::Write, true, false, true),
            (TierAccess::Write, false, true, false),
        ] {
            let of_marks: TierGuard = Arc::new(move |_, _| Box::pin(async move { Ok(has_mark) }));
            let guard = tier_guard(of_marks, move || std::future::ready(is_agreed));
            let is_allowed = guard("cold", access).await.unwrap();
            assert_eq!(is_allowed, expected, "{access:?} {has_mark} {is_agreed}");
        }
    }
}
