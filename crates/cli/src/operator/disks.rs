//! `cairn admin add-disk` and `cairn admin replace-disk`.

use anyhow::Result;
use cairn_admin::disks::{
    ADD_PATH, AddDisk, CHECK_ADD_PATH, CHECK_REPLACE_PATH, DiskChange, DiskCheck, REPLACE_PATH,
    ReplaceDisk,
};
use clap::Args;

use super::{Cli, request};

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
    if arguments.dry_run {
        let check: DiskCheck = request(cli.api.post(CHECK_ADD_PATH, &body))?;
        return cli.print(&check, || check.done.clone());
    }
    let change: DiskChange = request(cli.api.post(ADD_PATH, &body))?;
    cli.print(&change, || change.done.clone())
}

pub(super) fn replace(cli: &Cli, arguments: &ReplaceDiskArguments) -> Result<()> {
    let body = ReplaceDisk {
        disk: arguments.disk.clone(),
        path: arguments.path.clone(),
    };
    if arguments.dry_run {
        let check: DiskCheck = request(cli.api.post(CHECK_REPLACE_PATH, &body))?;
        return cli.print(&check, || check.done.clone());
    }
    let change: DiskChange = request(cli.api.post(REPLACE_PATH, &body))?;
    cli.print(&change, || change.done.clone())
}
