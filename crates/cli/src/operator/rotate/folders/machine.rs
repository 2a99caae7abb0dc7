//! Machine that `cairn-cluster` has set up, reached as root with SSH.

use std::fmt::Write;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, anyhow};

use super::super::program;
use super::Folder;

/// Directory with the keys of a machine.
const SETTINGS: &str = "/etc/cairn/cluster";

/// Directory with the lock that every change of a machine holds, as `begin_change` in `remote.sh` does.
const STATE: &str = "/run/cairn-cluster";

/// Shell word for the functions of `cairn-cluster` that run on a machine, wherever the package is installed.
const REMOTE_FUNCTIONS: &str =
    r#""$(dirname "$(realpath "$(command -v cairn-cluster)")")/../share/cairn/cluster/remote.sh""#;

/// Line with which the output of a script begins, because a login may print something before it.
const OUTPUT_START: &str = "cairn-output";

/// Exit code of `ssh` if it cannot log in, and of a script on a machine of another cluster.
const EXIT_UNREACHABLE: i32 = 255;

/// Directory with keys on a machine.
#[derive(Clone)]
pub(in super::super) struct Machine {
    pub(in super::super) name: String,
    /// Cluster's directory on this computer.
    home: PathBuf,
    /// Content of the file `id` there, which the machine must have too.
    cluster_id: String,
    directory: String,
}

impl Machine {
    pub(in super::super) fn new(name: String, home: PathBuf, cluster_id: &str) -> Self {
        Self {
            name,
            home,
            cluster_id: cluster_id.trim().to_owned(),
            directory: SETTINGS.to_owned(),
        }
    }

    /// Returns a subdirectory.
    pub(in super::super) fn below(&self, name: &str) -> Self {
        Self {
            directory: format!("{}/{name}", self.directory),
            ..self.clone()
        }
    }

    /// Runs shell commands until one fails, and returns their output. If the connection is lost, either none of them
    /// runs, or they go on to their end, and the next commands wait for that.
    pub(in super::super) fn run(&self, commands: &str) -> Result<String> {
        let Self { name, home, .. } = self;
        let id = quote(&self.cluster_id);
        // The shell reads up to the closing brace before it runs anything.
        let script = format!(
            "{{\ntrap '' HUP PIPE\nset -e\numask 027\n\
             [ \"$(cat {SETTINGS}/id)\" = {id} ] || {{ echo 'It is not in this cluster.' >&2; exit {EXIT_UNREACHABLE}; }}\n\
             mkdir -p {STATE}\nexec 9>{STATE}/lock\nflock 9\necho {OUTPUT_START}\n{commands}\n}}\n"
        );
        let mut ssh = Command::new("ssh");
        ssh.args(["-o", "ConnectTimeout=20", "-o", "ServerAliveInterval=20"]);
        let output = program::attempt(ssh.arg(format!("root@{name}")).arg("sh"), &script)?;
        match output.status.code() {
            Some(0) => {
                let text = String::from_utf8(output.stdout).ok().unwrap_or_default();
                let parts = text.split_once(&format!("{OUTPUT_START}\n"));
                let (_, own) = parts.with_context(|| format!("{name}: the output is invalid"))?;
                Ok(own.to_owned())
            }
            Some(EXIT_UNREACHABLE) => Err(anyhow!(
                "{name}: {} (repeat the command when the machine is back; if it is gone for good, delete {}/*/{name})",
                program::failure(&output),
                home.display()
            )),
            _ => Err(program::failure(&output).context(name.clone())),
        }
    }

    /// Restarts the roles with a new `root-keys.env`, by the same function as `cairn-cluster restart`. Fails without a
    /// change if the cluster cannot spare the machine.
    pub(in super::super) fn restart_with_keys(&self, keys: &str) -> Result<()> {
        let keys = quote(keys);
        // The function takes the lock itself.
        let commands =
            format!("exec 9>&-\nprintf %s {keys} | bash {REMOTE_FUNCTIONS} restart_roles rotation");
        self.run(&commands).map(drop)
    }

    /// Returns the commands that write `NAME.new`. The shell has `printf` built in, so no process shows the content.
    fn draft(&self, name: &str, content: &str) -> String {
        let draft = self.path(&format!("{name}.new"));
        let content = quote(content);
        format!("printf %s {content} >{draft}\nchgrp cairn {draft}\nsync {draft}")
    }

    /// Returns the commands that put `NAME.new` in place.
    fn replace(&self, name: &str) -> String {
        let path = self.path(name);
        format!("mv {path}.new {path}\nsync {}", self.path("."))
    }

    fn path(&self, name: &str) -> String {
        quote(&format!("{}/{name}", self.directory))
    }
}

impl Folder for Machine {
    fn describe(&self, name: &str) -> String {
        format!("{}:{}/{name}", self.name, self.directory)
    }

    fn read(&self, name: &str) -> Result<Option<String>> {
        let path = self.path(name);
        let output = self.run(&format!("if [ -e {path} ]; then echo; cat {path}; fi"))?;
        Ok(output.strip_prefix('\n').map(str::to_owned))
    }

    fn write(&self, files: &[(&str, &str)]) -> Result<()> {
        let drafts = files
            .iter()
            .map(|(name, content)| self.draft(name, content));
        let replacements = files.iter().map(|(name, _)| self.replace(name));
        let mut commands = String::new();
        for lines in drafts.chain(replacements) {
            writeln!(commands, "{lines}")?;
        }
        self.run(&commands).map(drop)
    }

    fn remove(&self, name: &str) -> Result<()> {
        let commands = format!("rm -f {}\nsync {}", self.path(name), self.path("."));
        self.run(&commands).map(drop)
    }
}

/// Returns any text as one word of a POSIX shell.
fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}
