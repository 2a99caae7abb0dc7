//! The command `cairn`: the dispatch of its commands, and the three roles of a cluster with their
//! composition.
//!
//! A single server (`cairn serve`, `cairn dev`) is in `cairn-single-server`. The parts that both a
//! single server and a role start are in `cairn-startup`. Arguments and the operator's commands are
//! in `cairn-cli`.
//!
//! This is a library, because Cargo compiles a library at the same time as its dependencies, but a
//! binary only after them.
//!
//! # Modules
//!
//! - `roles` runs `cairn gateway`, `cairn meta` and `cairn storage`, from joining the cluster to an
//!   orderly stop.
//! - `controller` sets up the options, keys and signals of `cairn controller`. The crate
//!   `controller` does the work.
//! - `restore` sets up `cairn restore`, `cairn admin restore-metadata` and `cairn salvage`.
//!   `cairn_backup::restore` does the work.

mod controller;
mod restore;
mod roles;

use std::io::Write;
use std::process::ExitCode;

use anyhow::Result;
use cairn_admin_api::printable;
use cairn_cli::arguments::{Arguments, Command};
use cairn_cli::manual;
use cairn_cli::operator::{self, ServerCommands};
use cairn_config::Role;
use cairn_single_server::{recover, service, start, test_controls};
use cairn_startup::refusal::RefusalCause;
use cairn_startup::system::umask;

pub use roles::RoleSetup;

const SERVER_COMMANDS: ServerCommands = ServerCommands {
    restore_metadata: restore::run,
    read_faults: |file| {
        let rules = test_controls::read_faults(file)?;
        Ok(test_controls::rules_to_json(
            rules.iter().map(|rule| (rule, 0)),
        ))
    },
    faults_text: test_controls::faults_text,
};

/// Runs the command that the arguments of this process name. Only a release has a `commit`, for `--version`.
pub fn run(commit: Option<&str>) -> ExitCode {
    let arguments = Arguments::of_process(commit);
    if matches!(
        arguments.command,
        Command::Dev(_)
            | Command::Serve(_)
            | Command::Gateway(_)
            | Command::Meta(_)
            | Command::Storage(_)
            | Command::Recover(_)
            | Command::Salvage(_)
            | Command::Restore(_)
    ) {
        umask::restrict_umask();
    }
    let done = match &arguments.command {
        Command::Dev(dev) => exit(start::dev(dev)),
        Command::Serve(serve) if serve.for_recovery => exit_with_cause(start::serve(serve)),
        Command::Serve(serve) => exit(start::serve(serve)),
        Command::Gateway(role) => exit(roles::run(Role::Gateway, role.config.as_deref())),
        Command::Meta(role) => exit(roles::run(Role::Meta, role.config.as_deref())),
        Command::Storage(role) => exit(roles::run(Role::Storage, role.config.as_deref())),
        Command::Controller(arguments) => exit(controller::run(arguments)),
        Command::Recover(arguments) => {
            let recovered = recover::run(arguments);
            exit_with(recovered.unwrap_or_else(|error| print_error(&error, arguments.json)))
        }
        Command::Salvage(salvage) => exit(restore::salvage(salvage)),
        Command::Restore(arguments) => exit(restore::everything(arguments)),
        Command::Setup(setup) => service::set_up(setup).map(|()| ExitCode::SUCCESS),
        Command::Healthcheck(console) => operator::healthcheck(console),
        Command::Admin(admin) => operator::admin(admin, &SERVER_COMMANDS),
        Command::Completions { shell } => manual::print_completions(*shell),
        Command::Manpage { directory } => manual::write_pages(directory),
        Command::Reference { part } => manual::print_reference(*part),
        Command::ParquetHead => Ok(cairn_console::decode_parquet()),
    };
    let is_json = matches!(&arguments.command, Command::Admin(admin) if admin.json);
    done.unwrap_or_else(|error| ExitCode::from(print_error(&error, is_json)))
}

fn exit(served: Result<()>) -> ! {
    exit_with(served.map_or_else(|error| print_error(&error, false), |()| 0))
}

/// Like `exit`, but the code of a refusal is that of its cause.
fn exit_with_cause(served: Result<()>) -> ! {
    exit_with(served.map_or_else(
        |error| {
            let code = print_error(&error, false);
            RefusalCause::of(&error).map_or(code, RefusalCause::exit_code)
        },
        |()| 0,
    ))
}

/// Exits without running the destructors of C++ statics. If a disk is very slow, a thread may still be in
/// RocksDB at this point. RocksDB would abort the process if its statics were destroyed then.
fn exit_with(code: u8) -> ! {
    // A failure to write to stdout cannot be reported any more.
    let _ = std::io::stdout().flush();
    signal_hook::low_level::exit(i32::from(code))
}

/// Prints the error on one line to stderr, independent of the log format. Returns the exit code.
fn print_error(error: &anyhow::Error, is_json: bool) -> u8 {
    let line = if is_json {
        printable::json(&serde_json::json!({"error": format!("{error:#}")}).to_string())
    } else {
        format!("cairn: {error:#}")
    };
    operator::report_line(&line);
    1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_that_the_console_starts_exists() {
        let words = vec!["cairn".into(), cairn_console::PARQUET_COMMAND.into()];
        let command = Arguments::of_words(words, false).unwrap().command;
        assert!(matches!(command, Command::ParquetHead));
    }
}
