//! Commands of `cairn admin import` for buckets.

use std::num::NonZeroU64;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use cairn_admin::import::{CHANGE_PATH, PLAN_PATH, START_PATH, STATUS_PATH, SURVEY_PATH};
use cairn_admin_api::printable;
use cairn_admin_api::units::counted;
use cairn_config::Period;
use cairn_import::control::{
    Action, ChangeRequest, ImportStatus, Imports, Plan, PlanRequest, PlannedBucket, SourceEndpoint,
    StartRequest, StatusRequest, SurveyRequest,
};
use cairn_import::{Phase, Skip, Survey, Throttle};
use clap::builder::PossibleValuesParser;
use clap::{Args, Subcommand};

use super::text::{Reports, activity, notes, refusals};
use super::{optional_source_key, source_key};
use crate::operator::buckets::parse_size;
use crate::operator::progress::{Progress, Unit};
use crate::operator::steps::{Driver, Retry};
use crate::operator::wait::{WaitArguments, outlast_election};
use crate::operator::{Cli, exit_code, report_line, request};
use crate::text::Text;

/// Value of `--skip` that takes back the names of earlier runs.
const SKIP_NONE: &str = "none";

/// Subcommand of `cairn admin import` for buckets.
#[derive(Debug, Subcommand)]
pub(crate) enum BucketCommand {
    /// Count the source's objects, and list what cannot be carried over.
    ///
    /// Changes nothing. The exit code is 2 if a bucket or a version cannot be carried over.
    Plan {
        #[command(flatten)]
        source: SourceArguments,
        /// Read only the listings. This misses unreadable versions, such as those with SSE-C.
        #[arg(long)]
        quick: bool,
    },
    /// Start to copy buckets, with their settings and all versions.
    ///
    /// Each bucket must be new or empty here. The server copies in the background, and only reads from the source.
    /// Another run adds buckets, and replaces the keys and certificates of running imports, and the limits that it names.
    Start {
        #[command(flatten)]
        source: SourceArguments,
        /// Limit for the copy on each gateway, such as 50MiB [default: no limit].
        #[arg(long, value_name = "SIZE", value_parser = parse_rate)]
        bytes_per_second: Option<NonZeroU64>,
        /// Limit for the requests of the copy on each gateway [default: no limit].
        #[arg(long, value_name = "N")]
        requests_per_second: Option<NonZeroU64>,
        /// Remove the limits of running imports, except those that this command names.
        #[arg(long)]
        reset_limits: bool,
        /// Accept a new URL for running imports. It must be the same server: copies that it lacks are removed.
        #[arg(long)]
        change_url: bool,
    },
    /// Show the progress and the problems of imports (the default).
    ///
    /// --wait ends when each bucket has a complete pass. The exit code is 2 if there are problems, or if a removal
    /// is held.
    Status {
        #[command(flatten)]
        selection: Selection,
        #[command(flatten)]
        wait: WaitArguments,
    },
    /// Suspend the copy. Clients are still served.
    Pause(Selection),
    /// Continue a paused copy.
    Resume(Selection),
    /// Let clients write to Cairn. This cannot be undone.
    ///
    /// Copies the settings of the buckets once more. The copy of the objects need not be complete: the rest is read
    /// from the source.
    Switch {
        #[command(flatten)]
        selection: Selection,
        /// Switch although some versions cannot be copied. Their keys cannot be written until the import ends.
        #[arg(long)]
        force: bool,
    },
    /// Compare both sides, copy what differs, and print a report.
    ///
    /// The exit code is 2 if there were differences or problems.
    Compare(CompareArguments),
    /// Compare a last time, detach from the source, and print the report.
    ///
    /// Needs the switch. Lifecycle rules and quotas then take effect. The exit code is 2 if a bucket still needs its
    /// source.
    Finish {
        #[command(flatten)]
        comparison: CompareArguments,
        /// Detach despite problems, and give up the versions that they concern.
        #[arg(long)]
        accept_problems: bool,
    },
    /// Print the report of the last comparison again.
    Report(Selection),
    /// Confirm a held removal of the copies that the source lacks.
    ///
    /// This cannot be undone, and the copies may be the only ones. Locked versions stay.
    ConfirmRemoval {
        /// Buckets whose versions were deleted at the source on purpose.
        #[arg(value_name = "BUCKET", required = true)]
        buckets: Vec<String>,
    },
    /// Keep all copies, whatever the source lacks now or later.
    ///
    /// The import can then be finished. `confirm-removal` takes this back.
    RefuseRemoval {
        /// Buckets whose source has lost versions.
        #[arg(value_name = "BUCKET", required = true)]
        buckets: Vec<String>,
    },
    /// Give up an import before the switch, and delete the bucket in Cairn.
    ///
    /// All copies are deleted, also locked ones. The source stays as it is. Refused while the bucket keeps versions
    /// that the source no longer has.
    Cancel {
        /// Buckets to delete in Cairn.
        #[arg(value_name = "BUCKET", required = true)]
        buckets: Vec<String>,
    },
    /// End an import whose source is lost for good, and keep what has arrived.
    ///
    /// This cannot be undone. Nothing is compared, so versions may be missing, and keys may have an outdated one.
    /// Lifecycle rules and quotas are not carried over. Refused while the source works.
    Abandon {
        /// Buckets to detach.
        #[arg(value_name = "BUCKET", required = true)]
        buckets: Vec<String>,
    },
}

/// Source and its buckets.
#[derive(Debug, Args)]
pub(crate) struct SourceArguments {
    /// URL of the source's S3 port, as Cairn's servers reach it. Its keys come from `IMPORT_ACCESS_KEY` and
    /// `IMPORT_SECRET_KEY`, temporary ones also from `IMPORT_SESSION_TOKEN`. With the suffix `_FILE`, the variables name
    /// files with the keys.
    url: String,
    /// Buckets of the source [default: all].
    #[arg(value_name = "BUCKET")]
    buckets: Vec<String>,
    /// Region of the source.
    #[arg(long, default_value = "us-east-1")]
    region: String,
    /// PEM file with the CA certificates for the URL [default: those of the server's system].
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Setting or check to pass over where it would stop a bucket or a version. Can be repeated. A running import
    /// keeps the names of earlier runs, unless `none` is among the new ones.
    #[arg(long, value_name = "NAME", value_parser = skip_names())]
    skip: Vec<String>,
}

/// Imported buckets.
#[derive(Debug, Default, Args)]
pub(crate) struct Selection {
    /// Names of buckets [default: all with an import].
    #[arg(value_name = "BUCKET")]
    buckets: Vec<String>,
}

/// Options of a comparison.
#[derive(Debug, Args)]
pub(crate) struct CompareArguments {
    #[command(flatten)]
    selection: Selection,
    /// Also read the bytes of all versions again, on both sides.
    #[arg(long)]
    bytes: bool,
    /// Longest wait, such as 90s or 2h. After it, the command exits with 2 and the work goes on [default: no limit].
    #[arg(long, value_name = "DURATION")]
    timeout: Option<Period>,
}

impl SourceArguments {
    fn read(&self) -> Result<SourceEndpoint> {
        let certificates = self.ca_file.as_ref().map(|file| {
            cairn_runtime::text::read_file(file, SourceEndpoint::CERTIFICATES_LEN_MAX as u64)
                .with_context(|| format!("cannot read {}", file.display()))
        });
        Ok(SourceEndpoint {
            url: self.url.clone(),
            region: self.region.clone(),
            access_key: source_key("IMPORT_ACCESS_KEY")?,
            secret_key: source_key("IMPORT_SECRET_KEY")?,
            secret_token: optional_source_key("IMPORT_SESSION_TOKEN")?.unwrap_or_default(),
            certificates: certificates.transpose()?.unwrap_or_default(),
            skips: Skip::ALL
                .into_iter()
                .filter(|skip| self.skip.iter().any(|name| name == skip.name()))
                .collect(),
        })
    }
}

pub(super) fn run(cli: &Cli, command: &BucketCommand) -> Result<ExitCode> {
    let imports: Imports = match command {
        BucketCommand::Plan { source, quick } => return plan(cli, source, !quick),
        BucketCommand::Start {
            source,
            bytes_per_second,
            requests_per_second,
            reset_limits,
            change_url,
        } => {
            let body = StartRequest {
                source: source.read()?,
                buckets: source.buckets.clone(),
                throttle: Throttle {
                    bytes_per_second: *bytes_per_second,
                    requests_per_second: *requests_per_second,
                },
                changes_url: *change_url,
                resets_limits: *reset_limits,
                resets_skips: source.skip.iter().any(|name| name == SKIP_NONE),
            };
            request(cli.api.post_slow(START_PATH, &body))?
        }
        BucketCommand::Status { selection, wait } => return status(cli, selection, *wait),
        BucketCommand::Pause(selection) => change(cli, &selection.buckets, Action::Pause)?,
        BucketCommand::Resume(selection) => change(cli, &selection.buckets, Action::Resume)?,
        BucketCommand::Switch { selection, force } => change(
            cli,
            &selection.buckets,
            Action::Switch { is_forced: *force },
        )?,
        BucketCommand::Compare(comparison) => {
            return compare(
                cli,
                comparison,
                Action::Compare {
                    reads_bytes: comparison.bytes,
                },
            );
        }
        BucketCommand::Finish {
            comparison,
            accept_problems,
        } => {
            let action = Action::Finish {
                reads_bytes: comparison.bytes,
                accepts_problems: *accept_problems,
            };
            return compare(cli, comparison, action);
        }
        BucketCommand::Report(selection) => return report(cli, selection),
        BucketCommand::ConfirmRemoval { buckets } => change(cli, buckets, Action::ConfirmRemoval)?,
        BucketCommand::RefuseRemoval { buckets } => change(cli, buckets, Action::RefuseRemoval)?,
        BucketCommand::Cancel { buckets } => return cancel(cli, buckets),
        BucketCommand::Abandon { buckets } => return conclude(cli, buckets, Action::Abandon, None),
    };
    cli.print(&imports, || match command {
        BucketCommand::Start { .. } | BucketCommand::Switch { .. } => {
            notes(&imports) + &imports.text()
        }
        _ => imports.text(),
    })?;
    Ok(exit_code(imports.refused.is_empty()))
}

fn plan(cli: &Cli, arguments: &SourceArguments, is_thorough: bool) -> Result<ExitCode> {
    let body = PlanRequest {
        source: arguments.read()?,
        buckets: arguments.buckets.clone(),
    };
    let mut plan: Plan = request(cli.api.post_slow(PLAN_PATH, &body))?;
    for bucket in &mut plan.buckets {
        if !is_thorough {
            let subject = "whether versions can be read, because of --quick";
            bucket.unchecked.push(subject.to_owned());
        }
        // A known obstacle, such as a missing permission, usually explains the failure.
        if let Err(error) = survey(cli, &body.source, bucket, is_thorough)
            && bucket.obstacles.is_empty()
        {
            bucket
                .obstacles
                .push(format!("the count is incomplete: {error}"));
        }
    }
    cli.print(&plan, || plan.text())?;
    Ok(exit_code(plan.buckets.iter().all(|one| {
        one.obstacles.is_empty() && one.problems.is_empty()
    })))
}

/// Adds the results of all pages of a bucket to its plan.
fn survey(
    cli: &Cli,
    source: &SourceEndpoint,
    plan: &mut PlannedBucket,
    is_thorough: bool,
) -> Result<()> {
    let label = printable::line(&plan.bucket);
    let driver = Driver {
        pause: Duration::ZERO,
        retry: Retry::Never,
        ..Driver::new(&label)
    };
    let mut body = SurveyRequest {
        source: source.clone(),
        bucket: plan.bucket.clone(),
        after: String::new(),
        is_thorough,
    };
    let step = async || {
        let page: Survey =
            outlast_election(async || cli.api.post_slow(SURVEY_PATH, &body).await).await?;
        let Some(next) = plan.add(page) else {
            return Ok(None);
        };
        body.after = next;
        let note = format!("{} so far", counted(plan.total.versions, "version"));
        Ok(Some(Progress::left(0, Unit::Bytes, note)))
    };
    driver.run(step, Option::clone).map(drop)
}

pub(super) fn status(cli: &Cli, selection: &Selection, wait: WaitArguments) -> Result<ExitCode> {
    let is_open = |one: &ImportStatus| {
        wait.wait
            && (one.last.is_none() || one.is_retrying)
            && matches!(one.phase, Phase::Copying | Phase::Switched)
    };
    let imports = follow(cli, selection.buckets.clone(), wait, is_open)?;
    cli.print(&imports, || imports.text())?;
    let is_well = |one: &ImportStatus| {
        one.phase == Phase::Finished
            || !(is_open(one)
                || one.error.is_some()
                || one.held.is_some()
                || one.pass_with_problems().is_some())
    };
    Ok(exit_code(
        imports.refused.is_empty() && imports.buckets.iter().all(is_well),
    ))
}

fn compare(cli: &Cli, arguments: &CompareArguments, action: Action) -> Result<ExitCode> {
    conclude(cli, &arguments.selection.buckets, action, arguments.timeout)
}

/// Sends an action, waits for the comparison or the detaching, and prints the reports.
fn conclude(
    cli: &Cli,
    buckets: &[String],
    action: Action,
    timeout: Option<Period>,
) -> Result<ExitCode> {
    let mut imports = change(cli, buckets, action)?;
    if !imports.buckets.is_empty() {
        // The other buckets may take hours.
        refusals(&imports).lines().for_each(report_line);
        let names = imports
            .buckets
            .iter()
            .map(|one| one.bucket.clone())
            .collect();
        let wait = WaitArguments {
            wait: true,
            timeout,
        };
        let last = follow(cli, names, wait, |one| one.is_comparing)?;
        imports.buckets = last.buckets;
        imports.refused.extend(last.refused);
    }
    for one in imports.buckets.iter_mut().filter(|one| one.is_comparing) {
        // An earlier report must not pass for the result of this command.
        one.report = None;
    }
    cli.print(&imports, || Reports(&imports).text())?;
    let is_well = |one: &ImportStatus| match action {
        Action::Finish { .. } => one.phase == Phase::Finished && one.report.is_some(),
        Action::Abandon => one.phase == Phase::Finished,
        _ if one.held.is_some() => false,
        _ => one
            .report
            .as_ref()
            .is_some_and(|pass| pass.changes() == 0 && pass.problem_count == 0),
    };
    Ok(exit_code(
        imports.refused.is_empty() && imports.buckets.iter().all(is_well),
    ))
}

fn report(cli: &Cli, selection: &Selection) -> Result<ExitCode> {
    let body = StatusRequest {
        buckets: selection.buckets.clone(),
    };
    let imports: Imports = request(cli.api.post(STATUS_PATH, &body))?;
    cli.print(&imports, || Reports(&imports).text())?;
    Ok(exit_code(imports.refused.is_empty()))
}

fn cancel(cli: &Cli, buckets: &[String]) -> Result<ExitCode> {
    let imports = change(cli, buckets, Action::Cancel)?;
    let line = |name: &String| {
        if imports.buckets.iter().any(|one| one.bucket == *name) {
            format!("{name}: cancelled the import, and deleted the bucket in Cairn\n")
        } else if imports.refused.iter().any(|one| one.bucket == *name) {
            String::new()
        } else {
            format!("{name}: Cairn has no such bucket\n")
        }
    };
    cli.print(&imports, || {
        buckets
            .iter()
            .map(line)
            .chain([refusals(&imports)])
            .collect()
    })?;
    Ok(exit_code(imports.refused.is_empty()))
}

fn change(cli: &Cli, buckets: &[String], action: Action) -> Result<Imports> {
    let body = ChangeRequest {
        buckets: buckets.to_vec(),
        action,
    };
    request(cli.api.post_slow(CHANGE_PATH, &body))
}

/// Returns the state of imports. A wait goes on while one of them is open and not paused.
fn follow(
    cli: &Cli,
    buckets: Vec<String>,
    wait: WaitArguments,
    is_open: impl Fn(&ImportStatus) -> bool,
) -> Result<Imports> {
    let body = StatusRequest { buckets };
    let progress = |imports: &Imports| {
        let open = || {
            imports
                .buckets
                .iter()
                .filter(|one| is_open(one) && !one.is_paused)
        };
        let slowest = open().max_by_key(|one| (one.error.is_some(), one.seconds_left))?;
        let note = format!(
            "{} to go; {}: {}",
            counted(open().count() as u64, "bucket"),
            slowest.bucket,
            activity(slowest)
        );
        Some(Progress::left(0, Unit::Bytes, note))
    };
    Ok(wait
        .follow(
            "import",
            async || cli.api.post(STATUS_PATH, &body).await,
            progress,
        )?
        .last)
}

fn skip_names() -> PossibleValuesParser {
    PossibleValuesParser::new(Skip::ALL.into_iter().map(Skip::name).chain([SKIP_NONE]))
}

fn parse_rate(typed: &str) -> Result<NonZeroU64, String> {
    NonZeroU64::new(parse_size(typed)?).ok_or_else(|| "must be more than 0".to_owned())
}
