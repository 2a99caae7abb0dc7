//! Access to a bucket that may be in the middle of an import. Without one, nothing here costs a query.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cairn_cluster_client::Indexed;
use cairn_engine::{Engine, READ_ATTEMPTS_MAX, ReadError};
use cairn_import::{ImportError, Link, Lookup, Phase, is_at_source};
use cairn_policy::Action;
use cairn_policy::acl::CannedAcl;
use cairn_policy::authorization::{Decision, may_allow_by_tags};
use cairn_policy::context::Context;
use cairn_runtime::phases;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::operations::Operation;
use cairn_s3::route::Route;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::ObjectVersion;
use cairn_types::version::NamedVersion;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use http::HeaderMap;

use super::BucketAccess;
use super::stored::listing_of;
use crate::acl::is_acl_header;
use crate::api_error::ApiError;
use crate::authorize::permission_check::{ObjectAttributes, PermissionCheck};
use crate::response_body::{ResponseBody, StreamError};

/// Time for which a request waits for the source. Clients give up after 30 s or more.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(20);
/// Number of keys that one request adopts at once.
const PARALLEL_KEYS: usize = 32;

impl BucketAccess {
    /// Returns the link to the source, if the bucket is being imported. An import that the cached rules lack is
    /// revealed by the settings guard.
    pub(crate) async fn import(&self) -> Result<Option<Box<Link>>, ApiError> {
        if self.state.lock().rules.import.is_none() || self.caller.read_of_copy.is_some() {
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

    /// Whether an upload does without the permission for one of its headers, because that header is an ACL which the
    /// bucket ignores. `remove_ignored_acl` must follow.
    pub(super) async fn waives(&self, action: Action) -> Result<bool, ApiError> {
        let has_acls = || self.rules().ownership.has_acls();
        let ignores_acls = || self.compatibility().drops_acls_of_uploads() && !has_acls();
        let is_closed = matches!(
            self.caller.canned_acl,
            Some(CannedAcl::Private | CannedAcl::BucketOwnerFullControl)
        );
        // Any other ACL in a bucket without ACLs needs the current rules anyway, to be rejected.
        let may_ignore = ignores_acls() || !(has_acls() || is_closed);
        if action != Operation::PutObjectAcl.row().action || !may_ignore {
            return Ok(false);
        }
        self.fresh_rules().await?;
        let waives = ignores_acls();
        self.ignores_acl.fetch_or(waives, Ordering::Relaxed);
        Ok(waives)
    }

    /// Removes the ACL from the headers of an upload that was authorized without it.
    pub(crate) fn remove_ignored_acl(&self, headers: &mut HeaderMap) {
        if self.ignores_acl.load(Ordering::Relaxed) {
            while let Some(name) = headers.keys().find(|name| is_acl_header(name)).cloned() {
                headers.remove(name);
            }
        }
    }

    /// Waits for work that depends on the source. The result has no place in the log.
    pub(crate) async fn await_source<T>(
        work: BoxFuture<'_, Result<T, ImportError>>,
    ) -> Result<Indexed<T>, ApiError> {
        let message = "The bucket is being imported, and the data for this request is still on its way. Try again.";
        let _phase = phases::wait(phases::Phase::Deciding);
        let value = tokio::time::timeout(SOURCE_TIMEOUT, cairn_s3_client::promptly(work))
            .await
            .map_err(|_| ApiError::slow_down().replace_message(message))??;
        Ok(Indexed { value, index: 0 })
    }

    /// Starts to read a version whose bytes are only at the source. Returns `None` if the import has ended meanwhile.
    pub(crate) async fn read_at_source(
        &self,
        object: &ObjectVersion,
        range: Range<u64>,
    ) -> Result<Option<ResponseBody>, ApiError> {
        let Some(link) = self.import().await? else {
            return Ok(None);
        };
        let len = range.end - range.start;
        let stream = Self::await_source(link.read(object, range)).await?.value;
        let stream = stream.map_err(|error| StreamError(Box::new(error)));
        Ok(Some(ResponseBody::sized(stream, len)))
    }

    /// Prepares the operations that are authorized from their heads. The other changes call `adopt` themselves.
    pub(crate) async fn prepare_for_import(&self, route: &Route) -> Result<(), ApiError> {
        if self.caller.compatibility.refuses_during_import()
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

    /// Keeps a caller away from the source unless `check` can succeed, or the caller may list the key. Also counts
    /// the request toward the bucket's rate. Returns whether the caller may learn that the key exists, whatever
    /// its tags are.
    ///
    /// # Errors
    /// Those of `authorize`.
    async fn admit_to_source(
        &self,
        check: &PermissionCheck,
        key: &ObjectKey,
        version: Option<NamedVersion>,
    ) -> Result<bool, ApiError> {
        // Versions at the source count as private objects of the bucket's owner.
        let owner = self.rules().owner.clone();
        let mut assumed = check.clone();
        assumed.object = Some(ObjectAttributes::private(&owner));
        let may_see_key = match self.decide(&assumed).0 {
            Decision::Allow(_) => true,
            Decision::Deny(reason) => {
                !reason.is_final() && self.decide(&listing_of(key)).0.is_allowed()
            }
        };
        let may_succeed = may_see_key
            || self.with_request(&assumed, |request, _| {
                may_allow_by_tags(request, &self.caller.budget)
            });
        if !may_succeed {
            // A version in this cluster can have another owner or an ACL.
            let (engine, bucket) = self.guarded_engine();
            let stored = engine.objects().head(&bucket, key, version).await;
            match stored.map_err(ApiError::from) {
                Ok(stored) => assumed = assumed.with_object(&stored.value, &owner),
                Err(error) if error.code().status().is_client_error() => {}
                Err(error) => return Err(error),
            }
            self.authorize(assumed).await?;
        }
        self.charge_once().await?;
        Ok(may_see_key)
    }

    /// Looks up a version under the settings guard. `pending` is the permission that the calling code checks on the
    /// result; `None` if the request is authorized already.
    pub(super) async fn look_up(
        &self,
        key: &ObjectKey,
        version: Option<NamedVersion>,
        with_content: bool,
        pending: Option<&PermissionCheck>,
    ) -> Result<Indexed<ObjectVersion>, ApiError> {
        let look_up = |engine: Engine, bucket: Arc<BucketEntry>| async move {
            if let Some(link) = self.import().await? {
                let may_see_key = match pending {
                    Some(check) => self.admit_to_source(check, key, version).boxed().await?,
                    None => true,
                };
                let found = link.look_up(key, version).map(move |found| match found {
                    // Only a key that exists can fail in these ways.
                    Err(ImportError::Refused(_) | ImportError::Changed) if !may_see_key => {
                        Ok(Lookup::Absent(Refusal::NoSuchKey))
                    }
                    found => found,
                });
                let Indexed { value, index } = Self::await_source(found.boxed()).await?;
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
            Ok(match self.requested.get() {
                _ if !with_content => objects.head(&bucket, key, version).await?,
                Some(requested) => {
                    objects
                        .get_with_parts(&bucket, key, version, *requested)
                        .await?
                }
                None => objects.get(&bucket, key, version).await?,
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
        self.stored_version_with(key, version, action, with_content, Context::new())
    }

    /// Like `stored_version`, with further condition keys.
    pub(super) fn stored_version_with<'a>(
        &'a self,
        key: &'a ObjectKey,
        version: Option<NamedVersion>,
        action: Action,
        with_content: bool,
        conditions: Context,
    ) -> BoxFuture<'a, Result<Indexed<ObjectVersion>, ApiError>> {
        Box::pin(async move {
            for _ in 0..READ_ATTEMPTS_MAX {
                let object = self
                    .authorized_version_with(key, version, action, with_content, &conditions)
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
