//! `cairn admin add-groups`.

use anyhow::Result;
use cairn_admin::add_groups::{AddGroups, AddedGroups, PATH};
use clap::Args;

use super::{Cli, request};

/// Arguments of `cairn admin add-groups`.
#[derive(Debug, Args)]
pub(crate) struct AddGroupsArguments {
    /// Number of data groups that the cluster is to have, at most 1000.
    #[arg(long, value_name = "NUMBER")]
    total: u16,
    /// Check the number, and change nothing.
    #[arg(long)]
    dry_run: bool,
}

pub(super) fn run(cli: &Cli, arguments: &AddGroupsArguments) -> Result<()> {
    let body = AddGroups {
        total: arguments.total,
        is_dry_run: arguments.dry_run,
    };
    let added: AddedGroups = request(cli.api.post(PATH, &body))?;
    cli.print(&added, || added.done.clone())
}
