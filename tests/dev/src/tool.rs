//! Runs external programs for tests. Each run has a timeout, and no program is left running.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::thread;
use std::time::Duration;

use crate::server::spawn_from_lasting_thread;
use crate::wait;

/// Result of a program.
#[derive(Debug)]
pub struct ToolOutput {
    /// Exit code, or the signal that ended the process.
    pub status: ExitStatus,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
}

/// Runs a program until it exits, without standard input. `configure` sets its arguments and environment.
/// Blocks the thread.
///
/// # Panics
/// If the program cannot be started, or does not exit within the timeout; in this case it is killed.
pub fn run(program: &Path, configure: impl FnOnce(&mut Command), timeout: Duration) -> ToolOutput {
    // The kernel kills the program when this process dies.
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "--"]).arg(program);
    configure(&mut command);
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = spawn_from_lasting_thread(command)
        .unwrap_or_else(|error| panic!("start {}: {error}", program.display()));
    let stdout = thread::spawn(text_of(child.stdout.take()));
    let stderr = thread::spawn(text_of(child.stderr.take()));
    let status = wait::poll(timeout, || child.try_wait().ok().flatten());
    if status.is_none() {
        // Both calls fail only if the process no longer exists.
        let _ = child.kill();
        let _ = child.wait();
    }
    let text = |reader: thread::JoinHandle<String>| reader.join().unwrap_or_default();
    let stdout = text(stdout);
    let stderr = text(stderr);
    let status = status.unwrap_or_else(|| {
        panic!(
            "{} has not exited after {timeout:?}; its output:\n{stdout}\n{stderr}",
            program.display()
        )
    });
    ToolOutput {
        status,
        stdout,
        stderr,
    }
}

/// Returns the Python interpreter that has boto3 and `NumPy`.
///
/// # Panics
/// If the interpreter does not exist.
#[track_caller]
pub fn python() -> PathBuf {
    let given = std::env::var_os("CAIRN_TEST_PYTHON").map(PathBuf::from);
    let path = given.unwrap_or_else(|| cache().join("venv/bin/python"));
    assert!(
        path.is_file(),
        "no Python with boto3 at {}: run `make setup`, or set CAIRN_TEST_PYTHON",
        path.display()
    );
    path
}

/// Returns the directory in which `make setup` installs the tools.
pub fn cache() -> PathBuf {
    let home = std::env::var_os("HOME").map_or_else(|| "/root".into(), PathBuf::from);
    std::env::var_os("CAIRN_CACHE").map_or_else(|| home.join(".cache/cairn"), PathBuf::from)
}

/// Reads a pipe to its end.
fn text_of(pipe: Option<impl Read>) -> impl FnOnce() -> String {
    move || {
        let mut bytes = Vec::new();
        // On a read error, the text up to the error is enough.
        let _ = pipe.map(|mut pipe| pipe.read_to_end(&mut bytes));
        String::from_utf8_lossy(&bytes).into_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_returns_status_and_both_outputs() {
        let arguments = |command: &mut Command| {
            command.args(["-c", "echo out; echo err >&2; exit 3"]);
        };
        let ran = run(Path::new("sh"), arguments, Duration::from_secs(10));
        assert_eq!(ran.status.code(), Some(3));
        assert_eq!(
            (ran.stdout.as_str(), ran.stderr.as_str()),
            ("out\n", "err\n")
        );
    }

    #[test]
    #[should_panic(expected = "has not exited")]
    fn hanging_program_is_killed_after_timeout() {
        let arguments = |command: &mut Command| {
            command.arg("600");
        };
        run(Path::new("sleep"), arguments, Duration::from_millis(200));
    }
}
