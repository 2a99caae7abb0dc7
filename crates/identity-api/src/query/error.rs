//! Errors of IAM, STS and SNS.
//!
//! Source: AWS, "Common Error Types" of the IAM API reference, and the errors of each action.

use std::borrow::Cow;

use bytes::Bytes;
use cairn_s3::xml::writer::XmlWriter;
use http::{Response, StatusCode};

use super::Service;
use super::reply::{printable, xml_response};

/// Defines the codes from rows of name and status.
macro_rules! codes {
    ($($name:ident $status:ident)+) => {
        /// Error code of IAM, STS or SNS.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum ErrorCode {
            $(#[doc = concat!("Code with the status `", stringify!($status), "`.")] $name,)+
        }

        impl ErrorCode {
            /// Returns the text of the element `Code`, such as `NoSuchEntity`.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => stringify!($name),)+
                }
            }

            /// Returns the HTTP status of a response with this code.
            pub const fn status(self) -> StatusCode {
                match self {
                    $(Self::$name => StatusCode::$status,)+
                }
            }
        }
    };
}

codes! {
    AccessDenied FORBIDDEN
    AuthorizationError FORBIDDEN
    ConcurrentModification CONFLICT
    DeleteConflict CONFLICT
    EntityAlreadyExists CONFLICT
    ExpiredToken FORBIDDEN
    ExpiredTokenException BAD_REQUEST
    IDPCommunicationError BAD_REQUEST
    IncompleteSignature BAD_REQUEST
    InvalidAction BAD_REQUEST
    InvalidClientTokenId FORBIDDEN
    InvalidIdentityToken BAD_REQUEST
    InvalidInput BAD_REQUEST
    InvalidParameter BAD_REQUEST
    InvalidParameterValue BAD_REQUEST
    LimitExceeded CONFLICT
    MalformedPolicyDocument BAD_REQUEST
    MalformedQueryString BAD_REQUEST
    MissingAction BAD_REQUEST
    MissingAuthenticationToken FORBIDDEN
    NoSuchEntity NOT_FOUND
    NotFound NOT_FOUND
    NotImplemented NOT_IMPLEMENTED
    PackedPolicyTooLarge BAD_REQUEST
    RequestEntityTooLarge PAYLOAD_TOO_LARGE
    RequestExpired BAD_REQUEST
    RequestTimeout BAD_REQUEST
    ServiceFailure INTERNAL_SERVER_ERROR
    ServiceUnavailable SERVICE_UNAVAILABLE
    SignatureDoesNotMatch FORBIDDEN
    Throttling BAD_REQUEST
    TopicLimitExceeded FORBIDDEN
    UnmodifiableEntity BAD_REQUEST
    ValidationError BAD_REQUEST
}

/// Failure of a call to IAM, STS or SNS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueryError {
    code: ErrorCode,
    message: Cow<'static, str>,
    denied_by: Option<String>,
    /// Name and value of the quota that the request would exceed.
    quota: Option<(&'static str, usize)>,
}

impl QueryError {
    /// Creates an error. The client receives the message, so it must not contain a secret.
    pub fn new(code: ErrorCode, message: impl Into<Cow<'static, str>>) -> Self {
        Self {
            code,
            message: message.into(),
            denied_by: None,
            quota: None,
        }
    }

    /// Creates the `ValidationError` for a parameter that violates a constraint. The message does not repeat
    /// the value, which may be a secret.
    pub(crate) fn invalid(name: &str, constraint: &str) -> Self {
        let message = format!(
            "1 validation error detected: Value at '{name}' failed to satisfy constraint: \
             Member must {constraint}"
        );
        Self::new(ErrorCode::ValidationError, message)
    }

    /// Creates the `ValidationError` for a required parameter that the request lacks.
    pub(crate) fn missing(name: &str) -> Self {
        Self::invalid(name, "not be null")
    }

    /// Adds the reason for a denial. Pass `None` if the caller may not see it.
    #[must_use]
    pub(crate) fn with_denied_by(self, denied_by: Option<String>) -> Self {
        Self { denied_by, ..self }
    }

    /// Adds the quota that the request would exceed.
    #[must_use]
    pub(crate) fn with_quota(self, name: &'static str, limit: usize) -> Self {
        let quota = Some((name, limit));
        Self { quota, ..self }
    }

    /// Returns `NAME=LIMIT` of an exceeded quota, for the header `x-cairn-quota`, which the gateway adds.
    pub fn quota(&self) -> Option<String> {
        self.quota.map(|(name, limit)| format!("{name}={limit}"))
    }

    /// Returns the code, which also determines the HTTP status.
    pub const fn code(&self) -> ErrorCode {
        self.code
    }

    /// Returns the explanation for the client.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Returns the value for the header `x-cairn-denied-by`, which the gateway adds.
    pub fn denied_by(&self) -> Option<&str> {
        self.denied_by.as_deref()
    }

    /// Builds the response with an `ErrorResponse` document.
    pub fn to_response(&self, service: Service, request_id: &str) -> Response<Bytes> {
        let status = self.code.status();
        let side = if status.is_server_error() {
            "Receiver"
        } else {
            "Sender"
        };
        let mut xml = XmlWriter::fragment();
        xml.open_in_namespace("ErrorResponse", &service.namespace());
        xml.open("Error");
        xml.text("Type", side);
        xml.text("Code", self.code.name());
        xml.text("Message", &printable(&self.message));
        xml.close("Error");
        xml.text("RequestId", request_id);
        xml.close("ErrorResponse");
        xml_response(status, xml.finish(), request_id)
    }
}
