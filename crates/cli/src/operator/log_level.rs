//! `cairn admin log-level`.

use std::fmt;
use std::process::ExitCode;

use anyhow::{Result, bail};
use cairn_admin::log_level::{LevelChange, LevelRequest, LogLevels, PATH};
use cairn_admin_api::units::span;
use cairn_config::Period;
use cairn_runtime::trace::{OVERRIDE_DURATION_MAX, OverrideError};
use cairn_runtime::{log_filter, millis};
use clap::Args;

use super::requests::write_missing;
use super::{Cli, exit_code, request};
use crate::text::{Table, Text};

/// Arguments of `cairn admin log-level`.
#[derive(Debug, Args)]
pub(crate) struct LogLevelArguments {
    /// New level, such as debug, or levels by module as in log.filter. Without it, the levels are shown.
    #[arg(value_parser = parse_level)]
    level: Option<String>,
    /// Time after which the configured level returns, at most 24h.
    #[arg(
        long = "for",
        value_name = "DURATION",
        default_value = "10m",
        requires = "level"
    )]
    duration: Period,
    /// Return to the configured level now.
    #[arg(long, conflicts_with = "level")]
    reset: bool,
    /// Only this gateway, metadata node or storage node of a cluster.
    #[arg(long, value_name = "NAME")]
    process: Option<String>,
}

impl Text for LogLevels {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut table = Table::of(&self.processes);
        if self.processes.iter().any(|one| !one.process.is_empty()) {
            table = table.column("PROCESS", |one| &one.process);
        }
        let table = table
            .column("CONFIGURED", |one| &one.configured)
            .optional("TEMPORARY", |one| one.temporary.as_ref())
            .optional("ENDS IN", |one| {
                // Rounded up, so that a new level shows the requested time.
                let remaining_ms = one.remaining_ms.saturating_add(999);
                one.temporary.is_some().then(|| span(remaining_ms))
            });
        if !self.processes.is_empty() {
            f.write_str(&table.finish())?;
        }
        write_missing(f, &self.missing)
    }
}

/// Exits with 2 if a process has not responded.
pub(super) fn run(cli: &Cli, arguments: &LogLevelArguments) -> Result<ExitCode> {
    let duration = arguments.duration.get();
    if duration.as_secs() == 0 || duration > OVERRIDE_DURATION_MAX {
        bail!("--for: {}", OverrideError::Duration);
    }
    let change = match &arguments.level {
        Some(filter) => LevelChange::Set {
            filter: filter.clone(),
            duration_ms: millis(duration),
        },
        None if arguments.reset => LevelChange::Reset,
        None => LevelChange::Keep,
    };
    let process = arguments.process.clone();
    let levels: LogLevels = request(cli.api.post(PATH, &LevelRequest { process, change }))?;
    cli.print(&levels, || levels.text())?;
    Ok(exit_code(levels.missing.is_empty()))
}

fn parse_level(typed: &str) -> Result<String, String> {
    let valid = log_filter::normalize(typed).map(|_| typed.to_owned());
    valid.ok_or_else(|| format!("must be {}", log_filter::EXPECTED))
}
