//! `cairn admin scrub`.

use std::fmt;
use std::process::ExitCode;

use anyhow::Result;
use cairn_admin::scrub::{CHANGE_PATH, MetaScrub, STATUS_PATH, ScrubChange, ScrubStatus};
use cairn_admin::units::{Seconds, Size, Time};
use cairn_config::Period;
use cairn_runtime::millis;
use clap::Subcommand;

use super::progress::{Progress, Unit};
use super::wait::WaitArguments;
use super::{Cli, exit_code, request};
use crate::text::{Table, Text};

#[derive(Debug, Clone, Copy, Subcommand)]
pub(crate) enum ScrubCommand {
    /// Show the progress on each disk and metadata node (the default).
    ///
    /// Exits with 2 if damage is not repaired yet, if a disk that had damage is not verified yet, or if something
    /// is unreachable.
    Status,
    /// Start checking all disks and metadata nodes now.
    ///
    /// The check runs as fast as `cairn admin repair share` allows. With --wait, exits with 2 if it has found
    /// damage, or if something is unreachable.
    Start(WaitArguments),
    /// Set how often everything in the cluster is checked.
    Period {
        /// A duration such as 7d, or `default` for each node's own setting.
        #[arg(value_name = "DURATION|default", value_parser = parse_period)]
        period: ClusterPeriod,
    },
}

/// Period for the whole cluster; `None` means each node's own setting.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ClusterPeriod(Option<Period>);

pub(super) fn run(cli: &Cli, command: Option<ScrubCommand>) -> Result<ExitCode> {
    let change = |change: ScrubChange| -> Result<ScrubStatus> {
        request(cli.api.post(CHANGE_PATH, &change))
    };
    let has_problems = match command.unwrap_or(ScrubCommand::Status) {
        ScrubCommand::Status => {
            let status: ScrubStatus = request(cli.api.get(STATUS_PATH))?;
            cli.print(&status, || status_text(&status))?;
            status.has_problems()
        }
        ScrubCommand::Start(wait) if wait.wait => {
            follow(cli, &change(ScrubChange::Start {})?, wait)?
        }
        ScrubCommand::Start(_) => {
            let done = "the scrub begins within seconds; `cairn admin scrub` shows its progress";
            cli.print(&change(ScrubChange::Start {})?, || done.to_owned())?;
            false
        }
        ScrubCommand::Period {
            period: ClusterPeriod(period),
        } => {
            let period_ms = period.map(|period| millis(period.get()));
            let status = change(ScrubChange::Period { period_ms })?;
            cli.print(&status, || match period {
                None => "each node scrubs within the period of its own settings".to_owned(),
                Some(period) => format!("everything is scrubbed once in {period}"),
            })?;
            false
        }
    };
    Ok(exit_code(!has_problems))
}

/// Waits for the pass that was requested in the state `started`, and returns whether there are problems.
fn follow(cli: &Cli, started: &ScrubStatus, wait: WaitArguments) -> Result<bool> {
    let poll = async || cli.api.get::<ScrubStatus>(STATUS_PATH).await;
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
    cli.print(status, || status_text(status))?;
    Ok(waited.is_timed_out || status.has_problems() || status.has_found_damage(started))
}

fn parse_period(typed: &str) -> Result<ClusterPeriod, String> {
    match typed {
        "default" => Ok(ClusterPeriod(None)),
        _ => typed.parse().map(Some).map(ClusterPeriod),
    }
}

impl Text for MetaScrub {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "metadata of {}: ", self.node)?;
        match self.last_finished_ms.map(Time) {
            _ if !self.is_reachable => return write!(f, "unreachable"),
            _ if self.is_running => {
                write!(
                    f,
                    "{} of {} verified",
                    Size(self.done_bytes),
                    Size(self.total_bytes)
                )?;
            }
            Some(time) => write!(f, "last verified at {time}")?,
            None => write!(f, "not verified yet")?,
        }
        if self.found > 0 {
            write!(f, "; damaged files so far: {}", self.found)?;
        }
        match &self.damage {
            Some(damage) => write!(f, "; still damaged: {damage}"),
            None => Ok(()),
        }
    }
}

fn status_text(status: &ScrubStatus) -> String {
    let period = |millis| match millis {
        0 => "on request".to_owned(),
        _ => Seconds(millis / 1000).to_string(),
    };
    let table = Table::of(&status.disks)
        .column("NODE", |disk| &disk.node)
        .column("PATH", |disk| &disk.path)
        .column("STATE", |disk| format!("{:?}", disk.state).to_lowercase())
        .column("VERIFIED", |disk| Size(disk.done_bytes))
        .column("OF", |disk| Size(disk.total_bytes))
        .column("FOUND", |disk| disk.found)
        .column("UNREPAIRED", |disk| disk.damaged_cells)
        .optional("REASON", |disk| disk.is_unconfirmed.then_some("damage"))
        .optional("PERIOD", |disk| disk.period_ms.map(period))
        .optional("FINISHED", |disk| disk.last_finished_ms.map(Time))
        .finish();
    let nodes = status.metadata.iter().map(Text::text);
    [table]
        .into_iter()
        .chain(nodes)
        .collect::<Vec<_>>()
        .join("\n")
}
