//! Guard against a restore that replaces usable metadata by an older backup.

use std::path::PathBuf;

use cairn_admin_api::units::Time;
use cairn_meta::{Restore, RestoreReport, RestoreTarget};

/// Replicas that are intact, or can be salvaged without a loss.
pub struct ReadableCopies(Vec<(PathBuf, RestoreReport)>);

impl ReadableCopies {
    /// Reads all data of the replica that a restore would replace. Call this before a draft exists. Blocks.
    pub fn of_node(target: &RestoreTarget) -> Self {
        Self::find([target.dir.clone()], target)
    }

    /// Reads all data of the replicas in `directories`, none of which may have a draft of a restore. Blocks.
    pub(super) fn find(
        directories: impl IntoIterator<Item = PathBuf>,
        target: &RestoreTarget,
    ) -> Self {
        let read = |dir| {
            let target = RestoreTarget {
                dir,
                ..target.clone()
            };
            let report = Restore::from_replica(&target).ok()?.report().clone();
            report.losses.is_empty().then_some((target.dir, report))
        };
        Self(directories.into_iter().filter_map(read).collect())
    }

    /// Describes the newest copy with changes that the backup lacks. `advice` describes how to use that copy.
    pub(super) fn loss(&self, backup: &RestoreReport, advice: &str) -> Option<String> {
        let newer = self.0.iter().filter(|(_, copy)| {
            copy.cluster == backup.cluster
                && copy.until > backup.until
                && copy.last_indexes != backup.last_indexes
        });
        let (dir, copy) = newer.max_by_key(|(_, copy)| copy.until)?;
        Some(format!(
            "{} is readable and newer than the backup, with changes up to {} ({advice})",
            dir.display(),
            Time(copy.until.as_millis())
        ))
    }
}
