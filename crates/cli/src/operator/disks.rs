//! `cairn admin add-disk` and `cairn admin replace-disk`.

use std::io::{self, IsTerminal};

use anyhow::{Result, ensure};
use cairn_admin::disks::{
    ADD_PATH, AddDisk, CHECK_ADD_PATH, CHECK_REPLACE_PATH, DiskChange, DiskCheck, REPLACE_PATH,
    ReplaceDisk,
};
use clap::Args;

use super::{Cli, report_line, request};

/// Arguments of `cairn admin add-disk`.
#[derive(Debug, Args)]
#[command(allow_missing_positional = true)]
pub(crate) struct AddDiskArguments {
    /// Name or id of the storage node. Leave it out on a single server.
    node: Option<String>,
    /// Absolute path of an empty directory on that node, usually the mount point of the disk.
    path: String,
    /// Check the directory, and change nothing.
    #[arg(long)]
    dry_run: bool,
}

/// Arguments of `cairn admin replace-disk`.
#[derive(Debug, Args)]
pub(crate) struct ReplaceDiskArguments {
    /// The old disk: its id from `cairn admin disks`, the beginning of the id, or NODE:PATH. On a single
    /// server, its directory is enough.
    disk: String,
    /// Empty directory of the new disk [default: the directory of the old disk].
    #[arg(long)]
    path: Option<String>,
    /// Check the directory, and change nothing.
    #[arg(long)]
    dry_run: bool,
}

pub(super) fn add(cli: &Cli, arguments: &AddDiskArguments) -> Result<()> {
    let (node, path) = match (&arguments.node, arguments.path.split_once(':')) {
        (None, Some(parts)) if !arguments.path.starts_with('/') => parts,
        (node, _) => (node.as_deref().unwrap_or_default(), arguments.path.as_str()),
    };
    let body = AddDisk {
        node: node.to_owned(),
        path: path.to_owned(),
    };
    let check: Result<DiskCheck> = request(cli.api.post(CHECK_ADD_PATH, &body));
    if arguments.dry_run {
        let check = check?;
        return cli.print(&check, || check.done.clone());
    }
    confirm(check)?;
    let change: DiskChange = request(cli.api.post(ADD_PATH, &body))?;
    cli.print(&change, || change.done.clone())
}

pub(super) fn replace(cli: &Cli, arguments: &ReplaceDiskArguments) -> Result<()> {
    let body = ReplaceDisk {
        disk: arguments.disk.clone(),
        path: arguments.path.clone(),
    };
    let check: Result<DiskCheck> = request(cli.api.post(CHECK_REPLACE_PATH, &body));
    if arguments.dry_run {
        let check = check?;
        return cli.print(&check, || check.done.clone());
    }
    confirm(check)?;
    let change: DiskChange = request(cli.api.post(REPLACE_PATH, &body))?;
    cli.print(&change, || change.done.clone())
}

/// Shows the warning of a check before anything is changed. In a terminal, goes on only if the operator agrees. A
/// failed check is ignored, because the change makes the same checks, and earlier releases have none.
fn confirm(check: Result<DiskCheck>) -> Result<()> {
    let Some(warning) = check.ok().and_then(|check| check.warning) else {
        return Ok(());
    };
    confirm_warning(&warning)
}

/// Shows a warning about a directory. In a terminal, also waits for the operator's decision.
///
/// # Errors
/// When the operator does not agree.
pub fn confirm_warning(warning: &str) -> Result<()> {
    report_line(&format!("warning: {warning}"));
    if io::stdin().is_terminal() && io::stderr().is_terminal() {
        report_line("Use it anyway? Type yes or no.");
        let mut answer = String::new();
        io::stdin().read_line(&mut answer)?;
        let is_agreed = matches!(answer.trim().to_lowercase().as_str(), "y" | "yes");
        ensure!(is_agreed, "nothing was changed");
    }
    Ok(())
}
