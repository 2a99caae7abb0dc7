//! Services that run beside a metadata node: both backups, the alerts and the store's settings.

use std::sync::Arc;

use anyhow::Result;
use cairn_admin::Admin;
use cairn_backup::metadata::MetadataBackup;
use cairn_backup::schedule::{LocalMetadata, LocalNode};
use cairn_backup::service::BackupService;
use cairn_meta::Meta;
use cairn_runtime::Tasks;
use cairn_settings::{Keeper, ProcessKind};
use cairn_startup::alerts::AlertService;
use cairn_startup::backup::{BackupParts, check_node};
use cairn_startup::services::Services;
use cairn_startup::settings::backup;
use cairn_startup::store_settings::{self, SettingsService};
use cairn_types::id::GroupId;

use super::workers::responsibility;
use super::wrong_keys;
use crate::roles::Process;

/// Services of one node. They exist before the node opens, and start after it has joined its cluster.
pub(super) struct HostedServices {
    pub(super) metadata_backup: Arc<MetadataBackup>,
    full_backup: Arc<BackupService>,
    alerts: Arc<AlertService>,
    settings: Arc<SettingsService>,
}

impl HostedServices {
    /// Fails if the node cannot use `backup.destination`.
    pub(super) fn new(process: &Process) -> Result<Self> {
        let config = &process.config;
        let has_master_key = process.secrets.ring().is_some();
        check_node(config, has_master_key)?;
        let full_backup = BackupService::new(&config.backup.destination);
        let metadata_backup = backup::of_metadata(&config.backup, has_master_key);
        Ok(Self {
            metadata_backup: Arc::new(metadata_backup),
            full_backup,
            alerts: Arc::default(),
            settings: SettingsService::new(config),
        })
    }

    /// Lets the node pass calls to the services, and show their state.
    pub(super) fn attach(&self, meta: &Meta) {
        self.full_backup.attach(meta);
        self.alerts.attach(meta);
        self.settings.attach(meta);
    }

    /// Applies the store's settings, and follows them. Waits indefinitely for the root group.
    pub(super) async fn follow_settings(
        &self,
        process: &Process,
        services: &Services,
        meta: &Arc<Meta>,
        tasks: &Tasks,
    ) -> Arc<Keeper> {
        let is_responsible = responsibility(meta);
        let kind = ProcessKind::Meta(Arc::new(move || is_responsible(GroupId::ROOT)));
        let keeper = process.settings_keeper(services, kind);
        store_settings::follow(&keeper, tasks).await;
        self.settings.connect(&keeper);
        keeper
    }

    /// Starts the backups and the alerts, which work while this node leads the root group.
    pub(super) fn start(
        &self,
        process: &Process,
        services: &Services,
        admin: &Admin,
        meta: &Arc<Meta>,
        tasks: &Tasks,
    ) {
        let clients = services.clients.clone();
        if let Some(keys) = process.secrets.ring() {
            let backup = &self.metadata_backup;
            wrong_keys::guard(meta, backup, &services.key_guard, tasks);
            backup.connect(
                &clients.meta,
                &clients.topology,
                &clients.shards,
                keys,
                tasks,
            );
        }
        let config = process.config.clone();
        let node = LocalNode {
            meta: Arc::clone(meta),
            directory: config.meta.directory.clone(),
        };
        let parts = BackupParts {
            services: services.clone(),
            settings: Arc::clone(&admin.settings),
            service: Arc::clone(&self.full_backup),
            metadata: Arc::clone(&self.metadata_backup),
            engine: Box::new(move |tasks| clients.conversion_engine(&config, tasks)),
            local: Box::new(move || LocalMetadata::Node(node.clone())),
        };
        parts.start(&process.remotes, tasks);
        meta.keep_backup();
        self.alerts
            .start(&process.config, &process.remotes, &admin.monitor, tasks);
    }
}
