//! `cairn admin bucket`.

mod delete;
mod expire;
mod link;
mod public;
mod publish;
mod show;
mod site_files;

use std::convert::Infallible;
use std::fmt;
use std::process::ExitCode;

use anyhow::{Result, ensure};
use cairn_access_admin::buckets::{Bucket, QuotaEdit, ROOT_NAME};
use cairn_admin::feeds::limits::{EDIT_PATH, FeedEdit, FeedStatus};
use cairn_admin::listener::api;
use cairn_admin::usage::{BUCKET_PATH, BucketUsage, UsageRequest};
use cairn_admin_api::units::{Seconds, Size, counted};
use cairn_config::{Period, values};
use cairn_provisioning::Provisioned;
use cairn_provisioning::api::APPLY_PATH;
use cairn_provisioning::declaration::Declaration;
use cairn_provisioning::declaration::bucket::{BucketSpec, LockSpec, VersioningSpec};
use cairn_runtime::text;
use clap::Subcommand;

use super::quotas::{QuotaArguments, limits_text};
use super::reports::describe_bytes;
use super::{Cli, request};
use crate::text::{Table, Text};

#[derive(Debug, PartialEq, Eq, Subcommand)]
pub(crate) enum BucketCommand {
    /// Show all buckets, with owner, size, group and quota (the default).
    ///
    /// SIZE is the size of the current objects. STORED also includes older versions and the parts of
    /// unfinished uploads; the quota applies to this size.
    List,
    /// Show a bucket: size, versioning, public access, grants and rules.
    Show {
        /// Name of the bucket.
        #[arg(value_parser = parse_name)]
        name: String,
    },
    /// Create a bucket of the root user.
    Create {
        /// Name of the bucket.
        #[arg(value_parser = parse_name)]
        name: String,
        /// Keep old versions of the objects.
        #[arg(long)]
        versioning: bool,
        /// Allow Object Lock, which includes versioning and cannot be turned off.
        #[arg(long)]
        lock: bool,
    },
    /// Delete a bucket, and with --confirm everything in it.
    ///
    /// Grants for the bucket end with it. A version under Object Lock is never deleted. If the command is
    /// interrupted, run it again.
    Delete(delete::DeleteArguments),
    /// Delete the objects of a bucket or folder when they reach an age.
    ///
    /// Sets one lifecycle rule, and keeps the bucket's other rules. The rule also applies to existing objects, so the
    /// command first counts those that are due. If there are any, or too many objects to count, it needs --confirm.
    Expire(expire::ExpireArguments),
    /// Let everybody download the objects of a bucket or folder, without a key.
    ///
    /// Gives no right to list, upload or delete. Adds one statement to the bucket policy, and keeps the others.
    Public(public::PublicArguments),
    /// End all public access to a bucket, however it was given.
    ///
    /// Removes the public statements of the bucket policy, and prints them. Makes public ACLs ineffective. Signed
    /// links stay valid. Exits with 2 if callers without a key keep some access, such as from certain addresses.
    Private(public::PrivateArguments),
    /// Print a link that lets anybody download or upload one object.
    ///
    /// The link is signed with temporary credentials that may do nothing else, so it reveals nothing about the
    /// root keys. Only the URL goes to standard output.
    Link(link::LinkArguments),
    /// Serve a bucket as a website. All its objects become public.
    ///
    /// Adds one statement to the bucket policy, and keeps the others and any routing rules. The server must have
    /// a listener for websites (website.address). Run the command again to upload a new version of the site.
    Publish(publish::PublishArguments),
    /// End a bucket's website, and the public access that `publish` gave.
    ///
    /// The objects stay. The website's routing rules are deleted.
    Unpublish {
        /// Name of the bucket.
        #[arg(value_parser = parse_name)]
        name: String,
    },
    /// Show the usage of a bucket, and when its quota will be reached.
    ///
    /// Shows the exact usage and its history.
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
    /// Show the change feed of a bucket, or change its limits.
    ///
    /// The change feed is the list of recent changes to the bucket's objects. Setting a limit switches it on.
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

fn create(cli: &Cli, name: &str, has_versions: bool, has_lock: bool) -> Result<Provisioned> {
    let buckets: Vec<Bucket> = request(cli.api.get(api::BUCKETS))?;
    ensure!(
        buckets.iter().all(|bucket| bucket.name != name),
        "bucket {name} exists already"
    );
    let bucket = Declaration::Bucket(Box::new(BucketSpec {
        name: name.to_owned(),
        versioning: has_versions.then_some(VersioningSpec::Enabled),
        lock: has_lock.then_some(LockSpec::On(None)),
        ..BucketSpec::default()
    }));
    request(cli.api.post(APPLY_PATH, &bucket))
}

/// Runs a subcommand of `cairn admin bucket`.
pub(super) fn run(cli: &Cli, command: Option<&BucketCommand>) -> Result<ExitCode> {
    let outcome = match command.unwrap_or(&BucketCommand::List) {
        BucketCommand::Show { name } => show::run(cli, name),
        BucketCommand::Expire(arguments) => expire::run(cli, arguments),
        BucketCommand::Public(arguments) => public::open(cli, arguments),
        BucketCommand::Private(arguments) => return public::close(cli, arguments),
        BucketCommand::Create {
            name,
            versioning,
            lock,
        } => {
            let done = create(cli, name, *versioning, *lock)?;
            cli.print(&done, || done.done().to_owned())
        }
        BucketCommand::Delete(arguments) => delete::run(cli, arguments),
        BucketCommand::Link(arguments) => link::run(cli, arguments),
        BucketCommand::Publish(arguments) => publish::publish(cli, arguments),
        BucketCommand::Unpublish { name } => publish::unpublish(cli, name),
        BucketCommand::List => {
            let buckets: Vec<Bucket> = request(cli.api.get(api::BUCKETS))?;
            cli.print(&buckets, || buckets_table(&buckets))
        }
        BucketCommand::Usage { name } => {
            let body = UsageRequest {
                bucket: name.clone(),
            };
            let usage: BucketUsage = request(cli.api.post(BUCKET_PATH, &body))?;
            cli.print(&usage, || usage.text())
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
            let feed: FeedStatus = request(cli.api.post(EDIT_PATH, &edit))?;
            cli.print(&feed, || feed_table(&feed))
        }
        BucketCommand::Quota { name, limits } => quota(cli, name, limits),
    };
    outcome.map(|()| ExitCode::SUCCESS)
}

fn quota(cli: &Cli, name: &str, limits: &QuotaArguments) -> Result<()> {
    let changes = limits.edit();
    let edit = QuotaEdit {
        bucket: name.to_owned(),
        bytes: changes.bytes,
        objects: changes.objects,
        requests_per_second: changes.requests_per_second,
        bytes_per_second: changes.bytes_per_second,
    };
    let bucket: Bucket = request(cli.api.post(api::EDIT_QUOTA, &edit))?;
    cli.print(&bucket, || buckets_table(std::slice::from_ref(&bucket)))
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

pub(super) fn parse_size(typed: &str) -> Result<u64, String> {
    let bytes = values::size(text::unquote(typed)).map(i64::unsigned_abs);
    bytes.map_err(|expected| format!("must be {expected}"))
}

/// Returns the table for `cairn admin bucket list`.
pub(crate) fn buckets_table(buckets: &[Bucket]) -> String {
    Table::of(buckets)
        .column("BUCKET", |bucket| &bucket.name)
        .column("OWNER", |bucket| {
            if bucket.owned_by_root {
                ROOT_NAME
            } else {
                &bucket.owner
            }
        })
        .column("OBJECTS", |bucket| bucket.objects)
        .column("SIZE", |bucket| Size(bucket.bytes))
        .column("STORED", |bucket| Size(bucket.stored_bytes))
        .column("GROUP", |bucket| bucket.group)
        .column("QUOTA", |bucket| limits_text(bucket.quota))
        .finish()
}

fn feed_table(feed: &FeedStatus) -> String {
    Table::of(std::slice::from_ref(feed))
        .column("BUCKET", |feed| &feed.bucket)
        .column("FEED", |feed| match (feed.has_limits, feed.is_on) {
            (true, _) => "on",
            (false, true) => "on for its consumers",
            (false, false) => "off",
        })
        .column("CHANGES", |feed| feed.changes)
        .column("STORED", |feed| Size(feed.stored_bytes))
        .column("LIMIT", |feed| Size(feed.max_bytes))
        .column("RETENTION", |feed| Seconds(feed.retention_seconds.into()))
        .finish()
}

impl Text for BucketUsage {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (count, noun, bytes) in [
            (self.objects, "object", self.bytes),
            (
                self.noncurrent_versions,
                "noncurrent version",
                self.noncurrent_bytes,
            ),
            (self.uploads, "open upload", self.part_bytes),
        ] {
            writeln!(f, "{}: {}", counted(count, noun), Size(bytes))?;
        }
        f.write_str(&describe_bytes(self.bytes_trend.as_ref()))
    }
}
