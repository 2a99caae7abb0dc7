//! Admin calls of the web pages, within the process.

use bytes::Bytes;
use cairn_admin_api::ErrorCode;
use cairn_admin_api::bodies::ErrorResponse;
use cairn_request_log::{AuditLog, RequestRecord};
use futures::future::BoxFuture;
use http::{Method, StatusCode};

use super::api::Endpoint;
use super::audit::AuditedCall;
use super::messages::too_long;
use crate::commands::Admin;

/// Call of the admin API on behalf of an operator.
pub struct LocalCall<'a> {
    /// Path of the endpoint.
    pub path: &'a str,
    /// JSON body of a POST; `None` for a GET.
    pub body: Option<Bytes>,
    /// Log that records the call.
    pub audit: &'a AuditLog,
    /// Record with the operator's address and access key. Without a principal, the root user is recorded.
    pub caller: RequestRecord,
}

impl Admin {
    /// Runs a call and returns its JSON. Checks no signature: the calling code must have authorized the caller.
    ///
    /// # Errors
    /// Code and text, as over HTTP. After `Incomplete`, the outcome is unknown.
    pub fn call<'a>(&'a self, call: LocalCall<'a>) -> BoxFuture<'a, Result<String, ErrorResponse>> {
        Box::pin(async move {
            let path = call.path;
            let method = if call.body.is_some() {
                Method::POST
            } else {
                Method::GET
            };
            let Some(endpoint) = Endpoint::of(path).filter(|found| found.method() == method) else {
                return Err(ErrorResponse::new(
                    ErrorCode::UnknownPath,
                    format!("the admin API has no {method} {path}"),
                ));
            };
            let body = call.body.unwrap_or_default();
            let audited = AuditedCall::of_operator(call.audit, (&method, path), call.caller, &body);
            let result = match endpoint.body_limit() {
                limit if body.len() > limit => Err(too_long(limit)),
                _ => endpoint.execute(self, path, &body).await,
            };
            match (audited, &result) {
                (Some(call), Ok(json)) => call.end(StatusCode::OK, json.len() as u64),
                (Some(call), Err(error)) => call.end(error.code.status(), error.text.len() as u64),
                (None, _) => {}
            }
            result
        })
    }
}
