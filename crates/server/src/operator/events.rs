//! `cairn admin events`.

use anyhow::Result;
use cairn_admin::command::{AdminClient, CommandError};
use cairn_admin::events::{self, EventsStatus, Target, TargetName};
use cairn_admin::feeds::cursor::{self, CursorChange, CursorMoved, Movement};
use cairn_admin::feeds::{self, ConsumerStatus, Selection};
use cairn_runtime::millis;
use clap::{ArgGroup, Args, Subcommand};

use super::buckets::parse_name;
use super::{print, request};
use crate::config::Period;

#[derive(Debug, Subcommand)]
pub(crate) enum EventsCommand {
    /// Show the targets, and the backlog and errors of notifications, replication and access logs.
    Status {
        /// Name of a bucket [default: all].
        #[arg(value_parser = parse_name)]
        bucket: Option<String>,
    },
    /// Send a test event from a gateway to a target, and wait for its acknowledgement.
    Test {
        /// Name of the target, as in `[events.targets.NAME]`.
        #[arg(value_name = "TARGET")]
        name: String,
    },
    /// Send the events of a bucket again, as far as its change feed still has them.
    Replay {
        #[command(flatten)]
        consumer: ConsumerArguments,
        /// Only the changes after this sequence number.
        #[arg(long, value_name = "SEQUENCE")]
        after: Option<u64>,
        /// Only the changes of this past time, such as 2h.
        #[arg(long, value_name = "DURATION", conflicts_with = "after")]
        since: Option<Period>,
    },
    /// Drop undelivered events of a bucket, such as one that the target keeps rejecting.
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
    /// Reset a bucket's counts of missed changes, which ends the warning about them.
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
pub(super) fn run(server: &AdminClient, json: bool, command: &EventsCommand) -> Result<()> {
    let (consumer, movement) = match command {
        EventsCommand::Status { bucket } => return status(server, json, bucket.clone()),
        EventsCommand::Test { name } => {
            let body = TargetName { name: name.clone() };
            let target: Target =
                request(async |now| server.post(events::TEST_PATH, &body, now).await)?;
            return print(json, &target, || {
                format!("{} has acknowledged a test event", target.arn)
            });
        }
        EventsCommand::Acknowledge { bucket } => {
            let body = Selection {
                bucket: Some(bucket.clone()),
            };
            let done: cursor::Acknowledged =
                request(async |now| server.post(cursor::ACKNOWLEDGE_PATH, &body, now).await)?;
            return print(json, &done, || done.to_string());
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
    let moved: CursorMoved = request(async |now| server.post(cursor::MOVE_PATH, &body, now).await)?;
    print(json, &moved, || moved.to_string())
}

fn status(server: &AdminClient, json: bool, bucket: Option<String>) -> Result<()> {
    let body = Selection { bucket };
    let consumers: Vec<ConsumerStatus> =
        request(async |now| server.post(feeds::CONSUMERS_PATH, &body, now).await)?;
    let targets = request(async |now| {
        // The backlog matters most when no gateway responds.
        let targets = server.get(events::TARGETS_PATH, now).await;
        targets.or_else(|error: CommandError| error.is_transient().then_some(None).ok_or(error))
    })?;
    let status = EventsStatus { targets, consumers };
    print(json, &status, || status.to_string())
}
