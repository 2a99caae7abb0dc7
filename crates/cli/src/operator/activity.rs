//! `cairn admin activity`.

mod jobs;

use std::fmt;

use anyhow::Result;
use cairn_admin::activity::{Activity, FailedRequest, LogLine, PATH, Reported};
use cairn_admin_api::printable;
use cairn_admin_api::units::{Size, Time, counted};

use super::requests::write_missing;
use super::{Cli, request};
use crate::text::Text;

/// Maximum number of lines of each list.
const LINES_MAX: usize = 20;

fn write_list<T>(
    f: &mut fmt::Formatter<'_>,
    title: &str,
    list: &[Reported<T>],
    names_process: bool,
    describe: fn(&T) -> (Time, String),
) -> fmt::Result {
    if !list.is_empty() {
        writeln!(f, "\n{title}:")?;
    }
    for reported in list.iter().take(LINES_MAX) {
        let (time, text) = describe(&reported.entry);
        // Anybody can choose the key of a failing request. A line feed must not forge a line.
        let text = printable::line(&text);
        write!(f, "  {time} ")?;
        if names_process {
            write!(f, "{} ", reported.process)?;
        }
        writeln!(f, "{}", text.trim_end())?;
    }
    match list.len().saturating_sub(LINES_MAX) {
        0 => Ok(()),
        more => writeln!(f, "  and {more} more (see --json)"),
    }
}

fn log_line(line: &LogLine) -> (Time, String) {
    let level = if line.is_error { "ERROR" } else { "WARN" };
    let repeats = match line.count {
        1 => String::new(),
        count => format!(" ({count} times)"),
    };
    let text = format!("{level} {}{repeats} {}", line.message, line.details);
    (Time(line.time_ms), text)
}

fn request_line(request: &FailedRequest) -> (Time, String) {
    let path = [&request.bucket, &request.key].map(Option::as_deref);
    let reason = request.reason.as_ref().map(|reason| format!("({reason})"));
    let path: Vec<&str> = path.into_iter().flatten().collect();
    let text = format!(
        "{} {} /{}: {} {}: {} {}",
        request.request_id,
        request.operation,
        path.join("/"),
        request.status,
        request.code,
        request.message,
        reason.unwrap_or_default()
    );
    (Time(request.time_ms), text)
}

impl Text for Activity {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let total = self.total(..);
        writeln!(
            f,
            "since {}: {}, {}, {}; {} received, {} sent",
            Time(self.since_ms),
            counted(total.requests, "request"),
            counted(total.server_errors, "server error"),
            counted(total.client_errors, "client error"),
            Size(total.received_bytes),
            Size(total.sent_bytes),
        )?;
        if let (Some(median), Some(tail)) = (total.percentile(50), total.percentile(99)) {
            writeln!(
                f,
                "duration: median {median:.1?}, 99th percentile {tail:.1?}"
            )?;
        }
        write_missing(f, &self.missing)?;
        let is_cluster = !self.is_one_server;
        jobs::write(f, &self.jobs, is_cluster)?;
        write_list(f, "warnings", &self.warnings, is_cluster, log_line)?;
        write_list(
            f,
            "server errors",
            &self.server_errors,
            is_cluster,
            request_line,
        )?;
        write_list(
            f,
            "client errors",
            &self.client_errors,
            is_cluster,
            request_line,
        )
    }
}

pub(super) fn run(cli: &Cli, lists_all_jobs: bool) -> Result<()> {
    let activity: Activity = request(cli.api.get(PATH))?;
    cli.print(&activity, || {
        let mut shown = activity.clone();
        if !lists_all_jobs {
            jobs::keep_failing(&mut shown.jobs);
        }
        shown.text()
    })
}
