//! `cairn admin replication`.

use std::process::ExitCode;

use anyhow::{Context, Result};
use cairn_admin::command::AdminClient;
use cairn_admin::feeds::Selection;
use cairn_admin::replication::{
    BucketDestination, COMPARE_PATH, Comparison, RESYNC_PATH, Resync, STATUS_PATH, difference_line,
    status_text,
};
use cairn_replication::{ComparePage, CompareRequest};
use clap::{Args, Subcommand};

use super::buckets::parse_name;
use super::progress::{self, Progress, Unit, WaitArguments};
use super::{EXIT_PROBLEMS, print, request};

#[derive(Debug, Subcommand)]
pub(crate) enum ReplicationCommand {
    /// Show the backlog of each rule, and the errors of each destination.
    Status {
        /// Name of a bucket [default: all].
        #[arg(value_parser = parse_name)]
        bucket: Option<String>,
    },
    /// Check all versions of a bucket, and copy those that the destination lacks.
    ///
    /// With --wait, the exit code is 2 if the destination has refused versions.
    Resync {
        #[command(flatten)]
        scope: Scope,
        #[command(flatten)]
        wait: WaitArguments,
    },
    /// Compare a bucket with its destination, and name the differences. The exit code is 2 if there are any.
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
pub(super) fn run(
    server: &AdminClient,
    json: bool,
    command: &ReplicationCommand,
) -> Result<ExitCode> {
    let is_whole = match command {
        ReplicationCommand::Status { bucket } => {
            let body = Selection {
                bucket: bucket.clone(),
            };
            let all: Vec<_> = request(async |now| server.post(STATUS_PATH, &body, now).await)?;
            print(json, &all, || status_text(&all))?;
            true
        }
        ReplicationCommand::Resync { scope, wait } => resync(server, json, scope, *wait)?,
        ReplicationCommand::Compare(arguments) => compare(server, json, arguments)?,
    };
    Ok(ExitCode::from(if is_whole { 0 } else { EXIT_PROBLEMS }))
}

/// Returns `false` if the wait has timed out, or has ended with refused versions.
fn resync(server: &AdminClient, json: bool, scope: &Scope, wait: WaitArguments) -> Result<bool> {
    let body = Resync {
        bucket: scope.bucket.clone(),
        destination: scope.destination.clone(),
        replicas: scope.replicas,
    };
    let started: Vec<String> =
        progress::request(async |now| server.post(RESYNC_PATH, &body, now).await)?;
    let selection = Selection {
        bucket: Some(body.bucket),
    };
    let poll = async |now| {
        let mut all: Vec<BucketDestination> = server.post(STATUS_PATH, &selection, now).await?;
        all.retain(|one| started.contains(&one.status.destination));
        Ok(all)
    };
    let waited = wait.follow("resync", poll, |all| {
        let running = all.iter().find(|one| one.status.resync.is_some())?;
        Some(without_total(running.remarks().join("; ")))
    })?;
    print(json, &waited.last, || status_text(&waited.last))?;
    let has_refusals = waited.last.iter().any(|one| one.status.failed_versions > 0);
    Ok(!(waited.is_timed_out || (wait.wait && has_refusals)))
}

/// Returns whether both sides are equal. As text, the differences are printed page by page.
fn compare(server: &AdminClient, json: bool, arguments: &CompareArguments) -> Result<bool> {
    let mut body = CompareRequest {
        bucket: arguments.scope.bucket.clone(),
        destination: arguments.scope.destination.clone(),
        replicas: arguments.scope.replicas,
        prefix: arguments.prefix.clone().unwrap_or_default(),
        content: arguments.content,
        after: arguments.after.clone(),
    };
    let (mut total, mut printed) = (Comparison::default(), Ok(()));
    let step = async |now| {
        let page: ComparePage = server.post_slow(COMPARE_PATH, &body, now).await?;
        if !json && !page.differences.is_empty() {
            progress::clear_line();
            printed = print(false, &(), || {
                page.differences.iter().map(difference_line).collect()
            });
        }
        body.after.clone_from(&page.next);
        total.add(page);
        Ok((body.after.is_some() && printed.is_ok()).then(|| total.to_string()))
    };
    let walked =
        WaitArguments::UNLIMITED.follow("compare", step, |note| note.clone().map(without_total));
    walked.with_context(|| match &body.after {
        Some(after) if body.after != arguments.after => {
            format!("{total} so far; continue with --after {after:?}")
        }
        _ => format!("cannot compare bucket {}", body.bucket),
    })?;
    printed?;
    print(json, &total, || total.to_string())?;
    Ok(total.difference_count == 0)
}

fn without_total(note: String) -> Progress {
    Progress {
        left: 0,
        total: 0,
        unit: Unit::Items("versions"),
        note,
    }
}
