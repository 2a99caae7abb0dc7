//! `cairn admin bucket`.

use anyhow::Result;
use cairn_admin::buckets::{Limit, QuotaEdit, buckets_table};
use cairn_admin::command::AdminClient;
use cairn_runtime::{SystemClock, text};
use clap::Subcommand;

use super::{block_on, print};
use crate::config::values::{self, Parsed};
use crate::provisioning::quota_limit;

#[derive(Debug, PartialEq, Eq, Subcommand)]
pub(crate) enum BucketCommand {
    /// Show the buckets of all users, with their owners, sizes and quotas.
    ///
    /// SIZE is the size of the current objects. STORED also includes older versions and the parts of
    /// unfinished uploads; the quota applies to this size.
    List,
    /// Show or change the quota of a bucket. Only the given limits change.
    Quota {
        /// Name of the bucket.
        name: String,
        /// Limit on the size of all versions and of the parts of unfinished uploads, such as 10GiB.
        #[arg(long, value_name = "SIZE|none", value_parser = parse_bytes)]
        bytes: Option<Limit>,
        /// Limit on the number of current objects.
        #[arg(long, value_name = "COUNT|none", value_parser = parse_objects)]
        objects: Option<Limit>,
        /// Remove both limits.
        #[arg(long, conflicts_with_all = ["bytes", "objects"])]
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
        BucketCommand::Quota {
            name,
            bytes,
            objects,
            clear,
        } => {
            let removed = clear.then_some(Limit { max: None });
            let edit = QuotaEdit {
                bucket: name
                    .trim_start_matches("s3://")
                    .trim_end_matches('/')
                    .to_owned(),
                bytes: bytes.or(removed),
                objects: objects.or(removed),
            };
            let bucket = block_on(target.edit_quota(&edit, now))??;
            print(json, &bucket, || {
                buckets_table(std::slice::from_ref(&bucket))
            })
        }
    }
}

fn parse_bytes(typed: &str) -> Result<Limit, String> {
    parse_limit(typed, values::size)
}

fn parse_objects(typed: &str) -> Result<Limit, String> {
    parse_limit(typed, values::count)
}

fn parse_limit(typed: &str, parse: fn(&str) -> Parsed<i64>) -> Result<Limit, String> {
    match quota_limit(text::unquote(typed), parse) {
        Ok(max) => Ok(Limit { max }),
        Err(expected) => Err(format!("must be none, or {expected}")),
    }
}
