//! Commands for operators: `cairn healthcheck` and `cairn admin`.

mod accounts;
mod backup;
mod buckets;
mod census;
mod collector;
mod controls;
mod convert;
mod disks;
mod drain;
mod events;
mod explain;
mod iam;
mod keys;
mod move_group;
mod progress;
mod provision;
pub(crate) mod quotas;
mod rebalance;
mod repair;
mod replication;
mod reports;
mod restore;
mod scrub;
mod stop;
mod storage_classes;
mod users;
mod watch;

use std::fmt::Display;
use std::io::{self, Write};
use std::process::ExitCode;
use std::str::FromStr;

use anyhow::{Context, Result, bail};
use cairn_admin::cluster_file;
use cairn_admin::command::{self, AdminClient, ClusterChange, CommandError, Keys};
use cairn_admin::status::{ClusterStatus, FullStatus, disks_table, groups_table};
use cairn_policy::SecretKey;
use cairn_runtime::SystemClock;
use cairn_types::time::Timestamp;
use serde::Serialize;

pub(crate) use accounts::AccountCommand;
pub(crate) use backup::BackupArguments;
pub(crate) use buckets::BucketCommand;
pub(crate) use census::{CensusArguments, ForecastCommand, FsckArguments};
pub(crate) use collector::CollectorAction;
pub(crate) use controls::FaultsArguments;
pub(crate) use convert::ConvertArguments;
pub(crate) use disks::{AddDiskArguments, ReplaceDiskArguments};
pub(crate) use drain::{DrainArguments, RemoveDiskArguments, RemoveNodeArguments};
pub(crate) use events::EventsCommand;
pub(crate) use explain::ExplainArguments;
pub(crate) use iam::IamCommand;
pub(crate) use keys::KeyCommand;
pub(crate) use move_group::MoveGroupArguments;
pub(crate) use rebalance::{RebalanceArguments, WeightArguments};
pub(crate) use repair::RepairArguments;
pub(crate) use replication::ReplicationCommand;
pub(crate) use restore::RestoreArguments;
pub(crate) use scrub::ScrubCommand;
pub(crate) use stop::StopArguments;
pub(crate) use storage_classes::StorageClassCommand;
pub(crate) use watch::WatchArguments;

use crate::arguments::{AdminArguments, AdminCommand, ConsoleArguments, TargetArguments};
use crate::ca;
use crate::dev::LocalServer;

/// Exit code if a command has found problems, or if its wait has timed out.
const EXIT_PROBLEMS: u8 = 2;

/// Runs `cairn healthcheck`: succeeds if the server is ready.
pub(crate) fn healthcheck(arguments: &ConsoleArguments) -> Result<ExitCode> {
    let server = LocalServer::find(arguments.config.as_deref())?;
    let console = arguments.console_address.unwrap_or(server.console());
    block_on(command::check_ready(console))??;
    Ok(ExitCode::SUCCESS)
}

/// Runs `cairn admin`. The exit code of `status` is 2 if the cluster has problems.
#[expect(
    clippy::too_many_lines,
    reason = "a flat match with an arm per command"
)]
pub(crate) fn admin(arguments: &AdminArguments) -> Result<ExitCode> {
    // Not called for `ca`, which must work without any configuration.
    let target = || target(&arguments.target);
    let json = arguments.json;
    match &arguments.command {
        AdminCommand::Status { all } => {
            let status = fetch(&target()?)?;
            if *all {
                print(json, &status, || FullStatus(&status).to_string())?;
            } else {
                print(json, &status, || status.to_string())?;
            }
            if !status.problems.is_empty() {
                return Ok(ExitCode::from(EXIT_PROBLEMS));
            }
        }
        AdminCommand::Watch(arguments) => return watch::run(&target()?, json, arguments),
        AdminCommand::Census(arguments) => return census::run(&target()?, json, arguments),
        AdminCommand::Fsck(arguments) => return census::fsck(&target()?, json, arguments),
        AdminCommand::WhatIf(command) => return census::forecast(&target()?, json, command),
        AdminCommand::Nodes => {
            let status = fetch(&target()?)?;
            print(json, &status.nodes, || status.processes_table())?;
        }
        AdminCommand::Disks => {
            let disks = fetch(&target()?)?.disks;
            print(json, &disks, || disks_table(&disks))?;
        }
        AdminCommand::Groups => {
            let groups = fetch(&target()?)?.groups;
            print(json, &groups, || groups_table(&groups))?;
        }
        AdminCommand::PlacementGroups => reports::placement_groups(&target()?, json)?,
        AdminCommand::Capacity => reports::capacity(&target()?, json)?,
        AdminCommand::Activity => reports::activity(&target()?, json)?,
        AdminCommand::AddNode { name } => {
            let node = name.clone();
            change(&target()?, json, &ClusterChange::AddNode { node })?;
        }
        AdminCommand::RemoveNode(node) => return drain::remove_node(&target()?, json, node),
        AdminCommand::AddDisk(disk) => disks::add(&target()?, json, disk)?,
        AdminCommand::ReplaceDisk(disk) => disks::replace(&target()?, json, disk)?,
        AdminCommand::Scrub { command } => return scrub::run(&target()?, json, *command),
        AdminCommand::RemoveDisk(disks) => return drain::remove_disk(&target()?, json, disks),
        AdminCommand::Drain(disks) => return drain::drain(&target()?, json, disks),
        AdminCommand::SetWeight(weight) => return rebalance::set_weight(&target()?, json, weight),
        AdminCommand::Rebalance(command) => return rebalance::run(&target()?, json, command),
        AdminCommand::Repair(command) => return repair::run(&target()?, json, command),
        AdminCommand::UpgradeWithout { name } => {
            let node = name.clone();
            change(&target()?, json, &ClusterChange::UpgradeWithout { node })?;
        }
        AdminCommand::PrepareStop(stop) => {
            if arguments.target.cluster.is_some() {
                bail!(
                    "prepare-stop concerns one process: name it with --config or --console-address"
                );
            }
            return stop::run(&target()?, json, stop);
        }
        AdminCommand::Convert(convert) => return convert::run(&target()?, json, convert),
        AdminCommand::Backup(backup) => return backup::run(&target()?, json, backup),
        AdminCommand::RestoreMetadata(restore) => restore::run(&arguments.target, json, restore)?,
        AdminCommand::Ca(arguments) => ca::run(arguments, json)?,
        AdminCommand::User(command) => users::run(&target()?, json, command)?,
        AdminCommand::Account(command) => accounts::run(&target()?, json, command)?,
        AdminCommand::Iam(command) => iam::run(&target()?, json, command)?,
        AdminCommand::Explain(question) => return explain::run(&target()?, json, question),
        AdminCommand::Key(command) => return keys::run(&target()?, json, command),
        AdminCommand::StorageClass(command) => storage_classes::run(&target()?, json, command)?,
        AdminCommand::Bucket(command) => buckets::run(&target()?, json, command)?,
        AdminCommand::Events(command) => events::run(&target()?, json, command)?,
        AdminCommand::Replication(command) => return replication::run(&target()?, json, command),
        AdminCommand::Provision { file } => provision::run(&target()?, json, file)?,
        AdminCommand::Collector { action } => collector::run(&target()?, json, *action)?,
        AdminCommand::Reset => controls::reset(&target()?, json)?,
        AdminCommand::Faults(arguments) => controls::faults(&target()?, json, arguments)?,
        AdminCommand::MoveGroup(group) => move_group::run(&target()?, json, group)?,
        AdminCommand::TransferLeader { group, name } => {
            let (group, node) = (*group, name.clone());
            change(
                &target()?,
                json,
                &ClusterChange::TransferLeader { group, node },
            )?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn fetch(target: &AdminClient) -> Result<ClusterStatus> {
    request(async |now| target.fetch_status(now).await)
}

fn change(target: &AdminClient, json: bool, change: &ClusterChange) -> Result<()> {
    let done = request(async |now| target.change(change, now).await)?;
    print(json, &done, || done.done.clone())
}

/// Sends one request. `send` gets the time for the signature.
fn request<T>(send: impl AsyncFnOnce(Timestamp) -> Result<T, CommandError>) -> Result<T> {
    Ok(block_on(send(SystemClock::shared().now()))??)
}

/// Parses `50` or `50%`, from 1 to `max`.
fn parse_percent<T: FromStr + PartialOrd + From<u8> + Display + Copy>(
    typed: &str,
    max: T,
) -> Result<T, String> {
    let number = typed.trim_end_matches('%').trim().parse().ok();
    number
        .filter(|number| (T::from(1)..=max).contains(number))
        .ok_or_else(|| format!("must be a whole number from 1 to {max}"))
}

/// Prints `value` as JSON if `json` is set, otherwise `text`.
fn print(json: bool, value: &impl Serialize, text: impl Fn() -> String) -> Result<()> {
    let text = if json {
        serde_json::to_string_pretty(value)?
    } else {
        text()
    };
    match writeln!(io::stdout(), "{}", text.trim_end()) {
        // The reader, such as `head`, closed the pipe early. That must not change the command's exit code.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        written => written.context("cannot write to standard output"),
    }
}

/// Returns the servers to contact, and the key for signing requests. With `--cluster`, both come from the
/// file. Otherwise there is one server, and the key comes from the environment.
fn target(arguments: &TargetArguments) -> Result<AdminClient> {
    if let Some(file) = &arguments.cluster {
        if arguments.console_address.is_some() || arguments.config.is_some() {
            bail!("--cluster cannot be combined with --console-address or --config");
        }
        return Ok(cluster_file::read(file)?);
    }
    let server = LocalServer::find(arguments.config.as_deref())?;
    let credentials = server.credentials()?;
    Ok(AdminClient {
        consoles: vec![arguments.console_address.unwrap_or(server.console())],
        region: server.region().to_owned(),
        keys: Keys {
            access_key: credentials.access_key,
            secret_key: SecretKey::new(credentials.secret_key.expose()),
        },
    })
}

fn block_on<T>(work: impl Future<Output = T>) -> Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("start the runtime")?;
    Ok(runtime.block_on(work))
}
