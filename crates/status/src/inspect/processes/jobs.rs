//! Finding about a periodic job that keeps failing, in any number of processes. Does no I/O.

use std::collections::BTreeMap;

use cairn_admin_api::printable;
use cairn_admin_api::status::{Finding, FindingKind};
use cairn_cluster_client::reports::{FailingJob, ProcessList, ProcessReport};
use cairn_runtime::jobs::LastingFailure;

/// Maximum number of jobs in the report of one process. Further ones appear when these have recovered.
const REPORTED_MAX: usize = 4;

/// Maximum length of a reported error in bytes.
const ERROR_LEN_MAX: usize = 240;

/// Warnings whose causes make jobs fail, as those of problems do.
const CAUSES: [FindingKind; 7] = [
    FindingKind::BackupFailing,
    FindingKind::CensusMissing,
    FindingKind::DiskReadOnly,
    FindingKind::Quiet,
    FindingKind::RepairStuck,
    FindingKind::TierFailing,
    FindingKind::TierMissing,
];

/// Returns the failures of this process in the form of its report.
pub(super) fn encode(failures: Vec<LastingFailure>) -> Vec<FailingJob> {
    let encode = |LastingFailure { job, mut error }| {
        error.truncate(error.floor_char_boundary(ERROR_LEN_MAX));
        FailingJob { name: job, error }
    };
    failures
        .into_iter()
        .take(REPORTED_MAX)
        .map(encode)
        .collect()
}

/// Returns one finding for each job that keeps failing. `own` is the present report of this process, whose entry in
/// `list` may be older. `list` is `None` if this process runs all roles.
pub(crate) fn check(own: &ProcessReport, list: Option<&ProcessList>) -> Vec<Finding> {
    let processes = list.iter().flat_map(|list| &list.processes);
    let others = processes.filter(|process| !process.is_caller);
    let mut by_job: BTreeMap<&str, Vec<(&str, &str)>> = BTreeMap::new();
    for report in others
        .filter_map(|process| process.report.as_ref())
        .chain([own])
    {
        for job in &report.failing_jobs {
            by_job
                .entry(&job.name)
                .or_default()
                .push((&report.name, &job.error));
        }
    }
    let findings = by_job.into_iter().filter_map(|(job, failures)| {
        let (process, error) = failures.iter().min()?;
        let place = match failures.len() {
            _ if list.is_none() => String::new(),
            1 => format!(" on {process}"),
            count => format!(" on {process} and {} more", count - 1),
        };
        let cause = printable::line(&format!("the job \"{job}\" keeps failing{place} ({error})"));
        let finding = FindingKind::JobFailing.about(printable::line(job), cause);
        Some(finding.cure_with(
            "remove the cause of that error, and check the job",
            "cairn admin activity",
        ))
    });
    findings.collect()
}

/// Whether another finding names a cause for which jobs fail.
pub(crate) fn is_explained(findings: &[Finding]) -> bool {
    findings
        .iter()
        .any(|finding| !finding.warning || finding.is_among(&CAUSES))
}

/// Removes the findings about jobs if another one explains them.
pub(crate) fn remove_explained(findings: &mut Vec<Finding>) {
    if is_explained(findings) {
        findings.retain(|finding| finding.kind != FindingKind::JobFailing);
    }
}

#[cfg(test)]
mod tests {
    use cairn_cluster_client::reports::{ListedProcess, Role};
    use cairn_types::id::NodeId;

    use super::*;

    fn failing(process: &str, error: &str) -> ProcessReport {
        let failure = LastingFailure {
            job: "scrub disks".to_owned(),
            error: error.to_owned(),
        };
        ProcessReport {
            name: process.to_owned(),
            failing_jobs: encode(vec![failure]),
            ..ProcessReport::default()
        }
    }

    #[test]
    fn job_is_one_finding_whatever_the_number_of_processes() {
        let listed = |report| ListedProcess {
            node: NodeId::new(1),
            role: Role::Storage,
            report,
            is_caller: false,
        };
        let reports = [
            Some(failing("b", "late")),
            Some(failing("a", "broken")),
            Some(ProcessReport::default()),
            None,
        ];
        let list = ProcessList {
            processes: reports.into_iter().map(listed).collect(),
            ..ProcessList::default()
        };

        let findings = check(&ProcessReport::default(), Some(&list));

        let causes: Vec<_> = findings.iter().map(Finding::cause).collect();
        assert_eq!(
            causes,
            ["the job \"scrub disks\" keeps failing on a and 1 more (broken)"]
        );
    }

    #[test]
    fn finding_gives_way_to_one_that_names_the_cause() {
        for (other, is_shown) in [
            (FindingKind::NoBackup, true),
            (FindingKind::DiskReadOnly, false),
            (FindingKind::NoLeader, false),
        ] {
            let mut findings = check(&failing("a", "broken"), None);
            findings.push(other.about_store(""));
            remove_explained(&mut findings);
            assert_eq!(findings.len(), 1 + usize::from(is_shown), "{other:?}");
        }
    }

    #[test]
    fn long_error_is_cut_between_characters() {
        let report = failing("a", &format!("x{}", "€".repeat(200)));
        assert_eq!(report.failing_jobs[0].error.len(), 238);
    }
}
