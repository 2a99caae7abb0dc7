//! State, resync and comparison of replicated buckets, for operators.

use std::collections::BTreeSet;
use std::fmt;

use cairn_client::Buckets;
use cairn_replication::{
    ComparePage, CompareRequest, DestinationStatus, Difference, ReplicationError,
};
use cairn_types::id::GroupId;
use cairn_types::name::BucketName;
use cairn_types::namespace::FEED_VERSION;
use cairn_types::namespace::feed::{Consumer, ConsumerKind};
use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};

use crate::Admin;
use crate::buckets::bucket_name;
use crate::feeds::{self, Selection, printable};
use crate::manage::ChangeError;
use crate::status::{Seconds, Size, counted, table};

/// Path of the endpoint that takes a [`Selection`] and returns a list of [`BucketDestination`].
pub const STATUS_PATH: &str = "/admin/v1/replication";

/// Path of the endpoint that takes a [`Resync`] and returns the names of the destinations.
pub const RESYNC_PATH: &str = "/admin/v1/resync-replication";

/// Path of a gateway's endpoint that takes a [`CompareRequest`] and returns a [`ComparePage`].
pub const COMPARE_PATH: &str = "/admin/v1/compare-replication";

/// Maximum number of buckets whose state is read at the same time.
const CONCURRENCY: usize = 8;

/// Maximum number of differences that a [`Comparison`] lists.
const DIFFERENCES_MAX: usize = 100_000;

/// Destination of a bucket, in the format of `cairn admin replication status --json`.
#[derive(Debug, Serialize, Deserialize)]
pub struct BucketDestination {
    /// Name of the source bucket.
    pub bucket: String,
    /// Backlog and errors.
    #[serde(flatten)]
    pub status: DestinationStatus,
}

/// Request to check all versions of a bucket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Resync {
    /// Name of the source bucket.
    pub bucket: String,
    /// One destination; `None` for all.
    pub destination: Option<String>,
    /// Whether versions that are replicas are copied too.
    #[serde(default)]
    pub replicas: bool,
}

/// Sum of the pages of a comparison, in the format of `cairn admin replication compare --json`.
#[derive(Debug, Default, Serialize)]
pub struct Comparison {
    destination: String,
    compared: u64,
    /// Number of all differences, including those for which the list has no room.
    pub difference_count: u64,
    differences: Vec<Difference>,
}

impl BucketDestination {
    /// Returns a line for each state that the backlog does not show.
    pub fn remarks(&self) -> Vec<String> {
        let status = &self.status;
        let cause = status.last_failure.as_deref().unwrap_or("unknown");
        let remarks = [
            status
                .resync
                .as_ref()
                .map(|resync| format!("resync has checked {}", counted(resync.checked, "key"))),
            status
                .error
                .as_ref()
                .map(|error| format!("fails and is retried: {error}")),
            (status.failed_versions > 0).then(|| {
                format!(
                    "{} failed; last cause: {cause}",
                    counted(status.failed_versions, "version")
                )
            }),
            (!status.is_exact).then(|| {
                format!(
                    "{} changes are pending; the figures of the rules are upper bounds",
                    status.pending_changes
                )
            }),
        ];
        let line = |remark| {
            printable(&format!(
                "{} to {}: {remark}",
                self.bucket, status.destination
            ))
        };
        remarks.into_iter().flatten().map(line).collect()
    }
}

impl Comparison {
    /// Adds the next page.
    pub fn add(&mut self, page: ComparePage) {
        self.destination = page.destination;
        self.compared += page.compared;
        self.difference_count += page.differences.len() as u64;
        self.differences.extend(page.differences);
        self.differences.truncate(DIFFERENCES_MAX);
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let versions = counted(self.compared, "version");
        let differences = counted(self.difference_count, "difference");
        write!(
            f,
            "compared {versions} with {}: {differences}",
            printable(&self.destination)
        )
    }
}

impl From<ReplicationError> for ChangeError {
    fn from(error: ReplicationError) -> Self {
        match error {
            ReplicationError::NotFound(text) => Self::NoSuch(printable(&text)),
            ReplicationError::Invalid(text) => Self::Refused(printable(&text)),
            ReplicationError::Unavailable(text) => Self::Unavailable(printable(&text)),
        }
    }
}

/// Returns the text of `cairn admin replication status`.
pub fn status_text(all: &[BucketDestination]) -> String {
    if all.is_empty() {
        return "no replication is configured".to_owned();
    }
    let rules = all
        .iter()
        .flat_map(|one| one.status.rules.iter().map(move |rule| (one, rule)));
    let head = ["BUCKET", "DESTINATION", "RULE", "PENDING", "SIZE", "BEHIND"];
    let mut lines = vec![table(head, &rules.collect::<Vec<_>>(), |(one, rule)| {
        [
            one.bucket.clone(),
            printable(&one.status.destination),
            printable(&rule.id),
            rule.pending_changes.to_string(),
            Size(rule.pending_bytes).to_string(),
            Seconds(rule.seconds_behind).to_string(),
        ]
    })];
    lines.extend(all.iter().flat_map(BucketDestination::remarks));
    lines.join("\n")
}

/// Returns the line of a difference, with its line break.
pub fn difference_line(difference: &Difference) -> String {
    let Difference {
        key,
        version,
        kind,
        detail,
    } = difference;
    let line = format!("{kind}  {key:?}  {version}  {detail}");
    printable(line.trim_end()) + "\n"
}

pub(crate) async fn status(
    admin: &Admin,
    selection: Selection,
) -> Result<Vec<BucketDestination>, ChangeError> {
    let consumers = feeds::select(admin, selection.bucket.as_deref()).await?;
    let reads =
        stream::iter(sources(&consumers)).map(|name| destinations(admin.buckets.client(), name));
    reads.buffered(CONCURRENCY).try_concat().await
}

pub(crate) async fn resync(admin: &Admin, request: Resync) -> Result<Vec<String>, ChangeError> {
    admin.manager.require_format(FEED_VERSION).await?;
    let (name, destination) = (
        bucket_name(&request.bucket)?,
        request.destination.as_deref(),
    );
    let started =
        cairn_replication::resync(admin.buckets.client(), &name, destination, request.replicas)
            .await?;
    tracing::info!(bucket = request.bucket, destination, "started a resync");
    Ok(started)
}

pub(crate) async fn compare(
    admin: &Admin,
    request: CompareRequest,
) -> Result<ComparePage, ChangeError> {
    admin.manager.require_format(FEED_VERSION).await?;
    Ok(admin.outbound()?.replication.compare(&request).await?)
}

/// Returns the names of the buckets that are replicated.
pub(crate) fn sources(consumers: &[(GroupId, Consumer)]) -> BTreeSet<BucketName> {
    let replicating = consumers
        .iter()
        .filter(|(_, one)| one.id.kind == ConsumerKind::Replication);
    replicating
        .map(|(_, one)| one.bucket_name.clone())
        .collect()
}

/// Returns the destinations of a bucket; none if the bucket or its rules were just removed.
pub(crate) async fn destinations(
    buckets: &Buckets,
    name: BucketName,
) -> Result<Vec<BucketDestination>, ChangeError> {
    let all = match cairn_replication::status(buckets, &name).await {
        Err(ReplicationError::NotFound(_)) => Vec::new(),
        result => result?,
    };
    let with_bucket = |status| BucketDestination {
        bucket: name.to_string(),
        status,
    };
    Ok(all.into_iter().map(with_bucket).collect())
}
