//! `cairn admin scrub`.

use std::process::ExitCode;

use anyhow::Result;
use cairn_admin::scrub::{
    CHANGE_PATH, DiskScrub, STATUS_PATH, ScrubActivity, ScrubChange, ScrubStatus, TierScrub,
};
use cairn_admin_api::status::ClusterStatus;
use cairn_admin_api::units::{Seconds, Size, Time};
use cairn_config::Period;
use cairn_runtime::millis;
use cairn_status::inspect::metadata::scrub::MetaScrub;
use clap::Subcommand;

use super::census::tiers;
use super::progress::{Progress, Unit};
use super::wait::WaitArguments;
use super::{Cli, exit_code, fetch, request};
use crate::text::Table;

#[derive(Debug, Clone, Copy, Subcommand)]
pub(crate) enum ScrubCommand {
    /// Show the progress on disks, metadata and cold tiers (the default).
    ///
    /// Exits with 2 if damage is not repaired yet, if a disk that had damage is not verified yet, or if something
    /// is unreachable.
    Status,
    /// Start checking all disks, copies of the metadata and cold tiers now.
    ///
    /// The check runs as fast as `cairn admin repair share` allows. With --wait, exits with 2 if it has found
    /// damage, or if something is unreachable.
    Start(WaitArguments),
    /// Set how often everything is checked.
    Period {
        /// A duration such as 7d, or `default` for the period in the settings.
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
            print_status(cli, &status)?;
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
                None => "everything is scrubbed within the period of the settings".to_owned(),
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
    print_status(cli, status)?;
    Ok(waited.is_timed_out || status.has_problems() || status.has_found_damage(started))
}

fn parse_period(typed: &str) -> Result<ClusterPeriod, String> {
    match typed {
        "default" => Ok(ClusterPeriod(None)),
        _ => typed.parse().map(Some).map(ClusterPeriod),
    }
}

fn print_status(cli: &Cli, status: &ScrubStatus) -> Result<()> {
    if cli.json {
        return cli.print(status, String::new);
    }
    let store = fetch(cli)?;
    cli.print(status, || status_text(status, &store))
}

fn metadata_line(scrub: &MetaScrub, store: &ClusterStatus) -> String {
    let disk = store.meta_disks.iter().find(|disk| disk.node == scrub.node);
    let name = match (&store.server, disk) {
        (None, _) => format!("metadata of {}", scrub.node),
        (Some(_), Some(disk)) => format!("metadata in {}", disk.path),
        (Some(_), None) => "a copy of the metadata".to_owned(),
    };
    let mut parts = vec![match scrub.last_finished_ms.map(Time) {
        _ if !scrub.is_reachable => "unreachable".to_owned(),
        _ if scrub.is_running => format!(
            "{} of {} verified",
            Size(scrub.done_bytes),
            Size(scrub.total_bytes)
        ),
        Some(time) => format!("last verified at {time}"),
        None => "not verified yet".to_owned(),
    }];
    parts.extend((scrub.found > 0).then(|| format!("damaged files so far: {}", scrub.found)));
    parts.extend(
        scrub
            .damage
            .iter()
            .map(|damage| format!("still damaged: {damage}")),
    );
    format!("{name}: {}", parts.join("; "))
}

fn tier_line(scrub: &TierScrub) -> String {
    match scrub.last_finished_ms {
        Some(time) => format!("{}; as of {}", tiers::line(&scrub.counts), Time(time)),
        None => format!("tier {}: not compared yet", scrub.counts.tier),
    }
}

/// Returns the text of the scrub's state. `store` has the names and states of the disks.
fn status_text(status: &ScrubStatus, store: &ClusterStatus) -> String {
    let path = |scrub: &DiskScrub| match store.disk(scrub.disk) {
        Some(disk) if store.server.is_some() => store.disk_name(disk),
        _ => scrub.path.clone(),
    };
    let state = |scrub: &DiskScrub| match store.disk(scrub.disk) {
        Some(disk) if scrub.state == ScrubActivity::Unreachable && !disk.is_in_service() => {
            store.state_of(disk).to_string()
        }
        _ => format!("{:?}", scrub.state).to_lowercase(),
    };
    let period = |millis| match millis {
        0 => "on request".to_owned(),
        _ => Seconds(millis / 1000).to_string(),
    };
    let table = Table::of(&status.disks)
        .column_if(store.server.is_none(), "NODE", |disk| &disk.node)
        .column("PATH", path)
        .column("STATE", state)
        .column("VERIFIED", |disk| Size(disk.done_bytes))
        .column("OF", |disk| Size(disk.total_bytes))
        .column("FOUND", |disk| disk.found)
        .column("UNREPAIRED", |disk| disk.damaged_cells)
        .optional("REASON", |disk| disk.is_unconfirmed.then_some("damage"))
        .optional("PERIOD", |disk| disk.period_ms.map(period))
        .optional("FINISHED", |disk| disk.last_finished_ms.map(Time))
        .finish();
    let nodes = status
        .metadata
        .iter()
        .map(|scrub| metadata_line(scrub, store));
    [table]
        .into_iter()
        .chain(nodes)
        .chain(status.tiers.iter().map(tier_line))
        .collect::<Vec<_>>()
        .join("\n")
}
