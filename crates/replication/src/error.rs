//! Errors, and the decision whether a failed copy is retried.

use cairn_cluster_client::{MutateError, QueryError};
use cairn_engine::ReadError;
use cairn_keys::KeyError;
use cairn_runtime::error_chain;
use cairn_s3_client::{Error as RequestError, Rejection};
use cairn_types::namespace::Refusal;

/// Codes of client errors that concern the whole destination, and end without a change of the version.
const PASSING_CODES: [&str; 10] = [
    "NoSuchBucket",
    "InvalidAccessKeyId",
    "RequestTimeTooSkewed",
    "RequestTimeout",
    "OperationAborted",
    "InvalidBucketState",
    "QuotaExceeded",
    "XMinioAdminBucketQuotaExceeded",
    "ExpiredToken",
    "InvalidToken",
];

/// Codes of client errors that a damaged or interrupted transfer causes.
const TRANSFER_CODES: [&str; 4] = ["BadDigest", "IncompleteBody", "NoSuchUpload", "InvalidPart"];

/// Failure of an administrative call.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReplicationError {
    /// The bucket, its configuration or the destination does not exist.
    #[error("{0}")]
    NotFound(String),
    /// An argument is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The metadata or the destination does not reply as needed.
    #[error("{0}")]
    Unavailable(String),
}

/// Reason why a change has not reached its destination.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CopyError {
    /// One side is out of service. The change is retried without end.
    #[error("{0}")]
    Unavailable(String),
    /// The cause may be an outage or this one version. The change is retried for a limited time.
    #[error("{0}")]
    Doubtful(String),
    /// A retry would fail again.
    #[error("{0}")]
    Refused(String),
    /// The next step continues the work.
    #[error("the work is unfinished")]
    Unfinished,
}

impl From<RequestError> for CopyError {
    fn from(error: RequestError) -> Self {
        let Some(rejection) = error.rejection() else {
            return Self::Doubtful(error_chain(&error));
        };
        let text = rejection.to_string();
        match (rejection.status().as_u16(), rejection.code.as_str()) {
            (408 | 429, _) => Self::Unavailable(text),
            (_, code) if PASSING_CODES.contains(&code) => Self::Unavailable(text),
            (_, code) if TRANSFER_CODES.contains(&code) => Self::Doubtful(text),
            (200 | 500, _) => Self::Doubtful(text),
            (400..=501, _) => Self::Refused(text),
            _ => Self::Unavailable(text),
        }
    }
}

impl From<QueryError> for CopyError {
    fn from(error: QueryError) -> Self {
        Self::Unavailable(error_chain(&error))
    }
}

impl From<MutateError> for CopyError {
    fn from(error: MutateError) -> Self {
        Self::Unavailable(error_chain(&error))
    }
}

impl From<ReadError> for CopyError {
    fn from(error: ReadError) -> Self {
        let text = error_chain(&error);
        match error {
            ReadError::Superseded => Self::Unfinished,
            ReadError::Busy(_) | ReadError::Metadata(_) | ReadError::Stopping => {
                Self::Unavailable(text)
            }
            ReadError::Stripe { .. } => Self::Doubtful(text),
            ReadError::Range { .. }
            | ReadError::Archived
            | ReadError::KeyRequired
            | ReadError::Decrypt(_)
            | ReadError::Record { .. } => Self::Refused(text),
        }
    }
}

impl From<KeyError> for CopyError {
    fn from(error: KeyError) -> Self {
        match error {
            KeyError::NotFound(_) | KeyError::Disabled(_) | KeyError::Damaged => {
                Self::Refused(error_chain(&error))
            }
            _ => Self::Unavailable(error_chain(&error)),
        }
    }
}

impl From<CopyError> for ReplicationError {
    fn from(error: CopyError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

impl From<QueryError> for ReplicationError {
    fn from(error: QueryError) -> Self {
        match error {
            QueryError::Refused(Refusal::NoSuchBucket) => Self::NotFound(error.to_string()),
            _ => Self::Unavailable(error_chain(&error)),
        }
    }
}

/// Converts the response 404 to `None`, unless it reports a missing bucket.
pub(crate) fn if_present<T>(result: Result<T, RequestError>) -> Result<Option<T>, RequestError> {
    let is_absent =
        |rejection: &Rejection| rejection.status() == 404 && rejection.code != "NoSuchBucket";
    match result {
        Err(error) if error.rejection().is_some_and(is_absent) => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use cairn_s3_client::Response;
    use http::Method;

    use super::*;

    #[test]
    fn only_errors_about_one_version_are_final() {
        let error = |status: u16, code: &str| {
            let rejection = Rejection::new(Response {
                status: status.try_into().unwrap(),
                body: format!("<Code>{code}</Code>").into(),
                ..Response::default()
            });
            CopyError::from(RequestError::new(Method::PUT, rejection.into()))
        };
        for (status, code) in [
            (403, "AccessDenied"),
            (400, "KeyTooLongError"),
            (501, "NotImplemented"),
        ] {
            assert!(
                matches!(error(status, code), CopyError::Refused(_)),
                "{code}"
            );
        }
        for (status, code) in [
            (403, "RequestTimeTooSkewed"),
            (403, "QuotaExceeded"),
            (404, "NoSuchBucket"),
            (301, ""),
            (429, ""),
            (503, ""),
            (507, ""),
        ] {
            assert!(
                matches!(error(status, code), CopyError::Unavailable(_)),
                "{status} {code}"
            );
        }
        for (status, code) in [(500, "InternalError"), (400, "BadDigest")] {
            assert!(
                matches!(error(status, code), CopyError::Doubtful(_)),
                "{code}"
            );
        }
    }
}
