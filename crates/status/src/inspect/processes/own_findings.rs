//! Findings that only the process which they concern can make, on their way through its report to the sender of the
//! alerts. A wrong master key concerns the whole store, and so appears in every status. Does no I/O.

use cairn_admin_api::printable;
use cairn_admin_api::status::{ClusterStatus, Finding, FindingKind, Subject};
use cairn_cluster_client::reports::{OwnFindings, ProcessList, ReportedFinding, Role};
use cairn_types::word::Word;

/// Kinds of these findings. A process has at most one finding of each kind.
pub(crate) const KINDS: [FindingKind; 6] = [
    FindingKind::KeyFileReadable,
    FindingKind::MasterKey,
    FindingKind::ProvisioningIncomplete,
    FindingKind::RootKeysDiffer,
    FindingKind::VaultTokenExpiring,
    FindingKind::VaultTokenRejected,
];

/// Maximum length of a cause, a cure or a command in bytes, so that all findings fit into the 4 KiB of a report.
const TEXT_LEN_MAX: usize = 320;

/// Returns the subject of the findings about a process of a cluster.
pub(crate) fn subject_of(role: Role, name: &str) -> Subject {
    match role {
        Role::Gateway => Subject::Gateway(name.to_owned()),
        Role::Meta | Role::Storage => name.into(),
    }
}

/// Whether a finding is one of another process than `own`, which `add` has put into the status.
pub(crate) fn is_passed_on(finding: &Finding, own: &Subject) -> bool {
    finding.kind == FindingKind::MasterKey && finding.subject != *own
}

/// Returns the findings of this process, whose subject is `own`, for its report.
pub(crate) fn encode(status: &ClusterStatus, own: &Subject) -> OwnFindings {
    let cut = |mut text: String| {
        text.truncate(text.floor_char_boundary(TEXT_LEN_MAX));
        text
    };
    let is_own = |finding: &&Finding| finding.is_among(&KINDS) && !is_passed_on(finding, own);
    let findings = status.findings.iter().filter(is_own).map(|finding| {
        let advice = status.advice(finding);
        // A part of a command would do something else than the whole.
        let command = advice.command.filter(|line| line.len() <= TEXT_LEN_MAX);
        ReportedFinding {
            kind: finding.kind.to_string(),
            cause: cut(finding.cause().to_owned()),
            cure: cut(advice.cure),
            command: command.unwrap_or_default(),
        }
    });
    OwnFindings {
        findings: findings.collect(),
    }
}

/// Adds the findings of the other processes in `list`: those about master keys to the status, and all to the state
/// of the alerts. This process has the `role` and the `name`. `list` is `None` if it runs all roles.
pub(crate) fn add(status: &mut ClusterStatus, role: Role, name: &str, list: Option<&ProcessList>) {
    let Some(list) = list else {
        return;
    };
    let own = subject_of(role, name);
    let mut checked = vec![own.clone()];
    let mut findings = Vec::new();
    for process in list.processes.iter().filter(|one| !one.is_caller) {
        if let Some(report) = &process.report
            && let Some(reported) = &report.own_findings
        {
            let subject = subject_of(process.role, &report.name);
            let of_process = reported.findings.iter();
            findings.extend(of_process.filter_map(|one| decode(one, &subject)));
            checked.push(subject);
        }
    }
    let passed_on = findings
        .iter()
        .filter(|finding| is_passed_on(finding, &own));
    status.findings.extend(passed_on.cloned());
    if let Some(alerts) = &mut status.alerts {
        alerts.own_findings.append(&mut findings);
        alerts.checked_processes.append(&mut checked);
    }
}

/// Returns `None` for a kind of a later release.
fn decode(reported: &ReportedFinding, subject: &Subject) -> Option<Finding> {
    let kind = FindingKind::from_word(&reported.kind)?;
    let finding = kind.about(subject.clone(), printable::line(&reported.cause));
    let cure = printable::line(&reported.cure);
    Some(match reported.command.as_str() {
        "" => finding.repeat_cure(cure),
        command => finding.repeat_cure_with(&cure, printable::line(command)),
    })
}

#[cfg(test)]
mod tests {
    use cairn_admin_api::status::example;
    use cairn_cluster_client::reports::{ListedProcess, ProcessReport};
    use cairn_types::id::NodeId;

    use super::*;

    #[test]
    fn wrong_key_of_a_node_is_in_every_status_but_in_no_other_report() {
        let of_node = ClusterStatus {
            findings: vec![
                FindingKind::MasterKey.about("cairn1", "it cannot decrypt"),
                FindingKind::KeyFileReadable.about("cairn1", "others may read"),
            ],
            ..example()
        };
        let report = ProcessReport {
            name: "cairn1".to_owned(),
            own_findings: Some(encode(&of_node, &"cairn1".into())),
            ..ProcessReport::default()
        };
        let list = ProcessList {
            processes: vec![ListedProcess {
                node: NodeId::new(1),
                role: Role::Meta,
                report: Some(report),
                is_caller: false,
            }],
            ..ProcessList::default()
        };
        let mut status = ClusterStatus {
            findings: Vec::new(),
            alerts: None,
            ..example()
        };

        add(&mut status, Role::Gateway, "cairn1", Some(&list));

        assert_eq!(status.findings.len(), 1);
        assert!(status.has_finding(&[FindingKind::MasterKey]));
        let gateway = subject_of(Role::Gateway, "cairn1");
        assert_eq!(encode(&status, &gateway).findings, []);
    }
}
