//! Findings from the write probes of the gateways. Does no I/O.

use cairn_admin_api::status::{Finding, FindingKind, Subject};
use cairn_cluster_client::reports::{ProcessList, ProcessReport};

/// Kinds of findings that already state why writes fail.
const CAUSES: [FindingKind; 3] = [
    FindingKind::NoLeader,
    FindingKind::NoWriteQuorum,
    FindingKind::MetaDiskFull,
];

/// Returns a finding for each process whose probe fails, unless one of the findings in `known` has the cause.
/// `own` is the present state of this process, whose entry in `list` may be older.
pub(crate) fn check(
    own: &ProcessReport,
    list: Option<&ProcessList>,
    known: &[Finding],
) -> Vec<Finding> {
    if known.iter().any(|finding| finding.is_among(&CAUSES)) {
        return Vec::new();
    }
    let processes = list.iter().flat_map(|list| &list.processes);
    let others = processes.filter(|process| !process.is_caller);
    let reports = others.filter_map(|process| process.report.as_ref());
    let failing = reports
        .chain([own])
        .filter(|report| !report.write_failure.is_empty());
    let findings = failing.map(|report| {
        let name = &report.name;
        let failure = &report.write_failure;
        let title = list.map_or("the server", |_| name.as_str());
        let message = format!("{title} cannot store objects above the inline limit: {failure}");
        let subject = list.map_or_else(|| name.into(), |_| Subject::Gateway(name.clone()));
        FindingKind::WritesRefused.about(subject, message)
    });
    findings.collect()
}
