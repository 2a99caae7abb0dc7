//! `cairn admin alerts`, which shows the channels and the open alerts, and sends a test message.

use std::fmt;
use std::process::ExitCode;

use anyhow::Result;
use cairn_admin::alerting::{AlertsReport, PATH, Severity, TEST_PATH};
use cairn_admin_api::printable;
use cairn_admin_api::status::{ChannelStatus, ClusterStatus};
use cairn_admin_api::units::Time;
use cairn_status::alerts::TestResult;
use clap::Subcommand;

use super::{Cli, exit_code, request};
use crate::text::{Table, Text};

/// Line about a store without a channel or a heartbeat.
const NOBODY: &str =
    "alerts: none are set, so nobody is notified of a problem; see `cairn admin alerts --help`";

/// Subcommand of `cairn admin alerts`.
#[derive(Debug, Clone, Copy, Subcommand)]
pub(crate) enum AlertsCommand {
    /// Show the channels, their last deliveries, and the open alerts.
    ///
    /// Exits with 2 if the last attempt of a channel has failed.
    Status,
    /// Send a test message through every channel, and a heartbeat.
    ///
    /// Waits up to 30 seconds for the receivers. Exits with 2 if one of them fails, and with 1 if none is set.
    Test,
}

pub(super) fn run(cli: &Cli, command: Option<AlertsCommand>) -> Result<ExitCode> {
    match command {
        None | Some(AlertsCommand::Status) => {
            let report: AlertsReport = request(cli.api.get(PATH))?;
            cli.print(&report, || report.text())?;
            Ok(exit_code(
                channels_of(&report).iter().all(|one| one.error.is_none()),
            ))
        }
        Some(AlertsCommand::Test) => {
            let results: Vec<TestResult> =
                request(cli.api.post(TEST_PATH, &serde_json::Map::new()))?;
            cli.print(&results, || results.iter().map(result_line).collect())?;
            Ok(exit_code(results.iter().all(|one| one.error.is_none())))
        }
    }
}

/// Returns the line of the status for a store that sends no alerts.
pub(super) fn status_line(status: &ClusterStatus) -> Option<&'static str> {
    let server = status.server.as_ref();
    let could_send = server.is_none_or(|server| server.mode.sends_alerts());
    (could_send && !status.alerts.as_ref()?.is_set()).then_some(NOBODY)
}

impl Text for AlertsReport {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.status.is_set() {
            writeln!(f, "{NOBODY}")?;
        } else if self.is_quiet {
            writeln!(
                f,
                "nothing is sent until a client writes, because the store is quiet: if it is the real one, run `cairn recover --real`\n"
            )?;
        } else if let Some(sender) = &self.status.sender {
            writeln!(f, "sent by {}\n", printable::line(sender))?;
        }
        if self.status.is_set() {
            let channels = channels_of(self);
            let table = Table::of(&channels)
                .column("CHANNEL", |one| &one.name)
                .column("STATE", |one| state(one))
                .optional("LAST DELIVERY", |one| one.delivered_ms.map(Time))
                .column("DESTINATION", |one| &one.destination);
            writeln!(f, "{}", table.finish())?;
            write_open(self, f)?;
        }
        for finding in &self.findings {
            write!(f, "\nwarning: {}", printable::line(&finding.message))?;
        }
        Ok(())
    }
}

fn write_open(report: &AlertsReport, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    if report.open.is_empty() {
        return writeln!(f, "no open alerts");
    }
    let table = Table::of(&report.open)
        .column("OPEN ALERT", |alert| &alert.title)
        .column("LEVEL", |alert| match alert.severity {
            Severity::Warning => "warning",
            Severity::Problem => "problem",
        })
        .column("SINCE", |alert| Time(alert.since.as_millis()))
        .column("ABOUT", |alert| &alert.about);
    f.write_str(&table.finish())
}

fn channels_of(report: &AlertsReport) -> Vec<&ChannelStatus> {
    let status = &report.status;
    status.channels.iter().chain(&status.heartbeat).collect()
}

const fn state(channel: &ChannelStatus) -> &'static str {
    match (&channel.error, channel.delivered_ms) {
        (Some(_), _) => "failing",
        (None, Some(_)) => "ok",
        (None, None) => "untested",
    }
}

fn result_line(result: &TestResult) -> String {
    let name = &result.name;
    let destination = &result.destination;
    let line = match &result.error {
        None => format!("{name}: sent to {destination}"),
        Some(error) => format!("{name}: FAILED: {error}"),
    };
    format!("{}\n", printable::line(&line))
}
