//! `cairn admin rebalance` and `disk weight`.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use cairn_admin::drain::Move;
use cairn_admin::rebalance::{self, Balance, RebalanceRequest, WeightChange};
use cairn_admin_api::units::Size;
use cairn_runtime::SystemClock;
use cairn_types::cluster::DiskCondition;
use clap::{Args, ValueEnum};

use super::progress::{Progress, Unit, delay_note};
use super::wait::{WaitArguments, request};
use super::{Cli, parse_percent};
use crate::text::Table;

/// Longest wait for a census that includes recent writes. Orphans make every census look outdated.
const CENSUS_TIMEOUT: Duration = Duration::from_mins(1);

/// Arguments of `cairn admin rebalance`.
#[derive(Debug, Args)]
pub(crate) struct RebalanceArguments {
    #[arg(value_enum, default_value = "status")]
    action: RebalanceAction,
    /// List the moves that are planned. Change nothing.
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,
    #[command(flatten)]
    wait: WaitArguments,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum RebalanceAction {
    /// Show the disks' weights, and the work that is left.
    Status,
    /// Stop evening out the disks. Repair and drains go on.
    Pause,
    /// Undo `pause`.
    Resume,
}

/// Arguments of `cairn admin disk weight`.
#[derive(Debug, Args)]
pub(crate) struct WeightArguments {
    /// Storage node by name or id; or disk by id, by the beginning of an id, or as NODE:PATH.
    #[arg(value_name = "DISK|NODE")]
    target: String,
    /// Percentage of its capacity by which a disk is given data, 1 to 1000. Disks begin with 100.
    #[arg(value_name = "PERCENT", value_parser = parse_weight)]
    percent: u16,
    /// List the moves that would follow. Change nothing.
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,
    #[command(flatten)]
    wait: WaitArguments,
}

pub(super) fn run(cli: &Cli, arguments: &RebalanceArguments) -> Result<ExitCode> {
    let is_paused = match arguments.action {
        _ if arguments.dry_run => None,
        RebalanceAction::Status => None,
        RebalanceAction::Pause => Some(true),
        RebalanceAction::Resume => Some(false),
    };
    let body = RebalanceRequest { is_paused };
    let first = request(async || cli.api.post(rebalance::PATH, &body).await)?;
    follow(cli, first, arguments.dry_run, arguments.wait)
}

pub(super) fn set_weight(cli: &Cli, arguments: &WeightArguments) -> Result<ExitCode> {
    let body = WeightChange {
        targets: vec![arguments.target.clone()],
        weight_percent: arguments.percent,
        is_dry_run: arguments.dry_run,
    };
    let first = request(async || cli.api.post(rebalance::SET_WEIGHT_PATH, &body).await)?;
    follow(cli, first, arguments.dry_run, arguments.wait)
}

/// Prints the response to a request, or with `--wait` the state when nothing is left to move.
fn follow(cli: &Cli, first: Balance, lists_moves: bool, wait: WaitArguments) -> Result<ExitCode> {
    let mut first = Some(first);
    let poll = async || match first.take() {
        Some(first) => Ok(first),
        None => {
            cli.api
                .post(rebalance::PATH, &RebalanceRequest::default())
                .await
        }
    };
    let clock = SystemClock::shared();
    let census_deadline = clock.monotonic() + CENSUS_TIMEOUT;
    let waited = wait.follow("rebalance", poll, |balance: &Balance| {
        let awaits_census = balance.is_census_outdated && clock.monotonic() < census_deadline;
        (!balance.is_balanced || awaits_census).then(|| {
            Progress::left(
                balance.bytes,
                Unit::Bytes,
                delay_note(balance.is_paused, &balance.stuck),
            )
        })
    })?;
    let balance = &waited.last;
    cli.print(balance, || {
        let table = if lists_moves {
            moves_table(&balance.moves)
        } else {
            disks_table(balance)
        };
        format!(
            "{table}{}\n{}",
            balance.done,
            delay_note(false, &balance.stuck)
        )
    })?;
    Ok(waited.exit_code())
}

fn parse_weight(typed: &str) -> Result<u16, String> {
    parse_percent(typed, DiskCondition::MAX_WEIGHT_PERCENT)
}

/// Formats moves as a table; empty if there are none.
pub(crate) fn moves_table(moves: &[Move]) -> String {
    if moves.is_empty() {
        return String::new();
    }
    Table::of(moves)
        .column("PLACEMENT-GROUP", |one| one.placement_group)
        .column("SHARD", |one| one.shard)
        .column("FROM", |one| &one.from_node)
        .column("DISK", |one| &one.from_disk)
        .column("TO", |one| &one.to_node)
        .column("DISK", |one| &one.to_disk)
        .column("SIZE", |one| Size(one.bytes))
        .finish()
}

/// Formats the disks as a table.
fn disks_table(balance: &Balance) -> String {
    Table::of(&balance.disks)
        .column("DISK", |disk| &disk.disk)
        .column("NODE", |disk| &disk.node)
        .column("STATE", |disk| &disk.state)
        .column("WEIGHT", |disk| format!("{}%", disk.weight_percent))
        .column("SIZE", |disk| Size(disk.capacity_bytes))
        .optional("STORED", |disk| disk.live_bytes.map(Size))
        .column("CLASS", |disk| &disk.class)
        .finish()
}
