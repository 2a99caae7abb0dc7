//! Errors of an import, by what has to happen next.

use std::io;

use cairn_cluster_client::{MutateError, QueryError};
use cairn_engine::StageError;
use cairn_runtime::command_line_note::CommandLineNote;
use cairn_runtime::error_chain;
use cairn_s3_client::{Error as RequestError, Rejection};
use cairn_types::namespace::Refusal;
use http::Method;

/// Codes with which servers reject temporary keys that have expired.
const ENDED_SESSION: &[&str] = &["ExpiredToken", "TokenRefreshRequired"];

/// Failure of a part of an import. Every part can be repeated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ImportError {
    /// A repetition would fail in the same way.
    #[error("{0}")]
    Refused(String),
    /// The source or this cluster fails for now.
    #[error("{0}")]
    Unavailable(String),
    /// One side has changed since it was listed.
    #[error("the key keeps changing, or the source's listing disagrees with its objects")]
    Changed,
    /// The source has moved the bytes of a version to an archive.
    #[error("archived at the source (InvalidObjectState): restore it there first")]
    Archived,
}

impl ImportError {
    /// Creates a temporary error with the text of `error` and its causes.
    #[must_use]
    pub fn unavailable(error: &(dyn std::error::Error + 'static)) -> Self {
        Self::Unavailable(error_chain(error))
    }

    /// Converts the error of a request for a bucket's versions.
    pub(crate) fn of_listing(error: RequestError) -> Self {
        if has_code(&error, &["NoSuchBucket"]) {
            Self::Refused("the source has no bucket of this name (NoSuchBucket)".to_owned())
        } else if has_code(&error, &["AccessDenied"]) && !is_misaddressed(&error) {
            Self::Refused(format!(
                "cannot list versions (s3:ListBucket, s3:ListBucketVersions): {}",
                Self::from(error)
            ))
        } else {
            error.into()
        }
    }

    /// Converts the error of a request for a version that the source has listed.
    pub(crate) fn of_version(error: RequestError) -> Self {
        match status_of(&error) {
            _ if has_code(&error, &["InvalidObjectState"]) => Self::Archived,
            _ if is_misaddressed(&error) => error.into(),
            Some(404 | 405 | 412 | 416) => Self::Changed,
            Some(400) => Self::Refused(format!(
                "unreadable, as objects with a customer's key (SSE-C) are: {error}"
            )),
            _ => error.into(),
        }
    }
}

/// Returns a text of the source as one line, without the backticks that would make a part of it a command.
pub(crate) fn plain(text: &str) -> String {
    text.replace(char::is_control, " ").replace('`', "'")
}

/// Returns the status with which the source has rejected a request.
pub(crate) fn status_of(error: &RequestError) -> Option<u16> {
    error.status().map(|status| status.as_u16())
}

fn has_code(error: &RequestError, codes: &[&str]) -> bool {
    let rejection = error.rejection();
    rejection.is_some_and(|rejection| codes.contains(&rejection.code.as_str()))
}

/// Whether a request has failed for its keys or its region, and so every other request would.
fn is_misaddressed(error: &RequestError) -> bool {
    has_code(error, ENDED_SESSION) || error.rejection().and_then(Rejection::region).is_some()
}

pub(crate) fn is_temporary(error: &RequestError) -> bool {
    matches!(status_of(error), None | Some(408 | 429 | 500 | 502..))
}

/// Converts the failure of a body that the source sends.
impl From<io::Error> for ImportError {
    fn from(error: io::Error) -> Self {
        RequestError::new(Method::GET, error.into()).into()
    }
}

impl From<RequestError> for ImportError {
    fn from(error: RequestError) -> Self {
        let text = plain(&error_chain(&error));
        if let Some(region) = error.rejection().and_then(Rejection::region) {
            Self::Refused(format!(
                "the bucket is in the region {region:.64}: import it with that region and its URL{note}",
                note = CommandLineNote(format_args!("--region {region:.64}"))
            ))
        } else if has_code(&error, ENDED_SESSION) {
            Self::Unavailable(format!(
                "the temporary keys for the source have expired: start the import again with new ones{note}",
                note = CommandLineNote("repeat your `cairn admin import start`")
            ))
        } else if is_temporary(&error) {
            Self::Unavailable(format!("the source is unavailable: {text}"))
        } else {
            Self::Refused(format!("the source refuses: {text}"))
        }
    }
}

impl From<Refusal> for ImportError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::ReplicaConflict
            | Refusal::NoSuchKey
            | Refusal::NoSuchVersion
            | Refusal::NoSuchUpload
            | Refusal::DeleteMarker { .. } => Self::Changed,
            Refusal::MetadataDiskFull
            | Refusal::SettingsChanged
            | Refusal::BlobCondemned { .. }
            | Refusal::RequestTooOld { .. }
            | Refusal::RequestTooNew { .. } => Self::unavailable(&refusal),
            _ => Self::Refused(refusal.to_string()),
        }
    }
}

impl From<QueryError> for ImportError {
    fn from(error: QueryError) -> Self {
        match error {
            QueryError::Refused(refusal) => refusal.into(),
            error => Self::unavailable(&error),
        }
    }
}

impl From<MutateError> for ImportError {
    fn from(error: MutateError) -> Self {
        match error {
            MutateError::Refused(refusal) => refusal.into(),
            error => Self::unavailable(&error),
        }
    }
}

impl From<StageError<io::Error>> for ImportError {
    fn from(error: StageError<io::Error>) -> Self {
        match error {
            StageError::Source(error) => error.into(),
            StageError::Length { expected, got } => Self::Refused(format!(
                "the source has sent {got} bytes instead of the listed {expected}"
            )),
            error => Self::unavailable(&error),
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_s3_client::Response;
    use cairn_types::id::BlobId;
    use cairn_types::time::Timestamp;

    use super::*;

    #[test]
    fn refusal_of_a_late_commit_is_temporary() {
        let clock = Timestamp::default();
        for refusal in [
            Refusal::BlobCondemned {
                blob: BlobId::from_bits(1),
            },
            Refusal::RequestTooOld { clock },
            Refusal::RequestTooNew { clock },
        ] {
            let error = ImportError::from(refusal);
            assert!(matches!(error, ImportError::Unavailable(_)), "{error:?}");
        }
    }

    #[test]
    fn rejections_of_aws_name_their_remedy() {
        for (status, code, expected) in [
            (301, "PermanentRedirect", "--region eu-west-1"),
            (400, "AuthorizationHeaderMalformed", "--region eu-west-1"),
            (400, "ExpiredToken", "have expired"),
            (403, "InvalidObjectState", "restore it"),
            (403, "AccessDenied", "the source refuses"),
        ] {
            let mut response = Response {
                status: http::StatusCode::from_u16(status).unwrap(),
                body: format!("<Error><Code>{code}</Code></Error>").into(),
                ..Response::default()
            };
            let region = "eu-west-1".parse().unwrap();
            response.headers.insert("x-amz-bucket-region", region);
            let error = RequestError::new(Method::GET, Rejection::new(response).into());
            let text = ImportError::of_version(error).to_string();
            assert!(text.contains(expected), "{code}: {text}");
        }
    }
}
