//! Calls to a running server. They run this program's own commands, so they have the same checks and messages.

use std::ffi::{OsStr, OsString};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use cairn_admin_api::status::ClusterStatus;
use cairn_cli::local_server::local_address;
use cairn_config::Config;
use serde::de::{DeserializeOwned, IgnoredAny};

/// This program, with the variables that it gets when it runs itself.
#[derive(Clone, Default)]
pub(crate) struct OwnProgram {
    /// Whether the program also gets the variables of this process.
    pub(crate) inherits_variables: bool,
    pub(crate) variables: Vec<(String, String)>,
}

/// Console of a server. All methods block.
pub(crate) struct LocalAdmin {
    pub(crate) program: OwnProgram,
    /// Options that select the server.
    pub(crate) options: Vec<OsString>,
}

impl OwnProgram {
    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new("/proc/self/exe");
        if !self.inherits_variables {
            command.env_clear();
        }
        command.arg0("cairn").envs(self.variables.iter().cloned());
        command
    }
}

impl LocalAdmin {
    /// Returns the console of the service. Its commands find the service's keys, whatever the operator's variables are.
    pub(crate) fn of(config: &Config) -> Self {
        let console = local_address(config.console.address);
        Self {
            program: OwnProgram::default(),
            options: vec![format!("--console-address={console}").into()],
        }
    }

    pub(crate) fn is_ready(&self) -> bool {
        let output = self.command(&["healthcheck"]).output();
        output.is_ok_and(|output| output.status.success())
    }

    pub(crate) fn status(&self) -> Result<ClusterStatus> {
        self.query(&["admin", "status", "--json"])
    }

    /// Whether the store has no bucket, user or account.
    pub(super) fn is_unused(&self) -> Result<bool> {
        for noun in ["bucket", "user", "account"] {
            let listed: Vec<IgnoredAny> = self.query(&["admin", noun, "list", "--json"])?;
            if !listed.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn add_disk(&self, directory: &Path) -> Result<()> {
        let arguments = [
            "admin".as_ref(),
            "disk".as_ref(),
            "add".as_ref(),
            directory.as_os_str(),
        ];
        let status = self
            .command(&arguments)
            .status()
            .context("cannot run `cairn admin`")?;
        ensure!(
            status.success(),
            "cannot add {} to the store",
            directory.display()
        );
        Ok(())
    }

    /// Returns the JSON that a command prints. The exit code is ignored, because a status with problems has 2.
    pub(crate) fn query<T: DeserializeOwned>(&self, arguments: &[&str]) -> Result<T> {
        let output = self
            .command(arguments)
            .output()
            .context("cannot run `cairn admin`")?;
        serde_json::from_slice(&output.stdout)
            .ok()
            .with_context(|| {
                let reason = String::from_utf8_lossy(&output.stderr);
                format!(
                    "`cairn {}` has failed: {}",
                    arguments.join(" "),
                    reason.trim()
                )
            })
    }

    pub(crate) fn command(&self, arguments: &[impl AsRef<OsStr>]) -> Command {
        let mut command = self.program.command();
        command.args(arguments).args(&self.options);
        command
    }
}
