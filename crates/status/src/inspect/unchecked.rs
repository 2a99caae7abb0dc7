//! Findings for the parts of a status that could not be collected. Does no I/O.

use cairn_admin_api::status::{ClusterStatus, Finding, FindingKind};
use cairn_cluster_client::reports::ProcessList;

/// Reports a list that no metadata node has returned. `list` is `None` if this process runs all roles.
pub(super) fn check_list(list: Option<&ProcessList>, known: &[Finding]) -> Option<Finding> {
    let is_missing = list.is_some_and(|list| list.processes.is_empty());
    let message = "gateways, certificates and the ability to restart were not checked, because no metadata node listed the \
                   processes in time";
    let cure = "repeat the command, and check the load of the metadata nodes";
    (is_missing && !has_problem(known))
        .then(|| FindingKind::NotChecked.about_store(message).cure(cure))
}

/// Reports that the feeds were not read. This is only a warning, like all findings about feeds.
pub(super) fn check_feeds(status: &ClusterStatus) -> Option<Finding> {
    let message =
        "events and replication were not checked, because the metadata did not respond in time";
    (status.feeds.is_none() && !has_problem(&status.findings)).then(|| {
        FindingKind::CheckPending
            .about("feeds", message)
            .cure_with("check them", "cairn admin events status")
    })
}

/// Reports that the master keys were compared only with the secrets that were read earlier.
pub(super) fn master_keys() -> Finding {
    let message = "the master keys were not checked, because the metadata did not respond in time";
    FindingKind::CheckPending
        .about("master-keys", message)
        .cure("repeat the command")
}

/// Removes the findings about pending checks if a problem explains them.
pub(super) fn remove_explained(findings: &mut Vec<Finding>) {
    if has_problem(findings) {
        findings.retain(|finding| finding.kind != FindingKind::CheckPending);
    }
}

/// Whether a problem is known. It explains missing responses, and keeps the status from being healthy.
fn has_problem(findings: &[Finding]) -> bool {
    findings.iter().any(|finding| !finding.warning)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_list_is_a_problem_unless_another_one_explains_it() {
        let missing = ProcessList::default();
        assert!(check_list(Some(&missing), &[]).is_some_and(|finding| !finding.warning));
        let outage = [FindingKind::NoLeader.about("0", "")];
        assert_eq!(check_list(Some(&missing), &outage), None);
        assert_eq!(check_list(None, &[]), None);
    }
}
