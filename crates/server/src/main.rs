//! `cairn`: an S3-compatible distributed object store.

mod arguments;
mod atomic_file;
mod backup;
mod ca;
mod certificate;
mod clients;
mod composition;
mod config;
mod converter;
mod dev;
mod directories;
mod document;
mod encryption;
mod explain;
mod gateway;
mod identity;
mod manual;
mod master_key;
mod monitoring;
mod open_files;
mod operator;
mod provisioning;
mod remotes;
mod replicas;
mod roles;
mod root_iam;
mod salvage;
mod signals;
mod testing;
mod toml_file;
mod web_pages;

use std::io::Write;
use std::process::ExitCode;

use anyhow::Result;

use arguments::{Arguments, Command};
use roles::Role;

/// Also replaces `malloc` for RocksDB.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let arguments = Arguments::of_process();
    let done = match &arguments.command {
        Command::Dev(dev) => exit(dev::run(dev)),
        Command::Gateway(role) => exit(roles::run(Role::Gateway, role.config.as_deref())),
        Command::Meta(role) => exit(roles::run(Role::Meta, role.config.as_deref())),
        Command::Storage(role) => exit(roles::run(Role::Storage, role.config.as_deref())),
        Command::Salvage(salvage) => exit(salvage::run(salvage)),
        Command::Healthcheck(console) => operator::healthcheck(console),
        Command::Admin(admin) => operator::admin(admin),
        Command::Completions { shell } => manual::print_completions(*shell),
        Command::Manpage { directory } => manual::write_pages(directory),
        Command::ParquetHead => Ok(cairn_console::decode_parquet()),
    };
    done.unwrap_or_else(|error| ExitCode::from(print_error(&error)))
}

/// Exits without running the destructors of C++ statics. If a disk is very slow, a thread may still be in
/// RocksDB at this point. RocksDB would abort the process if its statics were destroyed then.
fn exit(served: Result<()>) -> ! {
    let code = match served {
        Ok(()) => 0,
        Err(error) => print_error(&error),
    };
    // A failure to write to stdout cannot be reported any more.
    let _ = std::io::stdout().flush();
    signal_hook::low_level::exit(i32::from(code))
}

/// Prints the error on one line to stderr, independent of the log format. Returns the exit code.
fn print_error(error: &anyhow::Error) -> u8 {
    // If stderr is a closed pipe, the exit code is the only report.
    let _ = writeln!(std::io::stderr(), "cairn: {error:#}");
    1
}
