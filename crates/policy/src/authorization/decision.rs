//! Decisions and their reasons.

use std::fmt;
use std::sync::Arc;

use crate::acl::Grantee;
use crate::action::Action;
use crate::identity::Identity;
use crate::policy::StatementName;

/// Result of an authorization, with the reason.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub enum Decision {
    /// The request is allowed.
    Allow(AllowReason),
    /// The request is denied.
    Deny(DenyReason),
}

/// Statement in one of the requester's policies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PolicyStatement {
    /// Name of the policy, as in [`crate::NamedPolicy`].
    pub policy: Arc<str>,
    /// Statement within the policy.
    pub statement: StatementName,
}

/// Reason why a request is allowed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AllowReason {
    /// The requester is the cluster's root identity.
    ClusterRoot,
    /// The requester is the root or the standalone user that owns the resource, or will own it.
    Owner,
    /// An identity policy of the requester allows the action, and the requester's account owns the resource.
    IdentityPolicy(PolicyStatement),
    /// A grant of the requester allows the action, as an identity policy would. The text describes the grant.
    Grant(Arc<str>),
    /// The bucket policy allows the action.
    BucketPolicy(StatementName),
    /// The role's trust policy allows the action.
    TrustPolicy(StatementName),
    /// The topic's policy allows the action.
    TopicPolicy(StatementName),
    /// An ACL grants the permission to this grantee.
    Acl(Grantee),
    /// The action needs no permission.
    Unrestricted,
}

/// Reason why a request is denied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DenyReason {
    /// The bucket policy denies the action.
    ByBucketPolicy(StatementName),
    /// The role's trust policy denies the action.
    ByTrustPolicy(StatementName),
    /// The topic's policy denies the action.
    ByTopicPolicy(StatementName),
    /// An identity policy of the requester denies the action.
    ByIdentityPolicy(PolicyStatement),
    /// The requester's permissions boundary denies the action.
    ByBoundary(PolicyStatement),
    /// A session policy denies the action.
    BySessionPolicy(PolicyStatement),
    /// The permissions boundary with this name does not allow the action.
    OutsideBoundary(Arc<str>),
    /// No session policy allows the action.
    OutsideSessionPolicy,
    /// The policy of the access key denies the action.
    ByKeyPolicy(PolicyStatement),
    /// The policy of the access key does not allow the action.
    OutsideKeyPolicy,
    /// The bucket policy is public, so the public access block denies access to anonymous callers and other
    /// accounts.
    PublicAccessRestricted,
    /// No policy, ACL or ownership grants the action.
    NotGranted,
    /// The action needs an identity policy that allows it, and the requester has none.
    NotGrantedByOwnAccount,
    /// The role's trust policy does not allow the action.
    NotTrusted,
    /// Only the account that owns the resource may perform the action.
    ReservedForOwner,
    /// This kind of session may never perform the action.
    NotForSession,
    /// The evaluation exceeds its limit of steps.
    TooCostly,
}

impl Decision {
    /// Whether the request is allowed.
    pub const fn is_allowed(&self) -> bool {
        matches!(self, Self::Allow(_))
    }

    /// Returns the name of the policy and the statement that decided; `None` if no statement did.
    pub fn statement(&self) -> Option<(&str, &StatementName)> {
        match self {
            Self::Allow(AllowReason::BucketPolicy(name))
            | Self::Deny(DenyReason::ByBucketPolicy(name)) => Some(("bucket policy", name)),
            Self::Allow(AllowReason::TrustPolicy(name))
            | Self::Deny(DenyReason::ByTrustPolicy(name)) => Some(("trust policy", name)),
            Self::Allow(AllowReason::TopicPolicy(name))
            | Self::Deny(DenyReason::ByTopicPolicy(name)) => Some(("topic policy", name)),
            Self::Allow(AllowReason::IdentityPolicy(source))
            | Self::Deny(
                DenyReason::ByIdentityPolicy(source)
                | DenyReason::ByBoundary(source)
                | DenyReason::ByKeyPolicy(source)
                | DenyReason::BySessionPolicy(source),
            ) => Some((&source.policy, &source.statement)),
            _ => None,
        }
    }

    /// Returns a stable word for the kind of rule that decided.
    pub const fn layer(&self) -> &'static str {
        use {AllowReason as Allow, DenyReason as Deny};
        match self {
            Self::Allow(Allow::ClusterRoot) => "root",
            Self::Allow(Allow::Owner) | Self::Deny(Deny::ReservedForOwner) => "owner",
            Self::Allow(Allow::IdentityPolicy(_) | Allow::Grant(_))
            | Self::Deny(Deny::ByIdentityPolicy(_) | Deny::NotGrantedByOwnAccount) => {
                "identity-policy"
            }
            Self::Allow(Allow::BucketPolicy(_)) | Self::Deny(Deny::ByBucketPolicy(_)) => {
                "bucket-policy"
            }
            Self::Allow(Allow::TrustPolicy(_))
            | Self::Deny(Deny::ByTrustPolicy(_) | Deny::NotTrusted) => "trust-policy",
            Self::Allow(Allow::TopicPolicy(_)) | Self::Deny(Deny::ByTopicPolicy(_)) => {
                "topic-policy"
            }
            Self::Allow(Allow::Acl(_)) => "acl",
            Self::Allow(Allow::Unrestricted) | Self::Deny(Deny::NotGranted) => "default",
            Self::Deny(Deny::ByBoundary(_) | Deny::OutsideBoundary(_)) => "boundary",
            Self::Deny(Deny::BySessionPolicy(_) | Deny::OutsideSessionPolicy) => "session-policy",
            Self::Deny(Deny::ByKeyPolicy(_) | Deny::OutsideKeyPolicy) => "key-policy",
            Self::Deny(Deny::PublicAccessRestricted) => "public-access-block",
            Self::Deny(Deny::NotForSession) => "session",
            Self::Deny(Deny::TooCostly) => "limit",
        }
    }
}

impl From<Result<AllowReason, DenyReason>> for Decision {
    fn from(result: Result<AllowReason, DenyReason>) -> Self {
        result.map_or_else(Self::Deny, Self::Allow)
    }
}

impl DenyReason {
    /// Whether a `Deny` statement decided.
    pub const fn is_explicit(&self) -> bool {
        self.denying_policy().is_some()
    }

    /// Whether the denial holds whatever the owner and the ACL of the object are.
    pub const fn is_final(&self) -> bool {
        !matches!(
            self,
            Self::NotGranted
                | Self::NotGrantedByOwnAccount
                | Self::OutsideBoundary(_)
                | Self::OutsideSessionPolicy
                | Self::OutsideKeyPolicy
        )
    }

    /// Returns the error message in the words of AWS. It names only the kind of policy.
    ///
    /// Source: AWS, "Troubleshoot access denied error messages".
    pub fn message(
        &self,
        identity: &Identity,
        action: Action,
        resource: impl fmt::Display,
    ) -> String {
        let missing = |policy| format!(" because no {policy} allows the {action} action");
        let cause = match (self, self.denying_policy()) {
            // A cause would show that the role exists.
            (Self::ByTrustPolicy(_) | Self::NotTrusted, _) => String::new(),
            (_, Some(policy)) => format!(" with an explicit deny in {policy}"),
            (Self::NotGranted, _) => missing("policy"),
            (Self::NotGrantedByOwnAccount, _) => missing("identity-based policy"),
            (Self::OutsideBoundary(_), _) => missing("permissions boundary"),
            (Self::OutsideSessionPolicy, _) => missing("session policy"),
            (Self::OutsideKeyPolicy, _) => missing("access key policy"),
            _ => format!(" ({self})"),
        };
        let user = identity.arn();
        format!(
            "User: {user} is not authorized to perform: {action} on resource: {resource}{cause}"
        )
    }

    const fn denying_policy(&self) -> Option<&'static str> {
        match self {
            Self::ByBucketPolicy(_) | Self::ByTrustPolicy(_) | Self::ByTopicPolicy(_) => {
                Some("a resource-based policy")
            }
            Self::ByIdentityPolicy(_) => Some("an identity-based policy"),
            Self::ByBoundary(_) => Some("a permissions boundary"),
            Self::BySessionPolicy(_) => Some("a session policy"),
            Self::ByKeyPolicy(_) => Some("an access key policy"),
            _ => None,
        }
    }
}

impl fmt::Display for PolicyStatement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {}", self.policy, self.statement)
    }
}

impl fmt::Display for Decision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Allow(reason) => write!(f, "allowed: {reason}"),
            Self::Deny(reason) => write!(f, "denied: {reason}"),
        }
    }
}

impl fmt::Display for AllowReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ClusterRoot => f.write_str("cluster root identity"),
            Self::Owner => f.write_str("owner"),
            Self::IdentityPolicy(name) => write!(f, "identity policy {name}"),
            Self::Grant(description) => f.write_str(description),
            Self::BucketPolicy(name) => write!(f, "bucket policy, {name}"),
            Self::TrustPolicy(name) => write!(f, "trust policy, {name}"),
            Self::TopicPolicy(name) => write!(f, "topic policy, {name}"),
            Self::Unrestricted => f.write_str("no permission is needed"),
            Self::Acl(Grantee::Account(id)) => {
                write!(f, "access control list, grant to account {id}")
            }
            Self::Acl(Grantee::Group(group)) => {
                write!(f, "access control list, grant to {group:?}")
            }
        }
    }
}

impl fmt::Display for DenyReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ByBucketPolicy(name) => write!(f, "bucket policy, {name}"),
            Self::ByIdentityPolicy(name) => write!(f, "identity policy {name}"),
            Self::ByTrustPolicy(name) => write!(f, "trust policy, {name}"),
            Self::ByTopicPolicy(name) => write!(f, "topic policy, {name}"),
            Self::ByBoundary(name) => write!(f, "permissions boundary {name}"),
            Self::BySessionPolicy(name) => write!(f, "session policy {name}"),
            Self::OutsideBoundary(name) => write!(f, "not allowed by permissions boundary {name}"),
            Self::OutsideSessionPolicy => f.write_str("not allowed by a session policy"),
            Self::ByKeyPolicy(name) => write!(f, "policy of the {name}"),
            Self::OutsideKeyPolicy => f.write_str("not allowed by the policy of the access key"),
            Self::NotTrusted => f.write_str("not allowed by the trust policy"),
            Self::NotForSession => f.write_str("not possible with these temporary credentials"),
            Self::TooCostly => f.write_str("the policies take too many steps to evaluate"),
            Self::PublicAccessRestricted => f.write_str("access to public buckets is restricted"),
            Self::ReservedForOwner => f.write_str("reserved for the owner's account"),
            Self::NotGranted => {
                f.write_str("not granted by ownership, policy or access control list")
            }
            Self::NotGrantedByOwnAccount => f.write_str("not granted by an identity policy"),
        }
    }
}
