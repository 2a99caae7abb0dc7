//! `cairn admin top`.

use std::fmt;
use std::io::{self, IsTerminal};
use std::time::Duration;

use anyhow::Result;
use cairn_admin::top::{Busy, PATH, Top, Window};
use cairn_admin_api::printable;
use cairn_admin_api::units::{Size, Time, counted, span};
use cairn_config::Period;
use clap::Args;

use super::requests::write_missing;
use super::{Cli, block_on, request};
use crate::text::{Table, Text, write_screen};

/// Number of rows of each table. With three tables, the text fits a screen of 32 lines.
const ROWS_MAX: usize = 6;

/// Pause between two updates of the screen.
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);

/// Arguments of `cairn admin top`.
#[derive(Debug, Args)]
pub(crate) struct TopArguments {
    /// Time to cover, from 1m to 15m [default: 5m].
    #[arg(long, value_name = "DURATION")]
    last: Option<Period>,
    /// Print once, also on a terminal.
    #[arg(long)]
    once: bool,
}

impl Text for Top {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let busiest = &self.busiest;
        let total = &busiest.total;
        writeln!(
            f,
            "{} in the {} before {}: {} per second, {}; {} received, {} sent",
            counted(total.requests, "request"),
            span(self.span_ms()),
            Time(self.until_ms),
            self.request_rate(total),
            counted(total.errors, "error"),
            Size(total.received_bytes),
            Size(total.sent_bytes),
        )?;
        write_missing(f, &self.missing)?;
        write_table(f, self, "USER", &busiest.users)?;
        write_table(f, self, "BUCKET", &busiest.buckets)?;
        write_table(f, self, "ADDRESS", &busiest.addresses)?;
        let Some(user) = busiest.users.first() else {
            return Ok(());
        };
        let filter = printable::option("--user", &user.name);
        writeln!(f, "\nTo see why requests are slow: cairn admin requests")?;
        writeln!(f, "To watch a user: cairn admin trace {filter}")?;
        match busiest.buckets.first() {
            Some(bucket) => writeln!(
                f,
                "To limit a bucket: cairn admin bucket quota {} --requests-per-second COUNT",
                printable::quote(&bucket.name)
            ),
            None => Ok(()),
        }
    }
}

/// Prints the load once. On a terminal, updates it until the command is interrupted, also during outages.
pub(super) fn run(cli: &Cli, arguments: &TopArguments) -> Result<()> {
    let window = arguments.last.map_or(Window::DEFAULT, |last| Window {
        minutes: last.get().as_secs().div_ceil(60),
    });
    let top: Top = request(cli.api.post(PATH, &window))?;
    if arguments.once || cli.json || !io::stdout().is_terminal() {
        return cli.print(&top, || top.text());
    }
    block_on(async {
        let mut text = top.text();
        while write_screen(&text)? {
            tokio::time::sleep(REFRESH_INTERVAL).await;
            text = match cli.api.post::<Top>(PATH, &window).await {
                Err(error) if error.is_transient() => format!("{error}\n"),
                top => top?.text(),
            };
        }
        Ok(())
    })?
}

fn write_table(f: &mut fmt::Formatter<'_>, top: &Top, head: &str, list: &[Busy]) -> fmt::Result {
    if list.is_empty() {
        return Ok(());
    }
    let rate = |bytes: u64| format!("{}/s", Size(top.per_second(bytes)));
    let table = Table::of(list.get(..ROWS_MAX).unwrap_or(list))
        .column(head, |busy| printable::name(&busy.name))
        .column("REQUESTS/S", |busy| top.request_rate(&busy.usage))
        .column("RECEIVED", |busy| rate(busy.usage.received_bytes))
        .column("SENT", |busy| rate(busy.usage.sent_bytes))
        .column("ERRORS", |busy| busy.usage.errors)
        .column("SHARE OF TIME", |busy| {
            format!("{}%", top.time_percent(&busy.usage))
        });
    write!(f, "\n{}", table.finish())?;
    if list.len() > ROWS_MAX {
        writeln!(f, "and {} more (see --json)", list.len() - ROWS_MAX)?;
    }
    Ok(())
}
