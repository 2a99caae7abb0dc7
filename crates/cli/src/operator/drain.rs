//! `drain` and `remove` of `cairn admin disk` and `cairn admin node`.

use std::process::ExitCode;

use anyhow::Result;
use cairn_admin::drain::{self, DrainAction, DrainRequest, DrainStatus};
use cairn_admin::listener::api;
use cairn_admin::manage::ChangeResult;
use cairn_admin::removal::{self, DiskRemoval, NodeRemoval, NodeRemovalCheck, Removal};
use clap::Args;

use super::consent::Consent;
use super::progress::{Progress, Unit, delay_note};
use super::rebalance::moves_table;
use super::steps::Waited;
use super::wait::{WaitArguments, outlast_election, request};
use super::{Cli, block_on, report_line};

/// Arguments of `cairn admin disk drain` and `cairn admin node drain`.
#[derive(Debug, Args)]
pub(crate) struct DrainArguments {
    /// Storage nodes by name or id; disks by id, by the beginning of an id, or as NODE:PATH.
    #[arg(value_name = "DISK|NODE", required = true)]
    targets: Vec<String>,
    #[command(flatten)]
    consent: Consent,
    /// Let the disks take data again. This also brings back removed disks that have registered again.
    #[arg(long, conflicts_with_all = ["wait", "dry_run"])]
    cancel: bool,
    #[command(flatten)]
    wait: WaitArguments,
}

/// Arguments of `cairn admin disk remove`.
#[derive(Debug, Args)]
pub(crate) struct RemoveDiskArguments {
    /// Disks by id, by the beginning of an id, or as NODE:PATH.
    #[arg(value_name = "DISK", required = true)]
    disks: Vec<String>,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    wait: WaitArguments,
}

/// Arguments of `cairn admin node remove`.
#[derive(Debug, Args)]
pub(crate) struct RemoveNodeArguments {
    /// Name or id of the node.
    name: String,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    wait: WaitArguments,
}

pub(super) fn drain(cli: &Cli, arguments: &DrainArguments) -> Result<ExitCode> {
    let targets = &arguments.targets;
    if arguments.consent.dry_run {
        return dry_run(cli, targets);
    }
    let waited = if arguments.cancel {
        Waited {
            last: send(cli, targets, DrainAction::Cancel)?,
            is_timed_out: false,
        }
    } else {
        start(cli, targets, arguments.consent, arguments.wait)?
    };
    show(cli, &waited)
}

pub(super) fn remove_disk(cli: &Cli, arguments: &RemoveDiskArguments) -> Result<ExitCode> {
    let remove = |disks: &[String], is_dry_run| {
        let body = DiskRemoval {
            disks: disks.to_vec(),
            is_dry_run,
            drains_first: arguments.wait.wait,
        };
        request(async || {
            cli.api
                .post::<Removal>(removal::REMOVE_DISK_PATH, &body)
                .await
        })
    };
    let checked = remove(&arguments.disks, true)?;
    if let Some(code) = prepare(cli, &checked, arguments.consent, arguments.wait)? {
        return Ok(code);
    }
    let removed = remove(&checked.disks, false)?;
    cli.print(&removed, || removed.done.clone())?;
    Ok(ExitCode::SUCCESS)
}

pub(super) fn remove_node(cli: &Cli, arguments: &RemoveNodeArguments) -> Result<ExitCode> {
    let node = arguments.name.clone();
    let body = NodeRemovalCheck {
        node: node.clone(),
        drains_first: arguments.wait.wait,
    };
    let checked = request(async || cli.api.post(removal::CHECK_NODE_PATH, &body).await)?;
    if let Some(code) = prepare(cli, &checked, arguments.consent, arguments.wait)? {
        return Ok(code);
    }
    let removed: ChangeResult = arguments.consent.send(|yes| {
        let node = node.clone();
        block_on(cli.api.post(api::REMOVE_NODE, &NodeRemoval { node, yes }))
    })?;
    cli.print(&removed, || removed.done.clone())?;
    Ok(ExitCode::SUCCESS)
}

/// Drains the disks of a removal if they are in use. Returns an exit code if the removal must not follow.
fn prepare(
    cli: &Cli,
    checked: &Removal,
    consent: Consent,
    wait: WaitArguments,
) -> Result<Option<ExitCode>> {
    match (checked.placement_groups, consent.dry_run) {
        (0, false) => Ok(None),
        (0, true) => {
            warn(&checked.losses);
            cli.print(checked, || checked.done.clone())?;
            Ok(Some(ExitCode::SUCCESS))
        }
        (_, true) => dry_run(cli, &checked.disks).map(Some),
        (_, false) => {
            let waited = start(cli, &checked.disks, consent, wait)?;
            waited.is_timed_out.then(|| show(cli, &waited)).transpose()
        }
    }
}

fn dry_run(cli: &Cli, targets: &[String]) -> Result<ExitCode> {
    let status = send(cli, targets, DrainAction::DryRun)?;
    cli.print(&status, || moves_table(&status.moves) + &status.done)?;
    Ok(ExitCode::SUCCESS)
}

/// Starts a drain, and follows it if `--wait` is given. A drain that lowers the protection needs the consent.
fn start(
    cli: &Cli,
    targets: &[String],
    consent: Consent,
    wait: WaitArguments,
) -> Result<Waited<DrainStatus>> {
    let first: DrainStatus = consent.send(|yes| {
        let body = DrainRequest {
            targets: targets.to_vec(),
            action: DrainAction::Start,
            yes,
        };
        block_on(outlast_election(async || {
            cli.api.post(drain::PATH, &body).await
        }))
    })?;
    warn(&first.warnings);
    let body = DrainRequest {
        targets: first.disks.clone(),
        action: DrainAction::Status,
        yes: false,
    };
    let counts_bytes = first.bytes > 0;
    let progress = |status: &DrainStatus| {
        let (left, unit) = if counts_bytes {
            (status.bytes, Unit::Bytes)
        } else {
            (status.placement_groups, Unit::Items("placement groups"))
        };
        (status.placement_groups > 0)
            .then(|| Progress::left(left, unit, delay_note(status.is_paused, &status.stuck)))
    };
    let mut first = Some(first);
    let poll = async || match first.take() {
        Some(first) => Ok(first),
        None => cli.api.post(drain::PATH, &body).await,
    };
    wait.follow("drain", poll, progress)
}

/// Performs a step that needs no consent, and shows the warnings.
fn send(cli: &Cli, targets: &[String], action: DrainAction) -> Result<DrainStatus> {
    let body = DrainRequest {
        targets: targets.to_vec(),
        action,
        yes: false,
    };
    let status: DrainStatus = request(async || cli.api.post(drain::PATH, &body).await)?;
    warn(&status.warnings);
    Ok(status)
}

fn warn(warnings: &[String]) {
    for warning in warnings {
        report_line(&format!("cairn: warning: {warning}"));
    }
}

fn show(cli: &Cli, waited: &Waited<DrainStatus>) -> Result<ExitCode> {
    let status = &waited.last;
    cli.print(status, || match status.placement_groups {
        0 => status.done.clone(),
        _ => format!(
            "{}\n{}",
            status.done,
            delay_note(status.is_paused, &status.stuck)
        ),
    })?;
    Ok(waited.exit_code())
}
