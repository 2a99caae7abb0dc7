//! Start of the backup of everything, on a single server and on each metadata node.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Result, ensure};
use cairn_backup::metadata::MetadataBackup;
use cairn_backup::points::SourceStore;
use cairn_backup::schedule::{
    KeptPeriods, LocalMetadata, Retention, ScheduleParts, ScheduleSettings,
};
use cairn_backup::service::BackupService;
use cairn_config::Config;
use cairn_engine::Engine;
use cairn_runtime::{Tasks, millis};
use cairn_settings::Keeper;
use cairn_types::mode::Mode;

use crate::clients::remotes::{Places, Remotes};
use crate::services::Services;

/// Function that returns the engine through which the blobs are read. It may spawn tasks in its argument.
pub type EngineSource = Box<dyn Fn(&Tasks) -> Result<Engine> + Send + Sync>;

/// Parts of a process that its backup of everything uses.
pub struct BackupParts {
    /// Clients, services and master keys of the process.
    pub services: Services,
    /// Settings that the store keeps.
    pub settings: Arc<Keeper>,
    /// Receiver of the calls about the backup.
    pub service: Arc<BackupService>,
    /// Backup of the metadata, which shares the gauges.
    pub metadata: Arc<MetadataBackup>,
    /// Source of the engine, which is called only if there is a place.
    pub engine: EngineSource,
    /// Function that returns the metadata nodes of the process.
    pub local: Box<dyn Fn() -> LocalMetadata + Send + Sync>,
}

impl BackupParts {
    /// Starts the schedule in `tasks` whenever the settings have a place, and the process has a master key.
    pub fn start(self, remotes: &Remotes, tasks: &Tasks) {
        remotes.places.run(tasks, move |places, tasks| {
            if let Err(error) = self.start_schedule(places, tasks) {
                tracing::error!(%error, "failed to start the backup");
            }
        });
    }

    fn start_schedule(&self, places: &Places, tasks: &Tasks) -> Result<()> {
        let config = &places.backup_config;
        let section = &config.backup;
        self.metadata
            .set_exports_times(section.destination.is_empty());
        self.service.set_destination(&section.destination);
        let master_keys = self.services.master_keys.as_ref();
        let Some(keys) = master_keys.filter(|_| self.service.has_destination()) else {
            return Ok(());
        };
        let clients = &self.services.clients;
        let settings = ScheduleSettings {
            interval: section.full_interval.get(),
            retention: Retention {
                all_ms: millis(section.retention.get()),
                periods: KeptPeriods {
                    daily: section.keep.daily,
                    weekly: section.keep.weekly,
                    monthly: section.keep.monthly,
                },
            },
            capacity_bytes: Some(section.capacity_bytes).filter(|bytes| *bytes > 0),
            verify_period: section.verify_period.get(),
        };
        let keeper = Arc::clone(&self.settings);
        let parts = ScheduleParts {
            origin: SourceStore {
                engine: (self.engine)(tasks)?,
                meta: clients.meta.clone(),
                topology: clients.topology.clone(),
            },
            local: (self.local)(),
            keys: keys.ring.clone(),
            key_guard: self.services.key_guard.clone(),
            identities: self.services.identities.clone(),
            grants: self.services.grants(config),
            tiers: places.tiers.clone(),
            may_delete: Arc::new(move || {
                let keeper = Arc::clone(&keeper);
                Box::pin(async move { keeper.may_delete_backups().await })
            }),
            metrics: clients.context.metrics.clone(),
            tasks: tasks.clone(),
        };
        self.service.start(&places.shared, settings, parts);
        Ok(())
    }
}

/// Checks that a process with metadata can use `backup.destination`, if that is set.
///
/// # Errors
/// When the process has no master key, or the destination is inside the store's own directories.
pub fn check_node(config: &Config, has_master_key: bool) -> Result<()> {
    let destination = &config.backup.destination;
    if destination.is_empty() {
        return Ok(());
    }
    ensure!(
        has_master_key,
        "backup.destination needs the master key, which encrypts the backup: set cluster.master_key_file"
    );
    let of_node = config
        .storage
        .directories
        .iter()
        .chain([&config.meta.directory]);
    let of_server = config
        .data_directories()
        .iter()
        .filter(|_| config.mode() != Mode::Cluster);
    for own in of_node.chain(of_server) {
        ensure!(
            !(own.is_absolute() && Path::new(destination).starts_with(own)),
            "backup.destination is inside {}, so the backup would be lost with the store: name a place outside it",
            own.display()
        );
    }
    Ok(())
}
