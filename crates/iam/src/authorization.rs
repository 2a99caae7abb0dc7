//! Authorization of requests by policies, ACLs, ownership and public access blocks.
//!
//! Evaluation follows the order of AWS:
//! 1. A denial in any policy is final, except for some requests that repair the bucket policy.
//! 2. The public access block applies.
//! 3. A grant is required: from the owner's account, the bucket policy or an ACL. Within one account, one
//!    grant is enough. Across accounts, both the resource and the requester's own account must grant the
//!    action.
//! 4. No grant lets another account read or change the bucket policy.
//!
//! Only step 1 applies to the cluster's root identity.
//!
//! Source: AWS, "Policy evaluation logic" of the IAM user guide; "How Amazon S3 authorizes a request" of the
//! S3 user guide.

use std::borrow::Cow;
use std::fmt;

use crate::acl::{Acl, AclRequirement, Grantee, allows};
use crate::action::Action;
use crate::context::Context;
use crate::identity::CanonicalId;
use crate::ownership::Ownership;
use crate::policy::{Evaluation, Policy, PolicyRequest, StatementName};
use crate::public_access::PublicAccessBlock;
use crate::requester::{IdentityPermissions, Principal, Requester};
use crate::resource::{Resource, ResourceKind};

/// Request to authorize, with all inputs of the decision.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    /// Sender of the request.
    pub requester: &'a Requester<'a>,
    /// Action to perform. If the request names a version, this is the versioned form of the action, such as
    /// `s3:GetObjectVersion`.
    pub action: Action,
    /// Resource of the action.
    pub resource: Resource<'a>,
    /// Bucket of the resource. `None` if the bucket does not exist yet (`s3:CreateBucket`) or the action
    /// concerns no bucket (`s3:ListAllMyBuckets`). In that case, only the permissions from the requester's
    /// own account count.
    pub bucket: Option<BucketFacts<'a>>,
    /// Object, version or upload that the action applies to or creates. `None` if there is no such thing, or
    /// if its properties do not affect the decision.
    pub object: Option<ObjectFacts<'a>>,
    /// Condition keys of the request. The tags of `object` are added automatically.
    pub context: &'a Context,
}

/// Properties of a bucket that affect authorization.
#[derive(Debug, Clone, Copy)]
pub struct BucketFacts<'a> {
    /// Account that owns the bucket, by its canonical id.
    pub owner: &'a CanonicalId,
    /// Tenant that owns the bucket (account field of its ARN). Usually empty.
    pub tenant: &'a str,
    /// Bucket policy; `None` if none is set.
    pub policy: Option<&'a Policy>,
    /// ACL of the bucket.
    pub acl: &'a Acl,
    /// Ownership of the bucket's objects, which also determines whether ACLs are in effect.
    pub ownership: Ownership,
    /// Combination of the bucket's public access block and that of the bucket owner's account.
    pub public_access: PublicAccessBlock,
    /// Whether the bucket policy can deny the owner access to the policy itself. This is only `true` if the
    /// dialect supports it (AWS does not) and the policy was set with
    /// `x-amz-confirm-remove-self-bucket-access`.
    pub is_owner_locked_out: bool,
}

/// Properties of an object, version or upload that affect authorization.
#[derive(Debug, Clone, Copy)]
pub struct ObjectFacts<'a> {
    /// Owner that is stored with the object. For an upload, this is the account that created it.
    pub owner: &'a CanonicalId,
    /// ACL of the object.
    pub acl: &'a Acl,
    /// Tags of the object, used as the condition keys `s3:ExistingObjectTag/…`.
    pub tags: &'a [(String, String)],
}

/// Result of an authorization, with the reason for logs.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub enum Decision {
    /// The request is allowed.
    Allow(AllowReason),
    /// The request is denied.
    Deny(DenyReason),
}

/// Reason why a request is allowed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AllowReason {
    /// The requester is the cluster's root identity.
    ClusterRoot,
    /// The requester is the root of the account that owns the resource. If there is no bucket, it is enough
    /// that the requester is the root of an account.
    Owner,
    /// An identity policy of the requester allows the action, and the requester's account owns the resource.
    IdentityPolicy(StatementName),
    /// The bucket policy allows the action.
    BucketPolicy(StatementName),
    /// An ACL grants the permission to this grantee.
    Acl(Grantee),
}

/// Reason why a request is denied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DenyReason {
    /// The bucket policy denies the action.
    ByBucketPolicy(StatementName),
    /// An identity policy of the requester denies the action.
    ByIdentityPolicy(StatementName),
    /// The bucket policy is public, so the public access block denies access to anonymous callers and other
    /// accounts.
    PublicAccessRestricted,
    /// No policy, ACL or ownership grants the action.
    NotGranted,
    /// The bucket or the object grants the action, but the requester's own account does not.
    NotGrantedByOwnAccount,
    /// The action is granted, but only the bucket owner's account may perform it.
    ReservedForOwner,
}

/// Actions that read or change the bucket policy itself.
///
/// The policy cannot grant these actions to other accounts. It also cannot deny them to the root of the
/// bucket owner's account, unless `BucketFacts::is_owner_locked_out` is set. The owner can therefore repair a
/// faulty policy.
///
/// Source: AWS, `PutBucketPolicy`.
const POLICY_ACTIONS: [&str; 3] = [
    "s3:DeleteBucketPolicy",
    "s3:GetBucketPolicy",
    "s3:PutBucketPolicy",
];
/// Actions that the creator of an upload can perform on it. Source: AWS, "Multipart upload and permissions".
const UPLOAD_ACTIONS: [&str; 2] = ["s3:AbortMultipartUpload", "s3:ListMultipartUploadParts"];

/// Access that the requester's own account gives to the requester.
enum OwnAccountAccess {
    Denied(StatementName),
    /// The requester is the root of the account.
    Full,
    Granted(StatementName),
    /// No identity policy applies, or the requester has no account.
    NotGranted,
}

/// Access that the bucket policy or an ACL grants.
struct ResourceGrant {
    reason: AllowReason,
    /// Whether the grant applies to the requester directly. Otherwise it applies only to the root of the
    /// requester's account.
    is_direct: bool,
}

impl Decision {
    /// Whether the request is allowed.
    pub const fn is_allowed(&self) -> bool {
        matches!(self, Self::Allow(_))
    }
}

/// Decides whether a request is allowed. Requests are denied by default.
///
/// If the object does not exist, the calling code must also authorize `s3:ListBucket`, with the key as
/// `s3:prefix`. The response is 404 if listing is allowed, and 403 otherwise.
///
/// Cost: one pass over the policies and one ACL. If the object has tags, the context is copied.
pub fn decide(request: &Request<'_>) -> Decision {
    let context = with_tags(request);
    let own = own_account_access(request, &context);
    if let OwnAccountAccess::Denied(name) = own {
        return Decision::Deny(DenyReason::ByIdentityPolicy(name));
    }
    let Some(bucket) = &request.bucket else {
        return decide_without_bucket(own);
    };
    let policy = match evaluate_bucket_policy(request, bucket, &context) {
        Evaluation::ExplicitDeny(name) if !is_exempt_from_denial(request, bucket) => {
            return Decision::Deny(DenyReason::ByBucketPolicy(name));
        }
        policy => policy,
    };
    let permissions = request
        .requester
        .principal()
        .map(|principal| principal.permissions);
    if let Some(IdentityPermissions::ClusterRoot) = permissions {
        return Decision::Allow(AllowReason::ClusterRoot);
    }
    let is_service = matches!(request.requester, Requester::Service(_));
    let is_outside = !request.requester.is_of(bucket.owner) && !is_service;
    if is_outside && bucket.public_access.restricts(bucket.policy) {
        return Decision::Deny(DenyReason::PublicAccessRestricted);
    }
    let grant = resource_grant(request, bucket, policy);
    if is_owned_by_requester(request, bucket) {
        decide_within_account(own, grant)
    } else {
        decide_across_accounts(request, &own, grant)
    }
}

/// Adds the tags of the object to the context.
fn with_tags<'a>(request: &Request<'a>) -> Cow<'a, Context> {
    let Some(ObjectFacts { tags, .. }) = request.object else {
        return Cow::Borrowed(request.context);
    };
    if tags.is_empty() {
        return Cow::Borrowed(request.context);
    }
    let mut context = request.context.clone();
    for (key, value) in tags {
        let key = format!("s3:ExistingObjectTag/{key}");
        // The object's stored tags replace any values that the context already has for the same keys.
        context.remove(&key);
        context.add_text(&key, value);
    }
    Cow::Owned(context)
}

fn own_account_access(request: &Request<'_>, context: &Context) -> OwnAccountAccess {
    let Some(principal) = request.requester.principal() else {
        return OwnAccountAccess::NotGranted;
    };
    let policies = match principal.permissions {
        IdentityPermissions::ClusterRoot | IdentityPermissions::Account => {
            return OwnAccountAccess::Full;
        }
        IdentityPermissions::Policies(policies) => policies,
    };
    let mut own = OwnAccountAccess::NotGranted;
    for policy in policies {
        match evaluate(policy, request, context) {
            Evaluation::ExplicitDeny(name) => return OwnAccountAccess::Denied(name),
            Evaluation::Allow(name) | Evaluation::AllowAccount(name) => {
                own = OwnAccountAccess::Granted(name);
            }
            Evaluation::Implicit => {}
        }
    }
    own
}

fn evaluate_bucket_policy(
    request: &Request<'_>,
    bucket: &BucketFacts<'_>,
    context: &Context,
) -> Evaluation {
    match bucket.policy {
        Some(policy) => evaluate(policy, request, context),
        None => Evaluation::Implicit,
    }
}

fn evaluate(policy: &Policy, request: &Request<'_>, context: &Context) -> Evaluation {
    policy.evaluate(&PolicyRequest {
        requester: request.requester,
        action: request.action,
        resource: request.resource,
        tenant: request.bucket.map_or("", |bucket| bucket.tenant),
        context,
    })
}

/// Decides an action that concerns no existing bucket: only the requester's own account must allow it.
fn decide_without_bucket(own: OwnAccountAccess) -> Decision {
    match own {
        OwnAccountAccess::Full => Decision::Allow(AllowReason::Owner),
        OwnAccountAccess::Granted(name) => Decision::Allow(AllowReason::IdentityPolicy(name)),
        OwnAccountAccess::Denied(name) => Decision::Deny(DenyReason::ByIdentityPolicy(name)),
        OwnAccountAccess::NotGranted => Decision::Deny(DenyReason::NotGranted),
    }
}

/// Whether the request may proceed although the bucket policy denies it. This is only possible for
/// `POLICY_ACTIONS`, and only for two requesters:
///
/// - the cluster's root identity
/// - the root of the bucket owner's account, unless `is_owner_locked_out` is set
fn is_exempt_from_denial(request: &Request<'_>, bucket: &BucketFacts<'_>) -> bool {
    let Some(principal) = request.requester.principal() else {
        return false;
    };
    let manages_policy = match principal.permissions {
        IdentityPermissions::ClusterRoot => true,
        IdentityPermissions::Account => {
            principal.owner == bucket.owner && !bucket.is_owner_locked_out
        }
        IdentityPermissions::Policies(_) => false,
    };
    manages_policy && POLICY_ACTIONS.contains(&request.action.as_str())
}

/// Returns the object's owner if that account differs from the bucket owner and controls the requested
/// action.
///
/// An object's owner controls the actions that an object ACL can grant. The bucket owner controls all other
/// actions: it can delete, tag and lock objects of other accounts, but needs a grant to read them or to
/// change their ACLs.
fn foreign_owner<'a>(request: &Request<'a>, bucket: &BucketFacts<'a>) -> Option<&'a CanonicalId> {
    let required = AclRequirement::of(request.action)?;
    let object = request.object?;
    let owner = bucket.ownership.owner_of_stored(object.owner, bucket.owner);
    (required.resource == ResourceKind::Object && owner != bucket.owner).then_some(owner)
}

/// Whether the requester belongs to the account that counts as the resource's owner for this action.
fn is_owned_by_requester(request: &Request<'_>, bucket: &BucketFacts<'_>) -> bool {
    if let Some(owner) = foreign_owner(request, bucket) {
        return request.requester.is_of(owner);
    }
    let created_upload = UPLOAD_ACTIONS.contains(&request.action.as_str())
        && request
            .object
            .is_some_and(|upload| request.requester.is_of(upload.owner));
    created_upload || request.requester.is_of(bucket.owner)
}

/// Returns the grant that the bucket policy gives the requester, or else the grant from an ACL. If the bucket
/// and the object have different owners, the bucket policy cannot grant actions that the object's owner
/// controls.
fn resource_grant(
    request: &Request<'_>,
    bucket: &BucketFacts<'_>,
    policy: Evaluation,
) -> Option<ResourceGrant> {
    let by_acl = acl_grant(request, bucket);
    if foreign_owner(request, bucket).is_some() {
        return by_acl;
    }
    match policy {
        Evaluation::Allow(name) => Some(ResourceGrant {
            reason: AllowReason::BucketPolicy(name),
            is_direct: true,
        }),
        // The policy covers only the account, so prefer an ACL grant that covers the requester directly.
        Evaluation::AllowAccount(name) => {
            by_acl
                .filter(|grant| grant.is_direct)
                .or(Some(ResourceGrant {
                    reason: AllowReason::BucketPolicy(name),
                    is_direct: false,
                }))
        }
        Evaluation::Implicit | Evaluation::ExplicitDeny(_) => by_acl,
    }
}

fn acl_grant(request: &Request<'_>, bucket: &BucketFacts<'_>) -> Option<ResourceGrant> {
    let required = AclRequirement::of(request.action)?;
    let acl = match required.resource {
        ResourceKind::Bucket => bucket.acl,
        ResourceKind::Object => request.object?.acl,
    };
    if !bucket.ownership.has_acls() || bucket.public_access.ignores(acl) {
        return None;
    }
    let grantee = allows(acl, request.requester, required.permission)?;
    let is_root = request
        .requester
        .principal()
        .is_some_and(Principal::is_account_root);
    Some(ResourceGrant {
        reason: AllowReason::Acl(grantee.clone()),
        is_direct: is_root || matches!(grantee, Grantee::Group(_)),
    })
}

/// Decides a request from the account that owns the resource. One grant is enough, but a grant to the account
/// does not extend to the account's users.
fn decide_within_account(own: OwnAccountAccess, grant: Option<ResourceGrant>) -> Decision {
    match (own, grant) {
        (OwnAccountAccess::Denied(name), _) => Decision::Deny(DenyReason::ByIdentityPolicy(name)),
        (OwnAccountAccess::Full, _) => Decision::Allow(AllowReason::Owner),
        (OwnAccountAccess::Granted(name), _) => Decision::Allow(AllowReason::IdentityPolicy(name)),
        (OwnAccountAccess::NotGranted, Some(grant)) if grant.is_direct => {
            Decision::Allow(grant.reason)
        }
        (OwnAccountAccess::NotGranted, _) => Decision::Deny(DenyReason::NotGranted),
    }
}

/// Decides a request from outside the account that owns the resource. The bucket policy or an ACL must grant
/// the action. If the requester has an account, that account must grant the action too.
fn decide_across_accounts(
    request: &Request<'_>,
    own: &OwnAccountAccess,
    grant: Option<ResourceGrant>,
) -> Decision {
    let Some(grant) = grant else {
        return Decision::Deny(DenyReason::NotGranted);
    };
    let has_account = request.requester.principal().is_some();
    let is_granted_by_own_account = match own {
        OwnAccountAccess::Full | OwnAccountAccess::Granted(_) => true,
        OwnAccountAccess::NotGranted => !has_account,
        OwnAccountAccess::Denied(_) => false,
    };
    if !is_granted_by_own_account {
        Decision::Deny(DenyReason::NotGrantedByOwnAccount)
    } else if POLICY_ACTIONS.contains(&request.action.as_str()) {
        Decision::Deny(DenyReason::ReservedForOwner)
    } else {
        Decision::Allow(grant.reason)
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
            Self::IdentityPolicy(name) => write!(f, "identity policy, {name}"),
            Self::BucketPolicy(name) => write!(f, "bucket policy, {name}"),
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
            Self::ByIdentityPolicy(name) => write!(f, "identity policy, {name}"),
            Self::PublicAccessRestricted => f.write_str("access to public buckets is restricted"),
            Self::ReservedForOwner => f.write_str("reserved for the bucket owner's account"),
            Self::NotGranted => {
                f.write_str("not granted by ownership, policy or access control list")
            }
            Self::NotGrantedByOwnAccount => {
                f.write_str("not granted by the requester's own account")
            }
        }
    }
}

#[cfg(test)]
mod tests;
