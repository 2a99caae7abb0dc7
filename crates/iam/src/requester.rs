//! Sender of a request, in the form that policies and ACLs are evaluated against.

use crate::identity::CanonicalId;
use crate::policy::Policy;

/// Origin of a request.
#[derive(Debug, Clone, Copy)]
pub enum Requester<'a> {
    /// The request was not signed.
    Anonymous,
    /// An account or a user signed the request.
    Principal(Principal<'a>),
    /// A service of the cluster sent the request. The value is its service principal:
    /// `logging.s3.amazonaws.com`.
    Service(&'a str),
}

/// Account or user that signed a request.
#[derive(Debug, Clone, Copy)]
pub struct Principal<'a> {
    /// Canonical id of the account. Owners and ACL grants identify accounts by this id.
    pub owner: &'a CanonicalId,
    /// Account field in the principal's ARNs. If it is empty, policies can name the account only by its
    /// canonical id.
    pub account: &'a str,
    /// All ARNs that name exactly this principal. A user has one ARN. A session has two: its own and that of
    /// its role.
    pub arns: &'a [String],
    /// Permissions that the principal has without a grant from a bucket policy or an ACL.
    pub permissions: IdentityPermissions<'a>,
}

/// Permissions that a principal has without a grant from a bucket policy or an ACL.
#[derive(Debug, Clone, Copy)]
pub enum IdentityPermissions<'a> {
    /// Root identity of the cluster: all permissions, unless a policy denies them.
    ClusterRoot,
    /// Root of an account: all permissions within the account. S3 accounts without separate users are of this
    /// kind.
    Account,
    /// User: the permissions that these identity policies allow.
    Policies(&'a [&'a Policy]),
}

impl<'a> Requester<'a> {
    /// Returns the principal that signed the request, if any.
    pub const fn principal(&self) -> Option<&Principal<'a>> {
        match self {
            Self::Principal(principal) => Some(principal),
            Self::Anonymous | Self::Service(_) => None,
        }
    }

    /// Whether the requester belongs to the account with this canonical id.
    pub fn is_of(&self, owner: &CanonicalId) -> bool {
        self.principal()
            .is_some_and(|principal| principal.owner == owner)
    }
}

impl Principal<'_> {
    /// Whether the principal is the account itself, not a user of the account.
    pub const fn is_account_root(&self) -> bool {
        matches!(
            self.permissions,
            IdentityPermissions::Account | IdentityPermissions::ClusterRoot
        )
    }
}
