//! Authorizes a reduction as a `GetObject`, and has the engine compute it.

use std::sync::Arc;

use cairn_engine::{READ_ATTEMPTS_MAX, ReadError, ReduceError, ReduceRequest, Reduced};
use cairn_s3::code::Code;
use cairn_s3::encryption::CustomerKey;
use cairn_types::name::ObjectKey;
use cairn_types::object::ObjectVersion;
use http::request::Parts;

use super::document::Document;
use super::error::ActiveStorageError;
use super::object_url::ObjectUrl;
use crate::Gateway;
use crate::api_error::ApiError;
use crate::authenticate::Authenticated;
use crate::authorize::{BucketAccess, RequestCaller};
use crate::cold_tier::check_readable;
use crate::origin::RequestOrigin;
use crate::request_log::note;

impl Gateway {
    /// Runs the checks that precede a `GetObject`. The permission for the object itself is checked by
    /// `reduce`.
    ///
    /// # Errors
    /// See `Authorizer::authorize`.
    pub(super) async fn authorize_read(
        &self,
        (verified, signer): Authenticated,
        parts: &Parts,
        url: &ObjectUrl,
        origin: RequestOrigin,
    ) -> Result<Arc<BucketAccess>, ApiError> {
        let route = &url.route;
        let compatibility = self.config.compatibility.for_client(&parts.headers);
        let environment = self.environment(origin);
        let caller = RequestCaller::new(&verified, parts, route, environment, compatibility)
            .with_signer(signer);
        let authorized = self
            .authorizer
            .authorize(caller, parts, route, &self.engine);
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
    gateway: &Gateway,
    access: &BucketAccess,
    url: &ObjectUrl,
    document: &Document,
    customer: Option<&CustomerKey>,
) -> Result<Reduced, ActiveStorageError> {
    for _ in 0..READ_ATTEMPTS_MAX {
        // Boxed because this future is large.
        let version = Box::pin(meant_version(access, url)).await?;
        note::object_len(version.len);
        check_readable(&version)?;
        let key = gateway.open_source_key(access, &version, customer);
        let key = key.await?;
        let range = document.range(version.len)?;
        gateway
            .admit_reduction(access, range.end - range.start)
            .await?;
        let request = ReduceRequest {
            range,
            reduction: document.reduction.clone(),
            encoding: document.encoding.clone(),
            key,
            claimant: access.caller().claimant(),
        };
        let engine = access.engine();
        let bucket = access.entry();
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
    match access.stored_version(key, url.version, action, true).await {
        Ok(version) => Ok(version.value),
        Err(error) => Err(error.with_resource(&url.route)),
    }
}

/// Returns the version that a URL names. `bucket//key` names whichever of `/key` and `key` the caller can
/// read, so the result reveals nothing about an object that the caller may not read.
///
/// # Errors
/// Those of `GetObject`; or the caller can read both.
async fn meant_version(
    access: &BucketAccess,
    url: &ObjectUrl,
) -> Result<ObjectVersion, ActiveStorageError> {
    let literal = authorized_version(access, url, &url.key).await;
    let Some(without_slash) = &url.key_without_slash else {
        return Ok(literal?);
    };
    let other = authorized_version(access, url, without_slash).await;
    match (literal, other) {
        (Ok(_), Ok(_)) => Err(ActiveStorageError::invalid(
            "url: is ambiguous, because the key exists both with and without a leading slash: write \
             BUCKET/KEY or BUCKET/%2FKEY",
        )),
        (Err(error), _) | (_, Err(error)) if !is_absent_for_caller(&error) => Err(error.into()),
        (Ok(version), Err(_)) | (Err(_), Ok(version)) => Ok(version),
        (Err(_), Err(error)) => Err(error.into()),
    }
}

/// Whether an error means that the caller sees no such object. A delete marker is seen, so that the URL of a
/// deleted object does not name another one.
fn is_absent_for_caller(error: &ApiError) -> bool {
    match error.code() {
        Code::AccessDenied => true,
        Code::NoSuchKey | Code::NoSuchVersion => error.delete_marker.is_none(),
        _ => false,
    }
}
