//! Metadata and tags in listings. Each row shows only what `HeadObject` and `GetObjectTagging` would show the caller.

use cairn_s3::operations::Operation;
use cairn_s3::output::ListedMetadata;
use cairn_types::encryption::EncryptionMode;
use cairn_types::name::ObjectKey;
use cairn_types::tag::Tags;
use cairn_types::version::NamedVersion;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};

use super::BucketAccess;
use crate::api_error::ApiError;

/// Maximum number of concurrent queries for one listing.
const LOOKUPS_MAX: usize = 16;

impl BucketAccess {
    /// Returns the metadata of each row of a listing. `name` returns a row's key and version.
    ///
    /// Cost: one query for each row.
    pub(crate) async fn listed_metadata<T: Sync>(
        &self,
        rows: &[T],
        name: fn(&T) -> (&ObjectKey, Option<NamedVersion>),
    ) -> Result<Vec<ListedMetadata>, ApiError> {
        // Each row takes two decisions.
        self.caller.budget.add_items(2 * rows.len());
        let mut lookups = Vec::new();
        for row in rows {
            let (key, version) = name(row);
            lookups.push(self.readable_metadata(key, version).boxed());
        }
        let found = stream::iter(lookups).buffered(LOOKUPS_MAX);
        found.try_collect().boxed().await
    }

    async fn readable_metadata(
        &self,
        key: &ObjectKey,
        version: Option<NamedVersion>,
    ) -> Result<ListedMetadata, ApiError> {
        let object = match self.look_up(key, version, false, None).await {
            Ok(found) => found.value,
            // The row is a delete marker, or its version was deleted after the listing.
            Err(error) if matches!(error.code().status().as_u16(), 404 | 405) => {
                return Ok(ListedMetadata::default());
            }
            Err(error) => return Err(error),
        };
        self.caller.yield_after_work().await;
        let may = |operation: Operation| self.allows(operation.row().action, &object, version);
        let encryption = object.headers.encryption.as_deref();
        let needs_key = encryption.is_some_and(|own| own.mode == EncryptionMode::Customer);
        let shows_headers = !needs_key && may(Operation::HeadObject);
        let shows_tags = !object.settings.tags.is_empty() && may(Operation::GetObjectTagging);
        Ok(ListedMetadata {
            headers: shows_headers.then_some(object.headers),
            tags: if shows_tags {
                object.settings.tags
            } else {
                Tags::default()
            },
        })
    }
}
