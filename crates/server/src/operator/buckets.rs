//! `cairn admin bucket`.

use anyhow::Result;
use cairn_admin::buckets::{QuotaEdit, buckets_table};
use cairn_admin::command::AdminClient;
use cairn_runtime::SystemClock;
use clap::Subcommand;

use super::quotas::QuotaArguments;
use super::{block_on, print};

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
        #[command(flatten)]
        limits: QuotaArguments,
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
        BucketCommand::Quota { name, limits } => {
            let changes = limits.edit();
            let mut edit = QuotaEdit {
                bucket: name
                    .trim_start_matches("s3://")
                    .trim_end_matches('/')
                    .to_owned(),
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
