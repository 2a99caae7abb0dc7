//! `cairn admin requests`, and the conditions that it shares with `cairn admin trace`.

use std::fmt;
use std::net::IpAddr;

use anyhow::{Result, bail};
use cairn_admin::MissingProcess;
use cairn_admin::requests::{
    GatewayRequest, KeptRequests, PATH, RequestSearch, StatusRange, TraceFilter, meaning,
};
use cairn_admin_api::printable;
use cairn_admin_api::units::{Micros, Size, Time, counted};
use cairn_config::Period;
use cairn_runtime::{millis, text};
use clap::Args;

use super::{Cli, report_line, request};
use crate::text::{Table, Text};

/// Maximum number of rows of each table.
const ROWS_MAX: usize = 20;

/// Conditions for requests. A request must meet all of them.
#[derive(Debug, Args)]
pub(crate) struct FilterArguments {
    /// Only requests for this bucket.
    #[arg(long, value_name = "NAME")]
    bucket: Option<String>,
    /// Only requests of this user, as `cairn admin top` names it, or of this ARN.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Only requests from this IP address.
    #[arg(long, value_name = "IP")]
    address: Option<IpAddr>,
    /// Only this operation, such as `PutObject`.
    #[arg(long, value_name = "NAME")]
    operation: Option<String>,
    /// Only these statuses, such as 403 or 4xx,5xx.
    #[arg(long, value_name = "STATUS", value_delimiter = ',')]
    status: Vec<StatusRange>,
    /// Only requests that took at least this long, such as 200ms or 2s.
    #[arg(long, value_name = "DURATION")]
    slower_than: Option<Period>,
}

/// Arguments of `cairn admin requests`.
#[derive(Debug, Args)]
pub(crate) struct RequestsArguments {
    /// Id of a request to explain, from the list or from the client's x-amz-request-id.
    #[arg(conflicts_with = "FilterArguments")]
    id: Option<String>,
    #[command(flatten)]
    filter: FilterArguments,
}

/// Text about one request.
struct Explanation<'a> {
    found: &'a GatewayRequest,
    slow_threshold_ms: u64,
}

impl FilterArguments {
    pub(super) fn filter(&self) -> TraceFilter {
        let duration_ms = self.slower_than.map_or(0, |period| millis(period.get()));
        TraceFilter {
            bucket: self.bucket.clone(),
            user: self.user.clone(),
            client: self.address.map(|address| address.to_canonical()),
            operation: self.operation.clone(),
            statuses: self.status.clone(),
            duration_us_min: duration_ms.saturating_mul(1000),
            ..TraceFilter::default()
        }
    }
}

impl Text for KeptRequests {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_missing(f, &self.missing)?;
        write_table(f, "still running", &self.running)?;
        write_table(f, "slow requests, the newest first", &self.slow)?;
        write_table(f, "slow only because of their clients", &self.slow_clients)?;
        let causes = self.causes();
        if !causes.is_empty() {
            writeln!(f, "most of the time went to:")?;
            for (cause, count) in causes.iter().take(ROWS_MAX) {
                writeln!(f, "  {cause}, in {}", counted(*count, "slow request"))?;
            }
        }
        let lists = [&self.slow, &self.running, &self.slow_clients];
        let Some(first) = lists.into_iter().flatten().next() else {
            let threshold = Micros(self.slow_threshold_ms.saturating_mul(1000));
            writeln!(
                f,
                "no slow requests: none that matches took {threshold} or longer (log.slow_request)"
            )?;
            return writeln!(
                f,
                "To watch faster ones: cairn admin trace --slower-than 100ms"
            );
        };
        let id = printable::quote(&first.request.request_id);
        writeln!(f, "To explain one: cairn admin requests {id}")?;
        writeln!(f, "To see who causes the load: cairn admin top")
    }
}

impl Text for Explanation<'_> {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let found = self.found;
        let request = &found.request;
        writeln!(f, "{}\n", found.explanation())?;
        let phases = found.phases();
        let percent = |time_us: u64| time_us.saturating_mul(100) / request.duration_us.max(1);
        let table = Table::of(&phases)
            .column("PHASE", |(phase, _)| phase.name())
            .column("TIME", |(_, time_us)| Micros(*time_us))
            .column("SHARE", |(_, time_us)| format!("{}%", percent(*time_us)))
            .column("MEANING", |(phase, _)| meaning(*phase));
        writeln!(f, "{}", table.finish())?;
        let bytes = format!(
            "{} received, {} sent",
            Size(request.received_bytes),
            Size(request.sent_bytes)
        );
        let target = format!("{} {}", request.operation, found.target());
        for (label, value) in [
            ("request", Some(target)),
            ("time", Some(Time(request.time_ms).to_string())),
            ("status", Some(found.outcome())),
            ("error", request.message.clone()),
            ("user", Some(found.user().to_owned())),
            ("address", request.client.map(|client| client.to_string())),
            ("program", request.user_agent.clone()),
            ("bytes", Some(bytes)),
            ("gateway", Some(found.gateway.clone())),
        ] {
            if let Some(value) = value.filter(|value| !value.is_empty()) {
                writeln!(f, "{label:8} {}", printable::line(&value))?;
            }
        }
        match found.advice(self.slow_threshold_ms) {
            Some(advice) => writeln!(f, "\n{advice}"),
            None => Ok(()),
        }
    }
}

pub(super) fn run(cli: &Cli, arguments: &RequestsArguments) -> Result<()> {
    let id = arguments.id.as_deref().map(text::unquote);
    let search = RequestSearch {
        id: id.map(str::to_owned),
        filter: arguments.filter.filter(),
    };
    let kept: KeptRequests = request(cli.api.post(PATH, &search))?;
    let Some(id) = id else {
        return cli.print(&kept, || kept.text());
    };
    let Some(found) = &kept.found else {
        for missing in &kept.missing {
            report_line(&missing_line(missing));
        }
        let id = printable::name(id);
        bail!("request {id} is not kept. {}", kept.reason_for_absence());
    };
    let explanation = Explanation {
        found,
        slow_threshold_ms: kept.slow_threshold_ms,
    };
    cli.print(&kept, || explanation.text())
}

pub(super) fn missing_line(missing: &MissingProcess) -> String {
    printable::line(&format!("without {}: {}", missing.process, missing.reason))
}

/// Writes a line for each process that has not responded.
pub(super) fn write_missing(f: &mut fmt::Formatter<'_>, missing: &[MissingProcess]) -> fmt::Result {
    let mut lines = missing.iter().map(missing_line);
    lines.try_for_each(|line| writeln!(f, "{line}"))
}

fn write_table(f: &mut fmt::Formatter<'_>, title: &str, list: &[GatewayRequest]) -> fmt::Result {
    if list.is_empty() {
        return Ok(());
    }
    let table = Table::of(list.get(..ROWS_MAX).unwrap_or(list))
        .column("TIME", |one| Time(one.request.time_ms))
        .column("ID", |one| &one.request.request_id)
        .column("USER", GatewayRequest::user)
        .column("OPERATION", |one| &one.request.operation)
        .column("STATUS", GatewayRequest::outcome)
        .column("DURATION", |one| Micros(one.request.duration_us))
        .column("MOSTLY", GatewayRequest::cause)
        .column("BUCKET/KEY", |one| printable::name(one.target()));
    write!(f, "{title}:\n{}", table.finish())?;
    if list.len() > ROWS_MAX {
        writeln!(f, "and {} more (see --json)", list.len() - ROWS_MAX)?;
    }
    writeln!(f)
}
