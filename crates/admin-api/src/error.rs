//! Errors of changes.

use std::fmt::Display;

use cairn_cluster_client::{MutateError, QueryError};
use cairn_identity::IdentityError;
use cairn_keys::KeyError;
use cairn_s3_client::Cause;
use cairn_types::outcome::Outcome;
use serde::{Deserialize, Serialize};

use crate::error_code::ErrorCode;

/// Error of a cluster change. Each message is one line, or one line for each consequence.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum ChangeError {
    /// No node, group, user or key matches the request, or several match.
    #[error("{0}")]
    NoSuch(String),
    /// The change would cause damage or the cluster rejected it. Nothing was changed.
    #[error("{0}")]
    Refused(String),
    /// The change has these consequences, and needs the operator's consent. Nothing was changed.
    #[error("{}", .0.join("\n"))]
    Unconfirmed(Vec<String>),
    /// A group that is needed for the change is unreachable. Nothing was changed.
    #[error("{0}")]
    Unavailable(String),
    /// The change is not complete or its outcome is unknown. It may still be applied.
    #[error("{0}")]
    Incomplete(String),
    /// Only a gateway can serve the request, and this process has another role. Nothing was changed.
    #[error("this command needs the console of a running gateway")]
    NeedsGateway,
}

impl ChangeError {
    /// Creates `Refused` with the text of `reason`.
    pub fn refused(reason: impl Display) -> Self {
        Self::Refused(reason.to_string())
    }

    /// Requires the operator's consent to a change with these consequences. Without any, does nothing.
    ///
    /// # Errors
    /// `Unconfirmed`, unless `yes` is set.
    pub fn require_consent(yes: bool, consequences: &[String]) -> Result<(), Self> {
        if yes || consequences.is_empty() {
            return Ok(());
        }
        Err(Self::Unconfirmed(consequences.to_vec()))
    }

    /// Returns the code with which the admin API reports the error.
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::NoSuch(_) => ErrorCode::NoSuch,
            Self::Refused(_) => ErrorCode::Refused,
            Self::Unconfirmed(_) => ErrorCode::Unconfirmed,
            Self::Unavailable(_) => ErrorCode::Unavailable,
            Self::Incomplete(_) => ErrorCode::Incomplete,
            Self::NeedsGateway => ErrorCode::NeedsGateway,
        }
    }
}

impl From<MutateError> for ChangeError {
    fn from(error: MutateError) -> Self {
        match error {
            MutateError::Refused(refusal) => Self::Refused(refusal.to_string()),
            MutateError::Unavailable { .. }
            | MutateError::Damaged { .. }
            | MutateError::OtherGroup { .. } => Self::Unavailable(error.to_string()),
            MutateError::Unknown { .. } => Self::Incomplete(error.to_string()),
        }
    }
}

impl From<QueryError> for ChangeError {
    fn from(error: QueryError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

impl From<cairn_s3_client::Error> for ChangeError {
    fn from(error: cairn_s3_client::Error) -> Self {
        let is_refusal = match &error.cause {
            Cause::Rejected(rejection) => rejection.status().is_client_error(),
            cause => matches!(cause, Cause::EmptyKey | Cause::NotHttp(_)),
        };
        match error.outcome() {
            Outcome::Unknown => Self::Incomplete(error.to_string()),
            Outcome::Refused if is_refusal => Self::refused(error),
            Outcome::Refused => Self::Unavailable(error.to_string()),
        }
    }
}

impl From<KeyError> for ChangeError {
    fn from(error: KeyError) -> Self {
        match error {
            KeyError::Metadata(error) => error.into(),
            KeyError::NotFound(_) => Self::NoSuch(error.to_string()),
            KeyError::Unavailable(_) => Self::Unavailable(error.to_string()),
            KeyError::Disabled(_)
            | KeyError::NoMasterKey
            | KeyError::OtherMasterKey(_)
            | KeyError::NoCustomerKey
            | KeyError::WrongCustomerKey
            | KeyError::Damaged
            | KeyError::Exists(_)
            | KeyError::InvalidName
            | KeyError::Reserved
            | KeyError::BuiltIn => Self::Refused(error.to_string()),
        }
    }
}

impl From<IdentityError> for ChangeError {
    fn from(error: IdentityError) -> Self {
        match error {
            IdentityError::Key(error) => error.into(),
            IdentityError::Metadata(error) => error.into(),
            IdentityError::Contended => Self::Unavailable(error.to_string()),
            _ => Self::Refused(error.to_string()),
        }
    }
}
