//! Roots, users and roles, and the policies that they have.

use std::sync::Arc;

use super::CanonicalId;
use crate::arn::{AccountNumber, Arn, ArnKind};
use crate::grants::Grants;
use crate::policy::Policy;
use crate::user_names::UserNames;

/// Root, user or role whose permissions a request uses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Subject {
    /// Root of the default account, which also has access to the buckets of all other accounts.
    ClusterRoot(CanonicalId),
    /// Root of another account.
    AccountRoot(AccountFacts),
    /// User of the default account who owns buckets, and needs no policy to use them.
    Standalone {
        /// Canonical id, which is also the name in IAM.
        id: CanonicalId,
        /// Tenant that is stored in the user's record, or empty if the user has none.
        tenant: String,
        /// Name shown to users, which need not be unique.
        display_name: String,
    },
    /// IAM user.
    User(Entity),
    /// IAM role.
    Role(Entity),
}

/// Names of an account.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccountFacts {
    /// Number in ARNs.
    pub number: AccountNumber,
    /// Canonical id of the account's root.
    pub owner: CanonicalId,
    /// Name shown as the owner of buckets and objects.
    pub display_name: String,
}

/// Names of an IAM user or role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entity {
    /// Account of the user or role.
    pub account: AccountFacts,
    /// Immutable id: `AIDA…` or `AROA…`.
    pub id: String,
    /// Path: `/` or `/…/`.
    pub path: String,
    /// Name, unique in the account.
    pub name: String,
}

/// Policies and tags of a subject.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Permissions {
    /// Identity policies, including those of a user's groups.
    pub policies: Vec<NamedPolicy>,
    /// Grants, which count as one more identity policy.
    pub grants: Grants,
    /// Permissions boundary, which limits the permissions and grants none.
    pub boundary: Option<NamedPolicy>,
    /// Policy of the access key that signs, or that began the session. No grant exceeds this policy.
    pub key_policy: Option<NamedPolicy>,
    /// Values of `aws:PrincipalTag/…`. A repeated key has several values.
    pub tags: Vec<(String, String)>,
}

/// Policy with the name under which decisions report it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedPolicy {
    /// ARN of a managed policy, or name and holder of an inline policy.
    pub name: Arc<str>,
    /// Parsed document.
    pub policy: Arc<Policy>,
}

impl Subject {
    /// Whether the subject owns buckets itself, and so has S3 permissions without a policy.
    pub(crate) const fn is_owner(&self) -> bool {
        !matches!(self, Self::User(_) | Self::Role(_))
    }

    pub(crate) const fn is_root(&self) -> bool {
        matches!(self, Self::ClusterRoot(_) | Self::AccountRoot(_))
    }

    /// Returns the canonical id and the display name of the owner of the subject's buckets.
    pub(super) fn owner(&self) -> (&CanonicalId, &str) {
        match self {
            Self::ClusterRoot(id) => (id, "root"),
            Self::Standalone {
                id, display_name, ..
            } => (id, display_name),
            Self::AccountRoot(account)
            | Self::User(Entity { account, .. })
            | Self::Role(Entity { account, .. }) => (&account.owner, &account.display_name),
        }
    }

    pub(super) fn arn(&self) -> Arn {
        let default = AccountNumber::default();
        let of = |kind, entity: &Entity| {
            Arn::new(&entity.account.number, kind, &entity.path, &entity.name)
        };
        match self {
            Self::ClusterRoot(_) => Arn::root(&default),
            Self::AccountRoot(account) => Arn::root(&account.number),
            Self::Standalone { id, .. } => Arn::new(&default, ArnKind::User, "/", id.as_str()),
            Self::User(user) => of(ArnKind::User, user),
            Self::Role(role) => of(ArnKind::Role, role),
        }
    }

    /// Returns the names that the cluster's root and standalone users have apart from IAM.
    pub(super) fn standalone_names(&self) -> Option<UserNames> {
        match self {
            Self::ClusterRoot(id) => Some(UserNames::new(id, "")),
            Self::Standalone { id, tenant, .. } => Some(UserNames::new(id, tenant)),
            Self::AccountRoot(_) | Self::User(_) | Self::Role(_) => None,
        }
    }
}
