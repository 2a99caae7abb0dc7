//! `cairn admin node`.

use std::process::ExitCode;

use anyhow::Result;
use cairn_admin::listener::api::{self, NodeReference};
use clap::Subcommand;

use super::status::tables::nodes_text;
use super::{Cli, change, drain, fetch, stop};
use crate::arguments::TargetArguments;

#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// Show the metadata and storage nodes (the default).
    List,
    /// Add a running metadata node to the cluster.
    ///
    /// Waits until the node votes on the changes of every metadata group. Storage nodes do not need to be added.
    Add {
        /// Name or id of the metadata node.
        name: String,
    },
    /// Move all data off storage nodes.
    ///
    /// No more data is written to them. The command is refused if the other disks cannot take the data. The data of
    /// a node that is down is rebuilt at once, without the delay of the setting `cluster.away_grace`. If objects
    /// would then survive fewer failures, the command needs a yes.
    Drain(drain::DrainArguments),
    /// Remove a node from the cluster permanently.
    ///
    /// With --wait, the data of a storage node is first moved to other nodes. If objects or metadata would then survive
    /// fewer failures, the command needs a yes.
    Remove(drain::RemoveNodeArguments),
    /// Wait until a process can be stopped safely.
    ///
    /// A metadata or storage node first waits until no other node of its role is down or stopping. Then the process
    /// reports that it is not ready, and hands over or finishes its work. It keeps running until you stop it.
    ///
    /// Exits with 2 if the process stopped waiting for other nodes, so that stopping it may make requests fail.
    /// Exits with 1 if the console is unreachable or rejects the keys. `--timeout 0` ends the wait.
    PrepareStop(stop::StopArguments),
    /// Finish an upgrade although a storage node stays down.
    ///
    /// The cluster then activates the new format of its metadata without waiting for that node.
    UpgradeWithout {
        /// Name or id of the storage node.
        name: String,
    },
}

/// Runs a subcommand of `cairn admin node`.
pub(super) fn run(
    cli: &Cli,
    command: Option<&NodeCommand>,
    target: &TargetArguments,
) -> Result<ExitCode> {
    match command.unwrap_or(&NodeCommand::List) {
        NodeCommand::List => {
            let status = fetch(cli)?;
            cli.print(&status.nodes, || nodes_text(&status))?;
        }
        NodeCommand::Add { name } => {
            let node = name.clone();
            change(cli, api::ADD_NODE, &NodeReference { node })?;
        }
        NodeCommand::Drain(nodes) => return drain::drain(cli, nodes),
        NodeCommand::Remove(node) => return drain::remove_node(cli, node),
        NodeCommand::PrepareStop(stop) => return stop::run(target, cli.json, stop),
        NodeCommand::UpgradeWithout { name } => {
            let node = name.clone();
            change(cli, api::UPGRADE_WITHOUT, &NodeReference { node })?;
        }
    }
    Ok(ExitCode::SUCCESS)
}
