//! `cairn admin trace`. Requests go to standard output, and notes about the trace to standard error.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::num::NonZeroU64;
use std::time::Duration;

use anyhow::{Result, bail};
use cairn_admin::requests::{GatewayRequest, Phase, TraceFilter};
use cairn_admin::trace::{PATH, SILENCE_TIMEOUT, TraceEvent};
use cairn_admin_api::peer::Lines;
use cairn_admin_api::printable;
use cairn_admin_api::units::{Micros, counted};
use cairn_config::Period;
use cairn_s3::date::format_iso8601;
use cairn_types::time::Timestamp;
use clap::Args;

use super::requests::{FilterArguments, missing_line};
use super::{Cli, block_on, report_line};
use crate::text::write_stdout;

/// Pause before each attempt to continue an interrupted trace.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(1);

/// Arguments of `cairn admin trace`.
#[derive(Debug, Args)]
pub(crate) struct TraceArguments {
    #[command(flatten)]
    filter: FilterArguments,
    /// End after this many requests.
    #[arg(long, value_name = "COUNT")]
    count: Option<NonZeroU64>,
    /// End after this time, such as 10s or 5m [default: at Ctrl-C].
    #[arg(long = "for", value_name = "DURATION")]
    duration: Option<Period>,
}

/// Output of a trace.
struct Printer {
    is_json: bool,
    /// Number of requests after which the trace ends.
    count_max: Option<NonZeroU64>,
    count: u64,
    /// Gateways whose requests are included.
    gateways: BTreeSet<String>,
}

/// Prints requests until a limit is reached or the output is closed. Once a server has responded, outages do not
/// end the command.
pub(super) fn run(cli: &Cli, arguments: &TraceArguments) -> Result<()> {
    let duration = arguments.duration.map_or(Duration::MAX, Period::get);
    if duration.is_zero() {
        bail!("--for must be longer than 0");
    }
    let filter = arguments.filter.filter();
    let printer = Printer {
        is_json: cli.json,
        count_max: arguments.count,
        count: 0,
        gateways: BTreeSet::new(),
    };
    block_on(async {
        let lines = cli.api.open(PATH, &filter).await?;
        let following = follow(cli, &filter, lines, printer);
        let ended = tokio::time::timeout(duration, following).await;
        ended.unwrap_or(Ok(()))
    })?
}

async fn follow(
    cli: &Cli,
    filter: &TraceFilter,
    mut lines: Lines,
    mut printer: Printer,
) -> Result<()> {
    loop {
        match lines.read(2 * SILENCE_TIMEOUT).await {
            Ok(event) => {
                if !printer.print(event)? {
                    return Ok(());
                }
            }
            Err(error) if error.is_transient() => {
                report_line("the trace is interrupted, and misses requests: connecting again");
                printer.gateways.clear();
                lines = reconnect(cli, filter).await?;
            }
            Err(error) => return Err(error.into()),
        }
    }
}

async fn reconnect(cli: &Cli, filter: &TraceFilter) -> Result<Lines> {
    loop {
        tokio::time::sleep(RECONNECT_INTERVAL).await;
        match cli.api.open(PATH, filter).await {
            Err(error) if error.is_transient() => {}
            opened => return Ok(opened?),
        }
    }
}

impl Printer {
    /// Returns whether the trace goes on.
    fn print(&mut self, event: TraceEvent) -> Result<bool> {
        match event {
            TraceEvent::Request(request) => {
                let line = if self.is_json {
                    printable::json(&serde_json::to_string(&request)?)
                } else {
                    request_line(&request)
                };
                self.count += 1;
                let is_last = self.count_max.is_some_and(|max| self.count >= max.get());
                return Ok(write_stdout(line + "\n")? && !is_last);
            }
            TraceEvent::Joined { gateway, .. } => {
                if self.gateways.insert(gateway.clone()) {
                    report_line(&format!("tracing {}", name_of(&gateway)));
                }
            }
            TraceEvent::Missing(missing) => {
                self.gateways.remove(&missing.process);
                report_line(&missing_line(&missing));
            }
            TraceEvent::Dropped { gateway, count } => report_line(&format!(
                "{} has left out {}, which came faster than they were read: add a filter",
                name_of(&gateway),
                counted(count, "request")
            )),
            TraceEvent::KeepAlive => {}
        }
        Ok(true)
    }
}

fn name_of(gateway: &str) -> &str {
    if gateway.is_empty() {
        "the server"
    } else {
        gateway
    }
}

fn request_line(traced: &GatewayRequest) -> String {
    let request = &traced.request;
    let address = request.client.map(|client| client.to_string());
    let phases = traced.phases().into_iter().map(|(phase, time_us)| {
        let time = format!("{} {}", phase.name(), Micros(time_us));
        match (phase, &traced.slowest_disk_name) {
            (Phase::Disks, Some(disk)) => format!("{time}, slowest {disk}"),
            _ => time,
        }
    });
    let mut line = format!(
        "{} {} {} {} {} {} {} ({}) {}",
        format_iso8601(Timestamp::from_millis(request.time_ms)),
        word(traced.user()),
        address.as_deref().unwrap_or("-"),
        request.operation,
        word(&traced.target()),
        traced.outcome(),
        Micros(request.duration_us),
        phases.collect::<Vec<_>>().join("; "),
        request.request_id,
    );
    if !traced.gateway.is_empty() {
        // Writing to a string cannot fail.
        let _ = write!(line, " {}", traced.gateway);
    }
    printable::line(&line)
}

/// Quotes a name with spaces, so that it cannot pass for further fields of a line.
fn word(name: &str) -> String {
    let shown = printable::name(name);
    if shown.contains([' ', '"']) {
        format!("\"{}\"", shown.replace('\\', r"\\").replace('"', "\\\""))
    } else {
        shown
    }
}
