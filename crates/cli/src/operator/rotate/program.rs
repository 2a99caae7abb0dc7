//! Runs `ssh`, `kubectl` and `systemctl`. Secrets go to their standard input, never into their arguments.

use std::io::Write;
use std::process::{Command, Output, Stdio};
use std::thread;

use anyhow::{Context, Result, anyhow};

/// Runs a program with `input`, and returns its standard output if it succeeds. Blocks.
pub(super) fn run(command: &mut Command, input: &str) -> Result<String> {
    let output = attempt(command, input)?;
    if !output.status.success() {
        return Err(failure(&output));
    }
    String::from_utf8(output.stdout).context("the output is not UTF-8")
}

/// Runs a program with `input`, whatever its exit code. Blocks.
pub(super) fn attempt(command: &mut Command, input: &str) -> Result<Output> {
    command.stdin(Stdio::piped());
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let spawned = command.spawn();
    let mut child =
        spawned.with_context(|| format!("cannot run {}", command.get_program().display()))?;
    let mut stdin = child.stdin.take().expect("the input is piped above");
    thread::scope(|scope| {
        // If the program ends without reading, its exit code has the reason.
        scope.spawn(move || stdin.write_all(input.as_bytes()));
        Ok(child.wait_with_output()?)
    })
}

/// Returns the messages of a program that has failed, in one line.
pub(super) fn failure(output: &Output) -> anyhow::Error {
    let messages = String::from_utf8_lossy(&output.stderr);
    match messages.split_whitespace().collect::<Vec<_>>().as_slice() {
        [] => anyhow!("{}", output.status),
        words => anyhow!(words.join(" ")),
    }
}
