//! Place, metadata and status, which the schedule, the lookout and the verification share.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result};
use cairn_admin::status::{FullBackup, ServerStatus};
use cairn_client::MetaClient;
use cairn_crypto::KeyRing;
use cairn_meta::{BackupStore, RestoreTarget};
use cairn_runtime::{Metrics, SharedClock};
use cairn_types::id::ClusterId;
use futures::future::BoxFuture;
use tokio::sync::watch;

use crate::archive::Archive;
use crate::restore::new_target;

/// Labels that distinguish the counters of the backup of everything from those of the metadata's backup.
const LABELS: &[(&str, &str)] = &[("kind", "everything")];

/// Metadata nodes that run in the process of the schedule.
pub trait LocalMetadata: Send + Sync {
    /// Returns the node that leads the root group; `None` if no node of this process does.
    fn root_leader(&self) -> Option<RootLeader>;

    /// Tries to add all acknowledged changes to the metadata's backup. Ends within a few seconds.
    fn flush_backup(&self) -> BoxFuture<'_, ()>;
}

/// Metadata node that leads the root group.
pub struct RootLeader {
    /// Id under which the backup files its points, apart from those of other clusters.
    pub cluster: ClusterId,
    /// Beginning of the present history in milliseconds since 1970; 0 for the first one.
    pub history_ms: u64,
    /// Directory of the node, which also takes the trial restores.
    pub directory: PathBuf,
}

/// Surroundings of a backup of everything.
pub(crate) struct Site {
    pub(crate) store: Arc<dyn BackupStore>,
    pub(crate) clock: SharedClock,
    pub(super) keys: KeyRing,
    pub(super) meta: MetaClient,
    pub(super) local: Box<dyn LocalMetadata>,
    pub(super) status: watch::Sender<ServerStatus>,
    pub(super) metrics: Metrics,
}

impl Site {
    /// Returns the files of the store's present history.
    pub(super) fn archive(&self) -> Result<Archive> {
        let leader = self.leader()?;
        let store = Arc::clone(&self.store);
        Ok(Archive::new(
            store,
            &self.keys,
            leader.cluster,
            leader.history_ms,
        ))
    }

    /// Returns the place for trial restores, and creates its directory.
    pub(super) fn trial_target(&self) -> Result<RestoreTarget> {
        let trial = self.leader()?.directory.join("full-backup");
        if !trial.exists() {
            std::fs::create_dir(&trial)?;
        }
        Ok(new_target(&trial, String::new(), String::new()))
    }

    pub(super) fn count_written(&self, len_bytes: u64) {
        let written = self
            .metrics
            .counter("cairn_backup_written_bytes_total", LABELS);
        written.inc_by(len_bytes);
    }

    pub(crate) fn count_failure(&self) {
        let failures = self.metrics.counter("cairn_backup_failures_total", LABELS);
        failures.inc();
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.clock.now().as_millis()
    }

    /// Returns the published state of the backup.
    pub(crate) fn state(&self) -> FullBackup {
        self.status.borrow().backup.clone().unwrap_or_default()
    }

    /// Changes the published state of the backup.
    pub(crate) fn update(&self, change: impl FnOnce(&mut FullBackup)) {
        self.status
            .send_modify(|status| change(status.backup.get_or_insert_default()));
    }

    /// Waits until an operator's command needs a look at the place. Cancel safe.
    pub(super) async fn look_requested(&self) {
        let has_request = |status: &ServerStatus| {
            let mut backup = status.backup.iter();
            backup.any(|backup| backup.looks_requested > backup.looks_served)
        };
        let mut changes = self.status.subscribe();
        drop(changes.wait_for(has_request).await);
    }

    fn leader(&self) -> Result<RootLeader> {
        self.local
            .root_leader()
            .context("the metadata has no leader")
    }
}
