//! S3 requests of a rewind, their senders, and their errors.

use std::collections::BTreeMap;
use std::fmt::Display;

use bytes::Bytes;
use cairn_s3::xml::{Element, Reply};
use futures::future::BoxFuture;
use http::{Method, Response, StatusCode};

/// User whose rights a rewind has.
pub trait Caller: Sync {
    /// Returns the user's canonical id.
    fn id(&self) -> &str;

    /// Signs a request and passes it to the gateway. An error status is a response.
    fn send(&self, call: S3Call) -> BoxFuture<'_, Result<Response<Bytes>, RewindError>>;
}

/// Unsigned request in path style.
#[derive(Clone, Default)]
pub struct S3Call {
    /// HTTP method. Only a PUT can take long.
    pub method: Method,
    /// `BUCKET` or `BUCKET/KEY`, not encoded.
    pub path: String,
    /// Parameters, not encoded.
    pub query: Vec<(&'static str, String)>,
    /// Values by their names in lower case.
    pub headers: BTreeMap<String, String>,
    /// XML document, or empty.
    pub body: String,
}

impl S3Call {
    pub(super) fn query(mut self, name: &'static str, value: impl Display) -> Self {
        self.query.push((name, value.to_string()));
        self
    }

    pub(super) fn header(mut self, name: &str, value: impl Display) -> Self {
        self.headers.insert(name.to_owned(), value.to_string());
        self
    }
}

/// Failure of a step, or of a request for one key.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct RewindError {
    /// 5xx if the outcome is unknown and the step should be repeated; 4xx for a refusal.
    pub status: StatusCode,
    /// One line for humans.
    pub message: String,
}

impl RewindError {
    /// Creates an error that a repetition would not mend.
    pub fn refused(reason: impl Display) -> Self {
        Self {
            status: StatusCode::CONFLICT,
            message: reason.to_string(),
        }
    }

    /// Creates an error after which the step should be repeated.
    pub fn unavailable(reason: impl Display) -> Self {
        Self {
            status: StatusCode::SERVICE_UNAVAILABLE,
            message: reason.to_string(),
        }
    }

    pub(super) fn overtaken() -> Self {
        Self::refused("somebody else has changed the object since the restore began")
    }

    /// Converts an error response. That of a HEAD request has no body, and that of a slow copy has the status 200.
    pub(super) fn of_response(response: &Response<Bytes>) -> Self {
        let status = response.status();
        let error = document(response);
        let message = error
            .find("Message")
            .or(status.canonical_reason())
            .unwrap_or_default()
            .to_owned();
        match error.find("Code").unwrap_or_default() {
            "PreconditionFailed" | "ConditionalRequestConflict" | "NoSuchKey" => Self::overtaken(),
            "InvalidObjectState" => {
                Self::refused("the earlier version is archived: retrieve it first")
            }
            // One damaged object must not hold up all later keys.
            _ if error.find("Reason") == Some("too-few-shards") => Self::refused(message),
            "InternalError" | "ServiceUnavailable" | "SlowDown" => Self::unavailable(message),
            _ if status.is_success() || status == StatusCode::NOT_IMPLEMENTED => {
                Self::refused(message)
            }
            _ => Self { status, message },
        }
    }
}

/// The root user, whose requests take the same way as those of imports.
pub(super) struct RootCaller<'a>(pub(super) &'a crate::Outbound);

impl Caller for RootCaller<'_> {
    fn id(&self) -> &str {
        &self.0.root_id
    }

    fn send(&self, call: S3Call) -> BoxFuture<'_, Result<Response<Bytes>, RewindError>> {
        let mut request =
            cairn_s3_client::Request::new(call.method, call.path).plain_body(call.body);
        for (name, value) in call.query {
            request = request.query(name, value);
        }
        for (name, value) in call.headers {
            request = request.header(&name, value);
        }
        Box::pin(async move {
            let sent = self
                .0
                .s3
                .send(request)
                .await
                .or_else(|error| match error.cause {
                    cairn_s3_client::Cause::Rejected(rejection) => Ok(rejection.response),
                    cause => Err(RewindError::unavailable(cause)),
                })?;
            let mut response = Response::new(sent.body);
            *response.status_mut() = sent.status;
            *response.headers_mut() = sent.headers;
            Ok(response)
        })
    }
}

/// Returns the root element of a response, which is empty if the body is not XML.
pub(super) fn document(response: &Response<Bytes>) -> Element {
    Reply::parse(response.body())
        .into_root()
        .unwrap_or_default()
}

/// Returns the text of an element that a response must have.
pub(super) fn required<'a>(parent: &'a Element, name: &str) -> Result<&'a str, RewindError> {
    parent.find(name).ok_or_else(|| malformed(name))
}

pub(super) fn malformed(name: &str) -> RewindError {
    RewindError::refused(format!("the gateway's response has no valid {name}"))
}
