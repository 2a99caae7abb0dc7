//! Errors of metadata requests. `MutateError::outcome` reports whether a failed mutation certainly had no
//! effect.

use std::fmt::Display;

use cairn_types::id::GroupId;
use cairn_types::namespace::Refusal;
use cairn_types::outcome::Outcome;

/// Failure of a mutation.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MutateError {
    /// The state machine refused the mutation, which certainly had no effect.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The mutation was certainly never proposed, and never will be.
    #[error("{group:?} did not accept the mutation: {reason}")]
    Unavailable {
        /// Group that the mutation was sent to.
        group: GroupId,
        /// Error of the last attempt.
        reason: String,
    },
    /// The mutation had no effect, because its blobs were written for a group that no longer stores the key.
    /// This happens if the bucket was deleted and created again meanwhile.
    #[error("the key is now stored in {group:?}, but its blobs were written for another group")]
    OtherGroup {
        /// Group that holds the key now.
        group: GroupId,
    },
    /// The mutation was never proposed, because a query before it failed with [`QueryError::Damaged`].
    #[error("the metadata of {group:?} is damaged: {reason}")]
    Damaged {
        /// Group of the query.
        group: GroupId,
        /// Damage that a node found.
        reason: String,
    },
    /// The mutation may already be applied, or may still be applied later. It is never applied in part or
    /// twice.
    #[error("{group:?} may or may not have applied the mutation: {reason}")]
    Unknown {
        /// Group that the mutation was sent to.
        group: GroupId,
        /// Error of the last attempt.
        reason: String,
    },
}

impl MutateError {
    /// Returns whether the mutation certainly had no effect.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Refused(_)
            | Self::Unavailable { .. }
            | Self::Damaged { .. }
            | Self::OtherGroup { .. } => Outcome::Refused,
            Self::Unknown { .. } => Outcome::Unknown,
        }
    }

    /// Returns the refusal of the state machine, if that is the error.
    pub fn refusal(&self) -> Option<&Refusal> {
        match self {
            Self::Refused(refusal) => Some(refusal),
            Self::Unavailable { .. }
            | Self::Damaged { .. }
            | Self::OtherGroup { .. }
            | Self::Unknown { .. } => None,
        }
    }

    /// Converts the error to `Unknown`. Use this when a step of a multi-step operation fails after earlier
    /// steps were applied.
    pub(crate) fn after_effect(self, group: GroupId) -> Self {
        match self {
            Self::Unknown { .. } => self,
            Self::Refused(_)
            | Self::Unavailable { .. }
            | Self::Damaged { .. }
            | Self::OtherGroup { .. } => Self::Unknown {
                group,
                reason: self.to_string(),
            },
        }
    }

    /// Creates the error for a reply that does not match the mutation. The mutation was applied nevertheless.
    pub(crate) fn unexpected_reply(group: GroupId) -> Self {
        Self::Unknown {
            group,
            reason: "the reply does not match the mutation".to_owned(),
        }
    }
}

impl From<QueryError> for MutateError {
    /// Converts a query error to an error that reports no effect. Use this only for queries that run before
    /// an operation's first mutation.
    fn from(error: QueryError) -> Self {
        match error {
            QueryError::Refused(refusal) => Self::Refused(refusal),
            QueryError::Unavailable { group, reason } => Self::Unavailable { group, reason },
            QueryError::Damaged { group, reason } => Self::Damaged { group, reason },
            QueryError::Malformed { reason } => Self::Unavailable {
                group: GroupId::ROOT,
                reason,
            },
        }
    }
}

/// Failure of a query.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    /// The state machine refused the query, for example because the requested item does not exist.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// No node replied in time, or concurrent changes prevented a consistent result.
    #[error("cannot read from {group:?}: {reason}")]
    Unavailable {
        /// Group that the query was sent to.
        group: GroupId,
        /// Error of the last attempt, or a description of the concurrent changes.
        reason: String,
    },
    /// A node could not read the stored rows, and no other node replied in time.
    #[error("the metadata of {group:?} is damaged: {reason}")]
    Damaged {
        /// Group of the query.
        group: GroupId,
        /// Damage that the node found.
        reason: String,
    },
    /// The reply violates the protocol.
    #[error("malformed reply: {reason}")]
    Malformed {
        /// Violation that was found.
        reason: String,
    },
}

impl QueryError {
    /// Returns the refusal of the state machine, if that is the error.
    pub fn refusal(&self) -> Option<&Refusal> {
        match self {
            Self::Refused(refusal) => Some(refusal),
            Self::Unavailable { .. } | Self::Damaged { .. } | Self::Malformed { .. } => None,
        }
    }

    pub(crate) fn malformed(reason: &impl Display) -> Self {
        Self::Malformed {
            reason: reason.to_string(),
        }
    }

    /// Creates the error for a view that does not belong to the query.
    pub fn unexpected_view() -> Self {
        Self::malformed(&"the view does not match the query")
    }
}
