//! `cairn admin bucket`.

use std::convert::Infallible;

use anyhow::Result;
use cairn_admin::buckets::{QuotaEdit, buckets_table};
use cairn_admin::command::AdminClient;
use cairn_admin::feeds::limits::{EDIT_PATH, FeedEdit, FeedStatus};
use cairn_admin::usage::{BUCKET_PATH, BucketUsage, UsageRequest};
use cairn_runtime::{SystemClock, text};
use clap::Subcommand;

use super::quotas::QuotaArguments;
use super::{block_on, print};
use crate::config::{Period, values};

#[derive(Debug, PartialEq, Eq, Subcommand)]
pub(crate) enum BucketCommand {
    /// Show the buckets of all users, with their owners, sizes and quotas.
    ///
    /// SIZE is the size of the current objects. STORED also includes older versions and the parts of
    /// unfinished uploads; the quota applies to this size.
    List,
    /// Show the exact usage of a bucket, its history, and when the quota will be reached.
    Usage {
        /// Name of the bucket.
        #[arg(value_parser = parse_name)]
        name: String,
    },
    /// Show or change the quota of a bucket. Only the given limits change.
    Quota {
        /// Name of the bucket.
        #[arg(value_parser = parse_name)]
        name: String,
        #[command(flatten)]
        limits: QuotaArguments,
    },
    /// Show the change feed of a bucket, or change its limits. Setting a limit switches the feed on.
    Feed {
        /// Name of the bucket.
        #[arg(value_parser = parse_name)]
        name: String,
        /// Minimum time for which a change is kept, such as 7d.
        #[arg(long, value_name = "DURATION", value_parser = parse_retention)]
        retention: Option<u32>,
        /// Size above which the oldest changes are removed, even undelivered ones, such as 4GiB.
        #[arg(long, value_name = "SIZE", value_parser = parse_size)]
        max_bytes: Option<u64>,
        /// Return to the default limits. A feed without consumers is switched off, and loses its changes.
        #[arg(long, conflicts_with_all = ["retention", "max_bytes"])]
        clear: bool,
    },
}

/// Runs a subcommand of `cairn admin bucket`.
pub(super) fn run(target: &AdminClient, json: bool, command: &BucketCommand) -> Result<()> {
    let now = SystemClock::shared().now();
    match command {
        BucketCommand::List => {
            let buckets = block_on(target.fetch_buckets(now))??;
            print(json, &buckets, || buckets_table(&buckets))
        }
        BucketCommand::Usage { name } => {
            let body = UsageRequest {
                bucket: name.clone(),
            };
            let usage: BucketUsage = block_on(target.post(BUCKET_PATH, &body, now))??;
            print(json, &usage, || usage.to_string())
        }
        BucketCommand::Feed {
            name,
            retention,
            max_bytes,
            clear,
        } => {
            let edit = FeedEdit {
                bucket: name.clone(),
                retention_seconds: *retention,
                max_bytes: *max_bytes,
                clear: *clear,
            };
            let feed: FeedStatus = block_on(target.post(EDIT_PATH, &edit, now))??;
            print(json, &feed, || feed.to_string())
        }
        BucketCommand::Quota { name, limits } => {
            let changes = limits.edit();
            let mut edit = QuotaEdit {
                bucket: name.clone(),
                bytes: changes.bytes,
                objects: changes.objects,
                // Servers of older releases reject this field, so `--clear` sends it only if there is a rate.
                requests_per_second: changes.requests_per_second.filter(|_| !limits.clear),
            };
            let mut bucket = block_on(target.edit_quota(&edit, now))??;
            if limits.clear && bucket.quota.requests_per_second.is_some() {
                edit.requests_per_second = changes.requests_per_second;
                bucket = block_on(target.edit_quota(&edit, now))??;
            }
            print(json, &bucket, || {
                buckets_table(std::slice::from_ref(&bucket))
            })
        }
    }
}

/// Accepts the name of a bucket also as `s3://name/`.
#[expect(clippy::unnecessary_wraps, reason = "clap's parsers return a result")]
pub(super) fn parse_name(typed: &str) -> Result<String, Infallible> {
    Ok(typed
        .trim_start_matches("s3://")
        .trim_end_matches('/')
        .to_owned())
}

fn parse_retention(typed: &str) -> Result<u32, String> {
    let seconds = typed.parse::<Period>()?.get().as_secs();
    u32::try_from(seconds).map_err(|_| "must be shorter".to_owned())
}

fn parse_size(typed: &str) -> Result<u64, String> {
    let bytes = values::size(text::unquote(typed)).map(i64::unsigned_abs);
    bytes.map_err(|expected| format!("must be {expected}"))
}
