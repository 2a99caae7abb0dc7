//! No request and no lifecycle rule removes a locked version.

use anyhow::{Result, ensure};
use cairn_types::namespace::feed::ChangeKind;

use crate::timeline::Timeline;

pub(crate) fn check(timeline: &Timeline<'_>) -> Result<()> {
    for commit in &timeline.commits {
        for change in commit
            .changes
            .iter()
            .filter(|change| change.kind != ChangeKind::PutLegalHold)
        {
            ensure!(
                !commit.before.is_locked(&change.key, &change.version.id),
                "locks: {change:?} removes a locked version"
            );
        }
    }
    Ok(())
}
