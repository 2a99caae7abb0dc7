//! `cairn admin move-group`.

use anyhow::Result;
use cairn_admin::move_group::{MoveGroup, MovedGroup, PATH};
use clap::Args;

use super::{Cli, request};

/// Arguments of `cairn admin move-group`.
#[derive(Debug, Args)]
pub(crate) struct MoveGroupArguments {
    /// Number of the data group, from `cairn admin groups`.
    group: u16,
    /// Names or ids of at least three metadata nodes.
    #[arg(required_unless_present = "all")]
    nodes: Vec<String>,
    /// Let all metadata nodes vote in the group again, which is the default.
    #[arg(long, conflicts_with = "nodes")]
    all: bool,
    /// Check the move, and change nothing.
    #[arg(long)]
    dry_run: bool,
}

pub(super) fn run(cli: &Cli, arguments: &MoveGroupArguments) -> Result<()> {
    let body = MoveGroup {
        group: arguments.group,
        nodes: if arguments.all {
            Vec::new()
        } else {
            arguments.nodes.clone()
        },
        is_dry_run: arguments.dry_run,
    };
    let moved: MovedGroup = request(cli.api.post(PATH, &body))?;
    cli.print(&moved, || moved.done.clone())
}
