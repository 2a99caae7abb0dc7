//! A start of the server that only this command uses: on free ports of the loopback interface, with root keys of its own.

use std::ffi::OsString;
use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, TcpListener};
use std::process::{Child, ChildStderr, Stdio};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};
use cairn_runtime::random;
use cairn_startup::refusal::RefusalCause;

use super::server::Server;
use crate::service::admin::{LocalAdmin, OwnProgram};

/// Interval at which the starting server is checked. The start has no timeout, because it may have to read all disks.
const READY_INTERVAL: Duration = Duration::from_millis(100);

/// Running server. Dropping this value stops it in good order, and waits for that.
pub(super) struct PrivateServer {
    process: Child,
    pub(super) admin: LocalAdmin,
}

/// End of a server that has not become ready.
pub(super) struct Refusal {
    /// `None` for a cause that no way of this command removes.
    pub(super) cause: Option<RefusalCause>,
    pub(super) message: String,
}

impl PrivateServer {
    /// Starts the server with further `flags`. The inner error is its refusal. Blocks.
    pub(super) fn start(server: &Server<'_>, flags: &[OsString]) -> Result<Result<Self, Refusal>> {
        let console = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?;
        let mut options = server.config_option();
        options.push(format!("--console-address={console}").into());
        let program = with_own_keys(server);
        let mut command = program.command();
        command
            .args(["serve", "--for-recovery"])
            .args(&options)
            .args(flags);
        if server.is_service() {
            command.current_dir("/");
        } else {
            command.args(typed_options(server));
        }
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        let process = server.act(|| command.spawn().context("cannot run `cairn serve`"))?;
        let admin = LocalAdmin { program, options };
        let mut this = Self { process, admin };
        let log = this
            .process
            .stderr
            .take()
            .context("the server has no log")?;
        let reader = thread::spawn(|| last_error(log));
        while !this.admin.is_ready() {
            if let Some(status) = this.process.try_wait()? {
                let message = reader.join().ok().flatten();
                return Ok(Err(Refusal {
                    cause: status.code().and_then(RefusalCause::of_exit_code),
                    message: message.unwrap_or_else(|| format!("it has ended with {status}")),
                }));
            }
            thread::sleep(READY_INTERVAL);
        }
        Ok(Ok(this))
    }
}

impl Drop for PrivateServer {
    fn drop(&mut self) {
        // This closes standard input first. It fails only if the process is gone already.
        let _ = self.process.wait();
    }
}

/// Returns this program with the variables of the server, but with random root keys.
fn with_own_keys(server: &Server<'_>) -> OwnProgram {
    let mut variables = vec![
        (
            "CAIRN_ROOT_ACCESS_KEY",
            format!("recover{:08x}", random::u32()),
        ),
        ("CAIRN_ROOT_SECRET_KEY", format!("{:032x}", random::u128())),
        ("CAIRN_ROOT_ACCESS_KEY_FILE", String::new()),
        ("CAIRN_ROOT_SECRET_KEY_FILE", String::new()),
    ];
    if server.arguments.key_is_lost {
        variables.push(("CAIRN_CLUSTER_REPLACE_LOST_MASTER_KEY", "true".to_owned()));
    }
    let mut program = server.program();
    let owned = variables
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value));
    program.variables.extend(owned);
    program
}

/// Returns the arguments by which the operator has described the files of the server.
fn typed_options(server: &Server<'_>) -> Vec<OsString> {
    let typed = &server.arguments.server;
    let mut options: Vec<OsString> = Vec::new();
    for directory in &typed.meta_directory {
        options.extend([OsString::from("--meta-directory"), directory.into()]);
    }
    if let Some(file) = &typed.master_key_file {
        options.extend([OsString::from("--master-key-file"), file.into()]);
    }
    if let Some(profile) = &typed.profile {
        options.extend([OsString::from("--profile"), profile.into()]);
    }
    options.push("--".into());
    options.extend(typed.directories.iter().map(OsString::from));
    options
}

/// Reads a log to its end, and returns the error with which the process has ended.
fn last_error(log: ChildStderr) -> Option<String> {
    let lines = BufReader::new(log).split(b'\n').map_while(Result::ok);
    let errors = lines.filter_map(|line| {
        Some(String::from_utf8_lossy(line.strip_prefix(b"cairn: ")?).into_owned())
    });
    errors.last()
}
