//! The init directory: provisioning files and shell scripts that prepare a server at each start.

use std::fs;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cairn_config::{Config, LogOutputName, RootCredentials};
use cairn_provisioning::is_provisioning_file;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::Command;

/// Maximum length in bytes of the `#!` line of a script. Linux has the same limit.
const FIRST_LINE_LEN_MAX: u64 = 256;

/// Directory of the scripts that `LocalStack` runs when it is ready.
const LOCALSTACK_DIRECTORY: &str = "/etc/localstack/init/ready.d";

/// Timeout for a script of `LocalStack`, which may wait for a service or a program that the image lacks.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(20);

/// Files in the init directory, sorted by name.
#[derive(Debug, Default)]
pub(super) struct InitDirectory {
    pub(super) provisioning_files: Vec<PathBuf>,
    pub(super) scripts: Vec<PathBuf>,
}

/// Running server, as init scripts reach it.
pub(super) struct ScriptTarget<'a> {
    pub(super) config: &'a Config,
    /// URL of the S3 API on this machine.
    pub(super) endpoint: String,
    pub(super) console: SocketAddr,
    pub(super) root: &'a RootCredentials,
}

/// Process group of a running script. Dropping this value kills the script and the programs that it started.
struct RunningScript(Option<Pid>);

impl InitDirectory {
    /// Lists `dev.init_directory`. The default directory of a container may be missing. Blocks.
    pub(super) fn read(config: &Config) -> Result<Self> {
        let directory = &config.dev.init_directory;
        let mut init = Self::default();
        if directory.as_os_str().is_empty() {
            return Ok(init);
        }
        let paths = match list(directory) {
            Err(error)
                if error.kind() == ErrorKind::NotFound && !config.is_set("dev.init_directory") =>
            {
                Vec::new()
            }
            listed => listed.with_context(|| {
                format!("cannot read the init directory {}", directory.display())
            })?,
        };
        for path in paths {
            if is_provisioning_file(&path) {
                init.provisioning_files.push(path);
            } else if path.extension().is_some_and(|end| end == "sh") {
                init.scripts.push(path);
            }
        }
        Ok(init)
    }
}

impl ScriptTarget<'_> {
    /// Runs a script whose failure is only logged, as in `LocalStack`.
    pub(super) async fn attempt(&self, script: &Path) {
        let error = match tokio::time::timeout(ATTEMPT_TIMEOUT, self.run(script)).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => format!("{error:#}"),
            Err(_) => format!("timed out after {ATTEMPT_TIMEOUT:?}"),
        };
        tracing::warn!(script = %script.display(), error, "failed to run a script of LocalStack");
    }

    /// Runs a script and waits for its end. Dropping the future kills the script.
    ///
    /// # Errors
    /// When the script cannot be started, or does not exit with 0.
    pub(super) async fn run(&self, script: &Path) -> Result<()> {
        let name = script.display();
        tracing::info!(script = %name, "running an init script");
        let mut command = interpreter(script)
            .await
            .with_context(|| format!("cannot read the init script {name}"))?;
        let output: Stdio = match self.config.log.output {
            LogOutputName::Stderr => io::stderr().into(),
            LogOutputName::Stdout => io::stdout().into(),
        };
        command
            .arg(script)
            .env("AWS_ENDPOINT_URL", &self.endpoint)
            .env("AWS_ACCESS_KEY_ID", &self.root.access_key)
            .env("AWS_SECRET_ACCESS_KEY", self.root.secret_key.expose())
            .env("AWS_REGION", &self.config.s3.region)
            .env("AWS_DEFAULT_REGION", &self.config.s3.region)
            .env("CAIRN_CONSOLE_ADDRESS", self.console.to_string())
            // These variables could direct the script's S3 client to another server, or spoil its signatures.
            .env_remove("AWS_ENDPOINT_URL_S3")
            .env_remove("AWS_SESSION_TOKEN")
            .stdin(Stdio::null())
            .stdout(output)
            .process_group(0);
        let started = cairn_startup::system::umask::with_inherited_umask(|| command.spawn());
        let mut child = started.with_context(|| {
            let program = command.as_std().get_program().display();
            format!("cannot start {program} for the init script {name}")
        })?;
        let mut running =
            RunningScript(child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)));
        let status = child
            .wait()
            .await
            .with_context(|| format!("wait for the init script {name}"))?;
        // Programs that a finished script left in the background keep running.
        running.0 = None;
        ensure!(status.success(), "the init script {name} failed ({status})");
        Ok(())
    }
}

impl Drop for RunningScript {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            // This fails only if the processes have ended already.
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}

/// Lists the scripts in `LocalStack`'s directory, if the server runs in drop-in mode in a container. Blocks.
pub(super) fn localstack_scripts(config: &Config) -> Vec<PathBuf> {
    if !(config.mode().runs_localstack_scripts() && config.dev.container) {
        return Vec::new();
    }
    let mut paths = list(Path::new(LOCALSTACK_DIRECTORY)).unwrap_or_default();
    paths.retain(|path| {
        path.extension()
            .is_some_and(|end| end == "sh" || end == "py")
    });
    paths
}

/// Returns the sorted entries of a directory, without the hidden ones that editors and Kubernetes create. Blocks.
fn list(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if !entry.file_name().as_encoded_bytes().starts_with(b".") {
            paths.push(entry.path());
        }
    }
    paths.sort();
    Ok(paths)
}

/// Returns the interpreter in the `#!` line of a script, or else that of its extension. The script is not
/// executed directly, because files that are mounted into a container often lack the permission for that.
async fn interpreter(script: &Path) -> io::Result<Command> {
    let file = tokio::fs::File::open(script).await?;
    let mut line = Vec::new();
    BufReader::new(file.take(FIRST_LINE_LEN_MAX))
        .read_until(b'\n', &mut line)
        .await?;
    let line = String::from_utf8_lossy(&line);
    let is_python = script.extension().is_some_and(|end| end == "py");
    let default = if is_python { "python3" } else { "/bin/sh" };
    let line = line.strip_prefix("#!").unwrap_or(default).trim();
    // Like the kernel, this passes the whole rest of the line as one argument.
    let mut parts = line.splitn(2, [' ', '\t']);
    let mut command = Command::new(parts.next().unwrap_or_default());
    command.args(parts.map(str::trim));
    Ok(command)
}
