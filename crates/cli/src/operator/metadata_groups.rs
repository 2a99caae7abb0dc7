//! `cairn admin metadata-group`.

use anyhow::Result;
use cairn_admin::add_groups::{self, AddGroups, AddedGroups};
use cairn_admin::listener::api::{self, LeaderTransfer};
use cairn_admin::move_group::{self, MoveGroup, MovedGroup};
use clap::Subcommand;

use super::consent::Consent;
use super::status::tables::groups_text;
use super::{Cli, block_on, change, fetch, request};

#[derive(Debug, Subcommand)]
pub(crate) enum MetadataGroupCommand {
    /// Show the metadata groups and their leaders (the default).
    ///
    /// The metadata is divided into groups, each with copies on several nodes. For each group, shows the node that
    /// leads it, the nodes that vote on its changes, the progress of each copy, and the data that waits to be
    /// removed. On one server, shows the copies of the metadata.
    List,
    /// Add data groups to a cluster.
    ///
    /// New buckets go to the least loaded group; existing buckets stay where they are. Groups cannot be removed.
    /// The command waits until the new groups are in use, and can be repeated.
    Add {
        /// Number of data groups that the cluster is to have, at most 1000.
        #[arg(long, value_name = "NUMBER")]
        total: u16,
        /// Check the number, and change nothing.
        #[arg(long)]
        dry_run: bool,
    },
    /// Choose the nodes that serve a metadata group.
    ///
    /// Only these nodes then vote on the group's writes and serve its requests. The others keep a copy. The command
    /// waits until one of the chosen nodes leads the group.
    Move {
        /// Number of the data group, from `cairn admin metadata-group list`.
        group: u16,
        /// Names or ids of at least three metadata nodes.
        #[arg(required_unless_present = "all")]
        nodes: Vec<String>,
        /// Let all metadata nodes vote in the group again, which is the default.
        #[arg(long, conflicts_with = "nodes")]
        all: bool,
        #[command(flatten)]
        consent: Consent,
    },
    /// Make another node the leader of a metadata group.
    ///
    /// Waits until that node is the leader.
    TransferLeader {
        /// Number of the group; 0 is the root group.
        group: u16,
        /// Name or id of the new leader [default: any other voter].
        name: Option<String>,
    },
}

/// Runs a subcommand of `cairn admin metadata-group`.
pub(super) fn run(cli: &Cli, command: Option<&MetadataGroupCommand>) -> Result<()> {
    match command.unwrap_or(&MetadataGroupCommand::List) {
        MetadataGroupCommand::List => {
            let status = fetch(cli)?;
            cli.print(&status.groups, || groups_text(&status))
        }
        MetadataGroupCommand::Add { total, dry_run } => {
            let body = AddGroups {
                total: *total,
                is_dry_run: *dry_run,
            };
            let added: AddedGroups = request(cli.api.post(add_groups::PATH, &body))?;
            cli.print(&added, || added.done.clone())
        }
        MetadataGroupCommand::Move {
            group,
            nodes,
            all,
            consent,
        } => {
            let moved: MovedGroup = consent.send(|yes| {
                let body = MoveGroup {
                    group: *group,
                    nodes: if *all { Vec::new() } else { nodes.clone() },
                    is_dry_run: consent.dry_run,
                    yes,
                };
                block_on(cli.api.post(move_group::PATH, &body))
            })?;
            cli.print(&moved, || moved.done.clone())
        }
        MetadataGroupCommand::TransferLeader { group, name } => {
            let body = LeaderTransfer {
                group: *group,
                node: name.clone(),
            };
            change(cli, api::TRANSFER_LEADER, &body)
        }
    }
}
