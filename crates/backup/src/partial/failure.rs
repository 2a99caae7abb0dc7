//! Failures of a partial restore: those that concern one object, and those that end a step.

use cairn_admin_api::ChangeError;
use cairn_cluster_client::{MutateError, QueryError};
use cairn_engine::StageError;
use cairn_keys::KeyError;
use cairn_types::namespace::Refusal;

use crate::error::Error;

/// Reason why an object was not restored.
#[derive(Debug)]
pub(super) enum Failure {
    /// The object cannot come back, and the restore goes on. The text is the reason.
    Skip(String),
    /// The key has changed since it was compared.
    Overtaken,
    /// Later objects would fail too.
    Stop(ChangeError),
}

impl Failure {
    pub(super) fn skip(reason: &str) -> Self {
        Self::Skip(reason.to_owned())
    }
}

/// Converts a failure to read the backup. Only a failure of the place itself is worth a retry.
pub(super) fn unreadable(error: Error) -> ChangeError {
    match error {
        Error::Io(cause) => ChangeError::Unavailable(format!("read the backup: {cause}")),
        error => ChangeError::Refused(with_causes(error)),
    }
}

fn with_causes(error: impl std::error::Error + Send + Sync + 'static) -> String {
    format!("{:#}", anyhow::Error::new(error))
}

impl From<ChangeError> for Failure {
    fn from(error: ChangeError) -> Self {
        Self::Stop(error)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Damaged(_) | Error::Tier { .. } => Self::Skip(error.to_string()),
            error => Self::Stop(unreadable(error)),
        }
    }
}

impl From<StageError<Error>> for Failure {
    fn from(error: StageError<Error>) -> Self {
        match error {
            StageError::Source(error) => error.into(),
            StageError::Length { .. } | StageError::DigestMismatch { .. } => {
                Self::skip("the bytes in the backup do not match the object")
            }
            StageError::Full { .. } => Self::Stop(ChangeError::refused(error)),
            error => Self::Stop(ChangeError::Unavailable(with_causes(error))),
        }
    }
}

impl From<QueryError> for Failure {
    fn from(error: QueryError) -> Self {
        Self::Stop(error.into())
    }
}

impl From<MutateError> for Failure {
    fn from(error: MutateError) -> Self {
        let MutateError::Refused(refusal) = error else {
            return Self::Stop(error.into());
        };
        match refusal {
            Refusal::PreconditionFailed
            | Refusal::NoSuchKey
            | Refusal::NoSuchUpload
            | Refusal::ChangedDuringUpload => Self::Overtaken,
            Refusal::SettingsChanged
            | Refusal::NoSuchBucket
            | Refusal::BlobCondemned { .. }
            | Refusal::RequestTooOld { .. }
            | Refusal::RequestTooNew { .. } => {
                Self::Stop(ChangeError::Unavailable(refusal.to_string()))
            }
            Refusal::QuotaExceeded
            | Refusal::OwnerQuotaExceeded { .. }
            | Refusal::MetadataDiskFull
            | Refusal::UpgradeIncomplete => Self::Stop(ChangeError::refused(refusal)),
            refusal => Self::Skip(refusal.to_string()),
        }
    }
}

impl From<KeyError> for Failure {
    fn from(error: KeyError) -> Self {
        match error {
            KeyError::Metadata(error) => error.into(),
            KeyError::Unavailable(_) => Self::Stop(error.into()),
            error => Self::Skip(format!("cannot use its encryption key: {error}")),
        }
    }
}
