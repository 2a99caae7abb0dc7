//! Sender of a request, in the form that policies and ACLs are evaluated against.

use crate::identity::{CanonicalId, Identity, Subject, WebIdentity};

/// Origin of a request.
#[derive(Debug, Clone, Copy)]
pub enum Requester<'a> {
    /// The request was not signed.
    Anonymous,
    /// A root, a user or a session signed the request.
    Principal(&'a Identity),
    /// A service of the cluster sent the request. The value is its service principal:
    /// `logging.s3.amazonaws.com`.
    Service(&'a str),
    /// A user of an identity provider requests a session of a role.
    Federated(&'a WebIdentity),
}

/// Way in which a principal or a grantee matches the requester, from the weakest grant to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PrincipalMatch {
    /// The grant is to the requester's account. The requester also needs an identity policy that allows the
    /// request.
    ThroughAccount,
    /// The grant is to the role or user behind the requester, or to a group. The boundary and the session
    /// policies limit it.
    ThroughSubject,
    /// The grant is to the requester directly.
    Direct,
}

impl<'a> Requester<'a> {
    /// Returns the identity that signed the request, if any.
    pub const fn principal(&self) -> Option<&'a Identity> {
        match *self {
            Self::Principal(identity) => Some(identity),
            Self::Anonymous | Self::Service(_) | Self::Federated(_) => None,
        }
    }

    /// Whether the requester is the owner with this canonical id, or one of its IAM users, roles or sessions.
    pub fn is_of(&self, owner: &CanonicalId) -> bool {
        self.principal()
            .is_some_and(|identity| identity.id == *owner)
    }
}

impl<'a> From<Option<&'a Identity>> for Requester<'a> {
    fn from(identity: Option<&'a Identity>) -> Self {
        identity.map_or(Self::Anonymous, Self::Principal)
    }
}

impl PrincipalMatch {
    /// Returns the strength of a grant to everybody. Unlike on AWS, it lets nobody exceed a boundary or a session
    /// policy.
    pub(crate) fn of_everyone(requester: &Requester<'_>) -> Self {
        if requester.principal().is_some_and(Identity::is_limited) {
            Self::ThroughSubject
        } else {
            Self::Direct
        }
    }

    /// Matches an account number or a tenant.
    pub(crate) fn of_account(identity: &Identity, account: &str) -> Option<Self> {
        let is_member = account == identity.account().as_str();
        if account == identity.subject_names.tenant || (is_member && identity.subject().is_root()) {
            return Some(Self::of_owner(identity));
        }
        is_member.then_some(Self::ThroughAccount)
    }

    pub(crate) fn of_canonical_id(identity: &Identity, id: &CanonicalId) -> Option<Self> {
        (identity.id == *id).then(|| Self::of_owner(identity))
    }

    pub(crate) fn of_arn(identity: &Identity, arn: &str) -> Option<Self> {
        let is_among = |names: &[String]| names.iter().any(|name| name == arn);
        if is_among(&identity.session_names) {
            return Some(Self::Direct);
        }
        let is_derived =
            matches!(identity.subject(), Subject::Role(_)) || identity.session_policies().is_some();
        let matched = if is_derived {
            Self::ThroughSubject
        } else {
            Self::Direct
        };
        is_among(&identity.subject_names.arns).then_some(matched)
    }

    /// Returns the strength of a grant to the owner that `identity` acts for.
    fn of_owner(identity: &Identity) -> Self {
        if !identity.subject().is_owner() {
            Self::ThroughAccount
        } else if identity.is_limited() {
            Self::ThroughSubject
        } else {
            Self::Direct
        }
    }
}
