//! Finding about a restore of everything that has not ended. Does no I/O.

use cairn_admin_api::status::{ClusterStatus, FindingKind};
use cairn_admin_api::units::{Seconds, Size, Time};
use cairn_census::restore::RestoreState;

/// Kinds of findings that every unfinished restore may cause, and that end with it.
const CONSEQUENCES: [FindingKind; 12] = [
    FindingKind::BackupFailing,
    FindingKind::BackupHolding,
    FindingKind::BackupMissing,
    FindingKind::BackupStale,
    FindingKind::CensusMissing,
    FindingKind::CensusOutdated,
    FindingKind::CollectorOff,
    FindingKind::DegradedBlobs,
    FindingKind::NoBackup,
    FindingKind::NoWriteQuorum,
    FindingKind::Quiet,
    FindingKind::WritesRefused,
];

/// Puts the finding of a running restore in place of those that only follow from it. Removes the census, which does not
/// see the blobs that are still to come.
pub(crate) fn add(status: &mut ClusterStatus, restore: Option<&RestoreState>) {
    if let Some(restore) = restore.filter(|restore| restore.is_running) {
        status.census = None;
        let findings = &mut status.findings;
        findings.retain(|finding| !finding.is_among(&CONSEQUENCES));
        let finding = FindingKind::Restoring.about_store(describe(restore));
        findings.insert(
            0,
            finding.repeat_cure_with("wait for the restore", "cairn recover"),
        );
    }
}

/// Describes a running restore on one line.
pub fn describe(restore: &RestoreState) -> String {
    let progress = &restore.progress;
    let left = progress.seconds_left;
    let left = left.map(|seconds| format!(", about {} left", Seconds(seconds)));
    let advice = progress.obstacle.as_deref();
    format!(
        "the backup of {} is being restored, and no object is served until that ends: {} of {}{}; {}",
        Time(restore.plan.time_ms),
        Size(progress.done_bytes),
        Size(restore.plan.total_bytes),
        left.unwrap_or_default(),
        advice.unwrap_or("`cairn recover` follows it")
    )
}
