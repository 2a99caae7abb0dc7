//! Commands for operators: `cairn healthcheck` and `cairn admin`.

pub(crate) mod access_keys;
pub(crate) mod accounts;
mod activity;
pub(crate) mod alerts;
pub(crate) mod backup;
pub(crate) mod buckets;
pub(crate) mod census;
pub(crate) mod clock;
pub(crate) mod collector;
pub(crate) mod config;
pub(crate) mod consent;
pub(crate) mod controls;
pub(crate) mod convert;
pub(crate) mod disks;
pub(crate) mod drain;
pub(crate) mod events;
pub(crate) mod explain;
pub(crate) mod grants;
mod history;
pub(crate) mod iam;
pub(crate) mod import;
mod key_terms;
pub(crate) mod keys;
pub(crate) mod log_level;
pub(crate) mod metadata_groups;
pub(crate) mod nodes;
mod progress;
mod provision;
pub(crate) mod quotas;
pub(crate) mod rebalance;
pub(crate) mod repair;
pub(crate) mod replication;
pub(crate) mod reports;
pub(crate) mod requests;
mod restore;
pub(crate) mod rewind;
pub(crate) mod rotate;
pub(crate) mod scrub;
mod secret_input;
mod status;
mod steps;
pub(crate) mod stop;
pub(crate) mod storage_classes;
pub(crate) mod top;
pub(crate) mod trace;
pub(crate) mod users;
pub(crate) mod wait;
pub(crate) mod watch;

use std::fmt::Display;
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;
use std::str::FromStr;

use anyhow::{Context, Result};
use cairn_admin::listener::api;
use cairn_admin::manage::ChangeResult;
use cairn_admin_api::peer::{AdminClient, CommandError, check_healthy, check_ready};
use cairn_admin_api::printable;
use cairn_admin_api::status::ClusterStatus;
use cairn_policy::policy::{Attachment, mistakes_in};
use serde::Serialize;
use serde_json::Value;

use crate::arguments::{
    AdminArguments, AdminCommand, ConsoleArguments, RestoreArguments, TargetArguments,
};
use crate::local_server::LocalServer;
use crate::text::{Text, write_stdout};
use crate::{ca, target};

pub use consent::require_consent;
use status::FullStatus;
pub use status::safety::safety_lines;

/// Exit code if a command has found problems, or if its wait has timed out.
const EXIT_PROBLEMS: u8 = 2;

/// Servers and output format of one run of `cairn admin`.
struct Cli {
    api: AdminClient,
    json: bool,
}

impl Cli {
    fn print(&self, value: &impl Serialize, text: impl Fn() -> String) -> Result<()> {
        print(self.json, value, text)
    }
}

/// Parts of `cairn admin` that need the code of the metadata node or of the gateway.
pub struct ServerCommands {
    /// Runs `restore-metadata`. The flag selects JSON output.
    pub restore_metadata: fn(&TargetArguments, bool, &RestoreArguments) -> Result<()>,
    /// Reads and checks a file of fault rules, and returns them as the body of a request.
    pub read_faults: fn(&Path) -> Result<Value>,
    /// Formats the fault rules of a response.
    pub faults_text: fn(&Value) -> String,
}

/// Runs `cairn healthcheck`: succeeds if the server is ready, and with `--problems` also free of problems.
///
/// # Errors
/// When that is not so, or the server cannot be reached.
pub fn healthcheck(arguments: &ConsoleArguments) -> Result<ExitCode> {
    let server = LocalServer::find(arguments.config.as_deref())?;
    let console = arguments.console_address.unwrap_or(server.console());
    if arguments.problems {
        request(check_healthy(console)).context("not healthy (see `cairn admin status`)")?;
    } else {
        request(check_ready(console))?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Runs `cairn admin`. The exit code of `status` is 2 if the cluster has problems.
///
/// # Errors
/// When the command is refused, or no server can be reached.
#[expect(
    clippy::too_many_lines,
    reason = "a flat match with an arm per command"
)]
pub fn admin(arguments: &AdminArguments, server: &ServerCommands) -> Result<ExitCode> {
    // Not called for `ca` and `config check`, which must work without any configuration.
    let json = arguments.json;
    let cli = || target::client(&arguments.target).map(|api| Cli { api, json });
    if arguments.wait.wait {
        arguments.wait.await_start(&cli()?)?;
    }
    match &arguments.command {
        AdminCommand::Status { all } => {
            let status = fetch(&cli()?)?;
            if *all {
                print(json, &status, || FullStatus(&status).to_string())?;
            } else {
                print(json, &status, || status.text())?;
            }
            if !status.problems.is_empty() {
                return Ok(ExitCode::from(EXIT_PROBLEMS));
            }
        }
        AdminCommand::Watch(arguments) => return watch::run(&cli()?, arguments),
        AdminCommand::Census(arguments) => return census::run(&cli()?, arguments),
        AdminCommand::Fsck(arguments) => return census::fsck(&cli()?, arguments),
        AdminCommand::WhatIf(command) => return census::forecast(&cli()?, command),
        AdminCommand::Disk { command } => return disks::run(&cli()?, command.as_ref()),
        AdminCommand::Node { command } => {
            return nodes::run(&cli()?, command.as_ref(), &arguments.target);
        }
        AdminCommand::PrepareStop(stop) => return stop::run(&arguments.target, json, stop),
        AdminCommand::MetadataGroup { command } => metadata_groups::run(&cli()?, command.as_ref())?,
        AdminCommand::PlacementGroup {
            command: None | Some(reports::PlacementGroupCommand::List),
        } => reports::placement_groups(&cli()?)?,
        AdminCommand::Capacity => reports::capacity(&cli()?)?,
        AdminCommand::Activity { jobs } => activity::run(&cli()?, *jobs)?,
        AdminCommand::Top(top) => top::run(&cli()?, top)?,
        AdminCommand::Requests(search) => requests::run(&cli()?, search)?,
        AdminCommand::Trace(trace) => trace::run(&cli()?, trace)?,
        AdminCommand::LogLevel(level) => return log_level::run(&cli()?, level),
        AdminCommand::Scrub { command } => return scrub::run(&cli()?, *command),
        AdminCommand::Rebalance(command) => return rebalance::run(&cli()?, command),
        AdminCommand::Repair(command) => return repair::run(&cli()?, command),
        AdminCommand::Convert(convert) => return convert::run(&cli()?, convert),
        AdminCommand::Backup(backup) => return backup::run(&cli()?, backup),
        AdminCommand::Restore(wait) => return restore::run(&cli()?, wait),
        AdminCommand::RestoreMetadata(restore) => {
            (server.restore_metadata)(&arguments.target, json, restore)?;
        }
        AdminCommand::Promote { dry_run } => history::promote(&cli()?, *dry_run)?,
        AdminCommand::AcceptPlace { place, yes } => history::accept_place(&cli()?, place, *yes)?,
        AdminCommand::Ca(arguments) => ca::run(arguments, json)?,
        AdminCommand::Rotate(rotation) => return rotate::run(&arguments.target, json, rotation),
        AdminCommand::Grant(grant) => grants::grant(&cli()?, grant)?,
        AdminCommand::Revoke(revoke) => grants::revoke(&cli()?, revoke)?,
        AdminCommand::Access(access) => grants::list(&cli()?, access)?,
        AdminCommand::User { command } => users::run(&cli()?, command.as_ref())?,
        AdminCommand::AccessKey { command } => access_keys::run(&cli()?, command.as_ref())?,
        AdminCommand::Account { command } => accounts::run(&cli()?, command.as_ref())?,
        AdminCommand::Iam(command) => iam::run(&cli()?, command)?,
        AdminCommand::Explain(question) => return explain::run(&cli()?, question),
        AdminCommand::Key { command } => return keys::run(&cli()?, command.as_ref()),
        AdminCommand::StorageClass { command } => storage_classes::run(&cli()?, command.as_ref())?,
        AdminCommand::Bucket { command } => return buckets::run(&cli()?, command.as_ref()),
        AdminCommand::Events { command } => events::run(&cli()?, command.as_ref())?,
        AdminCommand::Replication { command } => {
            return replication::run(&cli()?, command.as_ref());
        }
        AdminCommand::Rewind(arguments) => return rewind::run(&cli()?, arguments),
        AdminCommand::Provision { file, consent } => provision::run(&cli()?, file, *consent)?,
        AdminCommand::Import { command } => return import::run(&cli()?, command.as_ref()),
        AdminCommand::Alerts { command } => return alerts::run(&cli()?, *command),
        AdminCommand::Config { command } => config::run(cli, json, command.as_ref())?,
        AdminCommand::Clock { command } => clock::run(&cli()?, command.as_ref())?,
        AdminCommand::Collector { action } => collector::run(&cli()?, *action)?,
        AdminCommand::Reset => controls::reset(&cli()?)?,
        AdminCommand::Faults(arguments) => controls::faults(&cli()?, arguments, server)?,
    }
    Ok(ExitCode::SUCCESS)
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
///
/// # Errors
/// When standard output cannot be written.
pub fn print(json: bool, value: &impl Serialize, text: impl Fn() -> String) -> Result<()> {
    let text = if json {
        printable::json(&serde_json::to_string_pretty(value)?)
    } else {
        text()
    };
    write_stdout(format!("{}\n", text.trim_end())).map(drop)
}

/// Runs a future on a new runtime with one thread.
///
/// # Errors
/// When the runtime cannot be started.
pub fn block_on<T>(work: impl Future<Output = T>) -> Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("start the runtime")?;
    Ok(runtime.block_on(work))
}

fn fetch(cli: &Cli) -> Result<ClusterStatus> {
    request(cli.api.get(api::STATUS))
}

/// Changes a node or a leader, and waits until the change is complete.
fn change(cli: &Cli, path: &'static str, body: &impl Serialize) -> Result<()> {
    let done: ChangeResult = request(cli.api.post(path, body))?;
    cli.print(&done, || done.done.clone())
}

/// Waits for the response to one request.
fn request<T>(response: impl Future<Output = Result<T, CommandError>>) -> Result<T> {
    Ok(block_on(response)??)
}

/// Returns 0 if a command has found no problem, otherwise 2.
fn exit_code(is_well: bool) -> ExitCode {
    if is_well {
        ExitCode::SUCCESS
    } else {
        ExitCode::from(EXIT_PROBLEMS)
    }
}

/// Warns about the mistakes in a policy that was stored.
fn report_mistakes(document: &str, attachment: Attachment<'_>) {
    for mistake in mistakes_in(document.as_bytes(), attachment) {
        report_line(&format!("cairn: warning: {mistake}"));
    }
}

/// Writes the printable form of a line to standard error.
pub fn report_line(line: &str) {
    // A closed standard error must neither stop a command nor change its exit code.
    let _ = writeln!(io::stderr(), "{}", printable::text(line));
}

/// Warns on standard error if a prefix or a folder probably matches none of the keys that were meant.
fn warn_of_prefix(prefix: &str) {
    if let Some(warning) = cairn_config::prefix::warning(prefix) {
        report_line(&format!("cairn: warning: {warning}"));
    }
}
