//! Errors with MinIO's codes and texts, which clients compare. Only an error that MinIO lacks has a text of its own.

use bytes::Bytes;
use cairn_cluster_client::{MutateError, QueryError};
use cairn_identity::{IdentityError, Kind, LookupError};
use cairn_s3::query::Query;
use cairn_types::namespace::Refusal;
use http::{Response, StatusCode, Uri};
use serde_json::json;

use crate::mapping::MappingError;

/// Failure of a call.
#[derive(Debug)]
pub enum AdminError {
    /// The call is not allowed or not valid.
    Rejected(Rejection),
    /// A lower layer has failed, which the gateway reports as it does for S3. The outcome may be unknown.
    Failed(IdentityError),
}

/// Error as a client gets it.
#[derive(Debug)]
pub struct Rejection {
    /// HTTP status.
    pub status: StatusCode,
    /// Code of MinIO or of S3.
    pub code: &'static str,
    /// Text for people, without secrets.
    pub message: String,
}

impl Rejection {
    /// Returns the response with MinIO's JSON document. `uri` is that of the request.
    pub fn to_response(&self, uri: &Uri, request_id: &str, host_id: &str) -> Response<Bytes> {
        let message = match self.code {
            "InvalidAccessKeyId" => "The Access Key Id you provided does not exist in our records.",
            _ => self.message.as_str(),
        };
        let query = Query::parse(uri.query()).unwrap_or_default();
        let document = json!({
            "Code": self.code,
            "Message": message,
            "BucketName": query.get("bucket"),
            "Resource": uri.path(),
            "RequestId": request_id,
            "HostId": host_id,
        });
        super::response(
            self.status,
            super::without_empty(document).to_string().into(),
        )
    }
}

pub(super) fn rejected(status: StatusCode, code: &'static str, message: &str) -> AdminError {
    AdminError::Rejected(Rejection {
        status,
        code,
        message: message.to_owned(),
    })
}

pub(super) fn bad_request(code: &'static str, message: &str) -> AdminError {
    rejected(StatusCode::BAD_REQUEST, code, message)
}

pub(super) fn invalid(message: &str) -> AdminError {
    bad_request("XMinioAdminInvalidArgument", message)
}

pub(super) fn invalid_argument() -> AdminError {
    invalid("Invalid arguments specified. (Invalid arguments specified)")
}

pub(super) fn invalid_request() -> AdminError {
    bad_request("InvalidRequest", "Invalid Request")
}

pub(super) fn malformed(message: &str) -> AdminError {
    bad_request("XMinioAdminConfigBadJSON", message)
}

/// Returns the error for a body that cannot be decrypted or parsed.
pub(super) fn unreadable_body() -> AdminError {
    malformed("JSON configuration provided is of incorrect format")
}

/// Returns the error for a target that the call is not meant for, such as a service account in place of a user.
pub(super) fn wrong_target() -> AdminError {
    let message = "Specified IAM action is not allowed";
    rejected(StatusCode::FORBIDDEN, "XMinioIAMActionNotAllowed", message)
}

/// Returns the error for an access key that the root or a service account has.
pub(super) fn reserved_key() -> AdminError {
    let message = "Credential is not allowed to be same as admin access key";
    rejected(
        StatusCode::FORBIDDEN,
        "XMinioInvalidIAMCredentials",
        message,
    )
}

pub(super) fn not_implemented(message: &str) -> AdminError {
    rejected(StatusCode::NOT_IMPLEMENTED, "NotImplemented", message)
}

pub(super) fn denied(message: &str) -> AdminError {
    rejected(StatusCode::FORBIDDEN, "AccessDenied", message)
}

/// Returns the error for a missing permission. `mc admin accesskey ls` compares the whole message.
pub(super) fn not_permitted() -> AdminError {
    denied("Access Denied.")
}

pub(super) fn busy() -> AdminError {
    let message = "Too many calls of the admin API are running. Try again.";
    rejected(StatusCode::SERVICE_UNAVAILABLE, "SlowDown", message)
}

pub(super) fn missing(kind: Kind) -> AdminError {
    let (code, message) = match kind {
        Kind::User => (
            "XMinioAdminNoSuchUser",
            "The specified user does not exist. (Specified user does not exist)",
        ),
        Kind::Group => (
            "XMinioAdminNoSuchGroup",
            "The specified group does not exist. (Specified group does not exist)",
        ),
        _ => (
            "XMinioAdminNoSuchPolicy",
            "The canned policy does not exist. (Specified canned policy does not exist)",
        ),
    };
    rejected(StatusCode::NOT_FOUND, code, message)
}

impl From<IdentityError> for AdminError {
    fn from(error: IdentityError) -> Self {
        match error {
            IdentityError::NameTaken { .. } => {
                invalid(&format!("{error}: names must differ in more than case"))
            }
            IdentityError::KeyTaken(_) => reserved_key(),
            IdentityError::LimitExceeded { .. }
            | IdentityError::InvalidTerms(_)
            | IdentityError::Unmodifiable(_)
            | IdentityError::Metadata(MutateError::Refused(Refusal::Account(_))) => {
                invalid(&error.to_string())
            }
            IdentityError::Contended => busy(),
            error => Self::Failed(error),
        }
    }
}

impl From<MappingError> for AdminError {
    fn from(error: MappingError) -> Self {
        let code = match error {
            MappingError::Identity(error) => return error.into(),
            MappingError::InvalidKey(_) => "XMinioAdminInvalidAccessKey",
            MappingError::InvalidSecret => "XMinioAdminInvalidSecretKey",
            MappingError::InvalidPolicy(_) => "XMinioMalformedIAMPolicy",
            _ => return invalid(&error.to_string()),
        };
        bad_request(code, &error.to_string())
    }
}

impl From<LookupError> for AdminError {
    fn from(error: LookupError) -> Self {
        match error {
            LookupError::Failed(error) => error.into(),
            ended => denied(&ended.to_string()),
        }
    }
}

impl From<QueryError> for AdminError {
    fn from(error: QueryError) -> Self {
        Self::Failed(error.into())
    }
}
