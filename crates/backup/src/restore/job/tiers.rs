//! Comparison of the cold tiers with the restored metadata. A point has no bytes of archived versions.

use anyhow::{Context, Result};
use cairn_admin_api::units::counted;
use cairn_census::restore::RestoreProgress;
use cairn_census::tiers::TierCounts;
use cairn_workers::compare_tiers;

use super::RestoreJob;

/// Adds a note for each tier with archived versions to `result`, and counts their lost copies as missing. A tier that
/// fails does not hold the restore up, because the store can serve all other objects.
pub(super) async fn compare(job: &RestoreJob, result: &mut RestoreProgress) -> Result<()> {
    let report = compare_tiers(&job.meta, &job.topology, &job.tiers).await;
    for tier in report.context("compare the cold tiers")?.tiers {
        if tier.counts.versions > 0 {
            result.missing_blobs += tier.counts.lost.unreadable();
            result.notes.push(note(&tier.counts));
        }
    }
    Ok(())
}

fn note(counts: &TierCounts) -> String {
    let tier = &counts.tier;
    let versions = counted(counts.versions, "archived version");
    let lost = counts.lost.versions + counts.given_up_versions;
    match (&counts.error, lost, counts.offline_versions) {
        (Some(error), ..) => format!(
            "Warning: the cold tier {tier} should have {versions}, but could not be checked ({error}). Run `cairn \
             admin fsck` once the tier works."
        ),
        (None, 0, 0) => format!("The cold tier {tier} has the {versions} of this point."),
        (None, 0, offline) => format!(
            "Warning: the server of the cold tier {tier} has moved {offline} of {versions} to an archive of its own. \
             See `cairn admin status`."
        ),
        (None, lost, _) => format!("The cold tier {tier} has lost {lost} of {versions}."),
    }
}
