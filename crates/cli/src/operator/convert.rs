//! `cairn admin convert`.

use std::fmt::Write as _;
use std::process::ExitCode;

use anyhow::Result;
use cairn_admin::convert::{
    Amount, Conversion, ConversionState, ConvertAction, ConvertReport, ConvertRequest, LIST_PATH,
    PATH,
};
use cairn_admin_api::units::Size;
use clap::{ArgGroup, Args};

use super::progress::{Progress, Unit};
use super::wait::WaitArguments;
use super::{Cli, exit_code, request};

/// Options of `cairn admin convert`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("buckets").args(["bucket", "all"])))]
pub(crate) struct ConvertArguments {
    /// Name of the bucket. Without a bucket or --all, the command shows the conversions.
    bucket: Option<String>,
    /// All buckets.
    #[arg(long)]
    all: bool,
    /// First switch the cluster to the better profile that the status names, such as 4+2.
    #[arg(long, requires = "all", conflicts_with_all = ["bucket", "dry_run", "cancel"])]
    profile: Option<String>,
    /// Only count the data that would be converted.
    #[arg(long, requires = "buckets", conflicts_with_all = ["cancel", "wait"])]
    dry_run: bool,
    /// Stop the bucket's conversion, or with --all every conversion. Converted data stays converted.
    #[arg(long, requires = "buckets", conflicts_with = "wait")]
    cancel: bool,
    #[command(flatten)]
    wait: WaitArguments,
}

/// Runs the command. With `--wait`, the exit code is 2 if a conversion has left data unconverted.
pub(super) fn run(cli: &Cli, arguments: &ConvertArguments) -> Result<ExitCode> {
    let action = match (arguments.dry_run, arguments.cancel) {
        (true, _) => ConvertAction::DryRun,
        (_, true) => ConvertAction::Cancel,
        _ => ConvertAction::Start,
    };
    let mut report: ConvertReport = if arguments.all || arguments.bucket.is_some() {
        let body = ConvertRequest {
            bucket: arguments.bucket.clone(),
            action,
            profile: arguments.profile.clone(),
        };
        request(cli.api.post(PATH, &body))?
    } else {
        request(cli.api.get(LIST_PATH))?
    };
    if !arguments.wait.wait {
        cli.print(&report, || describe(&report, action))?;
        return Ok(ExitCode::SUCCESS);
    }
    report.conversions.retain(is_unfinished);
    let poll = async || {
        let listed: ConvertReport = cli.api.get(LIST_PATH).await?;
        Ok(select(&report.conversions, listed))
    };
    let waited = arguments.wait.follow("convert", poll, progress)?;
    cli.print(&waited.last, || describe(&waited.last, action))?;
    let is_complete = |one: &Conversion| {
        one.state == ConversionState::Done && one.failed.blobs + one.kept.blobs == 0
    };
    let are_complete = waited.last.conversions.iter().all(is_complete);
    Ok(exit_code(are_complete && !waited.is_timed_out))
}

fn is_unfinished(conversion: &Conversion) -> bool {
    !matches!(
        conversion.state,
        ConversionState::Done | ConversionState::Cancelled
    )
}

/// Reduces a list of all conversions to the awaited ones. One that is not listed any more was cancelled.
fn select(awaited: &[Conversion], listed: ConvertReport) -> ConvertReport {
    let conversions = awaited.iter().map(|one| {
        let found = listed.conversions.iter().find(|other| other.id == one.id);
        found.cloned().unwrap_or_else(|| Conversion {
            state: ConversionState::Cancelled,
            ..one.clone()
        })
    });
    ConvertReport {
        conversions: conversions.collect(),
        ..listed
    }
}

fn progress(report: &ConvertReport) -> Option<Progress> {
    let running = report.conversions.iter().find(|one| is_unfinished(one))?;
    let visited = running.converted.bytes + running.failed.bytes;
    let note = match running.state {
        ConversionState::Queued => "queued",
        ConversionState::Counting => "counting",
        _ => &running.note,
    };
    Some(Progress {
        left: running.due.bytes.saturating_sub(visited),
        total: running.due.bytes,
        unit: Unit::Bytes,
        note: note.to_owned(),
    })
}

fn describe(report: &ConvertReport, action: ConvertAction) -> String {
    if report.conversions.is_empty() {
        return "no conversion is running".to_owned();
    }
    let mut profile = report.profile.clone();
    if report.has_class_pools {
        profile.push_str(" or the profile of each storage class");
    }
    let lines = report.conversions.iter();
    let lines = lines.map(|one| describe_one(one, &profile, action));
    lines.collect::<Vec<_>>().join("\n")
}

fn describe_one(conversion: &Conversion, profile: &str, action: ConvertAction) -> String {
    let due = amount(conversion.due);
    let converted = amount(conversion.converted);
    let state = match (action, conversion.state) {
        (ConvertAction::DryRun, ConversionState::Counting) => {
            format!("would convert more than {due} to {profile}; counting stopped after a minute")
        }
        (ConvertAction::DryRun, _) => format!("would convert {due} to {profile}"),
        (_, ConversionState::Queued) => format!("queued for conversion to {profile}"),
        (_, ConversionState::Counting) => format!("counting, {due} so far"),
        (_, ConversionState::Converting) => {
            let done = Size(conversion.converted.bytes);
            format!("converting to {profile}, {done} of {due} done")
        }
        (_, ConversionState::Done) => format!("done, converted {converted}"),
        (_, ConversionState::Cancelled) => "cancelled".to_owned(),
    };
    let subject = conversion.bucket.as_deref().unwrap_or("all buckets");
    let mut line = format!("{subject}: {state}");
    let leftovers = [
        (
            conversion.kept,
            "kept, because the new profile would protect them less",
        ),
        (
            conversion.failed,
            "failed: see `cairn admin census`, then convert again",
        ),
    ];
    for (left, reason) in leftovers.into_iter().filter(|(left, _)| left.blobs > 0) {
        write!(line, "; {} {reason}", amount(left)).expect("a String grows as needed");
    }
    if !conversion.note.is_empty() {
        write!(line, " ({})", conversion.note).expect("a String grows as needed");
    }
    line
}

fn amount(Amount { blobs, bytes }: Amount) -> String {
    let noun = if blobs == 1 {
        "object or part"
    } else {
        "objects and parts"
    };
    format!("{} in {blobs} {noun}", Size(bytes))
}
