//! Master keys outside the running processes: those that backups need, and the key files in the directories of a
//! single server. Does no I/O.

use cairn_admin_api::status::{Finding, FindingKind, MasterKeyStatus, ServerStatus, Subject};
use cairn_census::backup_places::BackupPlaces;
use cairn_master_key::{Backups, UnusedKeys};

use crate::inspect::backup;
use crate::inspect::metadata::report::MetadataReport;

/// Marks the `keys` that only a backup still needs, and reports the keys of the newest backup that are missing.
pub(crate) fn check_backups(
    keys: &mut [MasterKeyStatus],
    unused: &UnusedKeys,
    metadata: &MetadataReport,
    places: Option<&BackupPlaces>,
    now_ms: u64,
) -> Vec<Finding> {
    let writer = backup::metadata::writer(metadata).map(|(_, view)| view);
    let any_view = || {
        metadata
            .nodes()
            .iter()
            .find_map(|node| node.backup.as_ref())
    };
    let full = backup::views::combine(metadata);
    let backups = Backups {
        metadata: writer.or_else(any_view),
        full: full.as_ref(),
        places,
    };
    backups.hold_keys(keys, unused, now_ms);
    backups.check_keys(keys)
}

/// Reports the key files that cannot be repaired, or whose change was undone.
pub(crate) fn check_files(server: &ServerStatus) -> impl Iterator<Item = Finding> {
    server.directories.iter().filter_map(|directory| {
        let warning = directory.master_key_warning.as_ref()?;
        Some(FindingKind::MasterKeyCopy.about(Subject::Place(directory.path.clone()), warning))
    })
}
