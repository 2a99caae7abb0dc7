//! Reasons why a declaration cannot be applied, which name the key of the file that causes them.

use std::fmt::Display;

use cairn_admin_api::ChangeError;
use serde::{Deserialize, Serialize};

/// First entry of a list that cannot be applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejection {
    /// Position of the entry in the list, from 0.
    pub index: usize,
    /// Reason why the entry cannot be applied.
    pub conflict: Conflict,
}

/// Invalid value of an entry, or difference from the cluster that provisioning cannot remove.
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
