//! `cairn admin rewind`.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use cairn_admin::rewind::{Action, Change, Position, Rewind, STEP_PATH, Step, StepRequest, Totals};
use cairn_admin_api::peer::CommandError;
use cairn_admin_api::printable;
use cairn_admin_api::units::{Size, Time};
use cairn_config::{Period, values};
use cairn_runtime::{SystemClock, millis};
use clap::Args;
use serde::Serialize;

use super::progress::{Progress, Unit, clear_line};
use super::steps::{Driver, Retry};
use super::{Cli, exit_code, report_line};
use crate::text::write_stdout;

/// Maximum length of each list in the JSON output.
const LISTED_MAX: usize = 100_000;

const DELETIONS_NOTE: &str = "The objects to delete did not exist then, or their versions of that time have been removed. --keep-new keeps them. After a rename or move, rewind the parent folder.";

#[derive(Debug, Args)]
pub(crate) struct RewindArguments {
    /// Bucket, or a folder in it.
    #[arg(value_name = "BUCKET[/FOLDER]")]
    folder: String,
    /// Time with its zone, such as 2026-03-01T14:30:00Z or 2026-03-01T15:30+01:00, or an age such as 2h. Writes
    /// within that second are kept.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    to: u64,
    /// Do not delete the objects that have no version of that time.
    #[arg(long)]
    keep_new: bool,
    /// Only list what would change.
    #[arg(long)]
    dry_run: bool,
}

/// Output with `--json`.
#[derive(Serialize)]
struct Report {
    #[serde(flatten)]
    rewind: Rewind,
    undo_time: Option<String>,
    #[serde(flatten)]
    totals: Totals,
    changes: Vec<Change>,
    skipped_keys: Vec<Change>,
}

/// Runs all steps. The exit code is 2 if a key was skipped.
pub(super) fn run(cli: &Cli, arguments: &RewindArguments) -> Result<ExitCode> {
    let path = arguments.folder.trim_start_matches("s3://");
    let (bucket, folder) = path.split_once('/').unwrap_or((path, ""));
    super::warn_of_prefix(folder);
    let slash = if folder.is_empty() || folder.ends_with('/') {
        ""
    } else {
        "/"
    };
    let mut report = Report {
        rewind: Rewind {
            bucket: bucket.to_owned(),
            prefix: format!("{folder}{slash}"),
            time_ms: arguments.to,
            keeps_new: arguments.keep_new,
            is_dry_run: arguments.dry_run,
        },
        undo_time: None,
        totals: Totals::default(),
        changes: Vec::new(),
        skipped_keys: Vec::new(),
    };
    run_steps(cli, &mut report)?;
    cli.print(&report, || report.summary())?;
    Ok(exit_code(report.totals.skipped == 0))
}

fn run_steps(cli: &Cli, report: &mut Report) -> Result<()> {
    let driver = Driver {
        pause: Duration::ZERO,
        retry: Retry::SinceFailure,
        // Unless it is a dry run, the first step only fixes the time of the start.
        shows_first_step: false,
        ..Driver::new("rewind")
    };
    let mut request = StepRequest {
        rewind: report.rewind.clone(),
        position: None,
    };
    let step = async || {
        let step: Step = cli.api.post_slow(STEP_PATH, &request).await?;
        report.add(step.changes, &step.position, cli.json)?;
        let bytes = step.position.copied_bytes();
        let note = counts(&report.totals, bytes, report.rewind.is_dry_run);
        request.position = Some(step.position);
        Ok((!step.is_done).then(|| Progress::left(0, Unit::Bytes, note)))
    };
    let result = driver.run(step, Option::clone);
    match result {
        Err(error) if request.position.is_some() && error.is::<CommandError>() => {
            let time = Time(request.rewind.time_ms);
            Err(error.context(format!(
                "the rewind is unfinished; run it again with --to {time}"
            )))
        }
        result => result.map(drop),
    }
}

impl Report {
    /// Collects the changes of a step for JSON, or else prints them.
    fn add(&mut self, changes: Vec<Change>, position: &Position, json: bool) -> Result<()> {
        clear_line();
        self.totals = position.totals;
        if self.undo_time.is_none() && !self.rewind.is_dry_run {
            let time = Time(self.rewind.time_ms);
            let undo = Time(position.started_ms);
            report_line(&format!(
                "Rewinding to {time}. To undo this, rewind with --to {undo}"
            ));
            self.undo_time = Some(undo.to_string());
        }
        if !json {
            return write_stdout(changes.iter().map(line).collect::<String>()).map(drop);
        }
        for change in changes {
            let list = if change.is_skipped() {
                &mut self.skipped_keys
            } else {
                &mut self.changes
            };
            if list.len() < LISTED_MAX {
                list.push(change);
            }
        }
        Ok(())
    }

    fn summary(&self) -> String {
        let Self { rewind, totals, .. } = self;
        let mut lines = vec![format!(
            "{}/{} at {}: {}",
            rewind.bucket,
            printable::line(&rewind.prefix),
            Time(rewind.time_ms),
            counts(totals, totals.restored_bytes, rewind.is_dry_run)
        )];
        if rewind.is_dry_run {
            if totals.deleted > 0 {
                lines.push(DELETIONS_NOTE.to_owned());
            }
            lines.push("Nothing was changed.".to_owned());
        }
        lines.join("\n")
    }
}

fn counts(totals: &Totals, bytes: u64, is_dry_run: bool) -> String {
    let (restored, deleted) = if is_dry_run {
        ("to restore", "to delete")
    } else {
        ("restored", "deleted")
    };
    format!(
        "{} {restored} ({}), {} {deleted}, {} unchanged, {} skipped",
        totals.restored,
        Size(bytes),
        totals.deleted,
        totals.unchanged,
        totals.skipped
    )
}

fn line(change: &Change) -> String {
    let key = &change.key;
    printable::line(&match &change.action {
        Action::Restore { modified_ms, .. } => {
            format!("restore  {key}  (version of {})", Time(*modified_ms))
        }
        Action::Delete => format!("delete   {key}"),
        Action::Skip { reason } => format!("skip     {key}  ({reason})"),
    }) + "\n"
}

/// Returns milliseconds since 1970. A time without a zone is refused, because it may be hours off.
fn parse_time(typed: &str) -> Result<u64, String> {
    if values::minutes_or_months(typed).is_some() {
        return Err(format!("must be {}", values::MINUTES_OR_MONTHS));
    }
    let time_ms = match (typed.parse::<jiff::Timestamp>(), typed.parse::<Period>()) {
        (Ok(time), _) => u64::try_from(time.as_millisecond()).ok(),
        (_, Ok(age)) => SystemClock::shared()
            .now()
            .as_millis()
            .checked_sub(millis(age.get())),
        _ => {
            return Err(
                "must be a time with its zone, such as 2026-03-01T14:30:00Z, or an age such as 2h"
                    .to_owned(),
            );
        }
    };
    time_ms.ok_or_else(|| "must not be before 1970".to_owned())
}
