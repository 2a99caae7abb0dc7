//! State, resync and comparison of replicated buckets, for operators.

use std::collections::BTreeSet;

use cairn_access_admin::buckets::bucket_name;
use cairn_admin_api::{ChangeError, printable};
use cairn_cluster_client::Buckets;
use cairn_replication::{ComparePage, CompareRequest, DestinationStatus, ReplicationError};
use cairn_types::id::GroupId;
use cairn_types::name::BucketName;
use cairn_types::namespace::feed::{Consumer, ConsumerKind};
use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};

use super::Admin;
use super::feeds::{self, Selection};

/// Path of the endpoint that takes a [`Selection`] and returns a list of [`BucketDestination`].
pub const STATUS_PATH: &str = "/admin/v1/replication";

/// Path of the endpoint that takes a [`Resync`] and returns the names of the destinations.
pub const RESYNC_PATH: &str = "/admin/v1/resync-replication";

/// Path of a gateway's endpoint that takes a [`CompareRequest`] and returns a [`ComparePage`].
pub const COMPARE_PATH: &str = "/admin/v1/compare-replication";

/// Maximum number of buckets whose state is read at the same time.
const CONCURRENCY: usize = 8;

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
    /// Whether the copies that the destination cannot check itself are downloaded.
    #[serde(default)]
    pub content: bool,
}

fn change_error(error: ReplicationError) -> ChangeError {
    match error {
        ReplicationError::NotFound(text) => ChangeError::NoSuch(printable::line(&text)),
        ReplicationError::Invalid(text) => ChangeError::Refused(printable::line(&text)),
        ReplicationError::Unavailable(text) => ChangeError::Unavailable(printable::line(&text)),
    }
}

pub(crate) async fn status(
    admin: &Admin,
    selection: Selection,
) -> Result<Vec<BucketDestination>, ChangeError> {
    let consumers = feeds::select(admin, selection.bucket.as_deref()).await?;
    let reads = stream::iter(sources(&consumers))
        .map(|name| destinations(admin.access.buckets.client(), name));
    reads.buffered(CONCURRENCY).try_concat().await
}

pub(crate) async fn resync(admin: &Admin, request: Resync) -> Result<Vec<String>, ChangeError> {
    if admin.manager.layout().await?.controls().is_quiet {
        return Err(ChangeError::Refused(
            "this store is quiet, so it replicates nothing: if it is now the real one, run `cairn recover --real` first".to_owned(),
        ));
    }
    let name = bucket_name(&request.bucket)?;
    let destination = request.destination.as_deref();
    let options = cairn_replication::ResyncOptions {
        includes_replicas: request.replicas,
        downloads_copies: request.content,
    };
    let started =
        cairn_replication::resync(admin.access.buckets.client(), &name, destination, options)
            .await
            .map_err(change_error)?;
    tracing::info!(bucket = request.bucket, destination, "started a resync");
    Ok(started)
}

pub(crate) async fn compare(
    admin: &Admin,
    request: CompareRequest,
) -> Result<ComparePage, ChangeError> {
    let replication = &admin.outbound()?.replication;
    replication.compare(&request).await.map_err(change_error)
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
        result => result.map_err(change_error)?,
    };
    let with_bucket = |status| BucketDestination {
        bucket: name.to_string(),
        status,
    };
    Ok(all.into_iter().map(with_bucket).collect())
}
