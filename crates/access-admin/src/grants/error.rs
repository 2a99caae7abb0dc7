//! Errors of the list of grants.

use std::fmt::Display;

use cairn_admin_api::ChangeError;
use cairn_cluster_client::{MutateError, QueryError};
use cairn_identity::IdentityError;
use cairn_types::name::BucketName;

/// Reason why grants cannot be read or changed. Each message is one line.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GrantError {
    /// A value is wrong. Nothing was changed.
    #[error("{reason}")]
    Invalid {
        /// Input that has the value.
        field: Field,
        /// Mistake and its cure.
        reason: String,
    },
    /// The caller lacks a permission, which the text names. Nothing was changed.
    #[error("{0}")]
    Denied(String),
    /// A limit is reached, or the metadata is unavailable.
    #[error(transparent)]
    Change(#[from] ChangeError),
}

/// Input of a grant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Field {
    /// Name or ARN of the user or role.
    Person,
    /// Name of the bucket.
    Bucket,
    /// Folder or key.
    Folder,
}

impl GrantError {
    pub(super) fn invalid(field: Field, reason: impl Display) -> Self {
        let reason = reason.to_string();
        Self::Invalid { field, reason }
    }

    pub(super) fn no_person(who: &str) -> Self {
        let reason = format!(
            "user {who} does not exist: check the name, or give the ARN of a role or of another account's user"
        );
        Self::invalid(Field::Person, reason)
    }

    pub(super) fn no_bucket(name: &BucketName) -> Self {
        let reason =
            format!("bucket {name} does not exist: check the name, or create the bucket first");
        Self::invalid(Field::Bucket, reason)
    }
}

impl From<IdentityError> for GrantError {
    fn from(error: IdentityError) -> Self {
        let IdentityError::LimitExceeded { quota, limit } = error else {
            return Self::Change(error.into());
        };
        Self::Change(ChangeError::Refused(match quota {
            "GrantsPerUser" | "GrantsPerRole" => format!(
                "a person can have at most {limit} grants: revoke some, or grant the folder above them instead"
            ),
            "UsersPerAccount" => format!(
                "the account has reached its limit of {limit} users: remove one, or raise the setting iam.max_users"
            ),
            "UserPolicySize" | "RolePolicySize" => {
                "this person has no room for another grant until the upgrade of all processes is finished".to_owned()
            }
            "BytesPerAccount" => {
                "the account has no room for another grant: remove users, keys or policies that are not needed".to_owned()
            }
            _ => "this person has no room for another grant: remove grants, keys or policies that are not needed".to_owned(),
        }))
    }
}

impl From<QueryError> for GrantError {
    fn from(error: QueryError) -> Self {
        Self::Change(error.into())
    }
}

impl From<MutateError> for GrantError {
    fn from(error: MutateError) -> Self {
        Self::Change(error.into())
    }
}

impl From<GrantError> for ChangeError {
    fn from(error: GrantError) -> Self {
        match error {
            GrantError::Change(error) => error,
            refusal => Self::refused(refusal),
        }
    }
}
