//! `cairn dev` as a child process: started, checked for readiness, stopped or killed, and never left running.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::OnceLock;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::caller::Caller;
use crate::client::S3Client;
use crate::metrics::Scrape;
use crate::scratch::{Scratch, binaries};
use crate::sign::Signer;
use crate::{connection, ports, tool, wait};

/// Access key of every server that tests start.
pub const ACCESS_KEY: &str = "CAIRNTESTACCESSKEY01";
/// Secret key of [`ACCESS_KEY`].
pub const SECRET_KEY: &str = "only-for-tests-4f1d8e0b7a2c";
/// Region that requests are signed for.
pub const REGION: &str = "us-east-1";

/// Timeout for a server to become ready. A normal start takes well under a second, but recovery after a kill
/// can be slow on a busy machine with two cores.
const READY_TIMEOUT: Duration = Duration::from_mins(1);
const STEP_TIMEOUT: Duration = Duration::from_secs(2);

/// Timeout for `cairn admin`. With `--wait`, it covers a whole backup, scrub or conversion on a busy machine.
const ADMIN_TIMEOUT: Duration = Duration::from_mins(2);

/// Variable that shortens the polling intervals of a server. Servers inherit it from the test.
const POLLING_DIVISOR: &str = "CAIRN_TEST_POLLING_DIVISOR";

/// Command line and environment of a server. The ports stay the same over restarts.
#[derive(Clone, Debug)]
pub struct Options {
    /// `dev` or `serve`.
    pub subcommand: &'static str,
    /// Directories, one disk each.
    pub disks: Vec<PathBuf>,
    /// Environment variables in addition to the credentials. Variables of this process that would configure
    /// the server are not passed on.
    pub environment: Vec<(String, String)>,
    /// Arguments after the directories and addresses.
    pub arguments: Vec<String>,
    /// Listen address of S3.
    pub s3: SocketAddr,
    /// Listen address of the console, metrics and readiness.
    pub console: SocketAddr,
    /// Working directory, with `stdout.log` and `stderr.log`.
    pub home: PathBuf,
    /// Wrapper command that execs the server, such as `prlimit --as=…`; may be empty.
    pub prefix: Vec<String>,
    /// Whether the server gets [`ACCESS_KEY`] and [`SECRET_KEY`] as its root keys.
    pub has_root_keys: bool,
    /// Whether `arguments` is the whole command line. If so, the subcommand, the directories and the addresses are not
    /// passed, and the test must make the server listen on `s3` and `console` in another way.
    pub is_whole_command: bool,
}

/// Running server. Dropping it kills the process.
#[derive(Debug)]
pub struct Server {
    child: Child,
    options: Options,
    started: Instant,
}

/// Reason why a server did not become ready.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The binary does not exist.
    #[error("no server binary at {0}: run `cargo build --bin cairn`, or set CAIRN_BIN")]
    NoBinary(PathBuf),
    /// The process could not be started.
    #[error("start the server through setpriv: {0}")]
    Spawn(#[source] io::Error),
    /// The server exited before it was ready.
    #[error("the server exited with {status} before it was ready; last log lines:\n{log}")]
    ServerExit {
        /// Exit code, or the signal that ended the process.
        status: ExitStatus,
        /// Last lines of standard output and standard error.
        log: String,
    },
    /// The server was not ready in time.
    #[error("the server was not ready after {READY_TIMEOUT:?}; last log lines:\n{log}")]
    NotReady {
        /// Last lines of standard output and standard error.
        log: String,
    },
}

/// Result of a server that exited by itself.
#[derive(Debug)]
pub struct ServerExit {
    /// Exit code, or the signal that ended the process.
    pub status: ExitStatus,
    /// Standard error.
    pub stderr: String,
}

impl Options {
    /// Creates options with free ports and a home directory in `scratch`.
    ///
    /// # Panics
    /// If the home directory cannot be created.
    pub fn new(scratch: &Scratch, disks: Vec<PathBuf>) -> Self {
        let home = scratch.path().join("home");
        fs::create_dir_all(&home).expect("create the server's home");
        Self {
            subcommand: "dev",
            disks,
            environment: Vec::new(),
            arguments: Vec::new(),
            s3: ports::free(),
            console: ports::free(),
            home,
            prefix: Vec::new(),
            has_root_keys: true,
            is_whole_command: false,
        }
    }

    /// Adds an environment variable.
    #[must_use]
    pub fn env(mut self, name: &str, value: &str) -> Self {
        self.environment.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Adds command-line arguments.
    #[must_use]
    pub fn args(mut self, arguments: &[&str]) -> Self {
        self.arguments
            .extend(arguments.iter().map(|argument| (*argument).to_owned()));
        self
    }

    /// Starts the server without `CAIRN_ROOT_ACCESS_KEY` and `CAIRN_ROOT_SECRET_KEY`.
    #[must_use]
    pub fn without_root_keys(mut self) -> Self {
        self.has_root_keys = false;
        self
    }

    /// Replaces the whole command line. See [`Options::is_whole_command`].
    #[must_use]
    pub fn whole_command(mut self, arguments: &[&str]) -> Self {
        self.is_whole_command = true;
        self.arguments.clear();
        self.args(arguments)
    }

    fn command(&self, binary: &Path) -> io::Result<Command> {
        // `setpriv` makes the kernel kill the server when the parent dies. It then execs the server, so the
        // process id stays the same.
        let mut command = Command::new("setpriv");
        command
            .args(["--pdeathsig", "KILL", "--"])
            .args(&self.prefix)
            .arg(binary);
        if !self.is_whole_command {
            command
                .arg(self.subcommand)
                .args(&self.disks)
                .args(["--address", &self.s3.to_string()])
                .args(["--console-address", &self.console.to_string()]);
        }
        command
            .args(&self.arguments)
            .current_dir(&self.home)
            .stdin(Stdio::null())
            .stdout(append(&self.home.join("stdout.log"))?)
            .stderr(append(&self.home.join("stderr.log"))?);
        remove_server_variables(&mut command);
        command.envs(std::env::var_os(POLLING_DIVISOR).map(|value| (POLLING_DIVISOR, value)));
        command.env("XDG_STATE_HOME", self.home.join("state"));
        if self.has_root_keys {
            command
                .env("CAIRN_ROOT_ACCESS_KEY", ACCESS_KEY)
                .env("CAIRN_ROOT_SECRET_KEY", SECRET_KEY);
        }
        command.envs(self.environment.iter().cloned());
        Ok(command)
    }
}

impl Server {
    /// Starts a server and waits until it is ready.
    ///
    /// # Panics
    /// If [`Server::try_start`] fails. The message contains the end of the log.
    pub fn start(options: &Options) -> Self {
        Self::try_start(options).unwrap_or_else(|error| panic!("{error}"))
    }

    /// Starts a server and waits up to 60 seconds until it is ready. Blocks the thread.
    ///
    /// # Errors
    /// If the binary is missing, or if the server exits or is not ready in time. No process is left running.
    pub fn try_start(options: &Options) -> Result<Self, StartError> {
        let mut server = Self::spawn(options)?;
        let ready = wait::poll(READY_TIMEOUT, || {
            if let Ok(Some(status)) = server.child.try_wait() {
                return Some(Err(status));
            }
            server.is_ready().then_some(Ok(()))
        });
        match ready {
            Some(Ok(())) => Ok(server),
            Some(Err(status)) => Err(StartError::ServerExit {
                status,
                log: server.log_tail(),
            }),
            None => Err(StartError::NotReady {
                log: server.log_tail(),
            }),
        }
    }

    /// Starts a server without waiting for readiness.
    ///
    /// # Errors
    /// If the binary is missing, or the process cannot be started.
    pub fn spawn(options: &Options) -> Result<Self, StartError> {
        let binary = binary()?;
        let command = options.command(&binary).map_err(StartError::Spawn)?;
        let started = Instant::now();
        let child = spawn_from_lasting_thread(command).map_err(StartError::Spawn)?;
        Ok(Self {
            child,
            options: options.clone(),
            started,
        })
    }

    /// Options with which the server was started.
    pub fn options(&self) -> &Options {
        &self.options
    }

    /// Time at which the process was started.
    pub fn started(&self) -> Instant {
        self.started
    }

    /// Process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Signer with the root credentials.
    pub fn signer(&self) -> Signer {
        signer()
    }

    /// Creates a client with the root credentials.
    pub fn client(&self) -> S3Client {
        S3Client::new(self.options.s3.to_string(), signer())
    }

    /// Whether the readiness endpoint returns 200.
    pub fn is_ready(&self) -> bool {
        connection::fetch(self.options.console, "/-/ready", STEP_TIMEOUT)
            .is_ok_and(|response| response.status == 200)
    }

    /// Fetches the current metrics.
    ///
    /// # Panics
    /// If the server does not return them.
    pub fn scrape(&self) -> Scrape {
        self.try_scrape().expect("fetch the metrics")
    }

    /// Fetches the current metrics; `None` if the server does not return them, for example because it has
    /// exited.
    pub fn try_scrape(&self) -> Option<Scrape> {
        let timeout = STEP_TIMEOUT * 5;
        let response = connection::fetch(self.options.console, "/metrics", timeout).ok()?;
        (response.status == 200).then(|| Scrape::parse(&response.text()))
    }

    /// Kills the process with `SIGKILL` and waits until it has exited.
    ///
    /// # Panics
    /// If the process does not exist.
    pub fn kill(mut self) {
        self.child.kill().expect("kill the server");
        self.child.wait().expect("wait for the server");
    }

    /// Sends `SIGTERM`.
    ///
    /// # Panics
    /// If the process does not exist.
    pub fn send_sigterm(&self) {
        let pid = Pid::from_child(&self.child);
        kill_process(pid, Signal::TERM).expect("signal the server");
    }

    /// Sends `SIGHUP`.
    ///
    /// # Panics
    /// If the process does not exist.
    pub fn send_sighup(&self) {
        let pid = Pid::from_child(&self.child);
        kill_process(pid, Signal::HUP).expect("signal the server");
    }

    /// Sends `SIGTERM` and waits until the process has exited.
    ///
    /// # Panics
    /// If the process does not exit within the timeout.
    pub fn terminate(self, timeout: Duration) -> ExitStatus {
        self.send_sigterm();
        self.wait(timeout)
    }

    /// Waits until the process has exited.
    ///
    /// # Panics
    /// If the process does not exit within the timeout. The message contains the end of the log.
    pub fn wait(mut self, timeout: Duration) -> ExitStatus {
        let ended = wait::poll(timeout, || self.child.try_wait().ok().flatten());
        ended.unwrap_or_else(|| {
            let log = self.log_tail();
            panic!("the server has not exited after {timeout:?}; last log lines:\n{log}")
        })
    }

    /// Returns the output of `cairn admin status --json`.
    ///
    /// # Panics
    /// If the command does not exit within two minutes, or has no output.
    pub fn admin_status(&self) -> String {
        let ran = self.admin(&["status", "--json"]);
        assert!(!ran.stdout.is_empty(), "{}", ran.stderr);
        ran.stdout
    }

    /// Returns the cluster's root user.
    pub fn root(&self) -> Caller {
        Caller::new(self.options.s3, signer())
    }

    /// Creates an account with a number of 12 digits, and returns its root.
    ///
    /// # Panics
    /// If `cairn admin` fails.
    pub fn add_account(&self, name: &str, number: &str) -> Caller {
        self.add_with_key(name, &["account", "create", name, "--id", number])
    }

    /// Creates a standalone user, who owns buckets and needs no policy for them.
    ///
    /// # Panics
    /// If `cairn admin` fails.
    pub fn add_standalone_user(&self, id: &str) -> Caller {
        self.add_with_key(id, &["user", "create", "--standalone", id])
    }

    /// Runs a command that adds a user or an account, with keys that are derived from `name`.
    ///
    /// # Panics
    /// If the command fails.
    pub fn add_with_key(&self, name: &str, command: &[&str]) -> Caller {
        let access_key = format!("{name}key");
        let secret_key = format!("{name}-secret");
        let file = tempfile::NamedTempFile::new().expect("create a temporary file");
        std::fs::write(&file, &secret_key).expect("write the secret key");
        let path = file.path().to_string_lossy();
        let key = ["--access-key", &access_key, "--secret-key-file", &path];
        let ran = self.admin(&[command, &key].concat());
        assert!(ran.status.success(), "{}", ran.stderr);
        self.root().with_key(&access_key, &secret_key)
    }

    /// Runs `cairn admin` with these arguments and the root credentials against this server.
    ///
    /// # Panics
    /// If the command does not exit within two minutes.
    pub fn admin(&self, arguments: &[&str]) -> tool::ToolOutput {
        self.admin_with(arguments, &[])
    }

    /// Like [`Server::admin`], with further environment variables.
    ///
    /// # Panics
    /// If the command does not exit within two minutes.
    pub fn admin_with(&self, arguments: &[&str], variables: &[(&str, &str)]) -> tool::ToolOutput {
        let console = self.options.console.to_string();
        let configure = |command: &mut Command| {
            command
                .arg("admin")
                .args(arguments)
                .args(["--console-address", &console])
                .env("CAIRN_ROOT_ACCESS_KEY", ACCESS_KEY)
                .env("CAIRN_ROOT_SECRET_KEY", SECRET_KEY)
                .envs(variables.iter().copied());
        };
        let program = binary().expect("the server was started from this binary");
        tool::run(&program, configure, ADMIN_TIMEOUT)
    }

    /// Returns the lines that report a panic or an error, from the logs of all starts.
    pub fn error_lines(&self) -> Vec<String> {
        self.log()
            .lines()
            .filter(|line| reports_error(line))
            .map(str::to_owned)
            .collect()
    }

    /// Returns standard output and standard error of all starts.
    pub fn log(&self) -> String {
        let read = |name: &str| fs::read(self.options.home.join(name)).unwrap_or_default();
        let joined = [read("stdout.log"), read("stderr.log")].concat();
        String::from_utf8_lossy(&joined).into_owned()
    }

    /// Returns the last 40 log lines, for messages of failed assertions.
    pub fn log_tail(&self) -> String {
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        let from = lines.len().saturating_sub(40);
        lines.get(from..).unwrap_or_default().join("\n")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("last log lines of the server:\n{}", self.log_tail());
        }
        // Both calls fail only if the process no longer exists.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Creates a signer with the root credentials of all test servers.
pub fn signer() -> Signer {
    Signer {
        access_key: ACCESS_KEY.to_owned(),
        secret_key: SECRET_KEY.to_owned(),
        region: REGION.to_owned(),
    }
}

/// Returns the server binary: `CAIRN_BIN`, or `cairn` beside the other binaries of cargo.
///
/// # Errors
/// If the file does not exist.
pub fn binary() -> Result<PathBuf, StartError> {
    let path =
        std::env::var_os("CAIRN_BIN").map_or_else(|| binaries().join("cairn"), PathBuf::from);
    // Absolute, because the server starts in its own working directory.
    match path.canonicalize() {
        Ok(found) if found.is_file() => Ok(found),
        _ => Err(StartError::NoBinary(path)),
    }
}

/// Starts a server that is expected to exit by itself, and returns its exit status and standard error.
///
/// # Errors
/// If the process cannot be started.
///
/// # Panics
/// If the process does not exit within the timeout.
pub fn run_until_exit(options: &Options, timeout: Duration) -> Result<ServerExit, StartError> {
    let server = Server::spawn(options)?;
    let stderr = options.home.join("stderr.log");
    let status = server.wait(timeout);
    let stdout = fs::read(stderr).unwrap_or_default();
    Ok(ServerExit {
        status,
        stderr: String::from_utf8_lossy(&stdout).into_owned(),
    })
}

/// Keeps a command from inheriting the variables that configure a server: Cairn's own, and their aliases.
pub fn remove_server_variables(command: &mut Command) {
    const PREFIXES: [&str; 11] = [
        "CAIRN_",
        "MINIO_",
        "RUSTFS_",
        "LOCALSTACK_",
        "AWS_",
        "ROOT_",
        "S3_BUCKET",
        "DEFAULT_BUCKETS",
        "initialBuckets",
        "SERVICES",
        "EAGER_SERVICE_LOADING",
    ];
    for (name, _) in std::env::vars_os() {
        if PREFIXES
            .iter()
            .any(|prefix| name.to_string_lossy().starts_with(prefix))
        {
            command.env_remove(name);
        }
    }
}

/// Whether a log line reports a panic or an error.
pub fn reports_error(line: &str) -> bool {
    line.contains("panicked at") || line.contains(" ERROR ") || line.contains("\"level\":\"ERROR\"")
}

fn append(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).open(path)
}

type SpawnRequest = (Command, SyncSender<io::Result<Child>>);

/// Spawns a child from a thread that lives as long as this process. With `--pdeathsig`, the
/// kernel kills a child when the *thread* that started it ends, and test threads end with their test.
pub(crate) fn spawn_from_lasting_thread(command: Command) -> io::Result<Child> {
    static SPAWNER: OnceLock<SyncSender<SpawnRequest>> = OnceLock::new();
    let spawner = SPAWNER.get_or_init(|| {
        let (requests, inbox) = sync_channel::<SpawnRequest>(16);
        thread::spawn(move || {
            for (mut command, reply) in inbox {
                // The receiver waits below, so sending cannot fail.
                let _ = reply.send(command.spawn());
            }
        });
        requests
    });
    let (reply, response) = sync_channel(1);
    let thread_ended = "the spawning thread has ended";
    spawner
        .send((command, reply))
        .map_err(|_| io::Error::other(thread_ended))?;
    response
        .recv()
        .map_err(|_| io::Error::other(thread_ended))?
}
