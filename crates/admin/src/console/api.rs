//! Admin API: GET returns state, POST makes changes. All requests must be signed.
//!
//! The body of a change is JSON. Signatures cover the query but not the body, so the query contains the
//! SHA-256 of the body: `POST /admin/v1/add-node?sha256=<64 hexadecimal digits>`.

use std::error::Error;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::request::Parts;
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::{Admin, Authenticate, audit, routes, text, users, with_type};
use crate::manage::ChangeError;

/// Path that returns the `ClusterStatus`.
pub const STATUS: &str = "/admin/v1/status";

/// Path of an endpoint that only checks the request's signature and returns an empty JSON object.
pub(crate) const PING: &str = "/admin/v1/ping";

/// Path that adds a node to the cluster.
pub const ADD_NODE: &str = "/admin/v1/add-node";
/// Path that removes a node from the cluster.
pub const REMOVE_NODE: &str = "/admin/v1/remove-node";
/// Path that moves the leadership of a metadata group.
pub const TRANSFER_LEADER: &str = "/admin/v1/transfer-leader";
pub(crate) const UPGRADE_WITHOUT: &str = "/admin/v1/upgrade-without";

/// Paths that accept changes by POST.
pub(crate) const CHANGES: [&str; 4] = [ADD_NODE, REMOVE_NODE, TRANSFER_LEADER, UPGRADE_WITHOUT];

/// Path that lists the buckets of all owners.
pub const BUCKETS: &str = "/admin/v1/buckets";
/// Path that changes a bucket's quota.
pub const EDIT_QUOTA: &str = "/admin/v1/edit-quota";

/// Path of the endpoint that checks all entries of a provisioning file. It changes nothing, but requires POST
/// because the entries are in the body.
pub(crate) const CHECK_PROVISIONING: &str = "/admin/v1/check-provisioning";

/// Path of the endpoint that applies one entry of a provisioning file.
pub(crate) const PROVISION: &str = "/admin/v1/provision";

/// Maximum length of a request body in bytes.
pub(super) const BODY_LIMIT: usize = 4096;

/// Maximum length of a request body for the endpoints of `routes`, in bytes. It has room for long lists of
/// disks.
const ROUTE_BODY_LIMIT: usize = 256 * 1024;

/// Maximum length of a body with entries of a provisioning file, in bytes. Such a body is read only after the
/// request's signature has been verified.
const PROVISIONING_BODY_LIMIT: usize = 64 * 1024 * 1024;

/// Body of a request about one node.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct NodeReference {
    /// Name or id.
    node: String,
}

/// Body of a request to transfer the leadership of a group.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct LeaderTransfer {
    group: u16,
    /// Name or id of the new leader; `None` selects any other voter.
    #[serde(default)]
    node: Option<String>,
}

/// Status and body of an error response.
pub(super) type ErrorResponse = (StatusCode, String);

impl Admin {
    /// Processes a request for a path for which `method_of` has returned `method`.
    pub(super) async fn respond(
        &self,
        method: &Method,
        request: Request<Incoming>,
    ) -> Result<String, ErrorResponse> {
        let (parts, body) = request.into_parts();
        admit(&parts, method, &self.authenticate)?;
        let path = parts.uri.path();
        let body = if method == Method::POST {
            read_signed_body(&parts, body, body_limit(path)).await?
        } else {
            Bytes::new()
        };
        self.execute(path, &body).await
    }

    /// Runs an authenticated call of a path for which `method_of` has returned a method. The future is boxed,
    /// because it holds the state of the largest call.
    pub(super) fn execute<'a>(
        &'a self,
        path: &'a str,
        body: &'a [u8],
    ) -> BoxFuture<'a, Result<String, ErrorResponse>> {
        Box::pin(async move {
            match path {
                PING => Ok("{}".to_owned()),
                STATUS => Ok(json_of(&self.monitor.status().await)),
                BUCKETS => reply(self.buckets.list().await),
                users::USERS => reply(self.users.list().await),
                _ if routes::method_of(path).is_some() => routes::dispatch(self, path, body).await,
                _ => self.change(path, body).await,
            }
        })
    }

    async fn change(&self, path: &str, body: &[u8]) -> Result<String, ErrorResponse> {
        if users::CHANGES.contains(&path) {
            let done = Box::pin(users::change(self, path, body)).await?;
            // The result's text (`done.done`) may contain a secret, so it is not logged.
            let (id, changed) = (&done.id, done.changed);
            tracing::info!(path, id, changed, "applied a user change");
            return Ok(json_of(&done));
        }
        let done = match path {
            CHECK_PROVISIONING => return reply(self.check(&read::<Vec<_>>(body)?).await),
            PROVISION => return reply(self.provision(&read(body)?).await),
            EDIT_QUOTA => return reply(self.buckets.edit_quota(&read(body)?).await),
            ADD_NODE => {
                let NodeReference { node } = read(body)?;
                self.manager.add_node(&node).await
            }
            REMOVE_NODE => {
                let NodeReference { node } = read(body)?;
                self.manager.remove_node(&node).await
            }
            UPGRADE_WITHOUT => {
                let NodeReference { node } = read(body)?;
                self.monitor.upgrade_without(&node).await
            }
            _ => {
                let LeaderTransfer { group, node } = read(body)?;
                self.manager.transfer_leader(group, node.as_deref()).await
            }
        };
        let done = done.map_err(|error| (status_of(&error), error.to_string()))?;
        tracing::info!(done = done.done, "applied a cluster change");
        Ok(json_of(&done))
    }
}

/// Returns the method of an endpoint; `None` if the path does not belong to the admin API.
pub(super) fn method_of(path: &str) -> Option<Method> {
    match path {
        STATUS | PING | BUCKETS | users::USERS => Some(Method::GET),
        EDIT_QUOTA | CHECK_PROVISIONING | PROVISION => Some(Method::POST),
        _ if CHANGES.contains(&path) || users::CHANGES.contains(&path) => Some(Method::POST),
        _ => routes::method_of(path),
    }
}

/// Returns the maximum length of an endpoint's request body, in bytes.
pub(super) fn body_limit(path: &str) -> usize {
    match path {
        CHECK_PROVISIONING | PROVISION => PROVISIONING_BODY_LIMIT,
        _ if routes::method_of(path).is_some() => ROUTE_BODY_LIMIT,
        _ => BODY_LIMIT,
    }
}

/// Checks the method and the signature of a request. HEAD counts as GET.
pub(super) fn admit(
    parts: &Parts,
    method: &Method,
    authenticate: &Authenticate,
) -> Result<(), ErrorResponse> {
    let (is_allowed, reason) = if method == Method::GET {
        let is_read = parts.method == Method::GET || parts.method == Method::HEAD;
        (is_read, "only GET and HEAD are allowed".to_owned())
    } else {
        (parts.method == method, format!("only {method} is allowed"))
    };
    if !is_allowed {
        return Err((StatusCode::METHOD_NOT_ALLOWED, reason));
    }
    authenticate(parts).map_err(|reason| (StatusCode::FORBIDDEN, reason))?;
    audit::add_caller(parts);
    Ok(())
}

/// Reads the body of a change, and checks that the signed query covers it.
pub(super) async fn read_signed_body(
    parts: &Parts,
    body: Incoming,
    limit: usize,
) -> Result<Bytes, ErrorResponse> {
    let body = read_body(body, limit).await?;
    if parts.uri.query() != Some(signed_query(&body).as_str()) {
        let reason = "the query must be sha256= followed by the SHA-256 of the body".to_owned();
        return Err((StatusCode::FORBIDDEN, reason));
    }
    audit::add_body(parts, &body);
    Ok(body)
}

/// Creates the response for a JSON text or an error.
pub(super) fn response(result: Result<String, ErrorResponse>) -> Response<Full<Bytes>> {
    match result {
        Ok(json) => with_type(StatusCode::OK, "application/json", json + "\n"),
        Err((status, reason)) => text(status, reason + "\n"),
    }
}

/// Returns the query string that carries the SHA-256 of `body`, so that the signature covers the body.
pub fn signed_query(body: &[u8]) -> String {
    format!("sha256={}", hex::encode(Sha256::digest(body)))
}

pub(super) async fn read_body(body: Incoming, limit: usize) -> Result<Bytes, ErrorResponse> {
    let body = Limited::new(body, limit).collect().await;
    Ok(body.map_err(|error| body_error(&*error, limit))?.to_bytes())
}

fn body_error(error: &(dyn Error + Send + Sync + 'static), limit: usize) -> ErrorResponse {
    if error.is::<LengthLimitError>() {
        too_long(limit)
    } else {
        (StatusCode::BAD_REQUEST, format!("read the body: {error}"))
    }
}

pub(super) fn too_long(limit: usize) -> ErrorResponse {
    let reason = format!("the body must not have more than {limit} bytes");
    (StatusCode::PAYLOAD_TOO_LARGE, reason)
}

pub(super) fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, ErrorResponse> {
    serde_json::from_slice(body).map_err(|error| {
        let reason = format!("invalid body: {error}");
        (StatusCode::BAD_REQUEST, reason)
    })
}

/// Returns the HTTP status with which the admin API reports an error.
pub fn status_of(error: &ChangeError) -> StatusCode {
    match error {
        ChangeError::NoSuch(_) => StatusCode::NOT_FOUND,
        ChangeError::Refused(_) => StatusCode::CONFLICT,
        ChangeError::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
        ChangeError::Incomplete(_) => StatusCode::GATEWAY_TIMEOUT,
    }
}

pub(super) fn reply(result: Result<impl Serialize, ChangeError>) -> Result<String, ErrorResponse> {
    match result {
        Ok(value) => Ok(json_of(&value)),
        Err(error) => Err((status_of(&error), error.to_string())),
    }
}

pub(super) fn json_of(done: &impl Serialize) -> String {
    serde_json::to_string_pretty(done).expect("a report has only strings for keys")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bodies_with_missing_or_unknown_fields_are_rejected() {
        let one = read::<NodeReference>(br#"{"node": "meta-4"}"#).unwrap();
        assert_eq!(one.node, "meta-4");
        let any = read::<LeaderTransfer>(br#"{"group": 3}"#).unwrap();
        assert_eq!((any.group, any.node), (3, None));
        for wrong in [
            "",
            "{}",
            r#"{"node": 1}"#,
            r#"{"node": "a", "force": true}"#,
        ] {
            let (status, reason) = read::<NodeReference>(wrong.as_bytes()).unwrap_err();
            assert_eq!(status, StatusCode::BAD_REQUEST);
            assert!(!reason.contains('\n'), "{reason}");
        }
        assert!(read::<LeaderTransfer>(br#"{"group": 65536}"#).is_err());
    }

    #[test]
    fn query_contains_the_hash_of_the_body() {
        assert_eq!(
            signed_query(b""),
            "sha256=e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
        );
    }
}
