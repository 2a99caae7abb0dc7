//! List of the periodic jobs in `cairn admin activity`: one line for each name, whatever the number of processes.

use std::collections::BTreeSet;
use std::fmt;

use cairn_admin::activity::{JobStatus, Reported};
use cairn_admin_api::printable;
use cairn_admin_api::units::{Micros, Time, counted};

/// Maximum number of processes whose errors are shown for one job.
const ERRORS_MAX: usize = 3;

/// Removes the jobs that fail in no process.
pub(super) fn keep_failing(jobs: &mut Vec<Reported<JobStatus>>) {
    let failing = jobs.iter().filter(|job| job.entry.is_failing);
    let names: BTreeSet<_> = failing.map(|job| job.entry.name.clone()).collect();
    jobs.retain(|job| names.contains(&job.entry.name));
}

/// Writes the jobs, the failing ones first. They must be in the order of their names.
pub(super) fn write(
    f: &mut fmt::Formatter<'_>,
    jobs: &[Reported<JobStatus>],
    names_process: bool,
) -> fmt::Result {
    if !jobs.is_empty() {
        writeln!(f, "\njobs:")?;
    }
    let width = jobs
        .iter()
        .map(|job| job.entry.name.len())
        .max()
        .unwrap_or(0);
    let mut by_name: Vec<_> = jobs
        .chunk_by(|left, right| left.entry.name == right.entry.name)
        .collect();
    by_name.sort_by_key(|instances| !instances.iter().any(|job| job.entry.is_failing));
    for instances in by_name {
        let Some((first, others)) = instances.split_first() else {
            continue;
        };
        let mut total = first.entry.clone();
        for other in others {
            total.add(&other.entry);
        }
        writeln!(f, "  {:width$}  {}", total.name, summary(&total))?;
        write_errors(f, instances, names_process)?;
    }
    Ok(())
}

fn summary(job: &JobStatus) -> String {
    let mut parts = vec![match job.last_run_ms {
        Some(time_ms) => {
            let duration = Micros(job.last_duration_ms.saturating_mul(1000));
            format!("last run {} ({duration})", Time(time_ms))
        }
        None => "no run yet".to_owned(),
    }];
    if job.is_running {
        parts.push("running".to_owned());
    }
    if let Some(error) = &job.last_error {
        let failures = counted(job.failures, "failure");
        parts.push(format!("{failures}, the last at {}", Time(error.time_ms)));
    }
    parts.join("; ")
}

/// Writes the errors of the processes in which a job is still failing.
fn write_errors(
    f: &mut fmt::Formatter<'_>,
    instances: &[Reported<JobStatus>],
    names_process: bool,
) -> fmt::Result {
    let mut errors = instances
        .iter()
        .filter(|job| job.entry.is_failing)
        .filter_map(|job| Some((&job.process, job.entry.last_error.as_ref()?)));
    for (process, error) in errors.by_ref().take(ERRORS_MAX) {
        let message = printable::line(&error.message);
        if names_process {
            writeln!(f, "    failing on {process}: {message}")?;
        } else {
            writeln!(f, "    failing: {message}")?;
        }
    }
    match errors.count() {
        0 => Ok(()),
        more => writeln!(f, "    and on {more} more (see --json)"),
    }
}

#[cfg(test)]
mod tests {
    use cairn_admin::activity::{Activity, JobError};

    use super::*;
    use crate::text::Text;

    #[test]
    fn job_has_one_line_and_names_the_processes_in_which_it_fails() {
        let job = |process: &str, is_failing| Reported {
            process: process.to_owned(),
            entry: JobStatus {
                name: "scrub disks".to_owned(),
                is_failing,
                failures: 1,
                last_run_ms: Some(2_000),
                last_error: Some(JobError {
                    time_ms: 1_000,
                    message: "broken".to_owned(),
                }),
                ..JobStatus::default()
            },
        };
        let mut activity = Activity::default();
        assert!(!activity.text().contains("jobs:"));

        activity.jobs = vec![job("storage-1", false), job("storage-2", true)];
        let text = activity.text();
        assert_eq!(
            text.matches("  scrub disks  last run ").count(),
            1,
            "{text}"
        );
        assert!(text.contains("; 2 failures, the last at "), "{text}");
        assert!(
            text.contains("    failing on storage-2: broken\n"),
            "{text}"
        );
        assert!(!text.contains("storage-1"), "{text}");

        let mut healthy = job("storage-1", false);
        healthy.entry.name = "check disks".to_owned();
        activity.jobs.insert(0, healthy);
        let text = activity.text();
        assert!(text.contains("jobs:\n  scrub disks "), "{text}");
        assert!(text.contains("  check disks "), "{text}");

        keep_failing(&mut activity.jobs);
        let text = activity.text();
        assert!(text.contains("; 2 failures, "), "{text}");
        assert!(!text.contains("check disks"), "{text}");
    }
}
