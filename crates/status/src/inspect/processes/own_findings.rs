//! Findings that only the process which they concern can make, on their way through its report to the sender of the
//! alerts. Does no I/O.

use cairn_admin_api::printable;
use cairn_admin_api::status::{ClusterStatus, Finding, FindingKind, Subject};
use cairn_cluster_client::reports::{OwnFindings, ProcessList, ReportedFinding, Role};
use cairn_types::word::Word;

/// Kinds of these findings. A process has at most one finding of each kind.
pub(crate) const KINDS: [FindingKind; 5] = [
    FindingKind::KeyFileReadable,
    FindingKind::MasterKey,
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

/// Returns the findings of this process for its report.
pub(crate) fn encode(status: &ClusterStatus) -> OwnFindings {
    let cut = |mut text: String| {
        text.truncate(text.floor_char_boundary(TEXT_LEN_MAX));
        text
    };
    let own = status.findings.iter().filter(|one| one.is_among(&KINDS));
    let findings = own.map(|finding| {
        let advice = status.advice(finding);
        // A part of a command would do something else than the whole.
        let command = advice.command.filter(|line| line.len() <= TEXT_LEN_MAX);
        ReportedFinding {
            kind: finding.kind.to_string(),
            cause: cut(advice.cause),
            cure: cut(advice.cure),
            command: command.unwrap_or_default(),
        }
    });
    OwnFindings {
        findings: findings.collect(),
    }
}

/// Adds the findings of the other processes in `list` to the state of the alerts. This process has the `role`
/// and the `name`. `list` is `None` if it runs all roles.
pub(crate) fn add(status: &mut ClusterStatus, role: Role, name: &str, list: Option<&ProcessList>) {
    let (Some(alerts), Some(list)) = (&mut status.alerts, list) else {
        return;
    };
    alerts.checked_processes.push(subject_of(role, name));
    for process in list.processes.iter().filter(|one| !one.is_caller) {
        if let Some(report) = &process.report
            && let Some(reported) = &report.own_findings
        {
            let subject = subject_of(process.role, &report.name);
            let findings = reported.findings.iter();
            alerts
                .own_findings
                .extend(findings.filter_map(|one| decode(one, &subject)));
            alerts.checked_processes.push(subject);
        }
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
