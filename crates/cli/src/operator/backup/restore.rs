//! `cairn admin backup restore`: brings back a bucket, folder or file.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use cairn_admin_api::partial_restore::{
    Action, Change, Plan, Restore, STEP_PATH, Step, StepRequest, Totals,
};
use cairn_admin_api::peer::CommandError;
use cairn_admin_api::printable;
use cairn_admin_api::units::{Size, Time};
use clap::Args;
use serde::Serialize;

use super::browse::split_path;
use crate::operator::progress::{Progress, Unit, clear_line};
use crate::operator::steps::{Driver, Retry};
use crate::operator::{Cli, exit_code, report_line};
use crate::text::write_stdout;

/// Maximum length of each list in the JSON output.
const LISTED_MAX: usize = 100_000;

const KEPT_NOTE: &str = "The bucket keeps no versions, so the objects marked `keep` would be lost. --overwrite replaces them, and --to restores under another name.";

#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags")]
pub(super) struct RestoreArguments {
    /// Bucket, or a folder or file in it, by its name at the time of the point.
    #[arg(value_name = "BUCKET[/PATH]")]
    path: String,
    /// Number or time from `cairn admin backup list` [default: the newest point].
    #[arg(long)]
    point: Option<String>,
    /// Restore under another name. A bucket alone keeps the keys, and is created if it does not exist.
    #[arg(long, value_name = "BUCKET[/PATH]")]
    to: Option<String>,
    /// Replace objects that differ, even if the bucket keeps no version of them.
    #[arg(long)]
    overwrite: bool,
    /// Also bring back earlier versions and delete markers. All versions keep their ids and dates.
    #[arg(long)]
    all_versions: bool,
    /// Restore even if somebody can read the files there who could not at the time of the point.
    #[arg(long)]
    allow_new_readers: bool,
    /// Only list what would change.
    #[arg(long)]
    dry_run: bool,
}

/// Output with `--json`.
#[derive(Default, Serialize)]
struct Report {
    bucket: String,
    is_dry_run: bool,
    #[serde(flatten)]
    plan: Plan,
    #[serde(flatten)]
    totals: Totals,
    changes: Vec<Change>,
    left_out: Vec<Change>,
}

/// Runs all steps. The exit code is 2 if an object has not come back.
pub(super) fn run(cli: &Cli, arguments: &RestoreArguments) -> Result<ExitCode> {
    let (bucket, path) = split_path(&arguments.path);
    let mut report = Report {
        bucket: bucket.clone(),
        is_dry_run: arguments.dry_run,
        ..Report::default()
    };
    let to = arguments.to.as_deref();
    let restore = Restore {
        point: arguments.point.clone(),
        bucket,
        path,
        to: to.map(|to| to.strip_prefix("s3://").unwrap_or(to).to_owned()),
        overwrites: arguments.overwrite,
        has_all_versions: arguments.all_versions,
        allows_new_readers: arguments.allow_new_readers,
        is_dry_run: arguments.dry_run,
    };
    run_steps(cli, restore, &mut report)?;
    cli.print(&report, || report.summary())?;
    let totals = report.totals;
    Ok(exit_code(totals.kept == 0 && totals.skipped == 0))
}

fn run_steps(cli: &Cli, restore: Restore, report: &mut Report) -> Result<()> {
    let driver = Driver {
        pause: Duration::ZERO,
        retry: Retry::SinceFailure,
        // The first step only makes the plan.
        shows_first_step: false,
        ..Driver::new("restore")
    };
    let mut request = StepRequest {
        restore,
        position: None,
    };
    let step = async || {
        let step: Step = cli.api.post_slow(STEP_PATH, &request).await?;
        if request.position.is_none() {
            report.begin(&step.position.plan, cli.json)?;
        }
        report.totals = step.position.totals;
        report.add(step.changes, cli.json)?;
        request.position = Some(step.position);
        Ok((!step.is_done).then(|| report.progress(step.pending_bytes)))
    };
    let result = driver.run(step, Option::clone);
    match result {
        Err(error) if request.position.is_some() && error.is::<CommandError>() => {
            let point = report.plan.point;
            Err(error.context(format!(
                "the restore is unfinished; run it again with --point {point}"
            )))
        }
        result => result.map(drop),
    }
}

impl Report {
    /// Keeps the plan, and prints it unless the output is JSON.
    fn begin(&mut self, plan: &Plan, json: bool) -> Result<()> {
        self.plan = plan.clone();
        if !self.is_dry_run {
            let time = Time(plan.time_ms);
            report_line(&format!(
                "Restoring from the backup of {time}. To resume after an interruption, repeat with --point {}",
                plan.point
            ));
        }
        if !json {
            let lines = plan.notes.iter().map(|note| printable::line(note) + "\n");
            write_stdout(lines.collect::<String>())?;
        }
        Ok(())
    }

    /// Collects the changes of a step for JSON, or else prints them.
    fn add(&mut self, changes: Vec<Change>, json: bool) -> Result<()> {
        clear_line();
        if !json {
            return write_stdout(changes.iter().map(line).collect::<String>()).map(drop);
        }
        for change in changes {
            let list = if change.is_left_out() {
                &mut self.left_out
            } else {
                &mut self.changes
            };
            if list.len() < LISTED_MAX {
                list.push(change);
            }
        }
        Ok(())
    }

    fn progress(&self, pending_bytes: u64) -> Progress {
        let total = self.plan.total_bytes.unwrap_or(0);
        let done = self.totals.compared_bytes.saturating_add(pending_bytes);
        Progress {
            left: total.saturating_sub(done),
            total,
            unit: Unit::Bytes,
            note: self.counts(pending_bytes),
        }
    }

    fn summary(&self) -> String {
        let plan = &self.plan;
        let from = format!("{}/{}", self.bucket, plan.from_path);
        let to = format!("{}/{}", plan.to_bucket, plan.to_path);
        let new_name = if to == from {
            String::new()
        } else {
            format!(" as {to}")
        };
        let time = Time(plan.time_ms);
        let counts = self.counts(0);
        let mut lines = vec![printable::line(&format!(
            "{from} at {time}{new_name}: {counts}"
        ))];
        if self.totals.kept > 0 {
            lines.push(KEPT_NOTE.to_owned());
        }
        if self.is_dry_run {
            lines.push("Nothing was changed.".to_owned());
        }
        lines.join("\n")
    }

    fn counts(&self, pending_bytes: u64) -> String {
        let totals = &self.totals;
        let [created, replaced, added, repaired] = if self.is_dry_run {
            ["to create", "to replace", "to add", "to repair"]
        } else {
            ["created", "replaced", "added", "repaired"]
        };
        let versions = if self.plan.has_all_versions {
            format!(", {} versions {added}", totals.versions)
        } else {
            String::new()
        };
        let repairs = match totals.repaired {
            0 => String::new(),
            count => format!(", {count} {repaired}"),
        };
        format!(
            "{} {created}, {} {replaced}{versions}{repairs} ({}), {} unchanged, {} kept, {} skipped",
            totals.created,
            totals.replaced,
            Size(totals.restored_bytes.saturating_add(pending_bytes)),
            totals.unchanged,
            totals.kept,
            totals.skipped
        )
    }
}

fn line(change: &Change) -> String {
    let key = &change.key;
    let size = Size(change.bytes);
    let time = Time(change.modified_ms);
    printable::line(&match &change.action {
        Action::Create => format!("create   {key}  ({size}, of {time})"),
        Action::Replace => format!("replace  {key}  ({size}, of {time})"),
        Action::AddVersion {
            is_marker: true, ..
        } => format!("version  {key}  (delete marker of {time})"),
        Action::AddVersion { .. } => format!("version  {key}  ({size}, of {time})"),
        Action::Repair => format!("repair   {key}  ({size}, unreadable on the disks)"),
        Action::Keep => format!("keep     {key}  (differs from the backup)"),
        Action::Skip { reason } => format!("skip     {key}  ({reason})"),
    }) + "\n"
}
