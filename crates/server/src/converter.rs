//! Start of the workers that move object data: the converter, and the worker for lifecycle rules.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use cairn_client::Buckets;
use cairn_config::Config;
use cairn_engine::{Dependencies, Engine, StragglerLimits};
use cairn_lifecycle::Day;
use cairn_runtime::{CpuPool, Metrics, Tasks};
use cairn_workers::{Converter, IsResponsible, Lifecycle, Transfers};

use crate::clients::{Clients, ProcessContext};
use crate::remotes::Remotes;

/// Memory for the few blobs that a metadata node re-encodes or transfers at a time.
const BUDGET_BYTES: u64 = 128 * 1024 * 1024;

/// Time for which re-encoding waits for a late disk. A copy that lacks a shard is of no use.
const STRAGGLER_GRACE: Duration = Duration::from_secs(20);

impl Clients {
    /// Starts the converter. It does nothing while this process is not responsible for the root group.
    pub(crate) fn start_converter(
        &self,
        engine: Engine,
        is_responsible: IsResponsible,
        context: &ProcessContext,
        tasks: &Tasks,
    ) {
        let converter = Converter {
            is_responsible,
            engine,
            meta: self.meta.clone(),
            topology: self.topology.clone(),
            shards: self.shards.clone(),
            metrics: context.metrics.clone(),
        };
        tasks.spawn_essential("convert", converter.run());
    }

    /// Starts the worker for lifecycle rules, and the removal of unreferenced copies from the cold tiers. Both
    /// work on the data groups that this process is responsible for.
    pub(crate) fn start_lifecycle(
        &self,
        config: &Config,
        (engine, remotes): (Engine, &Remotes),
        is_responsible: IsResponsible,
        context: &ProcessContext,
        tasks: &Tasks,
    ) {
        let day = config.lifecycle.day();
        if day != Day::REAL {
            let day = day.duration();
            tracing::info!(?day, "lifecycle.day is set for tests: objects expire early");
        }
        let transfers = Transfers::new(
            engine,
            self.meta.clone(),
            self.topology.clone(),
            remotes.tiers.clone(),
            context.metrics.clone(),
        );
        let sweeping = transfers
            .clone()
            .sweep(Arc::clone(&is_responsible), day.duration());
        tasks.spawn_essential("sweep tiers", sweeping);
        let lifecycle = Lifecycle {
            is_responsible,
            meta: self.meta.clone(),
            topology: self.topology.clone(),
            metrics: context.metrics.clone(),
            day,
            transfers,
        };
        tasks.spawn_essential("lifecycle", lifecycle.run());
    }

    /// Creates a small engine for these workers in a process that has no gateway.
    pub(crate) fn conversion_engine(
        &self,
        context: &ProcessContext,
        tasks: &Tasks,
    ) -> Result<Engine> {
        let parts = Dependencies {
            buckets: Buckets::new(self.meta.clone()),
            shards: self.shards.clone(),
            topology: self.topology.clone(),
            cpu: CpuPool::new(1)?,
            clock: Arc::clone(&context.clock),
            tasks: tasks.clone(),
            // The published metrics of an engine describe the requests of clients.
            metrics: Metrics::new(),
        };
        let config = cairn_engine::Config {
            budget_bytes: BUDGET_BYTES,
            stragglers: StragglerLimits {
                min_grace: STRAGGLER_GRACE,
                grace: STRAGGLER_GRACE,
                ..StragglerLimits::default()
            },
            ..cairn_engine::Config::default()
        };
        Ok(Engine::new(parts, config))
    }
}
