//! Metadata format of the cluster, and the processes that hold the next one back. Does no I/O.

use cairn_admin_api::status::{Finding, FindingKind, FormatStatus};
use cairn_cluster_client::reports::ProcessList;
use cairn_types::namespace::APPLY_VERSION;

/// Returns the state of the metadata format, of which `active` is in use.
pub(crate) fn status(active: u32, list: Option<&ProcessList>) -> FormatStatus {
    let waiting_for = match list {
        Some(list) if list.is_from_leader => list.waiting_for.clone(),
        Some(_) if active < APPLY_VERSION => {
            vec!["the leader of group 0 runs an older release or does not respond".to_owned()]
        }
        _ => Vec::new(),
    };
    FormatStatus {
        active,
        supported: APPLY_VERSION,
        waiting_for,
    }
}

/// Warns if the next format is held back.
pub(crate) fn check(format: &FormatStatus) -> Option<Finding> {
    if format.waiting_for.is_empty() {
        return None;
    }
    let next = format.active + 1;
    let reasons = format.waiting_for.join("; ");
    let message = format!("metadata format {next} is not active yet: {reasons}");
    Some(FindingKind::UpgradeWaiting.about_store(message))
}
