//! `cairn admin replication`.

use std::collections::BTreeMap;
use std::fmt;
use std::process::ExitCode;

use anyhow::Result;
use cairn_admin::feeds::Selection;
use cairn_admin::replication::{BucketDestination, COMPARE_PATH, RESYNC_PATH, Resync, STATUS_PATH};
use cairn_admin_api::peer::CommandError;
use cairn_admin_api::printable;
use cairn_admin_api::units::{Seconds, Size, counted};
use cairn_replication::{ComparePage, CompareRequest, Difference, Omission};
use clap::{Args, Subcommand};
use serde::Serialize;

use super::buckets::parse_name;
use super::progress::{Progress, Unit, clear_line};
use super::steps::Driver;
use super::wait::{self, WaitArguments};
use super::{Cli, exit_code, print, request};
use crate::text::Table;

#[derive(Debug, Subcommand)]
pub(crate) enum ReplicationCommand {
    /// Show the backlog of each rule, and errors of destinations (the default).
    Status {
        /// Name of a bucket [default: all].
        #[arg(value_parser = parse_name)]
        bucket: Option<String>,
    },
    /// Copy the versions of a bucket that its destination lacks or cannot read.
    ///
    /// Another Cairn reads its own copies. At other servers, finding unreadable ones takes --content. With --wait,
    /// the exit code is 2 if the destination has refused versions, or keeps unreadable ones.
    Resync {
        #[command(flatten)]
        scope: Scope,
        /// Download each copy that the destination cannot check itself, which a provider may charge for.
        #[arg(long)]
        content: bool,
        #[command(flatten)]
        wait: WaitArguments,
    },
    /// List the differences between a bucket and its destination.
    ///
    /// Exits with 2 if there are any. The console address must be that of a gateway.
    Compare(CompareArguments),
}

#[derive(Debug, Args)]
pub(crate) struct Scope {
    /// Name of the source bucket.
    #[arg(value_parser = parse_name)]
    bucket: String,
    /// One of several destinations, as `cairn admin replication status` shows it.
    #[arg(long)]
    destination: Option<String>,
    /// Include the versions that are replicas themselves.
    #[arg(long)]
    replicas: bool,
}

#[derive(Debug, Args)]
pub(crate) struct CompareArguments {
    #[command(flatten)]
    scope: Scope,
    /// Only the keys with this prefix.
    #[arg(long)]
    prefix: Option<String>,
    /// Also read and compare the bytes of each version.
    #[arg(long)]
    content: bool,
    /// Continue a comparison at the position that its error has named.
    #[arg(long, value_name = "POSITION")]
    after: Option<String>,
}

/// Runs a subcommand of `cairn admin replication`.
pub(super) fn run(cli: &Cli, command: Option<&ReplicationCommand>) -> Result<ExitCode> {
    let is_whole = match command.unwrap_or(&ReplicationCommand::Status { bucket: None }) {
        ReplicationCommand::Status { bucket } => {
            let body = Selection {
                bucket: bucket.clone(),
            };
            let all: Vec<_> = request(cli.api.post(STATUS_PATH, &body))?;
            cli.print(&all, || status_text(&all))?;
            true
        }
        ReplicationCommand::Resync {
            scope,
            content,
            wait,
        } => resync(cli, scope, *content, *wait)?,
        ReplicationCommand::Compare(arguments) => {
            super::warn_of_prefix(arguments.prefix.as_deref().unwrap_or_default());
            compare(cli, arguments)?
        }
    };
    Ok(exit_code(is_whole))
}

/// Returns `false` if the wait has timed out, or has ended with refused versions.
fn resync(cli: &Cli, scope: &Scope, content: bool, wait: WaitArguments) -> Result<bool> {
    let body = Resync {
        bucket: scope.bucket.clone(),
        destination: scope.destination.clone(),
        replicas: scope.replicas,
        content,
    };
    let started: Vec<String> = wait::request(async || cli.api.post(RESYNC_PATH, &body).await)?;
    let selection = Selection {
        bucket: Some(body.bucket),
    };
    let poll = async || {
        let mut all: Vec<BucketDestination> = cli.api.post(STATUS_PATH, &selection).await?;
        all.retain(|one| started.contains(&one.status.destination));
        Ok(all)
    };
    let waited = wait.follow("resync", poll, |all| {
        let running = all.iter().find(|one| one.status.resync.is_some())?;
        Some(without_total(remarks(running).join("; ")))
    })?;
    cli.print(&waited.last, || status_text(&waited.last))?;
    let has_refusals = waited.last.iter().any(|one| one.status.failed_versions > 0);
    Ok(!(waited.is_timed_out || (wait.wait && has_refusals)))
}

/// Returns whether both sides are equal. As text, the differences are printed page by page.
fn compare(cli: &Cli, arguments: &CompareArguments) -> Result<bool> {
    let mut body = CompareRequest {
        bucket: arguments.scope.bucket.clone(),
        destination: arguments.scope.destination.clone(),
        replicas: arguments.scope.replicas,
        prefix: arguments.prefix.clone().unwrap_or_default(),
        content: arguments.content,
        after: arguments.after.clone(),
    };
    let mut total = Comparison::default();
    let step = async || {
        let page: ComparePage = cli.api.post_slow(COMPARE_PATH, &body).await?;
        if !cli.json && !page.differences.is_empty() {
            clear_line();
            print(false, &(), || {
                page.differences.iter().map(difference_line).collect()
            })?;
        }
        body.after.clone_from(&page.next);
        total.add(page);
        Ok(body
            .after
            .is_some()
            .then(|| without_total(total.to_string())))
    };
    let compared = Driver::new("compare").run(step, Option::clone);
    compared.map_err(|error| match &body.after {
        _ if !error.is::<CommandError>() => error,
        Some(after) if body.after != arguments.after => {
            error.context(format!("{total} so far; continue with --after {after:?}"))
        }
        _ => error.context(format!("cannot compare bucket {}", body.bucket)),
    })?;
    cli.print(&total, || total.to_string())?;
    Ok(total.difference_count == 0)
}

fn without_total(note: String) -> Progress {
    Progress::left(0, Unit::Items("versions"), note)
}

/// Maximum number of differences that a [`Comparison`] lists.
const DIFFERENCES_MAX: usize = 100_000;

/// Sum of the pages of a comparison, in the format of `cairn admin replication compare --json`.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Comparison {
    destination: String,
    compared: u64,
    skipped: BTreeMap<Omission, u64>,
    /// Number of all differences, including those for which the list has no room.
    pub(crate) difference_count: u64,
    differences: Vec<Difference>,
}

impl Comparison {
    /// Adds the next page.
    pub(crate) fn add(&mut self, page: ComparePage) {
        self.destination = page.destination;
        self.compared += page.compared;
        for (omission, count) in page.skipped {
            *self.skipped.entry(omission).or_default() += count;
        }
        self.difference_count += page.differences.len() as u64;
        self.differences.extend(page.differences);
        self.differences.truncate(DIFFERENCES_MAX);
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let versions = counted(self.compared, "version");
        let differences = counted(self.difference_count, "difference");
        write!(
            f,
            "compared {versions} with {}: {differences}",
            printable::foreign(&self.destination)
        )?;
        skipped_text(&self.skipped).map_or(Ok(()), |text| write!(f, "; {text}"))
    }
}

/// Returns the text of `cairn admin replication status`.
pub(crate) fn status_text(all: &[BucketDestination]) -> String {
    if all.is_empty() {
        return "no replication is configured".to_owned();
    }
    let rules = all
        .iter()
        .flat_map(|one| one.status.rules.iter().map(move |rule| (one, rule)));
    let table = Table::of(&rules.collect::<Vec<_>>())
        .column("BUCKET", |(one, _)| &one.bucket)
        .column("DESTINATION", |(one, _)| &one.status.destination)
        .column("RULE", |(_, rule)| &rule.id)
        .column("PENDING", |(_, rule)| rule.pending_changes)
        .column("SIZE", |(_, rule)| Size(rule.pending_bytes))
        .column("BEHIND", |(_, rule)| Seconds(rule.seconds_behind))
        .finish();
    let mut lines = vec![table];
    lines.extend(all.iter().flat_map(remarks));
    lines.extend(all.iter().map(actor_line));
    lines.join("\n")
}

/// Returns the line of a difference, with its line break.
pub(crate) fn difference_line(difference: &Difference) -> String {
    let Difference {
        key,
        version,
        kind,
        detail,
    } = difference;
    let line = format!("{kind}  {key:?}  {version}  {detail}");
    printable::line(line.trim_end()) + "\n"
}

fn actor_line(one: &BucketDestination) -> String {
    let actor = match &one.status.acts_as {
        Some(arn) if arn.contains(":role/") => arn.clone(),
        Some(arn) => format!("its author {arn}, because its role did not exist"),
        None => "the bucket's owner until its rules are stored again".to_owned(),
    };
    printable::line(&format!(
        "{} to {}: acts as {actor}",
        one.bucket, one.status.destination
    ))
}

fn skipped_text(skipped: &BTreeMap<Omission, u64>) -> Option<String> {
    let items = skipped.iter().map(|(omission, &count)| match omission {
        Omission::Filter => format!("{count} outside the filters"),
        Omission::SseKms => format!("{} with SSE-KMS", counted(count, "version")),
        Omission::DeleteMarker => counted(count, "delete marker"),
        Omission::Deletion => counted(count, "deletion"),
        Omission::Replica => counted(count, "replica"),
        Omission::Acl => format!("grants of {}", counted(count, "ACL")),
    });
    (!skipped.is_empty()).then(|| format!("skipped {}", items.collect::<Vec<_>>().join(", ")))
}

/// Returns a line for each state that the backlog does not show.
fn remarks(one: &BucketDestination) -> Vec<String> {
    let status = &one.status;
    let cause = printable::foreign(status.last_failure.as_deref().unwrap_or("unknown"));
    let remarks = [
        status
            .resync
            .as_ref()
            .map(|resync| {
                let checked = counted(resync.checked, "key");
                format!("resync has checked {checked}; PENDING leaves out the keys that it has not reached")
            }),
        status
            .error
            .as_ref()
            .map(|error| format!("fails and is retried: {}", printable::foreign(error))),
        (status.failed_versions > 0).then(|| {
            format!(
                "{} failed since the last resync; last cause: {cause}. To send again: cairn admin replication resync {} --wait",
                counted(status.failed_versions, "version"),
                one.bucket
            )
        }),
        skipped_text(&status.skipped),
        (!status.is_exact).then(|| {
            format!(
                "{} changes are pending; the figures of the rules are upper bounds",
                status.pending_changes
            )
        }),
    ];
    let line = |remark| {
        printable::line(&format!(
            "{} to {}: {remark}",
            one.bucket, status.destination
        ))
    };
    remarks.into_iter().flatten().map(line).collect()
}
