//! `cairn admin events`.

use std::fmt;

use anyhow::Result;
use cairn_admin::events::{self, Target, TargetName};
use cairn_admin::feeds::cursor::{self, Acknowledged, CursorChange, CursorMoved, Movement};
use cairn_admin::feeds::{self, Selection};
use cairn_admin_api::peer::CommandError;
use cairn_admin_api::printable;
use cairn_admin_api::status::ConsumerStatus;
use cairn_admin_api::units::{Seconds, Time, counted};
use cairn_config::Period;
use cairn_runtime::millis;
use clap::{ArgGroup, Args, Subcommand};
use serde::Serialize;

use super::buckets::parse_name;
use super::{Cli, request};
use crate::text::Table;

#[derive(Debug, Subcommand)]
pub(crate) enum EventsCommand {
    /// Show the targets, undelivered events and errors (the default).
    ///
    /// Covers notifications, replication and access logs.
    Status {
        /// Name of a bucket [default: all].
        #[arg(value_parser = parse_name)]
        bucket: Option<String>,
    },
    /// Send a test event to a target, and wait until it is accepted.
    ///
    /// The console address must be that of a gateway.
    Test {
        /// Name of the target, as in `[events.targets.NAME]`.
        #[arg(value_name = "TARGET")]
        name: String,
    },
    /// Send the past events of a bucket again.
    ///
    /// Only the events that are still in the bucket's change feed can be sent.
    Replay {
        #[command(flatten)]
        consumer: ConsumerArguments,
        /// Only the changes after this sequence number.
        #[arg(long, value_name = "SEQUENCE")]
        after: Option<u64>,
        /// Only the changes within this time before now, such as 2h.
        #[arg(long, value_name = "DURATION", conflicts_with = "after")]
        since: Option<Period>,
    },
    /// Drop undelivered events of a bucket.
    ///
    /// Use this for an event that the target keeps rejecting.
    #[command(group(ArgGroup::new("amount").args(["count", "all"]).required(true)))]
    Skip {
        #[command(flatten)]
        consumer: ConsumerArguments,
        /// Number of the oldest pending changes to skip.
        #[arg(long)]
        count: Option<u64>,
        /// Skip all pending changes.
        #[arg(long)]
        all: bool,
    },
    /// End the warning about a bucket's missed changes.
    ///
    /// Resets the counts of missed changes.
    Acknowledge {
        /// Name of the bucket.
        #[arg(value_parser = parse_name)]
        bucket: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct ConsumerArguments {
    /// Name of the bucket.
    #[arg(value_parser = parse_name)]
    bucket: String,
    /// Name or ARN of the target, or ARN of the topic; needed if the bucket has several.
    #[arg(long)]
    target: Option<String>,
}

/// Runs a subcommand of `cairn admin events`.
pub(super) fn run(cli: &Cli, command: Option<&EventsCommand>) -> Result<()> {
    let (consumer, movement) = match command.unwrap_or(&EventsCommand::Status { bucket: None }) {
        EventsCommand::Status { bucket } => return status(cli, bucket.clone()),
        EventsCommand::Test { name } => {
            let body = TargetName { name: name.clone() };
            let target: Target = request(cli.api.post(events::TEST_PATH, &body))?;
            return cli.print(&target, || {
                format!("{} has acknowledged a test event", target.arn)
            });
        }
        EventsCommand::Acknowledge { bucket } => {
            let body = Selection {
                bucket: Some(bucket.clone()),
            };
            let done: Acknowledged = request(cli.api.post(cursor::ACKNOWLEDGE_PATH, &body))?;
            let missed = counted(done.missed, "missed change");
            return cli.print(&done, || format!("acknowledged {missed}"));
        }
        EventsCommand::Replay {
            consumer,
            since: Some(since),
            ..
        } => (consumer, Movement::ReplayLastMs(millis(since.get()))),
        EventsCommand::Replay {
            consumer, after, ..
        } => (
            consumer,
            after.map_or(Movement::ReplayAll, Movement::ReplayAfter),
        ),
        EventsCommand::Skip {
            consumer, count, ..
        } => (consumer, count.map_or(Movement::SkipAll, Movement::Skip)),
    };
    let body = CursorChange {
        bucket: consumer.bucket.clone(),
        target: consumer.target.clone(),
        movement,
    };
    let moved: CursorMoved = request(cli.api.post(cursor::MOVE_PATH, &body))?;
    cli.print(&moved, || movement_text(&moved))
}

fn status(cli: &Cli, bucket: Option<String>) -> Result<()> {
    let body = Selection { bucket };
    let consumers: Vec<ConsumerStatus> = request(cli.api.post(feeds::CONSUMERS_PATH, &body))?;
    let targets = request(async {
        // The backlog matters most when no gateway responds.
        let targets = cli.api.get(events::TARGETS_PATH).await;
        targets.or_else(|error: CommandError| error.is_transient().then_some(None).ok_or(error))
    })?;
    let status = EventsStatus { targets, consumers };
    cli.print(&status, || status.to_string())
}

/// Output of `cairn admin events status`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct EventsStatus {
    /// Targets of one gateway; `None` if no gateway has responded.
    pub(crate) targets: Option<Vec<Target>>,
    /// Consumers in the order of their buckets.
    pub(crate) consumers: Vec<ConsumerStatus>,
}

impl fmt::Display for EventsStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.targets.as_deref() {
            None => writeln!(
                f,
                "the targets are shown only by the console of a gateway\n"
            )?,
            Some([]) => writeln!(f, "no targets are configured\n")?,
            Some(targets) => writeln!(f, "{}", targets_table(targets))?,
        }
        if self.consumers.is_empty() {
            return f.write_str("no notifications, replication or access logs are configured");
        }
        writeln!(f, "{}", consumers_table(&self.consumers))?;
        for consumer in &self.consumers {
            if let (Some(error), Some(since)) = (&consumer.error, consumer.failing_since_ms) {
                writeln!(
                    f,
                    "{} fails since {}: {}",
                    consumer.subject(),
                    Time(since),
                    printable::foreign(error)
                )?;
            }
        }
        Ok(())
    }
}

fn targets_table(targets: &[Target]) -> String {
    Table::of(targets)
        .column("TARGET", |target| &target.name)
        .column("TYPE", |target| &target.kind)
        .column("ARN", |target| &target.arn)
        .finish()
}

fn consumers_table(consumers: &[ConsumerStatus]) -> String {
    Table::of(consumers)
        .column("BUCKET", |one| &one.bucket)
        .column("KIND", |one| &one.kind)
        .column("TO", |one| &one.name)
        .column("STATE", |one| {
            match (one.error.is_some(), one.is_draining) {
                (true, true) => "removed, failing",
                (true, false) => "failing",
                (false, true) => "removed",
                (false, false) => "ok",
            }
        })
        .column("CURSOR", |one| one.cursor)
        .column("PENDING", |one| one.pending_changes)
        .column("BEHIND", |one| Seconds(one.seconds_behind))
        .column("MISSED", |one| one.missed)
        .finish()
}

fn movement_text(moved: &CursorMoved) -> String {
    let target = printable::foreign(&moved.target);
    let from = moved.from;
    let to = moved.to;
    if from == to {
        return format!("{target}: nothing to do; the cursor stays at {to}");
    }
    let verb = if to < from { "replaying" } else { "skipped" };
    let changes = counted(from.abs_diff(to), "change");
    format!("{target}: {verb} {changes}; the cursor has moved from {from} to {to}")
}
