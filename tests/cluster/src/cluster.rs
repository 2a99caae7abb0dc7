//! Runs a local cluster in a scratch directory, with methods to kill its processes and read its state.

use std::fs::{self, File, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::metrics::Scrape;
use cairn_dev_tests::ports;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{binary, reports_error};
use cairn_dev_tests::wait;
use rustix::fs::{FlockOperation, flock};
use rustix::process::{Pid, Signal, kill_process};

use crate::description::{Description, Process, Role};
use crate::janitor::Janitor;
use crate::status::Status;

/// Timeout for waiting on the cluster. It is long, because recovery of a whole cluster can be slow on a busy
/// machine with two cores.
const TIMEOUT: Duration = Duration::from_mins(1);
/// Timeout for the exit of a killed process.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of lines that are printed from the end of each log when a test fails.
const TAIL_LINES: usize = 15;

/// Local cluster of real processes.
///
/// Dropping a cluster that was started here kills its processes and removes its directory. If the test has
/// failed, the ends of the logs are printed first.
///
/// Only one cluster runs at a time in a process, because a machine with two cores is too slow for two.
#[derive(Debug)]
pub struct Cluster {
    directory: PathBuf,
    environment: Vec<(String, String)>,
    // `None` for a cluster that the test did not start.
    owned: Option<OwnedCluster>,
    // Set for a successor, whose directory and lock belong to its original.
    successor_janitor: Option<Janitor>,
}

/// Resources of a cluster that was started here, in drop order: the processes, their directories, the lock.
#[derive(Debug)]
struct OwnedCluster {
    _janitor: Janitor,
    _scratch: Scratch,
    _cluster_lock: MutexGuard<'static, ()>,
}

/// Failure of the cluster script.
#[derive(Debug, thiserror::Error)]
#[error("cluster {command}: {message}")]
pub struct ScriptError {
    /// Command and arguments.
    pub command: String,
    /// Exit status and standard error.
    pub message: String,
}

impl Cluster {
    /// Starts a cluster with arguments for `up`, and waits until it accepts writes.
    ///
    /// # Panics
    /// If the script fails.
    pub fn start(label: &str, arguments: &[&str]) -> Self {
        Self::start_with_environment(label, arguments, |_| Vec::new())
    }

    /// Like [`Cluster::start`], with additional environment variables for the script. `environment` receives
    /// the scratch directory of the cluster and returns the variables.
    ///
    /// # Panics
    /// If the script fails.
    pub fn start_with_environment(
        label: &str,
        arguments: &[&str],
        environment: impl FnOnce(&Path) -> Vec<(String, String)>,
    ) -> Self {
        static CLUSTER_LOCK: Mutex<()> = Mutex::new(());
        // Poisoning is ignored: a test that panics while it holds the lock leaves no state behind.
        let cluster_lock = CLUSTER_LOCK.lock().unwrap_or_else(PoisonError::into_inner);
        let scratch = Scratch::new(label);
        let directory = scratch.path().join("cluster");
        let cluster = Self {
            environment: environment(scratch.path()),
            directory: directory.clone(),
            owned: Some(OwnedCluster {
                _janitor: Janitor::over(&directory),
                _scratch: scratch,
                _cluster_lock: cluster_lock,
            }),
            successor_janitor: None,
        };
        let started = Instant::now();
        cluster.run(&[&["up"], arguments].concat());
        println!("{label}: up after {:.1?}", started.elapsed());
        cluster
    }

    /// Refers to an existing cluster in this directory. Dropping the value does not stop the cluster.
    pub fn at(directory: &Path) -> Self {
        Self {
            directory: directory.to_owned(),
            environment: Vec::new(),
            owned: None,
            successor_janitor: None,
        }
    }

    /// Writes the files of a second cluster with the same master key, for a restore, and starts no process. `arguments`
    /// are for `up`. Drop the result before this cluster.
    ///
    /// # Panics
    /// If the script fails.
    #[must_use]
    pub fn prepare_successor(&self, arguments: &[&str]) -> Self {
        let directory = self.directory.with_file_name("successor");
        fs::create_dir(&directory).expect("create the directory");
        let key = "master.key";
        fs::copy(self.directory.join(key), directory.join(key)).expect("copy the master key");
        let successor = Self {
            environment: self.environment.clone(),
            owned: None,
            successor_janitor: Some(Janitor::over(&directory)),
            directory,
        };
        successor.run(&[&["up", "--no-start"], arguments].concat());
        successor
    }

    /// Directory of the cluster's data, logs and configuration.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Path of `cluster.json`.
    pub fn file(&self) -> PathBuf {
        self.directory.join("cluster.json")
    }

    /// Reads `cluster.json`.
    ///
    /// # Panics
    /// If the file cannot be read.
    pub fn description(&self) -> Description {
        Description::read(&self.file()).unwrap_or_else(|error| panic!("{error}"))
    }

    /// Creates a client for each gateway.
    pub fn clients(&self) -> Vec<S3Client> {
        self.description().clients()
    }

    /// Returns the cluster's root user, once for each gateway.
    pub fn roots(&self) -> Vec<Caller> {
        let description = self.description();
        let gateways = description.of_role(Role::Gateway);
        gateways
            .map(|gateway| Caller::new(gateway.address, description.signer()))
            .collect()
    }

    /// Runs the cluster script and returns its standard output.
    ///
    /// # Errors
    /// If the script fails.
    pub fn try_run(&self, arguments: &[&str]) -> Result<String, ScriptError> {
        let output = self.script(arguments).output().expect("start the script");
        stdout_or_error(&output).map_err(|message| ScriptError {
            command: arguments.join(" "),
            message,
        })
    }

    /// Like [`Cluster::try_run`].
    ///
    /// # Panics
    /// If the script fails.
    pub fn run(&self, arguments: &[&str]) -> String {
        self.try_run(arguments)
            .unwrap_or_else(|error| panic!("{error}"))
    }

    /// Runs the script's command `start`, `stop` or `kill` for these processes, and checks that it took
    /// effect.
    ///
    /// # Panics
    /// If the script fails or has no effect.
    pub fn control<Name: AsRef<str>>(&self, command: &str, names: &[Name]) {
        let names: Vec<&str> = names.iter().map(AsRef::as_ref).collect();
        self.run(&[&[command], names.as_slice()].concat());
        let description = self.description();
        for name in names {
            let runs = description.process(name).pid.is_some();
            assert_eq!(runs, command == "start", "{name} after {command}");
        }
    }

    /// Kills processes directly, because the script would take a tenth of a second to start. `cluster.json`
    /// is out of date until the script is called again.
    ///
    /// # Panics
    /// If a process does not run, or does not exit.
    pub fn kill<Name: AsRef<str>>(&self, names: &[Name]) {
        let description = self.description();
        let pids: Vec<Pid> = names
            .iter()
            .map(|name| running(description.process(name.as_ref())))
            .collect();
        for pid in &pids {
            kill_process(*pid, Signal::KILL).expect("kill a process that runs");
        }
        for pid in pids {
            assert!(
                wait::until(KILL_TIMEOUT, || is_dead(pid)),
                "{pid:?} does not exit"
            );
        }
    }

    /// Kills a process and restarts it after about `pause`. The script that restarts it is launched before
    /// the kill, so that the script's startup time does not lengthen the pause. Returns the time from the
    /// kill to the start of the new process.
    ///
    /// # Panics
    /// If the process is not running, or the script fails.
    pub fn kill_and_restart(&self, name: &str, pause: Duration) -> Duration {
        let lock = self.lock();
        let mut starter = self.script(&["start", name]);
        let starter = starter.stdout(Stdio::piped()).stderr(Stdio::piped());
        let starter = starter.spawn().expect("start the script");
        let waits = || waits_for_lock(starter.id());
        assert!(wait::until(KILL_TIMEOUT, waits), "the script does not wait");

        let killed_at = boot_millis();
        let kill_time = Instant::now();
        self.kill(&[name]);
        thread::sleep(pause.saturating_sub(kill_time.elapsed()));
        drop(lock);
        let output = starter.wait_with_output().expect("wait for the script");
        if let Err(error) = stdout_or_error(&output) {
            panic!("cluster start {name}: {error}");
        }
        let pid = running(self.description().process(name));
        let restarted_at = start_millis(pid).expect("a process that was just started");
        Duration::from_millis(restarted_at.saturating_sub(killed_at))
    }

    /// Returns the state of the cluster from `cairn admin status`; `None` if the command has no result.
    pub fn try_status(&self) -> Option<Status> {
        let output = self.admin(&["status", "--json"]);
        if output.stdout.is_empty() {
            print!("no status: {}", String::from_utf8_lossy(&output.stderr));
        }
        // The exit code is ignored: it reports cluster problems, which tests cause on purpose.
        serde_json::from_slice(&output.stdout).ok()
    }

    /// Waits until the state of the cluster fulfils a condition, and returns it.
    ///
    /// # Panics
    /// If the condition is not fulfilled within a minute. The message contains the last state.
    #[track_caller]
    pub fn wait_for_status(&self, what: &str, mut holds: impl FnMut(&Status) -> bool) -> Status {
        let mut last = None;
        let found = wait::poll(TIMEOUT, || {
            let status = self.try_status()?;
            if holds(&status) {
                return Some(status);
            }
            last = Some(status);
            None
        });
        found.unwrap_or_else(|| {
            panic!("not fulfilled within {TIMEOUT:?}: {what}; last state: {last:#?}")
        })
    }

    /// Waits until every group has a leader, and returns the state of the cluster.
    ///
    /// # Panics
    /// If a group has no leader for a minute.
    #[track_caller]
    pub fn status(&self) -> Status {
        self.wait_for_status("every group has a leader", Status::is_led)
    }

    /// Runs `cairn admin` for this cluster.
    ///
    /// # Panics
    /// If the binary does not exist.
    pub fn admin(&self, arguments: &[&str]) -> Output {
        let mut command = Command::new(binary().unwrap_or_else(|error| panic!("{error}")));
        command.arg("admin").arg("--cluster").arg(self.file());
        command.args(arguments).stdin(Stdio::null());
        command.output().expect("start the binary")
    }

    /// Like [`Cluster::admin`], but returns the standard output.
    ///
    /// # Panics
    /// If the command fails.
    #[track_caller]
    pub fn admin_stdout(&self, arguments: &[&str]) -> String {
        let output = self.admin(arguments);
        assert!(output.status.success(), "admin {arguments:?}: {output:?}");
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    /// Waits until all running gateways report that the cluster accepts writes.
    ///
    /// # Panics
    /// If a gateway does not report that within a minute.
    pub fn wait_until_writable(&self) {
        let description = self.description();
        let gateways = description.of_role(Role::Gateway);
        for gateway in gateways.filter(|gateway| gateway.pid.is_some()) {
            let mut last = None;
            let writes = wait::until(TIMEOUT, || {
                last = gateway.health("/-/writable");
                matches!(last, Some((200, _)))
            });
            assert!(writes, "{} cannot write: {last:?}", gateway.name);
        }
    }

    /// Fetches the metrics of all processes of a role; unavailable processes are skipped.
    pub fn scrapes(&self, role: Role) -> Vec<(String, Scrape)> {
        let description = self.description();
        description
            .of_role(role)
            .filter_map(|process| Some((process.name.clone(), process.scrape()?)))
            .collect()
    }

    /// Returns the sum of a counter over all processes of a role.
    pub fn metric_sum(&self, role: Role, name: &str, labels: &[(&str, &str)]) -> u64 {
        let scrapes = self.scrapes(role);
        scrapes
            .iter()
            .map(|(_, scrape)| scrape.count(name, labels))
            .sum()
    }

    /// Returns the log of a process, from all its runs.
    pub fn log_of(&self, name: &str) -> String {
        let mut logs = self.logs().into_iter();
        let log = logs.find(|(process, _)| process == name);
        log.map_or_default(|(_, log)| log)
    }

    /// Returns the log lines that report a panic or an error, except those that contain one of `expected`.
    pub fn error_lines(&self, expected: &[&str]) -> Vec<String> {
        let mut error_lines = Vec::new();
        for (name, log) in self.logs() {
            let lines = log.lines().filter(|line| reports_error(line));
            let unexpected =
                lines.filter(|line| !expected.iter().any(|known| line.contains(known)));
            error_lines.extend(unexpected.map(|line| format!("{name}: {line}")));
        }
        error_lines
    }

    /// Ends a test: asserts that the logs contain no unexpected errors.
    ///
    /// # Panics
    /// If the logs contain unexpected errors.
    #[track_caller]
    pub fn finish(self, expected: &[&str]) {
        assert_eq!(self.error_lines(expected), Vec::<String>::new());
    }

    /// Builds a command that runs the cluster script with these arguments.
    pub fn script(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(script_path());
        command
            .arg("--dir")
            .arg(&self.directory)
            .args(arguments)
            .env("CLUSTER_PORTS", ports::for_clusters())
            .envs(self.environment.iter().cloned())
            .env(
                "CAIRN_BIN",
                binary().unwrap_or_else(|error| panic!("{error}")),
            )
            .stdin(Stdio::null());
        command
    }

    /// Takes the cluster script's lock, so that the script blocks until the returned file is closed.
    fn lock(&self) -> File {
        let path = self.directory.join(".lock");
        let file = OpenOptions::new().write(true).open(path);
        let file = file.expect("open the lock of the script");
        flock(&file, FlockOperation::LockExclusive).expect("take the lock of the script");
        file
    }

    fn logs(&self) -> Vec<(String, String)> {
        let entries = fs::read_dir(self.directory.join("logs"))
            .into_iter()
            .flatten();
        let mut paths: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
        paths.sort();
        let read = |path: &PathBuf| {
            let name = path.file_stem().unwrap_or_default().to_string_lossy();
            let text = fs::read(path).unwrap_or_default();
            (
                name.into_owned(),
                String::from_utf8_lossy(&text).into_owned(),
            )
        };
        paths.iter().map(read).collect()
    }

    fn show_logs(&self) {
        for (name, log) in self.logs() {
            let lines: Vec<&str> = log.lines().collect();
            let from = lines.len().saturating_sub(TAIL_LINES);
            println!("--- {name}, {} lines", lines.len());
            for (number, line) in lines.iter().enumerate() {
                if number >= from || reports_error(line) {
                    println!("{line}");
                }
            }
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if (self.owned.is_some() || self.successor_janitor.is_some()) && thread::panicking() {
            self.show_logs();
        }
    }
}

fn script_path() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/local/cluster")
}

/// Returns the standard output of a successful command, or the status and standard error of a failed one.
fn stdout_or_error(output: &Output) -> Result<String, String> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() {
        return Ok(text(&output.stdout));
    }
    Err(format!("{}: {}", output.status, text(&output.stderr)))
}

fn running(process: &Process) -> Pid {
    let pid = process.pid.and_then(|pid| i32::try_from(pid).ok());
    let pid = pid.and_then(Pid::from_raw);
    pid.unwrap_or_else(|| panic!("{} does not run", process.name))
}

/// Whether a process has exited completely. A zombie that still has other threads does not count, because
/// those threads may keep its sockets open.
fn is_dead(pid: Pid) -> bool {
    stat(pid).is_none_or(|fields| {
        let threads = fields.get(17).and_then(|count| count.parse::<u64>().ok());
        fields.first().is_some_and(|state| state == "Z") && threads.is_none_or(|count| count <= 1)
    })
}

/// Returns the start time of a process in milliseconds since boot.
fn start_millis(pid: Pid) -> Option<u64> {
    // The start time is field 22 of `stat`, and `stat()` returns the fields from the third on. The unit is
    // always 1/100 s in user space.
    let ticks: u64 = stat(pid)?.get(19)?.parse().ok()?;
    Some(ticks * 10)
}

/// Returns the fields of `/proc/PID/stat` after the process name, which may contain any characters.
fn stat(pid: Pid) -> Option<Vec<String>> {
    let path = format!("/proc/{}/stat", pid.as_raw_nonzero());
    let text = fs::read_to_string(path).ok()?;
    let (_, rest) = text.rsplit_once(')')?;
    Some(rest.split_whitespace().map(str::to_owned).collect())
}

/// Returns the milliseconds since boot.
fn boot_millis() -> u64 {
    let text = fs::read_to_string("/proc/uptime").unwrap_or_default();
    let seconds = text.split_whitespace().next().unwrap_or_default();
    // The value has two decimal places.
    let digits: String = seconds.chars().filter(char::is_ascii_digit).collect();
    digits
        .parse::<u64>()
        .map_or(0, |hundredths| hundredths * 10)
}

/// Whether a process waits for a file lock.
fn waits_for_lock(pid: u32) -> bool {
    let locks = fs::read_to_string("/proc/locks").unwrap_or_default();
    let pid = pid.to_string();
    let mut waiting = locks.lines().filter(|line| line.contains("-> FLOCK"));
    waiting.any(|line| line.split_whitespace().any(|word| word == pid))
}
