//! Failures of a rewind, and their causes in S3.

use std::fmt::Display;

use cairn_s3_client::Rejection;
use http::StatusCode;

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
    pub(super) fn refused(reason: impl Display) -> Self {
        Self {
            status: StatusCode::CONFLICT,
            message: reason.to_string(),
        }
    }

    /// Creates an error after which the step should be repeated.
    pub(super) fn unavailable(reason: impl Display) -> Self {
        Self {
            status: StatusCode::SERVICE_UNAVAILABLE,
            message: reason.to_string(),
        }
    }

    pub(super) fn overtaken() -> Self {
        Self::refused("somebody else has changed the object since the restore began")
    }

    /// Converts an error response. That of a HEAD request has no body, and that of a slow copy has the status 200.
    pub(super) fn of_rejection(rejection: &Rejection) -> Self {
        let status = rejection.status();
        let field = |name| rejection.response.field(name);
        let reason = || status.canonical_reason().unwrap_or_default().to_owned();
        let message = field("Message").unwrap_or_else(reason);
        match rejection.code.as_str() {
            "PreconditionFailed" | "ConditionalRequestConflict" | "NoSuchKey" => Self::overtaken(),
            "InvalidObjectState" => {
                Self::refused("the earlier version is archived: retrieve it first")
            }
            // One damaged object must not hold up all later keys.
            _ if field("Reason").as_deref() == Some("too-few-shards") => Self::refused(message),
            "InternalError" | "ServiceUnavailable" | "SlowDown" => Self::unavailable(message),
            _ if status.is_success() || status == StatusCode::NOT_IMPLEMENTED => {
                Self::refused(message)
            }
            _ => Self { status, message },
        }
    }
}
