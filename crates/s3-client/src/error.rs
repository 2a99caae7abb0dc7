//! Failures of requests, and whether a failed request may have had an effect.

use std::{fmt, io};

use cairn_s3::xml::Reply;
use cairn_types::outcome::Outcome;
use http::{Method, StatusCode};

use crate::Response;
use crate::retries::is_throttling;

/// Failure of a request. Its text and its source are those of its cause.
#[derive(Debug)]
pub struct Error {
    /// Method of the request.
    pub method: Method,
    /// Failure of the last attempt.
    pub cause: Cause,
    /// Whether an earlier attempt has ended with an unknown outcome.
    pub(crate) follows_unknown_outcome: bool,
}

/// Reason why one attempt has failed.
#[derive(Debug, thiserror::Error)]
pub enum Cause {
    /// The request was not sent, because it would have applied to the bucket instead of an object.
    #[error("the key is empty")]
    EmptyKey,
    /// The request was not sent, because a header or its length is not allowed in HTTP.
    #[error("{0}")]
    NotHttp(String),
    /// The request was not sent, because there are no keys to sign it.
    #[error(transparent)]
    Credentials(io::Error),
    /// The body of the gateway's response exceeds the client's limit.
    #[error("the response is too long")]
    TooLong,
    /// The gateway's response is missing or incomplete.
    #[error("the response was interrupted")]
    Interrupted,
    /// The client's timeout has passed.
    #[error("no response in time")]
    TimedOut,
    /// The connection, or the stream of a body, has failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The server has responded with an error.
    #[error(transparent)]
    Rejected(Box<Rejection>),
    /// A successful response lacks a required part, which this sentence names.
    #[error("{0}")]
    Malformed(&'static str),
}

/// Error response of a server. A slow copy or completion reports its failure with the status 200.
#[derive(Debug, Clone, thiserror::Error)]
#[error("the server returned {} {code:.64}{}{message:.300}", .response.status, if .message.is_empty() { "" } else { ": " })]
pub struct Rejection {
    /// S3 error code; empty if the response has no body.
    pub code: String,
    /// Explanation by the server, on one line; may be empty.
    pub message: String,
    /// Whole response, for its headers and further elements.
    pub response: Response,
}

impl Error {
    /// Creates the error of a request that was attempted once.
    pub const fn new(method: Method, cause: Cause) -> Self {
        Self {
            method,
            cause,
            follows_unknown_outcome: false,
        }
    }

    /// Creates the error for a successful response that lacks a required part. `reason` is a whole sentence.
    pub const fn malformed(method: Method, reason: &'static str) -> Self {
        Self::new(method, Cause::Malformed(reason))
    }

    pub(crate) const fn not_xml(method: Method) -> Self {
        Self::malformed(method, "the response is not XML")
    }

    /// Returns the server's error response, if there was one.
    pub fn rejection(&self) -> Option<&Rejection> {
        match &self.cause {
            Cause::Rejected(rejection) => Some(rejection),
            _ => None,
        }
    }

    /// Returns the status of the server's error response, if there was one.
    pub fn status(&self) -> Option<StatusCode> {
        self.rejection().map(Rejection::status)
    }

    /// Returns whether any attempt of the request may have changed something.
    pub fn outcome(&self) -> Outcome {
        let is_definite = match &self.cause {
            Cause::EmptyKey | Cause::NotHttp(_) | Cause::Credentials(_) => true,
            Cause::Rejected(rejection) => {
                matches!(rejection.status().as_u16(), 300..=499 | 501)
            }
            Cause::TooLong
            | Cause::Interrupted
            | Cause::TimedOut
            | Cause::Io(_)
            | Cause::Malformed(_) => false,
        };
        if self.method.is_safe() || (is_definite && !self.follows_unknown_outcome) {
            Outcome::Refused
        } else {
            Outcome::Unknown
        }
    }

    /// Whether the server has requested fewer requests. A patient client has already waited for that to end.
    pub fn is_throttling(&self) -> bool {
        self.rejection()
            .is_some_and(|rejection| is_throttling(&rejection.response))
    }

    /// Whether the server has no room for a write, because of a quota or because its disks are full.
    pub(crate) fn is_lack_of_space(&self) -> bool {
        self.rejection().is_some_and(|rejection| {
            let codes = ["QuotaExceeded", "XMinioAdminBucketQuotaExceeded"];
            codes.contains(&rejection.code.as_str())
                || rejection.status() == StatusCode::INSUFFICIENT_STORAGE
                || rejection.response.header("x-cairn-reason") == Some("storage-disk-full")
        })
    }

    /// Whether the object or the upload does not exist. For HEAD, the bucket may be missing too.
    pub(crate) fn is_not_found(&self) -> bool {
        self.rejection().is_some_and(|rejection| {
            matches!(rejection.code.as_str(), "NoSuchKey" | "NoSuchUpload")
                || (self.method == Method::HEAD && rejection.status() == StatusCode::NOT_FOUND)
        })
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.cause, f)
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        std::error::Error::source(&self.cause)
    }
}

/// Keeps the text. The kind is `NotFound` if the object or the upload does not exist.
impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        match error.cause {
            Cause::Io(cause) | Cause::Credentials(cause) => cause,
            _ if error.is_not_found() => Self::new(io::ErrorKind::NotFound, error),
            _ if error.is_lack_of_space() => Self::new(io::ErrorKind::StorageFull, error),
            _ => Self::other(error),
        }
    }
}

impl From<Rejection> for Cause {
    fn from(rejection: Rejection) -> Self {
        Self::Rejected(Box::new(rejection))
    }
}

impl Rejection {
    /// Reads code and message from a response, whose body may have any form.
    pub fn new(response: Response) -> Self {
        let body = Reply::parse(&response.body).document;
        let message = body.find("Message").unwrap_or_default();
        Self {
            code: body.find("Code").unwrap_or_default().to_owned(),
            message: message.replace(char::is_control, " "),
            response,
        }
    }

    /// Returns the status, which is 200 for a late failure.
    pub const fn status(&self) -> StatusCode {
        self.response.status
    }

    /// Returns the bucket's region, if the server has rejected the request for being sent to or signed for another one.
    pub fn region(&self) -> Option<String> {
        let is_misdirected = matches!(self.status().as_u16(), 301 | 307)
            || matches!(
                self.code.as_str(),
                "AuthorizationHeaderMalformed" | "IllegalLocationConstraintException"
            );
        if !is_misdirected {
            return None;
        }
        let named = self.response.header("x-amz-bucket-region");
        let named = named.map(str::to_owned);
        named.or_else(|| self.response.field("Region"))
    }

    /// Whether the request has addressed a delete marker.
    pub fn is_delete_marker(&self) -> bool {
        self.response.is_delete_marker()
    }
}

/// Whether a request of a [`crate::Bucket`] has failed because the server rejects its keys, or denies them the access.
pub fn is_key_refusal(error: &io::Error) -> bool {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref());
    inner
        .and_then(Error::rejection)
        .is_some_and(|rejection| match rejection.code.as_str() {
            "ExpiredToken" | "InvalidToken" | "TokenRefreshRequired" => true,
            "InvalidObjectState" | "RequestTimeTooSkewed" => false,
            _ => matches!(rejection.status().as_u16(), 401 | 403),
        })
}

/// Converts the error for a missing object or upload to `None`.
pub(crate) fn if_found<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.is_not_found() => Ok(None),
        result => result.map(Some),
    }
}
