//! Refusal of new keys that lead out of the bucket.
//!
//! Such keys from an earlier release, an import or another cluster stay writable, so that their writers and a rewind
//! keep working. Imports and restores do not pass here.

use std::sync::Arc;

use cairn_engine::Engine;
use cairn_s3::new_key;
use cairn_s3::operations::Operation;
use cairn_s3::replication::is_replica_request;
use cairn_s3::route::Route;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::ListVersions;
use cairn_types::namespace::root::BucketEntry;
use futures::FutureExt;
use http::HeaderMap;

use super::BucketAccess;
use crate::api_error::ApiError;

/// Number of a key's newest versions and delete markers among which an object is searched.
const VERSIONS_MAX: u32 = 1000;

impl BucketAccess {
    /// Calls `check_new_key` for the writes that are authorized from their heads. A rename calls it itself.
    pub(crate) async fn check_key_of_write(
        &self,
        route: &Route,
        headers: &HeaderMap,
    ) -> Result<(), ApiError> {
        let is_checked = match route.operation {
            // These operations reject a replica unless its sender has the permission to replicate.
            Operation::PutObject | Operation::CreateMultipartUpload => !is_replica_request(headers),
            Operation::CopyObject => true,
            _ => false,
        };
        match route.target.key() {
            Some(key) if is_checked => self.check_new_key(key).await,
            _ => Ok(()),
        }
    }

    /// Rejects a key that leads out of the bucket, unless it has a version already. Call this after the write is
    /// authorized, and the key is adopted from an import.
    ///
    /// Cost: no query for an ordinary key.
    pub(crate) async fn check_new_key(&self, key: &ObjectKey) -> Result<(), ApiError> {
        match new_key::check(key.as_str()) {
            Err(error) if !self.has_version(key).boxed().await? => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Whether a key has a current or an older version. Delete markers do not count, because deleting any key makes one.
    async fn has_version(&self, key: &ObjectKey) -> Result<bool, ApiError> {
        let list = |engine: Engine, bucket: Arc<BucketEntry>| async move {
            let query = ListVersions {
                bucket: bucket.bucket,
                prefix: key.as_str().to_owned(),
                delimiter: String::new(),
                after_key: String::new(),
                after_version: None,
                limit: VERSIONS_MAX,
            };
            Ok(engine.objects().list_versions(&bucket, &query).await?)
        };
        let page = self.retry_on_settings_change(list).await?.value;
        let mut rows = page.versions.iter();
        Ok(rows.any(|row| row.key == *key && row.object.is_some()))
    }
}
