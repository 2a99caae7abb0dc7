//! `cairn admin watch`.

use std::io::{self, IsTerminal};
use std::process::ExitCode;

use anyhow::{Result, bail};
use cairn_admin::listener::api;
use cairn_admin_api::peer::CommandError;
use cairn_admin_api::printable;
use cairn_admin_api::status::ClusterStatus;
use cairn_admin_api::units::Time;
use cairn_config::Period;
use cairn_runtime::SystemClock;
use clap::Args;
use serde_json::json;

use super::status::headlines;
use super::{Cli, block_on};
use crate::text::{Text, write_screen, write_stdout};

/// Lines of a status, each with the key of its subject.
type Headlines = Vec<(String, String)>;

/// Arguments of `cairn admin watch`.
#[derive(Debug, Args)]
pub(crate) struct WatchArguments {
    /// Pause between two checks.
    #[arg(long, value_name = "DURATION", default_value = "2s")]
    interval: Period,
}

/// Shows the status until the command is interrupted or its output is closed. Once a server has responded,
/// outages are shown too, and do not end the command.
pub(super) fn run(cli: &Cli, arguments: &WatchArguments) -> Result<ExitCode> {
    let interval = arguments.interval.get();
    if interval.is_zero() {
        bail!("--interval must be longer than 0");
    }
    let clock = SystemClock::shared();
    let is_screen = !cli.json && io::stdout().is_terminal();
    let mut shown = Headlines::new();
    block_on(async {
        loop {
            let status = match cli.api.get(api::STATUS).await {
                Err(error) if shown.is_empty() || !error.is_transient() => return Err(error.into()),
                status => status,
            };
            let time = Time(clock.now().as_millis());
            let lines = match &status {
                Ok(status) => headlines(status),
                Err(error) => with_outage(&shown, error),
            };
            let changes = changes(&shown, &lines);
            let text = match &status {
                Ok(status) if is_screen => format!("{time}\n{}\n", status.text()),
                Err(error) if is_screen => format!("{time}\n{error}\n"),
                _ if changes.is_empty() => String::new(),
                _ if cli.json => json_line(time, &changes, status.as_ref().ok()),
                _ => changes.iter().fold(String::new(), |text, line| {
                    text + &format!("{time} {line}\n")
                }),
            };
            shown = lines;
            let is_open = if is_screen {
                write_screen(&text)?
            } else {
                write_stdout(text)?
            };
            if !is_open {
                return Ok(ExitCode::SUCCESS);
            }
            tokio::time::sleep(interval).await;
        }
    })?
}

/// Returns the last lines with the error as the verdict. An outage does not end any finding.
fn with_outage(shown: &Headlines, error: &CommandError) -> Headlines {
    let mut lines = shown.clone();
    if let Some((_, verdict)) = lines.last_mut() {
        *verdict = format!("unknown: {error}");
    }
    lines
}

/// Returns the lines whose subject has ended, and then the lines that are new or different.
fn changes(before: &Headlines, after: &Headlines) -> Vec<String> {
    let ended = before
        .iter()
        .filter(|(key, _)| after.iter().all(|(other, _)| other != key));
    let ended = ended.map(|(_, line)| format!("ended: {line}"));
    let new = after.iter().filter(|line| !before.contains(line));
    ended.chain(new.map(|(_, line)| line.clone())).collect()
}

fn json_line(time: Time, changes: &[String], status: Option<&ClusterStatus>) -> String {
    let event = json!({"time_ms": time.0, "changes": changes, "status": status});
    printable::json(&format!("{event}\n"))
}
