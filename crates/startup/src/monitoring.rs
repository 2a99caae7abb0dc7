//! Metrics that describe a process, its audit log, and its background checks of the cluster.

use std::sync::Arc;

use anyhow::{Context, Result};
use cairn_admin::gauges;
use cairn_admin_api::status::ServerStatus;
use cairn_cluster_client::reports::{ProcessReport, WriteHealth};
use cairn_cluster_client::{Buckets, IdentityCache};
use cairn_config::{Config, Role};
use cairn_master_key::UnusedKeys;
use cairn_request_log::{AuditConfig, AuditLog};
use cairn_runtime::{Metrics, Tasks};
use cairn_status::inspect::{Inspector, KeyChecks, search_abandoned_uploads};
use cairn_status::monitor::Monitor;
use cairn_types::namespace::APPLY_VERSION;
use tokio::sync::watch;

use crate::clients::Clients;
use crate::clients::remotes::Remotes;
use crate::context::ProcessContext;
use crate::keys::master_key::Secrets;
use crate::services::Services;
use crate::settings;

/// Name and role of a process in metrics and in the status.
#[derive(Debug, Clone, Copy)]
pub struct MonitoredProcess<'a> {
    /// Value of the label `node`, and name of the process in the status and the audit log.
    pub name: &'a str,
    role: &'static str,
    serves_s3: bool,
}

/// The process of `cairn serve` or `cairn dev`. Both have the name and the role `dev` in metrics and in the status.
pub const SINGLE_SERVER: MonitoredProcess<'static> = MonitoredProcess {
    name: "dev",
    role: "dev",
    serves_s3: true,
};

impl<'a> MonitoredProcess<'a> {
    /// Describes a process with one role.
    pub fn new(role: Role, config: &'a Config) -> Self {
        let (role, serves_s3) = match role {
            Role::Gateway => ("gateway", true),
            Role::Meta => ("meta", false),
            Role::Storage => ("storage", false),
        };
        let name = config.node.name.as_str();
        Self {
            name,
            role,
            serves_s3,
        }
    }

    /// Creates the registry of metrics, which contains only `cairn_build_info` so far.
    pub fn metrics(self) -> Metrics {
        let metrics = Metrics::new();
        let labels = [
            ("version", env!("CARGO_PKG_VERSION")),
            ("role", self.role),
            ("node", self.name),
        ];
        metrics.gauge("cairn_build_info", &labels).set(1);
        metrics
    }

    /// Starts the audit log. Its tasks must stop after all listeners, and then write the last records. Blocks.
    ///
    /// # Errors
    /// When `audit.file` cannot be opened.
    pub fn start_audit(
        self,
        config: &Config,
        remotes: &Remotes,
        context: &ProcessContext,
    ) -> Result<(AuditLog, Tasks)> {
        let section = &config.audit;
        let tasks = context.tasks.child();
        let audit_config = AuditConfig {
            file: Some(section.file.clone()).filter(|file| !file.as_os_str().is_empty()),
            stdout: section.stdout,
            target: remotes.targets.get(&section.target),
            node: self.name.to_owned(),
        };
        let log = AuditLog::start(audit_config, &context.metrics, &tasks)
            .with_context(|| format!("cannot open {} (audit.file)", section.file.display()))?;
        Ok((log, tasks))
    }

    /// Returns a report with the name of the process, and with the settings that the status compares.
    pub fn report(self, config: &Config) -> ProcessReport {
        ProcessReport {
            name: self.name.to_owned(),
            tiers: config.tiers.keys().cloned().collect(),
            apply_version: APPLY_VERSION,
            is_encryption_enabled: config.encryption.enabled,
            aborts_uploads: config.is_set(crate::workers::ABORT_SETTING)
                && !config.cluster.abort_uploads_after.get().is_zero(),
            has_alerts: config.has_alerts(),
            ..ProcessReport::default()
        }
    }

    /// Creates the monitor, which checks the cluster. Its periodic checks begin with `start_monitor`.
    pub fn monitor(
        self,
        services: &Services,
        config: &Config,
        secrets: &Secrets,
        write_health: watch::Receiver<WriteHealth>,
        server: Option<watch::Sender<ServerStatus>>,
    ) -> Monitor {
        let clients = &services.clients;
        let keys = KeyChecks {
            process: self.name.to_owned(),
            serves_s3: self.serves_s3,
            master_key: secrets.ring().cloned(),
            identities: IdentityCache::new(clients.meta.clone()),
            cluster_keys: clients.cluster_keys.clone(),
            root: settings::signer(config, &secrets.root.primary),
            unused_keys: UnusedKeys::default(),
            vault_token: Arc::default(),
        };
        let mut inspector = Inspector::new(
            clients.meta.clone(),
            clients.topology.clone(),
            clients.shards.clone(),
            keys,
            self.report(config),
            write_health,
        );
        inspector.is_in_memory = config.mode().can_keep_data_in_memory() && config.dev.in_memory;
        inspector.server = server;
        inspector.identities = Some(services.identities.clone());
        Monitor::new(inspector, clients.context.metrics.clone())
    }

    /// Starts the periodic checks of the cluster. A process that serves S3 also exports metrics of buckets.
    pub fn start_monitor(
        self,
        monitor: Monitor,
        clients: &Clients,
        secrets: &Secrets,
        tasks: &Tasks,
    ) {
        let meta = clients.meta.clone();
        let topology = clients.topology.clone();
        let searching = search_abandoned_uploads(meta, topology, monitor.self_checks());
        tasks.spawn_essential("search abandoned uploads", searching);
        let key_files = secrets.key_files.clone();
        let checking = key_files.keep_checking(monitor.server(), monitor.self_checks());
        tasks.spawn_essential("check key files", checking);
        tasks.spawn_essential("monitor", monitor.run());
        if self.serves_s3 {
            let buckets = Buckets::new(clients.meta.clone());
            gauges::start(
                buckets,
                clients.topology.clone(),
                clients.context.metrics.clone(),
                tasks,
            );
        }
    }
}
