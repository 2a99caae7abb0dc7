//! Errors. None contains a secret or a token.

use cairn_cluster_client::{MutateError, QueryError};
use cairn_keys::KeyError;

use crate::Kind;

/// Failure to read or change identities, or to issue a session. Only `Metadata` can have an unknown outcome.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    /// The account has another entity of this kind and name.
    #[error("{kind} {name} already exists")]
    NameTaken {
        /// Kind of the entity.
        kind: Kind,
        /// Requested name.
        name: String,
    },
    /// The access key with this id belongs to a user already.
    #[error("access key {0} is already in use")]
    KeyTaken(String),
    /// Another account has this alias.
    #[error("the account alias {0} already exists")]
    AliasTaken(String),
    /// The change would exceed a limit.
    #[error("cannot exceed the quota for {quota}: {limit}")]
    LimitExceeded {
        /// Name of the quota, such as `UsersPerAccount`.
        quota: &'static str,
        /// Highest allowed value.
        limit: usize,
    },
    /// The entity does not allow this change. The text is the reason.
    #[error("{0}")]
    Unmodifiable(&'static str),
    /// A trust policy is malformed, or names a user or role that does not exist.
    #[error("{0}")]
    InvalidTrust(String),
    /// The name, the expiry or the policy of an access key is invalid.
    #[error("the access key's {0}")]
    InvalidTerms(String),
    /// The session does not fit into a token.
    #[error("the session's policies and tags take {percent}% of the allowed space")]
    TokenTooLarge {
        /// Size relative to the limit.
        percent: usize,
    },
    /// The role or the requester of a session is deleted or suspended, or a session has requested one of itself.
    #[error("these credentials cannot get this session")]
    SessionRefused,
    /// Each attempt conflicted with another change.
    #[error("other requests keep changing the same identities: try again")]
    Contended,
    /// The record with this id, or one of its policies, is missing or cannot be decoded.
    #[error("the identity record {0} is missing or unreadable")]
    Unreadable(String),
    /// A transaction needs a sealing key that is not loaded. `IdentityService::change` never returns this error:
    /// it loads the key and prepares the change again.
    #[error("the key that seals secrets is not loaded")]
    SealingKeyMissing,
    /// A secret or a token cannot be sealed or opened.
    #[error(transparent)]
    Key(KeyError),
    /// A metadata request failed.
    #[error(transparent)]
    Metadata(#[from] MutateError),
}

/// Reason why an access key and a session token do not identify a signer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LookupError {
    /// The key is unknown, inactive or expired, or its user is suspended.
    #[error("the access key does not exist")]
    UnknownKey,
    /// The token is damaged, belongs to another access key, or has been revoked.
    #[error("the session token is not valid")]
    InvalidToken,
    /// The session has reached its end.
    #[error("the session token has expired")]
    ExpiredToken,
    /// The lookup failed with `Unreadable`, `Key` or `Metadata`.
    #[error(transparent)]
    Failed(#[from] IdentityError),
}

impl From<QueryError> for IdentityError {
    fn from(error: QueryError) -> Self {
        Self::Metadata(error.into())
    }
}

impl From<KeyError> for IdentityError {
    fn from(error: KeyError) -> Self {
        match error {
            KeyError::Metadata(error) => Self::Metadata(error),
            error => Self::Key(error),
        }
    }
}
