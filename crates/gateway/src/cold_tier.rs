//! Availability of a version's bytes, as clients see it.

use cairn_s3::error::S3Error;
use cairn_s3::input::lists_restore_status;
use cairn_s3::output::{RestoreStatus, not_restored, set_restore};
use cairn_types::archive::RestoreState;
use cairn_types::name::ObjectKey;
use cairn_types::object::ObjectVersion;
use cairn_types::storage_class::StorageClass;
use cairn_types::version::NamedVersion;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use http::HeaderMap;

use crate::Gateway;
use crate::api_error::ApiError;
use crate::ops::OperationContext;

/// Maximum number of concurrent queries for one listing.
const LOOKUPS_MAX: usize = 16;

impl Gateway {
    /// Whether clients expect objects of a class to need a restore, although the class has no cold tier. Such
    /// objects count as restored for ever, so that a client that waits for a restore goes on.
    pub(crate) fn is_always_restored(&self, class: StorageClass) -> bool {
        matches!(class, StorageClass::Glacier | StorageClass::DeepArchive)
            && !self.engine.has_tier(class)
    }

    /// Adds `x-amz-restore` if a version is restored, or being restored.
    pub(crate) fn report_restore(&self, headers: &mut HeaderMap, version: &ObjectVersion) {
        if let Some(status) = self.restore_status(version) {
            set_restore(headers, status);
        }
    }

    fn restore_status(&self, version: &ObjectVersion) -> Option<RestoreStatus> {
        match version.archive.as_ref().map(|archive| archive.restore) {
            None => self
                .is_always_restored(version.headers.storage_class)
                .then_some(RestoreStatus::Finished(None)),
            Some(RestoreState::NotRequested) => None,
            Some(RestoreState::Ongoing { .. }) => Some(RestoreStatus::Ongoing),
            Some(RestoreState::Restored { until }) => Some(RestoreStatus::Finished(Some(until))),
        }
    }
}

/// Returns the restore of each row of a listing, or nothing unless the request has the header for that. `describe`
/// returns a row's key, version and class.
///
/// Cost: one query for each row whose class has a cold tier.
pub(crate) async fn listed_restores<T: Sync>(
    context: OperationContext<'_>,
    rows: &[T],
    describe: fn(&T) -> (&ObjectKey, Option<NamedVersion>, StorageClass),
) -> Result<Vec<Option<RestoreStatus>>, ApiError> {
    if !lists_restore_status(&context.request())? {
        return Ok(Vec::new());
    }
    let gateway = context.gateway;
    let engine = context.engine();
    let bucket = &context.bucket_access()?.entry();
    let mut lookups = Vec::new();
    for row in rows {
        let (key, version, class) = describe(row);
        let lookup = async move {
            if !engine.has_tier(class) {
                return Ok(gateway
                    .is_always_restored(class)
                    .then_some(RestoreStatus::Finished(None)));
            }
            match engine
                .objects()
                .head(bucket, key, version)
                .boxed()
                .await
                .map_err(ApiError::from)
            {
                Ok(head) => Ok(gateway.restore_status(&head.value)),
                // The version was deleted after the listing.
                Err(error) if error.code().status().is_client_error() => Ok(None),
                Err(error) => Err(error),
            }
        };
        lookups.push(lookup.boxed());
    }
    stream::iter(lookups)
        .buffered(LOOKUPS_MAX)
        .try_collect()
        .boxed()
        .await
}

/// Rejects reading the bytes of an archived version that is not restored.
pub(crate) fn check_readable(version: &ObjectVersion) -> Result<(), S3Error> {
    match &version.archive {
        Some(archive) if !archive.is_restored() => Err(not_restored(version.headers.storage_class)),
        Some(_) | None => Ok(()),
    }
}
