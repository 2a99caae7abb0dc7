//! `cairn admin backup drill`: restores a point as a trial, and reports.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, bail};
use cairn_admin_api::backup::{DRILL_PATH, DrillFailure, DrillReport, DrillRequest, DrillStep};
use cairn_admin_api::printable;
use cairn_admin_api::units::{Size, Time, counted, listed};
use clap::Args;

use crate::operator::progress::{Progress, Unit};
use crate::operator::steps::{Driver, Retry};
use crate::operator::{Cli, exit_code};

#[derive(Debug, Args)]
pub(super) struct DrillArguments {
    /// Number or time from `cairn admin backup list` [default: the newest point].
    point: Option<String>,
    /// Read only this share of the objects, from 1 to 100. Each drill picks others.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u8).range(1..=100))]
    percent: u8,
}

/// Follows the drill to its end. The exit code is 2 if something cannot be restored.
pub(super) fn run(cli: &Cli, arguments: &DrillArguments) -> Result<ExitCode> {
    let driver = Driver {
        pause: Duration::ZERO,
        retry: Retry::SinceFailure,
        shows_first_step: false,
        ..Driver::new("drill")
    };
    let mut request = DrillRequest {
        point: arguments.point.clone(),
        percent: arguments.percent,
        run: None,
    };
    let mut total = 0;
    let step = async || {
        let step: DrillStep = cli.api.post_slow(DRILL_PATH, &request).await?;
        let read_bytes = match &step {
            DrillStep::Planned(plan) => {
                request.point = Some(plan.point.to_string());
                request.run = Some(plan.run);
                total = plan.len_bytes / 100 * u64::from(arguments.percent);
                Some(0)
            }
            DrillStep::Running { read_bytes } => Some(*read_bytes),
            DrillStep::Done(_) => None,
        };
        Ok((step, read_bytes.map(|bytes| progress(bytes, total))))
    };
    let (last, _) = driver.run(step, |(_, progress)| progress.clone())?.last;
    let DrillStep::Done(report) = last else {
        bail!("the drill has ended without a report");
    };
    cli.print(&report, || text(&report))?;
    Ok(exit_code(report.has_passed()))
}

/// `estimate` counts shared data once, although each of its copies is read.
fn progress(read_bytes: u64, estimate: u64) -> Progress {
    Progress {
        left: estimate.saturating_sub(read_bytes),
        total: estimate.max(read_bytes),
        unit: Unit::Bytes,
        note: match read_bytes {
            0 => "restoring the metadata".to_owned(),
            _ => "reading objects".to_owned(),
        },
    }
}

fn text(report: &DrillReport) -> String {
    let mut lines = vec![
        format!("point       {} ({})", report.point, Time(report.time_ms)),
        format!("master key  {}", listed(&report.master_keys)),
    ];
    if report.has_metadata {
        lines.push(format!(
            "restored    the metadata: {}, {}",
            counted(report.buckets, "bucket"),
            counted(report.versions, "version")
        ));
        let read = counted(report.read, "version");
        lines.push(format!("read        {read}, {}", Size(report.read_bytes)));
    }
    if report.undecrypted > 0 {
        let count = report.undecrypted;
        lines.push(format!(
            "encrypted   {count} of them stayed so, because only a client or an unreachable Vault has the key"
        ));
    }
    if report.archived > 0 {
        let versions = counted(report.archived, "version");
        lines.push(format!(
            "not read    {versions} in cold tiers, which the backup does not copy"
        ));
    }
    if report.given_up > 0 {
        let versions = counted(report.given_up, "lost version");
        lines.push(format!("given up    {versions}"));
    }
    for defect in &report.defects {
        lines.push(format!("defect      {defect}"));
    }
    lines.extend(report.failures.iter().map(failure_line));
    let unnamed = report
        .unreadable
        .saturating_sub(report.failures.len() as u64);
    if unnamed > 0 {
        lines.push(format!("unreadable  {unnamed} more"));
    }
    lines.push(verdict(report).to_owned());
    lines
        .iter()
        .map(|line| printable::line(line) + "\n")
        .collect()
}

fn failure_line(failure: &DrillFailure) -> String {
    let version = failure.version.as_ref().map(|id| format!(" version {id}"));
    format!(
        "unreadable  {}/{}{}  ({})",
        failure.bucket,
        failure.key,
        version.unwrap_or_default(),
        failure.reason
    )
}

const fn verdict(report: &DrillReport) -> &'static str {
    if !report.has_passed() {
        "The drill has failed: this point does not restore everything. Try another one from `cairn admin backup list`."
    } else if report.read < report.versions {
        "The drill has passed for the versions that it has read. Nothing was changed."
    } else {
        "The drill has passed. Nothing was changed."
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verdict_claims_no_more_than_was_read() {
        for (read, unreadable, expected) in [
            (3, 0, "has passed. "),
            (1, 0, "has passed for the versions"),
            (1, 2, "unreadable  2 more\nThe drill has failed"),
        ] {
            let report = DrillReport {
                has_metadata: true,
                versions: 3,
                read,
                unreadable,
                ..DrillReport::default()
            };
            assert!(text(&report).contains(expected), "{}", text(&report));
        }
    }
}
