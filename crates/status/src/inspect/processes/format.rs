//! Metadata format of the cluster, and the processes that hold the next one back. Does no I/O.

use cairn_admin_api::status::{Finding, FindingKind, FormatStatus};
use cairn_cluster_client::reports::{ProcessList, Role};
use cairn_types::namespace::{APPLY_VERSION, PREVIOUS_RELEASE_VERSION};

/// Returns the state of the metadata format, of which `active` is in use.
pub(crate) fn status(active: u32, list: Option<&ProcessList>) -> FormatStatus {
    let waiting_for = match list {
        // A leader of an older release supports no next format, and so has no reason to give.
        Some(list) if list.is_from_leader && list.waiting_for.is_empty() => {
            older_metadata_nodes(active, list)
        }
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

/// Describes the metadata nodes that do not support the format after `active`, if this release does.
fn older_metadata_nodes(active: u32, list: &ProcessList) -> Vec<String> {
    list.processes
        .iter()
        .filter(|process| process.role == Role::Meta && active < APPLY_VERSION)
        .filter_map(|process| process.report.as_ref())
        .filter(|report| report.apply_version <= active)
        .map(|report| format!("metadata node {} runs an older release", report.name))
        .collect()
}

/// Returns a finding if the next format is held back. That is an outage if the active one is too old to serve with.
pub(crate) fn check(format: &FormatStatus) -> Option<Finding> {
    if format.waiting_for.is_empty() {
        return None;
    }
    let next = format.active + 1;
    let reasons = format.waiting_for.join("; ");
    let message = format!("metadata format {next} is not active yet: {reasons}");
    if format.active >= PREVIOUS_RELEASE_VERSION {
        return Some(FindingKind::UpgradeWaiting.about_store(message));
    }
    let cure = "start these processes with this release, or remove a metadata node that is gone for good with `cairn \
                admin node remove NAME`";
    Some(FindingKind::FormatTooOld.about_store(message).cure(cure))
}

#[cfg(test)]
mod tests {
    use cairn_cluster_client::reports::{ListedProcess, ProcessReport};
    use cairn_types::id::NodeId;

    use super::*;

    #[test]
    fn leader_of_an_older_release_is_named_although_it_gives_no_reason() {
        let old = APPLY_VERSION - 1;
        let list = |apply_version| ProcessList {
            processes: vec![ListedProcess {
                node: NodeId::new(3),
                role: Role::Meta,
                report: Some(ProcessReport {
                    name: "meta-3".to_owned(),
                    apply_version,
                    ..ProcessReport::default()
                }),
                is_caller: false,
            }],
            is_from_leader: true,
            ..ProcessList::default()
        };
        let reasons = |active, supported| status(active, Some(&list(supported))).waiting_for;
        let expected = ["metadata node meta-3 runs an older release"];
        assert_eq!(reasons(old, old), expected);
        assert!(reasons(old, APPLY_VERSION).is_empty());
        assert!(reasons(APPLY_VERSION, APPLY_VERSION).is_empty());
    }
}
