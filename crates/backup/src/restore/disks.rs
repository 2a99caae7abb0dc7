//! `--from-disks`: restores the backup that a cluster or `cairn serve` keeps on its own storage disks.

use std::collections::BTreeSet;
use std::fs;
use std::sync::Arc;

use anyhow::{Result, anyhow, bail};
use cairn_meta::{BackupError, BackupStore, Restore, RestoreTarget};
use cairn_types::cluster::Topology;
use cairn_types::id::{ClusterId, DiskId};
use futures::future::LocalBoxFuture;

use super::copies::ReadableCopies;
use super::metadata::MetadataDraft;
use super::report::NewerBlob;
use crate::places::disks::{FoundDisks, Obstacle};

/// Failure of a restore because too few disks were found. It holds the whole message.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct TooFewDisks(String);

impl MetadataDraft {
    /// Builds a draft of a cluster's node from the disks that the storage nodes offer. Changes that only `copies` have
    /// count as a loss. `cluster` is needed if the disks have backups of several.
    ///
    /// # Errors
    /// When the disks have no usable backup, or the target cannot be written.
    pub fn from_offered_disks<'a>(
        found: FoundDisks,
        copies: &'a ReadableCopies,
        cluster: Option<ClusterId>,
        target: &'a RestoreTarget,
    ) -> LocalBoxFuture<'a, Result<Self>> {
        Box::pin(async move {
            let advice = "start all storage nodes, restart those that kept running, and use a metadata node that their \
                          cluster.members lists";
            let mut draft = build(found, target, cluster, advice).await?;
            let advice = "start the cluster, or use --from-replica if its majority is lost";
            let loss = copies.loss(draft.restore.report(), advice);
            draft.restored.losses.extend(loss);
            Ok(draft)
        })
    }
}

/// Builds a draft from disks. `advice` describes how to make more disks available.
pub(super) async fn build(
    found: FoundDisks,
    target: &RestoreTarget,
    cluster: Option<ClusterId>,
    advice: &str,
) -> Result<MetadataDraft> {
    let count = found.ids().len();
    let found = Arc::new(found);
    if count == 0 {
        match found.obstacle().await {
            Some(obstacle @ Obstacle::Unreadable(_)) => bail!(obstacle),
            _ => bail!(TooFewDisks(format!("found no disk: {advice}"))),
        }
    }
    let unknown_key = found.unknown_keys().first().map(|key| {
        format!("files of the backup need master key {key}, which is not configured: add it to the file of master keys")
    });
    fs::create_dir_all(&target.dir)?;
    let store: Arc<dyn BackupStore> = Arc::<FoundDisks>::clone(&found);
    let restore = match Restore::from_backup(&store, cluster, target).await {
        Ok(restore) => restore,
        Err(error @ (BackupError::NotFound(_) | BackupError::Damaged { .. })) => {
            match (unknown_key, found.obstacle().await) {
                (Some(reason), _) => bail!(reason),
                (None, Some(obstacle @ Obstacle::TooFew { .. })) => {
                    bail!(TooFewDisks(format!("{obstacle}: {advice}")))
                }
                (None, Some(obstacle)) => bail!("{obstacle}: {advice}"),
                (None, None) => bail!("{error} (disks found: {count}): {advice}"),
            }
        }
        Err(error) => return Err(anyhow!(error)),
    };
    let mut draft = MetadataDraft::new(restore, target)?;
    let report = draft.restore.report();
    let restored = &mut draft.restored;
    restored.source = "disks";
    restored.losses.extend(unknown_key);
    match found.missing(&report.topology) {
        (missing, true) => {
            restored.lacks_disks = true;
            let missing = describe_missing(&report.topology, &missing);
            restored
                .losses
                .push(format!("{missing}, which may hide newer changes: {advice}"));
        }
        (missing, false) if missing.is_empty() => {}
        (missing, false) => restored
            .warnings
            .push(describe_missing(&report.topology, &missing)),
    }
    restored.is_damaged = !restored.losses.is_empty();
    let (blobs, are_all) = found.blobs_since(report.until).await;
    let newer = blobs.iter().map(|blob| NewerBlob {
        blob: blob.to_string(),
        written_ms: blob.time_ms(),
    });
    restored
        .newer_blobs
        .insert(newer.collect())
        .sort_by_key(|newer| newer.written_ms);
    if !are_all {
        restored
            .warnings
            .push("the list of newer objects is incomplete".to_owned());
    }
    Ok(draft)
}

fn describe_missing(topology: &Topology, missing: &[DiskId]) -> String {
    let disks = topology
        .disks
        .iter()
        .filter(|disk| missing.contains(&disk.id));
    let owners: BTreeSet<_> = disks.map(|disk| disk.node).collect();
    let nodes = topology
        .nodes
        .iter()
        .filter(|node| owners.contains(&node.id));
    let mut names: Vec<_> = nodes.map(|node| node.name.as_str()).collect();
    names.sort_unstable();
    format!(
        "did not find {} of {} disks (on {})",
        missing.len(),
        topology.disks.len(),
        names.join(", ")
    )
}
