//! The unit and the user of the service. All functions block.

use std::fs;
use std::os::unix::fs::{PermissionsExt, chown};
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cairn_config::installed::{CLUSTER_DIRECTORY, VARIABLES_FILE};
use cairn_runtime::SystemClock;
use rustix::process::{Gid, Uid};
use rustix::thread::{set_thread_gid, set_thread_groups, set_thread_uid};

use super::admin::LocalAdmin;

/// Unit of the Debian package.
const PACKAGE_UNIT: &str = include_str!("../../../../deploy/package/debian/cairn.service");

/// Directory that exists while systemd runs the machine.
const SYSTEMD_DIRECTORY: &str = "/run/systemd/system";

/// Place of the unit on a machine without the package.
const UNIT_FILE: &str = "/etc/systemd/system/cairn.service";

/// First line of the files that `cairn setup` writes for systemd.
const HEADER: &str =
    "# Written by `cairn setup`. For changes of your own, run `systemctl edit cairn`.\n";

/// Drop-in for a server with directories below `/home`.
const HOME_FILE: &str = "/etc/systemd/system/cairn.service.d/home.conf";

/// Directories that the unit hides from the service.
const HIDDEN: [&str; 4] = ["/home", "/root", "/tmp", "/var/tmp"];

/// Timeout for the server to become ready.
const READY_TIMEOUT: Duration = Duration::from_mins(5);

/// Interval at which the starting server is checked. It is shorter than the pause before systemd restarts a failed one.
const READY_INTERVAL: Duration = Duration::from_millis(200);

/// Size of the stack for work as the service's user: that of a main thread.
const STACK_BYTES: usize = 8 * 1024 * 1024;

/// Unit `cairn.service`, as systemd finds it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    Missing,
    OfPackage,
    OfSetup,
}

/// Numeric ids of the user `cairn`.
pub(crate) struct ServiceUser {
    pub(crate) user: u32,
    group: u32,
}

impl Unit {
    /// Fails if the operator has written the unit, because its settings are unknown.
    pub(super) fn find() -> Result<Self> {
        let path = property("FragmentPath")?;
        if path.is_empty() {
            return Ok(Self::Missing);
        }
        let text = fs::read_to_string(&path).with_context(|| format!("cannot read {path}"))?;
        ensure!(
            text.contains(VARIABLES_FILE),
            "{path} is masked, or is a unit of your own: remove it if its server is no longer needed"
        );
        Ok(if text.starts_with(HEADER) {
            Self::OfSetup
        } else {
            Self::OfPackage
        })
    }

    /// Returns the files that systemd needs for a server with these directories, each with its text.
    pub(super) fn files(self, directories: &[PathBuf]) -> Result<Vec<(PathBuf, String)>> {
        let mut files = Vec::new();
        if self != Self::OfPackage {
            let unit = PACKAGE_UNIT.replace("/usr/bin/cairn", &own_program()?);
            files.push((UNIT_FILE.into(), format!("{HEADER}{unit}")));
        }
        if directories.iter().any(|path| path.starts_with("/home")) {
            files.push((
                HOME_FILE.into(),
                format!("{HEADER}[Service]\nProtectHome=no\n"),
            ));
        }
        Ok(files)
    }
}

impl ServiceUser {
    pub(crate) fn find_or_create() -> Result<Self> {
        if !user_exists() {
            let options =
                "--system --user-group --home-dir /var/lib/cairn --shell /bin/false cairn";
            run(Command::new("useradd").args(options.split(' ')))?;
        }
        let id =
            |option| anyhow::Ok(run(Command::new("id").args([option, "cairn"]))?.parse::<u32>()?);
        Ok(Self {
            user: id("-u")?,
            group: id("-g")?,
        })
    }

    /// Runs `work` with the rights of this user, and so do the threads and programs that it starts. Linux keeps the
    /// ids for each thread, so the caller remains root.
    pub(crate) fn act<T: Send>(&self, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        let listed = run(Command::new("id").args(["-G", "cairn"]))?;
        let groups = listed.split(' ').map(|id| id.parse().map(Gid::from_raw));
        let groups = groups.collect::<Result<Vec<_>, _>>()?;
        let as_user = || {
            set_thread_groups(&groups)
                .and_then(|()| set_thread_gid(Gid::from_raw(self.group)))
                .and_then(|()| set_thread_uid(Uid::from_raw(self.user)))
                .context("cannot act as the user cairn")?;
            work()
        };
        thread::scope(|scope| {
            let builder = thread::Builder::new().stack_size(STACK_BYTES);
            let result = builder.spawn_scoped(scope, as_user)?.join();
            result.unwrap_or_else(|panic| resume_unwind(panic))
        })
    }

    /// Creates a directory if it is missing, and makes it private to this user.
    pub(crate) fn give_directory(&self, path: &Path) -> Result<()> {
        fs::create_dir_all(path)
            .and_then(|()| chown(path, Some(self.user), Some(self.group)))
            .and_then(|()| fs::set_permissions(path, fs::Permissions::from_mode(0o700)))
            .with_context(|| format!("cannot give {} to the user cairn", path.display()))
    }
}

/// Checks that this process can install a single server here.
pub(super) fn check_machine() -> Result<()> {
    ensure!(
        Path::new(SYSTEMD_DIRECTORY).is_dir(),
        "systemd does not run on this machine: start the server with `cairn serve DIR…` instead"
    );
    ensure!(
        rustix::process::geteuid().is_root(),
        "setting up a service needs root: use `sudo cairn setup`, or run `cairn serve DIR…` as yourself"
    );
    ensure!(
        !Path::new(CLUSTER_DIRECTORY).exists(),
        "this machine belongs to the cluster in {CLUSTER_DIRECTORY}: add disks with `cairn admin disk add`"
    );
    Ok(())
}

/// Checks that the user of the service can reach the parent of a directory.
pub(super) fn check_reachable(directory: &Path) -> Result<()> {
    let parent = directory.parent().unwrap_or(directory);
    ensure!(
        may_execute(parent)?,
        "the user cairn may not enter {}: allow that with `chmod o+x`, also for the directories above it",
        parent.display()
    );
    Ok(())
}

/// Whether systemd runs this machine, and has the unit of the package or of `cairn setup`.
pub(crate) fn is_installed() -> bool {
    Path::new(SYSTEMD_DIRECTORY).is_dir() && Unit::find().is_ok_and(|unit| unit != Unit::Missing)
}

/// Whether the service runs, or systemd is going to start it again.
pub(crate) fn is_active() -> Result<bool> {
    Ok(!matches!(
        property("ActiveState")?.as_str(),
        "inactive" | "failed"
    ))
}

/// Whether the service has a process now.
pub(crate) fn is_running() -> Result<bool> {
    Ok(matches!(
        property("SubState")?.as_str(),
        "start" | "running" | "reload"
    ))
}

/// Starts the service, unless it runs.
pub(crate) fn start() -> Result<()> {
    // After several failed starts, systemd refuses further ones for a while.
    if property("ActiveState")? == "failed" {
        systemctl(&["reset-failed", "cairn"])?;
    }
    let action = if is_running()? { "start" } else { "restart" };
    systemctl(&[action, "cairn"]).map(drop)
}

/// Waits until the server is ready. If it ends instead, the error has the end of its log.
pub(crate) fn wait_until_ready(admin: &LocalAdmin) -> Result<()> {
    let clock = SystemClock::shared();
    let deadline = clock.monotonic() + READY_TIMEOUT;
    while is_running()? {
        if admin.is_ready() {
            return Ok(());
        }
        ensure!(
            clock.monotonic() < deadline,
            "the service runs, but is not ready yet: see `journalctl --unit cairn`, and repeat the command"
        );
        thread::sleep(READY_INTERVAL);
    }
    let options = "--unit cairn --lines 5 --output cat --no-pager";
    let log = run(Command::new("journalctl").args(options.split(' '))).unwrap_or_default();
    bail!(
        "the service has stopped: remove the cause, and repeat the command. `journalctl --unit cairn` ends with:\n{log}"
    )
}

/// Runs `systemctl`, and returns its output.
pub(crate) fn systemctl(arguments: &[&str]) -> Result<String> {
    run(Command::new("systemctl").args(arguments))
}

fn property(name: &str) -> Result<String> {
    systemctl(&["show", "--value", "--property", name, "cairn.service"])
}

/// Returns the path of this program, provided that the service can run it.
fn own_program() -> Result<String> {
    let path =
        fs::canonicalize("/proc/self/exe").context("cannot find the file of this program")?;
    let text = path.display().to_string();
    // Other characters have a meaning in a unit.
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "/._-+".contains(letter);
    ensure!(
        text.chars().all(is_plain)
            && !HIDDEN.iter().any(|hidden| path.starts_with(hidden))
            && may_execute(&path)?,
        "the service cannot run {text}: install it with `sudo install {text} /usr/local/bin/cairn`, and run that copy"
    );
    Ok(text)
}

/// Whether the user of the service, or any user if there is none yet, may enter a directory or run a file.
fn may_execute(path: &Path) -> Result<bool> {
    let user = if user_exists() { "cairn" } else { "nobody" };
    let mut command = Command::new("runuser");
    let output = command
        .args(["-u", user, "--", "test", "-x"])
        .arg(path)
        .output();
    Ok(output.context("cannot run runuser")?.status.success())
}

fn user_exists() -> bool {
    run(Command::new("id").arg("cairn")).is_ok()
}

/// Runs a program that must succeed, and returns its output.
fn run(command: &mut Command) -> Result<String> {
    let program = command.get_program().display().to_string();
    let output = command
        .output()
        .with_context(|| format!("cannot run {program}"))?;
    ensure!(
        output.status.success(),
        "{program} has failed: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
