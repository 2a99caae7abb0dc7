//! Describes the sources of a restore without changing anything, so that a recovery can choose among them.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::Result;
use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::Topology;
use cairn_types::id::{ClusterId, DiskId};
use futures::future::LocalBoxFuture;

use super::metadata::MetadataDraft;
use super::source::RestoreSource;
use crate::places::disks::Placement;
use crate::points::{lacking_given_up, lacking_imports};

/// Point that a restore of everything would use.
#[derive(Debug, Clone)]
pub struct PointPreview {
    /// Store that the point belongs to.
    pub cluster: ClusterId,
    /// Number by which `--point` selects the point.
    pub number: u64,
    /// Time before which all acknowledged changes are included, in milliseconds since 1970.
    pub time_ms: u64,
    /// Bytes that the restore reads.
    pub len_bytes: u64,
    /// Number of blobs that the store could not read for the point.
    pub unreadable_blobs: u64,
    /// Predicates of sentences about the objects that were given up, or still at the source of an import.
    pub lacks: Vec<String>,
}

/// Contents of a draft of the metadata.
#[derive(Debug, Clone)]
pub struct DraftPreview {
    /// Time before which all acknowledged changes are included, in milliseconds since 1970.
    pub until_ms: u64,
    /// Index of the last entry, by group.
    pub last_indexes: Vec<u64>,
    /// Disks and placement groups that the draft refers to.
    pub topology: Topology,
    /// Damage by which changes are missing, one line each.
    pub losses: Vec<String>,
    /// Number of objects and parts on the disks that were begun after `until_ms`.
    pub newer_blobs: usize,
}

impl RestoreSource {
    /// Finds the point, and describes it.
    ///
    /// # Errors
    /// When the place cannot be read, has no such point, or the choice is not clear.
    pub fn preview(&self) -> LocalBoxFuture<'_, Result<PointPreview>> {
        Box::pin(async move {
            let (archive, point) = self.select().await?;
            Ok(PointPreview {
                cluster: archive.cluster,
                number: point.number,
                time_ms: point.time_ms,
                len_bytes: point.len_bytes,
                unreadable_blobs: point.unreadable_blobs,
                lacks: lacking_given_up(&point)
                    .into_iter()
                    .chain(lacking_imports(&point))
                    .collect(),
            })
        })
    }
}

impl MetadataDraft {
    /// Describes the draft, and removes it.
    pub fn into_preview(self) -> DraftPreview {
        let report = self.restore.report();
        let dropped = report.dropped_buckets.iter();
        let mut losses = self.restored.losses;
        losses.extend(dropped.map(|name| format!("the contents of the bucket {name} are missing")));
        DraftPreview {
            until_ms: self.restored.until_ms,
            last_indexes: report.last_indexes.clone(),
            topology: report.topology.clone(),
            losses,
            newer_blobs: self.restored.newer_blobs.map_or(0, |blobs| blobs.len()),
        }
    }
}

/// Whether `disks` suffice to read the fully protected objects of each placement group that takes new ones.
pub fn are_enough_disks(topology: &Topology, disks: &BTreeSet<DiskId>) -> bool {
    Placement(Arc::new(Layout::new(topology.clone()))).is_covered_by(disks)
}
