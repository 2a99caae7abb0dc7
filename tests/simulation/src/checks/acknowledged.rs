//! Nothing acknowledged is lost: each such write is committed, and each version that remains can be read.

use anyhow::{Result, ensure};

use crate::history::{Action, Outcome};
use crate::timeline::Timeline;

/// `calm_from` is the first start after the cluster has become whole.
pub(crate) fn check(timeline: &Timeline<'_>, calm_from: u32) -> Result<()> {
    for operation in &timeline.operations {
        // Deleting what does not exist succeeds without a change.
        if operation.outcome == Outcome::Written
            && !matches!(operation.request.action, Action::Delete { .. })
        {
            ensure!(
                timeline.commit_of(operation).is_some(),
                "acknowledged: the feed lacks {operation}"
            );
        }
    }
    for (key, version) in timeline
        .last
        .versions()
        .filter(|(_, version)| version.etag.is_some())
    {
        let expected = Outcome::Read(version.clone());
        let mut reads = timeline
            .operations
            .iter()
            .filter(|one| one.start >= calm_from && one.request.key == *key);
        ensure!(
            reads.any(|read| read.outcome == expected),
            "acknowledged: {key} has lost {version:?}"
        );
    }
    Ok(())
}
