//! Commands for operators: `cairn healthcheck` and `cairn admin`.

mod buckets;
mod controls;
mod provision;
mod stop;
mod users;

use std::io::{self, Write};
use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use cairn_admin::cluster_file;
use cairn_admin::command::{self, AdminClient, ClusterChange, Keys};
use cairn_admin::status::{ClusterStatus, disks_table, groups_table};
use cairn_iam::SecretKey;
use cairn_runtime::SystemClock;
use serde::Serialize;

pub(crate) use buckets::BucketCommand;
pub(crate) use controls::FaultsArguments;
pub(crate) use stop::StopArguments;

use crate::arguments::{AdminArguments, AdminCommand, ConsoleArguments, TargetArguments};
use crate::ca;
use crate::dev::LocalServer;

/// Exit code of `cairn admin status` if the cluster has problems.
const EXIT_PROBLEMS: u8 = 2;

/// Runs `cairn healthcheck`: succeeds if the server is ready.
pub(crate) fn healthcheck(arguments: &ConsoleArguments) -> Result<ExitCode> {
    let server = LocalServer::find(arguments.config.as_deref())?;
    let console = arguments.console_address.unwrap_or(server.console());
    block_on(command::check_ready(console))??;
    Ok(ExitCode::SUCCESS)
}

/// Runs `cairn admin`. The exit code of `status` is 2 if the cluster has problems.
pub(crate) fn admin(arguments: &AdminArguments) -> Result<ExitCode> {
    // Not called for `ca`, which must work without any configuration.
    let target = || target(&arguments.target);
    let json = arguments.json;
    match &arguments.command {
        AdminCommand::Status => {
            let status = fetch(&target()?)?;
            print(json, &status, || status.to_string())?;
            if !status.problems.is_empty() {
                return Ok(ExitCode::from(EXIT_PROBLEMS));
            }
        }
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
        AdminCommand::AddNode { name } => {
            let node = name.clone();
            change(&target()?, json, &ClusterChange::AddNode { node })?;
        }
        AdminCommand::RemoveNode { name } => {
            let node = name.clone();
            change(&target()?, json, &ClusterChange::RemoveNode { node })?;
        }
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
        AdminCommand::Ca(arguments) => ca::run(arguments, json)?,
        AdminCommand::User(command) => users::run(&target()?, json, command)?,
        AdminCommand::Bucket(command) => buckets::run(&target()?, json, command)?,
        AdminCommand::Provision { file } => provision::run(&target()?, json, file)?,
        AdminCommand::Reset => controls::reset(&target()?, json)?,
        AdminCommand::Faults(arguments) => controls::faults(&target()?, json, arguments)?,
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
    let now = SystemClock::shared().now();
    Ok(block_on(target.fetch_status(now))??)
}

fn change(target: &AdminClient, json: bool, change: &ClusterChange) -> Result<()> {
    let now = SystemClock::shared().now();
    let done = block_on(target.change(change, now))??;
    print(json, &done, || done.done.clone())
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
