//! Opens the individual metadata replicas of a single server and connects them to each other.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use cairn_backup::service::BackupService;
use cairn_config::Config;
use cairn_meta::{BackupConfig, Dial, Frontiers, Meta, MetaConfig, OpenError, Resources};
use cairn_rpc::in_process::{InProcess, Services, in_process};
use cairn_runtime::{RwLock, Tasks, process};
use cairn_startup::alerts::AlertService;
use cairn_startup::context::ProcessContext;
use cairn_startup::settings::meta_resources;
use cairn_startup::store_settings::SettingsService;
use cairn_types::id::NodeId;

use super::{DATA_GROUPS, OpenDirectory, Replica, new_node};
use crate::directories::{Directories, replica_count};

/// Bytes of log that each replica keeps. Less than in a cluster: all replicas start and stop together, so
/// they rarely fall far behind.
const LOG_BYTES: u64 = 64 * 1024 * 1024;

/// Connectors of all replicas, including those that are created later.
type Connectors = Arc<RwLock<BTreeMap<NodeId, InProcess>>>;

/// Dependencies for opening and serving replicas.
pub(super) struct Opener {
    pub(super) config: Config,
    pub(super) frontiers: Frontiers,
    pub(super) context: ProcessContext,
    pub(super) full_backup: Arc<BackupService>,
    pub(super) alerts: Arc<AlertService>,
    pub(super) settings: Arc<SettingsService>,
    backup: Option<BackupConfig>,
    resources: Resources,
    connectors: Connectors,
    tasks: Tasks,
}

impl Opener {
    pub(super) fn new(
        config: &Config,
        backup: Option<BackupConfig>,
        context: &ProcessContext,
        tasks: &Tasks,
    ) -> Self {
        Self {
            config: config.clone(),
            frontiers: Frontiers::default(),
            context: context.clone(),
            full_backup: BackupService::new(&config.backup.destination),
            alerts: Arc::default(),
            settings: SettingsService::new(config),
            backup,
            resources: shared_resources(config),
            connectors: Connectors::default(),
            tasks: tasks.clone(),
        }
    }

    /// Moves the contents of a directory aside and opens a new replica there. Returns the new path of the old
    /// contents, and the replica.
    pub(super) async fn replace(
        &self,
        dir: &Path,
        directories: &Directories,
    ) -> Result<(PathBuf, Replica)> {
        let aside = move_aside(dir).context("move the damaged replica aside")?;
        let replica = self.open(new_node(), dir, directories).await;
        Ok((aside, replica.context("open a new replica")?))
    }

    /// Opens a replica and serves it to the others.
    pub(super) async fn open(
        &self,
        node: NodeId,
        dir: &Path,
        directories: &Directories,
    ) -> Result<Replica, OpenError> {
        // A replica that was opened before but never joined a cluster keeps the id that it got then.
        let node = cairn_meta::node_of(dir)?.unwrap_or(node);
        let (connector, listener) = in_process();
        self.connectors.write().insert(node, connector.clone());
        let mut meta_config = MetaConfig::new(dir);
        meta_config.proposed_node = Some(node);
        meta_config.data_groups = DATA_GROUPS;
        let replicas = replica_count(directories.for_metadata().count());
        meta_config.resources = self.resources.for_one_of(replicas);
        meta_config.log_bytes = LOG_BYTES;
        meta_config.inline_percent = self.config.meta.inline_percent;
        meta_config.snapshot_entries = self.config.meta.snapshot_entries;
        meta_config.nodes_on_disk = directories.replicas_beside(dir).max(1);
        meta_config
            .set_election_timeout(Duration::from_millis(self.config.meta.election_timeout_ms));
        meta_config.scrub_period = self.config.meta.scrub_period.get();
        meta_config.backup.clone_from(&self.backup);
        meta_config.allows_purge = self.config.mode().allows_purging_buckets();
        meta_config.frontiers = Some(self.frontiers.clone());
        if let Some(memory) = directories.memory.clone() {
            meta_config.memory = Some(Arc::new(move || {
                let space = memory.space();
                (space.capacity_bytes, space.available_bytes)
            }));
        }
        meta_config.dial = dial(&self.connectors);
        let clock = Arc::clone(&self.context.clock);
        let metrics = &self.context.metrics;
        let meta = Meta::open(meta_config, clock, &self.tasks, metrics).await?;
        self.full_backup.attach(&meta);
        self.alerts.attach(&meta);
        self.settings.attach(&meta);
        let (metadata, replication) = meta.services();
        let services = Services::new(metrics)
            .add_service(metadata)
            .add_service(replication)
            .with_direct_metadata(meta.direct_services());
        let service = self.tasks.child();
        service.spawn_essential("meta service", services.serve(listener));
        let meta = Arc::new(meta);
        self.close_on_failure_or_stop(&meta);
        Ok(Replica {
            node,
            dir: dir.to_owned(),
            open_dir: OpenDirectory::open(dir).await.map(Arc::new),
            meta,
            connector,
            service,
        })
    }

    /// Closes a replica when it fails, so that another replica can become the leader. Also closes it when the
    /// process stops, because if startup is interrupted, the caller never gets a `Replicas` value to close.
    fn close_on_failure_or_stop(&self, meta: &Arc<Meta>) {
        let failed = meta.failed();
        let meta = Arc::downgrade(meta);
        let tasks = self.context.tasks.clone();
        let closing = async move {
            tokio::select! {
                _ = failed => {}
                () = tasks.stopped() => {}
            }
            if let Some(meta) = meta.upgrade() {
                meta.close().await;
            }
        };
        let tasks = &self.context.tasks;
        tasks.spawn_until_done("close a replica", closing);
    }
}

/// Connects replicas by node id. Channels to an unknown node never get a response.
fn dial(connectors: &Connectors) -> Dial {
    let connectors = Arc::clone(connectors);
    let (unconnected, _) = in_process();
    Arc::new(move |node, _| {
        Ok(connectors
            .read()
            .get(&node)
            .unwrap_or(&unconnected)
            .channel())
    })
}

/// Renames a directory, so that a new one can be created at its path. Returns the new path,
/// `meta.damaged-N`. Blocks.
///
/// # Errors
/// When the directory cannot be renamed durably.
#[expect(
    clippy::disallowed_methods,
    reason = "followed by a sync of the directory"
)]
pub fn move_aside(dir: &Path) -> std::io::Result<PathBuf> {
    let parent = dir.parent().unwrap_or(dir);
    let aside = (1..1000)
        .map(|number| parent.join(format!("meta.damaged-{number}")))
        .find(|path| !path.exists())
        .ok_or_else(|| {
            std::io::Error::other("there are 999 damaged replicas already: remove some")
        })?;
    std::fs::rename(dir, &aside)?;
    std::fs::File::open(parent)?.sync_all()?;
    Ok(aside)
}

/// Returns the limits of memory, threads and files that all replicas share.
fn shared_resources(config: &Config) -> Resources {
    let default_bytes = if config.dev.in_memory {
        // A larger cache would only hold a second copy of the data.
        48 * 1024 * 1024
    } else {
        process::memory_bytes() / 8
    };
    // The server can get more replicas while it runs.
    meta_resources(config, default_bytes, replica_count(usize::MAX))
}
