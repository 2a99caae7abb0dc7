//! Access to a bucket that may be in the middle of an import. Without one, nothing here costs a query.

use std::sync::Arc;
use std::time::Duration;

use cairn_client::Indexed;
use cairn_engine::{Engine, ReadError};
use cairn_import::{ImportError, Link, Lookup, Phase, is_at_source};
use cairn_policy::Action;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::operations::Operation;
use cairn_s3::route::Route;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::ObjectVersion;
use cairn_types::version::NamedVersion;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use http::HeaderMap;
use http::header::USER_AGENT;

use super::BucketAccess;
use crate::api_error::ApiError;

/// Time for which a request waits for the source. Clients give up after 30 s or more.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(20);
/// Number of keys that one request adopts at once.
const PARALLEL_KEYS: usize = 32;

impl BucketAccess {
    /// Returns the link to the source, if the bucket is being imported. An import that the cached rules lack is
    /// revealed by the settings guard.
    pub(crate) async fn import(&self) -> Result<Option<Box<Link>>, ApiError> {
        if self.state.lock().rules.import.is_none() {
            return Ok(None);
        }
        async {
            let rules = self.fresh_rules().await?;
            let Some(job) = rules.import.as_ref() else {
                return Ok(None);
            };
            let importer = self
                .authorizer
                .importer
                .as_ref()
                .ok_or(Code::NotImplemented)?;
            Ok(Some(Box::new(
                importer.link(self.entry(), &rules.settings, job).await?,
            )))
        }
        .boxed()
        .await
    }

    /// Waits for work that depends on the source. The result has no place in the log.
    pub(crate) async fn await_source<T>(
        work: BoxFuture<'_, Result<T, ImportError>>,
    ) -> Result<Indexed<T>, ApiError> {
        let message = "The bucket is being imported, and the data for this request is still on its way. Try again.";
        let value = tokio::time::timeout(SOURCE_TIMEOUT, work)
            .await
            .map_err(|_| ApiError::slow_down().replace_message(message))??;
        Ok(Indexed { value, index: 0 })
    }

    /// Prepares the operations that are authorized from their heads. The other changes call `adopt` themselves.
    pub(crate) async fn prepare_for_import(
        &self,
        route: &Route,
        headers: &HeaderMap,
    ) -> Result<(), ApiError> {
        // Otherwise reads would go round in a circle once the source's address leads here.
        if headers
            .get(USER_AGENT)
            .is_some_and(|name| name == cairn_import::USER_AGENT)
            && self.fresh_rules().boxed().await?.import.is_some()
        {
            return Err(refusal(
                "This bucket is itself being imported. Does the address of the source lead to the destination?",
            ));
        }

        match (route.operation, route.target.key()) {
            (
                Operation::PutObject
                | Operation::CopyObject
                | Operation::CreateMultipartUpload
                | Operation::DeleteObject,
                Some(key),
            ) => self.adopt(&[key]).await,
            (
                Operation::DeleteBucket
                | Operation::PutBucketLifecycleConfiguration
                | Operation::PutBucketReplication,
                _,
            ) => {
                let rules = self.fresh_rules().boxed().await?;
                if rules
                    .import
                    .as_ref()
                    .is_some_and(|job| job.phase != Phase::Detaching)
                {
                    return Err(refusal(
                        "The bucket is being imported. This is possible after `cairn admin import finish`.",
                    ));
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Takes keys over from an import, after the caller was authorized to change them.
    pub(crate) async fn adopt(&self, keys: &[&ObjectKey]) -> Result<(), ApiError> {
        if keys.is_empty() {
            return Ok(());
        }
        let Some(link) = self.import().await? else {
            return Ok(());
        };
        if self
            .rules()
            .import
            .as_ref()
            .is_some_and(|job| matches!(job.phase, Phase::Copying | Phase::Cancelled))
        {
            return Err(refusal(
                "The bucket is being imported, and is read-only until `cairn admin import switch`.",
            ));
        }
        let adoptions: Vec<_> = keys.iter().map(|key| link.adopt(key)).collect();
        let all = stream::iter(adoptions)
            .buffer_unordered(PARALLEL_KEYS)
            .try_collect::<()>()
            .boxed();
        Self::await_source(all).await.map(drop)
    }

    /// Looks up a version under the settings guard, without any permission check.
    pub(super) async fn look_up(
        &self,
        key: &ObjectKey,
        version: Option<NamedVersion>,
        with_content: bool,
    ) -> Result<Indexed<ObjectVersion>, ApiError> {
        let look_up = |engine: Engine, bucket: Arc<BucketEntry>| async move {
            if let Some(link) = self.import().await? {
                let Indexed { value, index } =
                    Self::await_source(link.look_up(key, version)).await?;
                match value {
                    Lookup::Local => {}
                    Lookup::Present(object) => {
                        return Ok(Indexed {
                            value: *object,
                            index,
                        });
                    }
                    Lookup::Absent(refusal) => return Err(refusal.into()),
                }
            }
            let objects = engine.objects();
            Ok(if with_content {
                objects.get(&bucket, key, version).await?
            } else {
                objects.head(&bucket, key, version).await?
            })
        };
        self.retry_on_settings_change(look_up).await
    }

    /// Like `authorized_version`, for operations that need the bytes or the parts in this cluster.
    pub(crate) fn stored_version<'a>(
        &'a self,
        key: &'a ObjectKey,
        version: Option<NamedVersion>,
        action: Action,
        with_content: bool,
    ) -> BoxFuture<'a, Result<Indexed<ObjectVersion>, ApiError>> {
        Box::pin(async move {
            for _ in self.engine.read_attempts() {
                let object = self
                    .authorized_version(key, version, action, with_content)
                    .await?;
                if !is_at_source(&object.value) {
                    return Ok(object);
                }
                if let Some(link) = self.import().await? {
                    Self::await_source(link.fetch(key)).await?;
                }
            }
            Err(ReadError::Superseded.into())
        })
    }
}

fn refusal(message: &'static str) -> ApiError {
    S3Error::with_message(Code::InvalidBucketState, message).into()
}
