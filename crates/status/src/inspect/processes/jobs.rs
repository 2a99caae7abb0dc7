//! Finding about a periodic job that keeps failing, in any number of processes. Does no I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_admin_api::printable;
use cairn_admin_api::status::{Finding, FindingKind, Subject};
use cairn_cluster_client::reports::{FailingJob, ProcessList, ProcessReport};
use cairn_runtime::jobs::LastingFailure;
use cairn_runtime::polling;

/// Maximum number of jobs in the report of one process. Further ones appear when these have recovered.
const REPORTED_MAX: usize = 4;

/// Maximum length of a reported error in bytes.
const ERROR_LEN_MAX: usize = 240;

/// Time after the end of a cause in which the jobs that it has stopped run again, and their processes report that.
const RECOVERY_GRACE: Duration = Duration::from_mins(2);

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

/// Memory of the earlier checks, by which a cause that has ended still explains the failures that it has left.
#[derive(Debug, Default)]
pub(crate) struct Explanations {
    /// End of the grace after the last check that found a cause, on the monotonic clock.
    grace_end: Duration,
    /// Jobs that the last check without a cause has shown.
    shown: Vec<Subject>,
}

impl Explanations {
    /// Removes the findings about jobs if another one explains them, and new ones if another one did so lately.
    pub(crate) fn remove_explained(&mut self, findings: &mut Vec<Finding>, now: Duration) {
        let is_of_job = |finding: &Finding| finding.kind == FindingKind::JobFailing;
        if is_explained(findings) {
            self.grace_end = now + polling::scaled(RECOVERY_GRACE);
            findings.retain(|finding| !is_of_job(finding));
            return;
        }
        if now < self.grace_end {
            findings.retain(|finding| !is_of_job(finding) || self.shown.contains(&finding.subject));
        }
        let shown = findings.iter().filter(|finding| is_of_job(finding));
        self.shown = shown.map(|finding| finding.subject.clone()).collect();
    }
}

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
            Explanations::default().remove_explained(&mut findings, Duration::ZERO);
            assert_eq!(findings.len(), 1 + usize::from(is_shown), "{other:?}");
        }
    }

    #[test]
    fn failure_from_an_outage_is_shown_only_if_it_outlasts_the_recovery() {
        let mut explanations = Explanations::default();
        let mut is_shown = |has_outage: bool, now: Duration| {
            let mut findings = check(&failing("a", "broken"), None);
            findings.extend(has_outage.then(|| FindingKind::NoLeader.about_store("")));
            explanations.remove_explained(&mut findings, now);
            findings
                .iter()
                .any(|finding| finding.kind == FindingKind::JobFailing)
        };
        let second = Duration::from_secs(1);

        assert!(!is_shown(true, Duration::ZERO));
        assert!(!is_shown(false, second));
        assert!(is_shown(false, RECOVERY_GRACE));

        // A failure that is older than the outage is back at once.
        assert!(!is_shown(true, 2 * RECOVERY_GRACE));
        assert!(is_shown(false, 2 * RECOVERY_GRACE + second));
    }

    #[test]
    fn long_error_is_cut_between_characters() {
        let report = failing("a", &format!("x{}", "€".repeat(200)));
        assert_eq!(report.failing_jobs[0].error.len(), 238);
    }
}
