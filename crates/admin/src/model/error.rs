//! Errors of changes, and of provisioning files.

use std::fmt::Display;

use cairn_client::{MutateError, QueryError};
use cairn_identity::IdentityError;
use cairn_keys::KeyError;
use serde::{Deserialize, Serialize};

/// Error of a cluster change. Each message is one line.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// No node, group, user or key matches the request, or several match.
    #[error("{0}")]
    NoSuch(String),
    /// The change would cause damage or the cluster rejected it. Nothing was changed.
    #[error("{0}")]
    Refused(String),
    /// A group that is needed for the change is unreachable. Nothing was changed.
    #[error("{0}")]
    Unavailable(String),
    /// The change is not complete or its outcome is unknown. It may still be applied.
    #[error("{0}")]
    Incomplete(String),
}

impl ChangeError {
    /// Creates `Refused` with the text of `reason`.
    pub fn refused(reason: impl Display) -> Self {
        Self::Refused(reason.to_string())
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

/// Reason why an entry cannot be applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{reason}")]
pub struct Conflict {
    /// Key of the entry that causes the conflict, such as `owner`; `None` if no single key does.
    pub key: Option<String>,
    /// One line that describes the conflict for humans.
    pub reason: String,
}

impl Conflict {
    pub(crate) fn of(key: &str, reason: impl Display) -> Self {
        Self {
            key: Some(key.to_owned()),
            reason: reason.to_string(),
        }
    }
}

/// Error of checking or applying one entry.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProvisionError {
    #[error(transparent)]
    Conflict(#[from] Conflict),
    #[error(transparent)]
    Change(#[from] ChangeError),
}

impl From<ProvisionError> for ChangeError {
    fn from(error: ProvisionError) -> Self {
        match error {
            ProvisionError::Conflict(conflict) => Self::Refused(conflict.reason),
            ProvisionError::Change(error) => error,
        }
    }
}

/// Response of other roles to a request that only a gateway can serve.
pub const NEEDS_GATEWAY: &str = "this command needs the console of a running gateway";
