//! `cairn admin disk`.

use std::process::ExitCode;

use anyhow::Result;
use cairn_admin::disks::{
    ADD_PATH, AddDisk, CHECK_ADD_PATH, CHECK_REPLACE_PATH, DiskChange, DiskCheck, REPLACE_PATH,
    ReplaceDisk,
};
use clap::{Args, Subcommand};
use serde::Serialize;

use super::consent::{Consent, is_interactive, prompt};
use super::status::tables::disks_table;
use super::{Cli, block_on, drain, fetch, rebalance, report_line, request};

#[derive(Debug, Subcommand)]
pub(crate) enum DiskCommand {
    /// Show the disks (the default).
    List,
    /// Add an empty disk to a running server or storage node.
    Add(AddDiskArguments),
    /// Replace a failed or missing disk with an empty one.
    ///
    /// The node keeps running. Repair then rebuilds the data of the old disk.
    Replace(ReplaceDiskArguments),
    /// Move all data off disks.
    ///
    /// No more data is written to them. The command is refused if the other disks cannot take the data. The data of
    /// a disk that is down is rebuilt at once, without the delay of the setting `cluster.away_grace`. If objects
    /// would then survive fewer failures, the command needs a yes.
    Drain(drain::DrainArguments),
    /// Remove disks from the server or cluster permanently.
    ///
    /// With --wait, their data is first moved to other disks. If objects would then survive fewer failures, the command
    /// needs a yes.
    Remove(drain::RemoveDiskArguments),
    /// Make a disk, or all disks of a node, hold more or less data.
    ///
    /// By default, each disk holds data in proportion to its capacity.
    Weight(rebalance::WeightArguments),
}

/// Arguments of `cairn admin disk add`.
#[derive(Debug, Args)]
#[command(allow_missing_positional = true)]
pub(crate) struct AddDiskArguments {
    /// Name or id of the storage node. Leave it out on a single server.
    node: Option<String>,
    /// Absolute path of an empty directory on that node, usually the mount point of the disk.
    path: String,
    #[command(flatten)]
    consent: Consent,
}

/// Arguments of `cairn admin disk replace`.
#[derive(Debug, Args)]
pub(crate) struct ReplaceDiskArguments {
    /// The old disk: its id from `cairn admin disk list`, the beginning of the id, or NODE:PATH. On a single
    /// server, its directory is enough.
    disk: String,
    /// Empty directory of the new disk [default: the directory of the old disk].
    #[arg(long)]
    path: Option<String>,
    #[command(flatten)]
    consent: Consent,
}

/// Runs a subcommand of `cairn admin disk`.
pub(super) fn run(cli: &Cli, command: Option<&DiskCommand>) -> Result<ExitCode> {
    match command.unwrap_or(&DiskCommand::List) {
        DiskCommand::List => {
            let status = fetch(cli)?;
            cli.print(&status.disks, || disks_table(&status, &status.disks))?;
        }
        DiskCommand::Add(disk) => add(cli, disk)?,
        DiskCommand::Replace(disk) => replace(cli, disk)?,
        DiskCommand::Drain(disks) => return drain::drain(cli, disks),
        DiskCommand::Remove(disks) => return drain::remove_disk(cli, disks),
        DiskCommand::Weight(weight) => return rebalance::set_weight(cli, weight),
    }
    Ok(ExitCode::SUCCESS)
}

fn add(cli: &Cli, arguments: &AddDiskArguments) -> Result<()> {
    let (node, path) = match (&arguments.node, arguments.path.split_once(':')) {
        (None, Some(parts)) if !arguments.path.starts_with('/') => parts,
        (node, _) => (node.as_deref().unwrap_or_default(), arguments.path.as_str()),
    };
    let body = |yes| AddDisk {
        node: node.to_owned(),
        path: path.to_owned(),
        yes,
    };
    bring_into_service(cli, arguments.consent, CHECK_ADD_PATH, ADD_PATH, body)
}

fn replace(cli: &Cli, arguments: &ReplaceDiskArguments) -> Result<()> {
    let body = |yes| ReplaceDisk {
        disk: arguments.disk.clone(),
        path: arguments.path.clone(),
        yes,
    };
    bring_into_service(
        cli,
        arguments.consent,
        CHECK_REPLACE_PATH,
        REPLACE_PATH,
        body,
    )
}

/// Checks a directory at `check_path`, and then sends the change to `path`. `body` gets the consent.
///
/// The server requires the consent to a directory that lowers the protection. Any other warning is a question in a
/// terminal, and elsewhere part of the result. A failed check is ignored, because the change makes the same checks.
fn bring_into_service<Body: Serialize>(
    cli: &Cli,
    consent: Consent,
    check_path: &'static str,
    path: &'static str,
    body: impl Fn(bool) -> Body,
) -> Result<()> {
    let check: Result<DiskCheck> = request(cli.api.post(check_path, &body(false)));
    if consent.dry_run {
        let check = check?;
        return cli.print(&check, || check.done.clone());
    }
    let harmless = check.ok().filter(|check| !check.lowers_protection);
    if let Some(warning) = harmless.and_then(|check| check.warning)
        && is_interactive()
        && !consent.yes
    {
        report_line(&format!("warning: {warning}"));
        prompt("Use it anyway?")?;
    }
    let change: DiskChange = consent.send(|yes| block_on(cli.api.post(path, &body(yes))))?;
    cli.print(&change, || change.done.clone())
}
