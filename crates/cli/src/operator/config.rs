//! `cairn admin config`, which shows and changes the settings that the store keeps, and checks a configuration file.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, io, thread};

use anyhow::{Context, Result, bail, ensure};
use cairn_admin::config::{
    CHANGE_PATH, Change, ChangeOutcome, PATH, SettingRow, SettingsReport, Source,
};
use cairn_admin_api::peer::CommandError;
use cairn_admin_api::{ErrorCode, printable};
use cairn_config::store_wide::{self, Area, Values, is_within};
use cairn_config::{Config, Environment};
use cairn_runtime::SystemClock;
use cairn_types::mode::Mode;
use clap::Subcommand;
use serde::Serialize;

use super::steps::POLL_INTERVAL;
use super::{Cli, block_on, consent, print, report_line, request, secret_input};
use crate::text::{Table, Text};

/// Value that stands for a line of standard input.
const STANDARD_INPUT: &str = "-";

/// Time for which a change waits for a store that is starting or electing a leader.
const START_TIMEOUT: Duration = Duration::from_mins(1);

/// Subcommand of `cairn admin config`.
#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Show the settings, and the files and variables that pin them (the default).
    ///
    /// Secrets are never shown.
    Show {
        /// Show only this setting or section, such as `backup` or `tiers.cold`.
        name: Option<String>,
        /// Also show the settings that have their default.
        #[arg(long)]
        all: bool,
    },
    /// Change settings, all of them or none.
    ///
    /// A new place is written to and a new channel gets a test message first. If that fails, nothing is changed. The
    /// names are those of the configuration file. A bucket of another server also takes `secret_key`. A new address
    /// needs its password, token or secret key again.
    Set {
        /// Settings with their values. The value `-` is read from standard input, which keeps a secret out of the
        /// shell's history.
        #[arg(required = true, value_name = "NAME=VALUE")]
        settings: Vec<String>,
        /// Remove this setting or section in the same step.
        #[arg(long, value_name = "NAME")]
        unset: Vec<String>,
        /// Try no place or channel.
        #[arg(long)]
        force: bool,
        /// Agree to a change that lowers the protection of data. Without a terminal, such a change needs this.
        #[arg(long)]
        yes: bool,
    },
    /// Return settings to their defaults, or remove whole sections.
    Unset {
        /// Settings or sections, such as `backup.endpoint` or `alerts.webhooks.chat`.
        #[arg(required = true, value_name = "NAME")]
        names: Vec<String>,
        /// Try no place or channel.
        #[arg(long)]
        force: bool,
        /// Agree to a change that lowers the protection of data. Without a terminal, such a change needs this.
        #[arg(long)]
        yes: bool,
    },
    /// Check a configuration file, without a server.
    ///
    /// The `CAIRN_` variables of this shell apply on top of the file, as they do for a server. Exits with 1 if a
    /// setting is unknown or invalid.
    Check {
        /// Configuration file.
        file: PathBuf,
    },
}

/// Result of `cairn admin config set` or `unset`, with the word for what it did.
struct Changed<'a> {
    verb: &'static str,
    outcome: &'a ChangeOutcome,
}

/// Result of `cairn admin config check`.
#[derive(Serialize)]
struct CheckedFile {
    pinned: Vec<String>,
    warnings: Vec<String>,
}

pub(super) fn run(
    cli: impl Fn() -> Result<Cli>,
    json: bool,
    command: Option<&ConfigCommand>,
) -> Result<()> {
    match command.unwrap_or(&ConfigCommand::Show {
        name: None,
        all: false,
    }) {
        ConfigCommand::Show { name, all } => show(&cli()?, name.as_deref(), *all),
        ConfigCommand::Set {
            settings,
            unset,
            force,
            yes,
        } => {
            let change = Change {
                set: read_values(settings, secret_input::read_line)?,
                unset: unset.clone(),
                force: *force,
                yes: *yes,
                ..Change::default()
            };
            send(&cli()?, change)
        }
        ConfigCommand::Unset { names, force, yes } => {
            let change = Change {
                unset: names.clone(),
                force: *force,
                yes: *yes,
                ..Change::default()
            };
            send(&cli()?, change)
        }
        ConfigCommand::Check { file } => {
            let checked = check(file)?;
            print(json, &checked, || {
                format!("{} is valid\n{}", file.display(), checked.text())
            })
        }
    }
}

fn show(cli: &Cli, scope: Option<&str>, shows_defaults: bool) -> Result<()> {
    let mut report: SettingsReport = request(cli.api.get(PATH))?;
    if let Some(scope) = scope {
        report.settings.retain(|row| is_within(&row.name, scope));
        if report.settings.is_empty() && Area::of(scope).is_none() {
            store_wide::check_name(scope).map_err(anyhow::Error::msg)?;
        }
    }
    report.settings.retain(|row| {
        shows_defaults
            || row.source != Source::Default
            || !row.pins.is_empty()
            || Some(row.name.as_str()) == scope
    });
    cli.print(&report, || report.text())
}

fn send(cli: &Cli, mut change: Change) -> Result<()> {
    let outcome: ChangeOutcome = consent::send(|yes| {
        change.yes |= yes;
        outlast_start(|| block_on(cli.api.post(CHANGE_PATH, &change)))
    })?;
    let verb = if change.set.is_empty() {
        "removed"
    } else {
        "changed"
    };
    cli.print(&outcome, || {
        Changed {
            verb,
            outcome: &outcome,
        }
        .text()
    })
}

/// Repeats a change for as long as the store replies that it cannot take one yet, and so has changed nothing.
fn outlast_start<T>(
    mut attempt: impl FnMut() -> Result<Result<T, CommandError>>,
) -> Result<Result<T, CommandError>> {
    let clock = SystemClock::shared();
    let deadline = clock.monotonic() + START_TIMEOUT;
    let mut is_announced = false;
    loop {
        let error = match attempt()? {
            Err(error)
                if matches!(
                    error.code(),
                    Some(ErrorCode::Starting | ErrorCode::Unavailable)
                ) =>
            {
                error
            }
            response => return Ok(response),
        };
        if clock.monotonic() >= deadline {
            return Ok(Err(error));
        }
        if !is_announced {
            report_line(&format!("waiting: {error}"));
            is_announced = true;
        }
        thread::sleep(POLL_INTERVAL);
    }
}

/// Splits arguments of the form `NAME=VALUE`. No error repeats an argument, which may be a misplaced secret.
fn read_values(
    arguments: &[String],
    mut read_line: impl FnMut(&str) -> io::Result<String>,
) -> Result<Values> {
    let mut values = Values::new();
    for (number, argument) in (1..).zip(arguments) {
        let Some((name, typed)) = argument.split_once('=') else {
            bail!(
                "argument {number} lacks `=`: write NAME=VALUE without spaces, as in backup.retention=30d"
            );
        };
        store_wide::check_name(name).map_err(anyhow::Error::msg)?;
        let value = match typed {
            STANDARD_INPUT => read_line(name).context("read standard input")?,
            _ => typed.to_owned(),
        };
        let earlier = values.insert(name.to_owned(), value);
        ensure!(earlier.is_none(), "{name} is named twice");
    }
    Ok(values)
}

/// Makes the checks of a start that need neither keys nor directories.
fn check(file: &Path) -> Result<CheckedFile> {
    let environment = Environment::of_process()?;
    let mut config = Config::load(Some(file), &environment)?;
    let mut warnings = Vec::new();
    if config.cluster.members.is_empty() {
        // Only `cairn dev` takes the settings for tests.
        if let Err(error) = config.set_mode(Mode::Serve) {
            warnings.push(error.to_string());
        }
        if let Err(error) = config.require_real_days(&environment) {
            warnings.push(error.to_string());
        }
        warnings.extend(config.check_one_server()?.iter().map(ToString::to_string));
    } else {
        config.members()?;
        config.pool_profile()?;
        config.require_real_days(&environment)?;
    }
    let pins = config.pins();
    for (name, pin) in pins.iter().filter(|(name, _)| name.ends_with("_file")) {
        if let Err(error) = std::fs::metadata(&pin.value) {
            warnings.push(format!("cannot find {} ({name}): {error}", pin.value));
        }
    }
    Ok(CheckedFile {
        pinned: pins.into_keys().collect(),
        warnings,
    })
}

impl Text for SettingsReport {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.settings.is_empty() {
            writeln!(f, "nothing is set: see `cairn admin config set --help`")?;
        } else {
            let table = Table::of(&self.settings)
                .column("SETTING", |row| &row.name)
                .column("VALUE", |row| &row.value)
                .column("SOURCE", source);
            f.write_str(&table.finish())?;
        }
        write_warnings(&self.warnings, f)
    }
}

impl Text for Changed<'_> {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { verb, outcome } = self;
        for line in &outcome.tried {
            writeln!(f, "{}", printable::line(line))?;
        }
        if outcome.changed.is_empty() {
            writeln!(
                f,
                "nothing was changed: the settings were like that already"
            )?;
        } else {
            writeln!(f, "{verb} {}", printable::line(&outcome.changed.join(", ")))?;
        }
        write_warnings(&outcome.warnings, f)
    }
}

impl Text for CheckedFile {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.pinned.is_empty() {
            writeln!(f, "it pins {}", self.pinned.join(", "))?;
        }
        write_warnings(&self.warnings, f)
    }
}

/// Describes where a value comes from, and the pins that do not apply.
fn source(row: &SettingRow) -> String {
    let (applied, waiting): (Vec<_>, Vec<_>) = row
        .pins
        .iter()
        .partition(|pin| row.source == Source::Pinned && pin.value == row.value);
    let places: Vec<String> = applied.iter().map(ToString::to_string).collect();
    let mut parts = vec![match row.source {
        Source::Default => "default".to_owned(),
        Source::Store => "store".to_owned(),
        Source::Pinned if places.is_empty() => "last agreed pin".to_owned(),
        Source::Pinned => format!("pinned by {}", places.join(" and ")),
    }];
    parts.extend(waiting.iter().map(|pin| format!("{} by {pin}", pin.value)));
    parts.join("; but ")
}

fn write_warnings(warnings: &[String], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    for warning in warnings {
        writeln!(f, "warning: {}", printable::line(warning))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(arguments: &[&str]) -> Result<Values> {
        let arguments: Vec<String> = arguments.iter().map(|text| (*text).to_owned()).collect();
        let mut lines = ["first", "second"].into_iter();
        read_values(&arguments, |_| Ok(lines.next().unwrap().to_owned()))
    }

    #[test]
    fn change_waits_for_a_start_but_is_not_repeated_after_an_unknown_outcome() {
        let mut codes = [
            ErrorCode::Starting,
            ErrorCode::Unavailable,
            ErrorCode::Incomplete,
        ]
        .into_iter();
        let response = outlast_start::<()>(|| {
            let code = codes.next().unwrap();
            Ok(Err(CommandError::Refused {
                status: code.status(),
                code: Some(code),
                text: String::new(),
            }))
        });
        assert_eq!(
            response.unwrap().unwrap_err().code(),
            Some(ErrorCode::Incomplete)
        );
    }

    #[test]
    fn dash_takes_a_line_of_the_input_and_a_value_may_contain_equals_signs() {
        let arguments = [
            "backup.secret_key=-",
            "alerts.heartbeat_url=https://a/?b=c",
            "alerts.smtp_password=-",
        ];
        let values: Vec<_> = read(&arguments).unwrap().into_values().collect();
        assert_eq!(values, ["https://a/?b=c", "second", "first"]);
    }

    #[test]
    fn mistakes_repeat_no_value() {
        for arguments in [
            &["backup.secret_key", "hush"][..],
            &["backup.secret_key=a", "hush"],
            &["backup.secret=hush"],
            &["backup.secret_key=hush", "backup.secret_key=hush"],
        ] {
            assert!(!read(arguments).unwrap_err().to_string().contains("hush"));
        }
    }
}
