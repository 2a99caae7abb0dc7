//! Restored metadata, from its draft to its installation.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use cairn_admin_api::units::Time;
use cairn_meta::{BackupStore, Restore, RestoreTarget};
use cairn_types::cluster::MetaNode;
use cairn_types::id::ClusterId;
use futures::future::LocalBoxFuture;

use super::report::Restored;
use crate::histories::choice;

/// Restored metadata beside the present files. Dropping the draft removes it.
pub struct MetadataDraft {
    pub(super) restore: Restore,
    pub(super) restored: Restored,
}

/// Operator's decision on a draft.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The draft is only described: `--dry-run`.
    Report,
    /// The draft is installed, unless its source has lost changes.
    Install,
    /// The draft is installed in any case: `--accept-loss`.
    InstallDespiteLoss,
}

impl MetadataDraft {
    /// Fails for the metadata of a cluster on a single server, and the other way round: its disks would not fit.
    pub(super) fn new(restore: Restore, target: &RestoreTarget) -> Result<Self> {
        let is_of_server = restore.report().former_nodes.is_empty();
        if target.address.is_empty() {
            ensure!(
                is_of_server,
                "this is the metadata of a cluster: use --config, and name no directories"
            );
        } else {
            ensure!(
                !is_of_server,
                "this is the metadata of `cairn dev`, or of a cluster that never ran. For `cairn dev`, name its directories \
                 after --from-disks"
            );
        }
        let restored = Restored::new(restore.report());
        Ok(Self { restore, restored })
    }

    /// Builds a draft from the stopped node in the target's directory.
    ///
    /// # Errors
    /// When the node runs, or its files cannot be salvaged.
    pub fn from_replica(target: &RestoreTarget) -> Result<Self> {
        Self::new(Restore::from_replica(target)?, target)
    }

    /// Builds a draft from the backup in a directory or bucket. `cluster` and `history` select among several.
    ///
    /// # Errors
    /// When the place has no usable backup, the choice is not clear, or the target cannot be written.
    pub fn from_place<'a>(
        store: &'a Arc<dyn BackupStore>,
        cluster: Option<ClusterId>,
        history: Option<u64>,
        target: &'a RestoreTarget,
    ) -> LocalBoxFuture<'a, Result<Self>> {
        Box::pin(async move {
            std::fs::create_dir_all(&target.dir)?;
            let saved = Restore::histories(store, cluster).await?;
            let history = choice::choose(&saved, history)?;
            let restore = Restore::from_history(store, cluster, Some(history), target).await?;
            Self::new(restore, target)
        })
    }

    /// Returns the metadata nodes that the restored metadata listed. None of them may run during the installation.
    pub fn former_nodes(&self) -> &[MetaNode] {
        &self.restore.report().former_nodes
    }

    /// Installs or removes the draft, and returns its description.
    ///
    /// # Errors
    /// When changes would be lost without the operator's consent, or a file cannot be moved.
    pub fn finish(self, outcome: Outcome) -> Result<Restored> {
        let mut restored = self.restored;
        if outcome == Outcome::Report {
            restored.is_dry_run = true;
            return Ok(restored);
        }
        ensure!(
            restored.losses.is_empty() || outcome == Outcome::InstallDespiteLoss,
            "nothing was changed: {}. Without that part, the metadata returns to {}. Try another source, or add \
             --accept-loss",
            restored.losses.join("; "),
            Time(restored.until_ms)
        );
        let installed = self.restore.install();
        restored.former_files = installed.context("move the restored files into place")?;
        Ok(restored)
    }
}
