//! Start of the backup of everything, on a single server and on each metadata node.

use std::path::Path;

use anyhow::{Result, ensure};
use cairn_backup::points::SourceStore;
use cairn_backup::schedule::{LocalMetadata, ScheduleParts, ScheduleSettings};
use cairn_backup::service::BackupService;
use cairn_config::Config;
use cairn_engine::Engine;
use cairn_runtime::Tasks;

use crate::clients::remotes::Remotes;
use crate::keys::master_key::Secrets;
use crate::services::Services;

/// Parts of a process that its backup of everything uses.
pub struct BackupParts<'a> {
    /// Settings of the process.
    pub config: &'a Config,
    /// Source of the master keys.
    pub secrets: &'a Secrets,
    /// Source of the backup's place.
    pub remotes: &'a Remotes,
    /// Clients and services of the process.
    pub services: &'a Services,
    /// Engine through which the blobs are read.
    pub engine: Engine,
    /// Metadata nodes of the process.
    pub local: LocalMetadata,
}

impl BackupParts<'_> {
    /// Starts the schedule of `service` in `tasks`. Does nothing without a place or a master key.
    pub fn start(self, service: &BackupService, tasks: &Tasks) {
        let Some(keys) = self.secrets.ring() else {
            return;
        };
        let section = &self.config.backup;
        let clients = &self.services.clients;
        let settings = ScheduleSettings {
            interval: section.full_interval.get(),
            retention: section.retention.get(),
            verify_period: self.config.backup_verify_period(),
            is_named_by_url: !section.url.is_empty(),
        };
        let parts = ScheduleParts {
            origin: SourceStore {
                engine: self.engine,
                meta: clients.meta.clone(),
                topology: clients.topology.clone(),
            },
            local: self.local,
            keys: keys.clone(),
            key_guard: self.services.key_guard.clone(),
            identities: self.services.identities.clone(),
            shards: clients.shards.clone(),
            metrics: clients.context.metrics.clone(),
            tasks: tasks.clone(),
        };
        service.start(&self.remotes.places, settings, parts);
    }
}

/// Checks that a metadata node can use `backup.destination`, if that is set.
///
/// # Errors
/// When the node has no master key, or the destination is inside the cluster's own directories.
pub fn check_node(config: &Config, secrets: &Secrets) -> Result<()> {
    let destination = &config.backup.destination;
    if destination.is_empty() {
        return Ok(());
    }
    ensure!(
        secrets.ring().is_some(),
        "backup.destination needs the master key, which encrypts the backup: set cluster.master_key_file"
    );
    for own in config
        .storage
        .directories
        .iter()
        .chain([&config.meta.directory])
    {
        ensure!(
            !(own.is_absolute() && Path::new(destination).starts_with(own)),
            "backup.destination is inside {}, so the backup would be lost with the store: name a place outside it",
            own.display()
        );
    }
    Ok(())
}
