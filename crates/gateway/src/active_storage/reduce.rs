//! Authorizes a reduction as a `GetObject`, and has the engine compute it.

use std::sync::Arc;

use cairn_engine::{Engine, ReadError, ReduceError, ReduceRequest, Reduced};
use cairn_s3::auth::Verified;
use cairn_s3::code::Code;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::ObjectVersion;
use http::request::Parts;

use super::document::Document;
use super::error::ActiveStorageError;
use super::object_url::ObjectUrl;
use crate::Gateway;
use crate::api_error::ApiError;
use crate::authorize::{BucketAccess, RequestCaller};
use crate::origin::Origin;
use crate::request_engine::RequestEngine;

impl Gateway {
    /// Runs the checks that precede a `GetObject`. The permission for the object itself is checked by
    /// `reduce`.
    ///
    /// # Errors
    /// See `Authorizer::authorize`.
    pub(super) async fn authorize_read(
        &self,
        verified: &Verified,
        parts: &Parts,
        url: &ObjectUrl,
        origin: Origin,
        engine: &RequestEngine,
    ) -> Result<Arc<BucketAccess>, ApiError> {
        let route = &url.route;
        let caller = RequestCaller::new(verified, parts, route, self.environment(origin));
        let authorized = self.authorizer.authorize(caller, parts, route, engine);
        let authorized = authorized
            .await
            .map_err(|error| error.with_resource(route))?;
        Ok(Arc::clone(authorized.bucket_access()?))
    }
}

/// Looks up the object, authorizes reading it, and reduces one version of it. Starts again if that version is
/// replaced before its data is located.
///
/// # Errors
/// Those of `GetObject`; the range is not within the object; or the bytes do not fit their description.
pub(super) async fn reduce(
    access: &BucketAccess,
    url: &ObjectUrl,
    document: &Document,
) -> Result<Reduced, ActiveStorageError> {
    for _ in access.engine().read_attempts() {
        let key = meant_key(access, url).await?;
        let version = authorized_version(access, url, key).await?;
        let request = ReduceRequest {
            range: document.range(version.len)?,
            reduction: document.reduction.clone(),
            encoding: document.encoding.clone(),
        };
        let (engine, bucket) = (access.engine().get(), access.entry());
        match engine.reduce(&bucket, &version, request).await {
            Err(ReduceError::Read(ReadError::Superseded)) => {}
            reduced => return Ok(reduced?),
        }
    }
    Err(ApiError::from(ReadError::Superseded).into())
}

async fn authorized_version(
    access: &BucketAccess,
    url: &ObjectUrl,
    key: &ObjectKey,
) -> Result<ObjectVersion, ApiError> {
    let action = url.route.operation.row().action;
    match access
        .authorized_version(key, url.version, action, true)
        .await
    {
        Ok(version) => Ok(version.value),
        Err(error) => Err(error.with_resource(&url.route)),
    }
}

/// Returns the key that a URL names. `bucket//key` names whichever of `/key` and `key` exists.
///
/// # Errors
/// Both exist. A caller who may not read both gets the error of reading instead.
async fn meant_key<'a>(
    access: &BucketAccess,
    url: &'a ObjectUrl,
) -> Result<&'a ObjectKey, ActiveStorageError> {
    let Some(without_slash) = &url.key_without_slash else {
        return Ok(&url.key);
    };
    if !exists(access, url, &url.key).await? {
        return Ok(without_slash);
    }
    if !exists(access, url, without_slash).await? {
        return Ok(&url.key);
    }
    for key in [&url.key, without_slash] {
        authorized_version(access, url, key).await?;
    }
    Err(ActiveStorageError::invalid(
        "url: is ambiguous, because the key exists both with and without a leading slash: write \
         BUCKET/KEY or BUCKET/%2FKEY",
    ))
}

/// Whether a key has the version that the URL names. A delete marker counts, so that the URL of a deleted
/// object does not name another one.
async fn exists(access: &BucketAccess, url: &ObjectUrl, key: &ObjectKey) -> Result<bool, ApiError> {
    let look_up = |engine: Engine, bucket: Arc<BucketEntry>| async move {
        Ok(engine.objects().head(&bucket, key, url.version).await?)
    };
    match access.retry_on_settings_change(look_up).await {
        Ok(_) => Ok(true),
        Err(error) if matches!(error.code(), Code::NoSuchKey | Code::NoSuchVersion) => {
            Ok(error.delete_marker.is_some())
        }
        Err(error) => Err(error),
    }
}
