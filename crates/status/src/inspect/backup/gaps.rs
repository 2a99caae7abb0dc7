//! Parts of a store that its backups do not cover. They are facts, and neither problems nor warnings. Does no I/O.

use cairn_admin_api::status::{BackupGap, BackupGapKind, FullBackup};
use cairn_admin_api::units::{counted, listed};
use cairn_census::tiers::{TierCounts, TierState};
use cairn_cluster_client::topology::Layout;

use crate::inspect::metadata::report::MetadataReport;

/// Returns the gaps, the largest first; none if no metadata node responds. Of the cold tiers, it has only those that
/// classes are mapped to, until [`add_compared_tiers`] is called.
pub fn find(
    layout: &Layout,
    metadata: &MetadataReport,
    full: Option<&FullBackup>,
) -> Vec<BackupGap> {
    if metadata.nodes().iter().all(|node| node.replicas.is_err()) {
        return Vec::new();
    }
    let mut gaps = match full {
        Some(full) => of_everything(layout, full),
        None => vec![without_destination(metadata)],
    };
    let message =
        "the master key, the root keys and the configuration files: keep a copy of them elsewhere";
    gaps.push(gap(BackupGapKind::KeysAndSettings, Vec::new(), message));
    gaps
}

/// Enters all tiers that hold data into the gaps of a backup of everything, with their contents.
pub fn add_compared_tiers(gaps: &mut Vec<BackupGap>, layout: &Layout, state: &TierState) {
    if !gaps.is_empty() {
        gaps.retain(|gap| gap.kind.known() != Some(BackupGapKind::ColdTiers));
        gaps.splice(..0, of_tiers(layout, state));
    }
}

fn of_tiers(layout: &Layout, state: &TierState) -> Option<BackupGap> {
    let in_use = state.counts_in_use(layout);
    let describe = |counts: &TierCounts| match counts.versions + counts.unreferenced_copies {
        0 => counts.tier.clone(),
        copies => format!(
            "{} ({} at the last count)",
            counts.tier,
            counted(copies, "version")
        ),
    };
    let tiers: Vec<String> = in_use.iter().map(describe).collect();
    let message = format!(
        "the bytes of objects in the cold tier {}: protect them at the tier's server",
        tiers.join(", ")
    );
    let names = in_use.into_iter().map(|counts| counts.tier).collect();
    (!tiers.is_empty()).then(|| gap(BackupGapKind::ColdTiers, names, message))
}

fn without_destination(metadata: &MetadataReport) -> BackupGap {
    if metadata.nodes().iter().any(|node| node.backup.is_some()) {
        let lack = "all objects except small ones inside the metadata, and everything if the disks are lost: set backup.destination";
        gap(BackupGapKind::Objects, Vec::new(), lack)
    } else {
        let lack = "all objects, buckets and users: set backup.destination";
        gap(BackupGapKind::Metadata, Vec::new(), lack)
    }
}

fn of_everything(layout: &Layout, full: &FullBackup) -> Vec<BackupGap> {
    let mut gaps = Vec::from_iter(of_tiers(layout, &TierState::default()));
    let imports = [full.open_imports.as_slice(), &full.unsaved_imports].concat();
    if !imports.is_empty() {
        let message = format!(
            "the objects that the import of {} had not copied yet: keep its source",
            listed(&imports)
        );
        gaps.push(gap(BackupGapKind::OpenImports, imports, message));
    }
    if full.unreadable_blobs > 0 {
        let message = "the objects that could not be read: see `cairn admin fsck`";
        gaps.push(gap(BackupGapKind::UnreadableBlobs, Vec::new(), message));
    } else if full.given_up_blobs > 0 {
        let message = "the lost objects that were given up: see `cairn admin fsck`";
        gaps.push(gap(BackupGapKind::UnreadableBlobs, Vec::new(), message));
    }
    gaps
}

fn gap(kind: BackupGapKind, names: Vec<String>, message: impl Into<String>) -> BackupGap {
    BackupGap {
        kind: kind.into(),
        names,
        message: message.into(),
    }
}
