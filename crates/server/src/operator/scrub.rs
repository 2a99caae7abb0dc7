//! `cairn admin scrub`.

use std::process::ExitCode;

use anyhow::Result;
use cairn_admin::command::AdminClient;
use cairn_admin::scrub::{CHANGE_PATH, STATUS_PATH, ScrubChange, ScrubStatus};
use clap::Subcommand;

use super::progress::{Progress, Unit, WaitArguments};
use super::{EXIT_PROBLEMS, print, request};
use crate::config::Period;

#[derive(Debug, Clone, Copy, Subcommand)]
pub(crate) enum ScrubCommand {
    /// Show the progress on each disk and metadata node. This is the default. Exits with 2 if damage is not
    /// repaired yet, or if something is unreachable.
    Status,
    /// Begin a pass everywhere, as fast as `repair share` allows. With --wait, exits with 2 if the pass has found
    /// damage, or if something is unreachable.
    Start(WaitArguments),
    /// Set the time within which everything is verified once, for the whole cluster.
    Period {
        /// A duration such as 7d, or `default` for each node's own setting.
        #[arg(value_name = "DURATION|default", value_parser = parse_period)]
        period: ClusterPeriod,
    },
}

/// Period for the whole cluster; `None` means each node's own setting.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ClusterPeriod(Option<Period>);

pub(super) fn run(
    target: &AdminClient,
    json: bool,
    command: Option<ScrubCommand>,
) -> Result<ExitCode> {
    let change = |change: ScrubChange| -> Result<ScrubStatus> {
        request(async |now| target.post(CHANGE_PATH, &change, now).await)
    };
    let has_problems = match command.unwrap_or(ScrubCommand::Status) {
        ScrubCommand::Status => {
            let status: ScrubStatus = request(async |now| target.get(STATUS_PATH, now).await)?;
            print(json, &status, || status.to_string())?;
            status.has_problems()
        }
        ScrubCommand::Start(wait) if wait.wait => {
            follow(target, json, &change(ScrubChange::Start {})?, wait)?
        }
        ScrubCommand::Start(_) => {
            let done = "the scrub begins within seconds; `cairn admin scrub` shows its progress";
            print(json, &change(ScrubChange::Start {})?, || done.to_owned())?;
            false
        }
        ScrubCommand::Period {
            period: ClusterPeriod(period),
        } => {
            let period_ms = period
                .map(|period| u64::try_from(period.get().as_millis()))
                .transpose()?;
            let status = change(ScrubChange::Period { period_ms })?;
            print(json, &status, || match period {
                None => "each node scrubs within the period of its own settings".to_owned(),
                Some(period) => format!("everything is scrubbed once in {period}"),
            })?;
            false
        }
    };
    Ok(ExitCode::from(if has_problems { EXIT_PROBLEMS } else { 0 }))
}

/// Waits for the pass that was requested in the state `started`, and returns whether there are problems.
fn follow(
    target: &AdminClient,
    json: bool,
    started: &ScrubStatus,
    wait: WaitArguments,
) -> Result<bool> {
    let poll = async |now| target.get::<ScrubStatus>(STATUS_PATH, now).await;
    let waited = wait.follow("scrub", poll, |status| {
        let (left, total) = status.remaining(started.requested_ms?)?;
        Some(Progress {
            left,
            total,
            unit: Unit::Bytes,
            note: String::new(),
        })
    })?;
    let status = &waited.last;
    print(json, status, || status.to_string())?;
    Ok(waited.is_timed_out || status.has_problems() || status.has_found_damage(started))
}

fn parse_period(typed: &str) -> Result<ClusterPeriod, String> {
    match typed {
        "default" => Ok(ClusterPeriod(None)),
        _ => typed.parse().map(Some).map(ClusterPeriod),
    }
}
