//! `cairn admin drain`, `remove-disk` and `remove-node`.

use std::process::ExitCode;

use anyhow::Result;
use cairn_admin::command::{AdminClient, ClusterChange};
use cairn_admin::drain::{self, DrainAction, DrainRequest, DrainStatus};
use cairn_admin::manage::moves_table;
use cairn_admin::removal::{self, DiskRemoval, NodeRemovalCheck, Removal};
use clap::Args;

use super::progress::{Progress, Unit, WaitArguments, Waited, delay_note, request, write_stderr};
use super::{change, print};

/// Arguments of `cairn admin drain`.
#[derive(Debug, Args)]
pub(crate) struct DrainArguments {
    /// Storage nodes by name or id; disks by id, by the beginning of an id, or as NODE:PATH.
    #[arg(value_name = "DISK|NODE", required = true)]
    targets: Vec<String>,
    /// Check that the data has another place, and show the moves. Change nothing.
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,
    /// Let the disks take data again. This also brings back removed disks that have registered again.
    #[arg(long, conflicts_with_all = ["wait", "dry_run"])]
    cancel: bool,
    #[command(flatten)]
    wait: WaitArguments,
}

/// Arguments of `cairn admin remove-disk`.
#[derive(Debug, Args)]
pub(crate) struct RemoveDiskArguments {
    /// Disks by id, by the beginning of an id, or as NODE:PATH.
    #[arg(value_name = "DISK", required = true)]
    disks: Vec<String>,
    /// Check that the disks can be removed. Change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    wait: WaitArguments,
}

/// Arguments of `cairn admin remove-node`.
#[derive(Debug, Args)]
pub(crate) struct RemoveNodeArguments {
    /// Name or id of the node.
    name: String,
    /// Check that the node can be removed. Change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    wait: WaitArguments,
}

pub(super) fn drain(
    target: &AdminClient,
    json: bool,
    arguments: &DrainArguments,
) -> Result<ExitCode> {
    let targets = &arguments.targets;
    if arguments.dry_run {
        return dry_run(target, json, targets);
    }
    let waited = if arguments.cancel {
        Waited {
            last: send(target, targets, DrainAction::Cancel)?,
            is_timed_out: false,
        }
    } else {
        start(target, targets, arguments.wait)?
    };
    show(json, &waited)
}

pub(super) fn remove_disk(
    target: &AdminClient,
    json: bool,
    arguments: &RemoveDiskArguments,
) -> Result<ExitCode> {
    let remove = |disks: &[String], is_dry_run| {
        let body = DiskRemoval {
            disks: disks.to_vec(),
            is_dry_run,
            drains_first: arguments.wait.wait,
        };
        request(async |now| {
            target
                .post::<Removal>(removal::REMOVE_DISK_PATH, &body, now)
                .await
        })
    };
    let checked = remove(&arguments.disks, true)?;
    if let Some(code) = prepare(target, json, &checked, arguments.dry_run, arguments.wait)? {
        return Ok(code);
    }
    let removed = remove(&checked.disks, false)?;
    print(json, &removed, || removed.done.clone())?;
    Ok(ExitCode::SUCCESS)
}

pub(super) fn remove_node(
    target: &AdminClient,
    json: bool,
    arguments: &RemoveNodeArguments,
) -> Result<ExitCode> {
    let node = arguments.name.clone();
    // Without these options, the command also works with servers of earlier releases.
    if arguments.dry_run || arguments.wait.wait {
        let body = NodeRemovalCheck {
            node: node.clone(),
            drains_first: arguments.wait.wait,
        };
        let checked = request(async |now| target.post(removal::CHECK_NODE_PATH, &body, now).await)?;
        if let Some(code) = prepare(target, json, &checked, arguments.dry_run, arguments.wait)? {
            return Ok(code);
        }
    }
    change(target, json, &ClusterChange::RemoveNode { node })?;
    Ok(ExitCode::SUCCESS)
}

/// Drains the disks of a removal if they are in use. Returns an exit code if the removal must not follow.
fn prepare(
    target: &AdminClient,
    json: bool,
    checked: &Removal,
    is_dry_run: bool,
    wait: WaitArguments,
) -> Result<Option<ExitCode>> {
    match (checked.placement_groups, is_dry_run) {
        (0, false) => Ok(None),
        (0, true) => {
            print(json, checked, || checked.done.clone()).map(|()| Some(ExitCode::SUCCESS))
        }
        (_, true) => dry_run(target, json, &checked.disks).map(Some),
        (_, false) => {
            let waited = start(target, &checked.disks, wait)?;
            waited.is_timed_out.then(|| show(json, &waited)).transpose()
        }
    }
}

fn dry_run(target: &AdminClient, json: bool, targets: &[String]) -> Result<ExitCode> {
    let status = send(target, targets, DrainAction::DryRun)?;
    print(json, &status, || moves_table(&status.moves) + &status.done)?;
    Ok(ExitCode::SUCCESS)
}

/// Starts a drain, and follows it if `--wait` is given.
fn start(
    target: &AdminClient,
    targets: &[String],
    wait: WaitArguments,
) -> Result<Waited<DrainStatus>> {
    let first = send(target, targets, DrainAction::Start)?;
    let body = DrainRequest {
        targets: first.disks.clone(),
        action: DrainAction::Status,
    };
    let counts_bytes = first.bytes > 0;
    let progress = |status: &DrainStatus| {
        let (left, unit) = if counts_bytes {
            (status.bytes, Unit::Bytes)
        } else {
            (status.placement_groups, Unit::Items("placement groups"))
        };
        (status.placement_groups > 0).then(|| Progress {
            left,
            total: 0,
            unit,
            note: delay_note(status.is_paused, &status.stuck),
        })
    };
    let mut first = Some(first);
    let poll = async |now| match first.take() {
        Some(first) => Ok(first),
        None => target.post(drain::PATH, &body, now).await,
    };
    wait.follow("drain", poll, progress)
}

fn send(target: &AdminClient, targets: &[String], action: DrainAction) -> Result<DrainStatus> {
    let targets = targets.to_vec();
    let body = DrainRequest { targets, action };
    let status: DrainStatus = request(async |now| target.post(drain::PATH, &body, now).await)?;
    for warning in &status.warnings {
        write_stderr(&format!("cairn: warning: {warning}\n"));
    }
    Ok(status)
}

fn show(json: bool, waited: &Waited<DrainStatus>) -> Result<ExitCode> {
    let status = &waited.last;
    print(json, status, || match status.placement_groups {
        0 => status.done.clone(),
        _ => format!(
            "{}\n{}",
            status.done,
            delay_note(status.is_paused, &status.stuck)
        ),
    })?;
    Ok(waited.exit_code())
}
