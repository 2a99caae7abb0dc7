//! Authorization of requests by policies, ACLs, ownership and public access blocks.
//!
//! Evaluation follows the order of AWS:
//! 1. A denial in any policy is final, except for some requests that repair the bucket policy.
//! 2. The public access block applies.
//! 3. A grant is required: from the owner's account, the bucket policy or an ACL. Within one account, one
//!    grant is enough. Across accounts, both the resource and the requester's own account must grant the
//!    action.
//! 4. The requester's permissions boundary and session policies must allow the action, unless the resource is
//!    in the same account and grants it to the requester directly. The policy of the access key must always
//!    allow it.
//! 5. No grant lets another account read or change the bucket policy.
//!
//! Only steps 1 and 4 apply to the cluster's root identity. Standalone users count as separate accounts, but
//! their buckets are also resources of the default account for its identity policies, IAM users and roles.
//!
//! Source: AWS, "Policy evaluation logic" of the IAM user guide; "How Amazon S3 authorizes a request" of the
//! S3 user guide.

mod browsing;
mod budget;
mod decision;
mod disclosure;
mod own_access;
mod replication;
mod request_keys;
mod services;
mod survey;

use cairn_types::id::BucketId;

use crate::acl::{self, Acl, AclRequirement};
use crate::action::Action;
use crate::arn::AccountNumber;
use crate::context::Context;
use crate::identity::{CanonicalId, Identity};
use crate::ownership::Ownership;
use crate::policy::{Evaluation, Policy};
use crate::public_access::PublicAccessBlock;
use crate::requester::Requester;
use crate::resource::{Resource, ResourceKind};

pub use browsing::may_browse;
pub use budget::StepBudget;
pub use decision::{AllowReason, Decision, DenyReason, PolicyStatement};
pub use disclosure::{disclose, disclose_action};
pub use replication::{is_granted_by_name, trusts_service};
pub use services::{
    TrustCaller, TrustRequest, decide_action, decide_action_for_object, decide_topic, decide_trust,
    may_operate,
};
pub use survey::{allowing_rules, key_below};

use own_access::{OwnAccess, ResourceGrant};
use request_keys::RequestKeys;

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
    /// Condition keys of the request. Those of the requester, `bucket` and `object` are added automatically.
    pub context: &'a Context,
}

impl Request<'_> {
    /// Returns the patterns of the objects that the bucket policy or `own_policies`, those of the requester,
    /// deny or except, such as `data/secret/*`. A permission on `*` does not cover all objects unless it also holds
    /// for these.
    pub fn withheld_keys<'p>(&self, own_policies: impl Iterator<Item = &'p Policy>) -> Vec<String> {
        let keys = RequestKeys::for_iam(self);
        let mut withheld: Vec<_> = own_policies
            .flat_map(|policy| policy.withheld_keys(&keys))
            .collect();
        if let Some(policy) = self.bucket.and_then(|bucket| bucket.policy) {
            withheld.extend(policy.withheld_keys(&RequestKeys::for_bucket_policy(self)));
        }
        withheld
    }
}

/// Properties of a bucket that affect authorization.
#[derive(Debug, Clone, Copy)]
pub struct BucketFacts<'a> {
    /// Id of the bucket, to which a grant can be tied.
    pub id: BucketId,
    /// Account that owns the bucket, by its canonical id.
    pub owner: &'a CanonicalId,
    /// Number of the owner's account; the default account if the owner is a standalone user.
    pub account: &'a AccountNumber,
    /// Tags of the bucket, used as `aws:ResourceTag/…`, `s3:BucketTag/…` and `s3:ResourceTag/…`.
    pub tags: &'a [(String, String)],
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

impl<'a> BucketFacts<'a> {
    /// Returns the owner in whose name `identity` writes objects to the bucket. IAM users and roles of the bucket's
    /// account write as the bucket's owner, so that a standalone user controls their objects.
    pub fn writer(&self, identity: &'a Identity) -> &'a CanonicalId {
        let is_member = !identity.subject().is_owner() && identity.account() == self.account;
        if is_member { self.owner } else { &identity.id }
    }
}

/// Decides whether a request is allowed. Requests are denied by default.
///
/// If the object does not exist, the calling code must also authorize `s3:ListBucket`, with the key as
/// `s3:prefix`. The response is 404 if listing is allowed, and 403 otherwise.
///
/// Cost: one pass over the policies and one ACL.
pub fn decide(request: &Request<'_>) -> Decision {
    decide_within(request, &StepBudget::default())
}

/// Like [`decide`], for one of several decisions that share the budget of their request.
pub fn decide_within(request: &Request<'_>, budget: &StepBudget) -> Decision {
    let result = OwnAccess::evaluate(request, budget).and_then(|own| match &request.bucket {
        Some(bucket) => check_bucket(request, bucket, own, budget),
        None => own.alone(is_owner(request.requester)),
    });
    result.into()
}

/// Whether a request might be allowed if its object had other tags. Conditions on tags that contradict each other
/// count as possible.
pub fn may_allow_by_tags(request: &Request<'_>, budget: &StepBudget) -> bool {
    let mut context = request.context.clone();
    context.has_unknown_tags = true;
    let request = Request {
        context: &context,
        ..*request
    };
    decide_within(&request, budget).is_allowed()
}

fn check_bucket(
    request: &Request<'_>,
    bucket: &BucketFacts<'_>,
    own: OwnAccess,
    budget: &StepBudget,
) -> Result<AllowReason, DenyReason> {
    let keys = RequestKeys::for_bucket_policy(request);
    let evaluation = bucket.policy.map_or(Ok(Evaluation::Implicit), |policy| {
        keys.evaluate(policy, budget)
    });
    let policy = match evaluation {
        // A policy that is too costly must be as repairable as one that denies everything.
        Ok(Evaluation::ExplicitDeny(_)) | Err(_) if is_exempt_from_denial(request, bucket) => {
            Evaluation::Implicit
        }
        Ok(Evaluation::ExplicitDeny(name)) => return Err(DenyReason::ByBucketPolicy(name)),
        evaluation => evaluation?,
    };
    let requester = request.requester;
    let identity = requester.principal();
    let is_cluster_root = identity.is_some_and(Identity::acts_for_cluster_root);
    let owns_resource = is_owned_by_requester(request, bucket);
    if is_cluster_root && !(owns_resource && identity.is_some_and(Identity::is_limited)) {
        return own.within_limits(AllowReason::ClusterRoot);
    }
    let shares_account = identity.is_some_and(|identity| identity.account() == bucket.account);
    let is_inside =
        requester.is_of(bucket.owner) || is_cluster_root || (shares_account && own.is_sufficient());
    if !is_inside
        && !matches!(requester, Requester::Service(_))
        && bucket.public_access.restricts(bucket.policy)
    {
        return Err(DenyReason::PublicAccessRestricted);
    }
    let grant = resource_grant(request, bucket, policy);
    let is_owner = is_owner(requester);
    let is_shared = shares_account && foreign_owner(request, bucket).is_none();
    let reason = if owns_resource || (is_shared && !is_owner) {
        own.within_account(is_owner, grant)?
    } else if is_shared && own.is_granted() {
        own.alone(false)?
    } else {
        own.together_with(
            grant.ok_or(DenyReason::NotGranted)?,
            is_owner || identity.is_none(),
        )?
    };
    if !is_inside && POLICY_ACTIONS.contains(&request.action.as_str()) {
        return Err(DenyReason::ReservedForOwner);
    }
    Ok(reason)
}

/// Whether the requester is a root or a standalone user, or a session of one.
fn is_owner(requester: &Requester<'_>) -> bool {
    requester
        .principal()
        .is_some_and(|identity| identity.subject().is_owner())
}

/// Whether the request may proceed although the bucket policy denies it. This is only possible for
/// `POLICY_ACTIONS`, and only for two requesters:
///
/// - the cluster's root identity
/// - the root of the bucket owner's account, unless `is_owner_locked_out` is set
fn is_exempt_from_denial(request: &Request<'_>, bucket: &BucketFacts<'_>) -> bool {
    let requester = request.requester;
    let manages_policy = requester
        .principal()
        .is_some_and(Identity::acts_for_cluster_root)
        || (is_owner(requester) && requester.is_of(bucket.owner) && !bucket.is_owner_locked_out);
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

/// Returns the stronger of the grants that the bucket policy and an ACL give the requester. If the bucket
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
    let by_policy = policy.into_grant().map(|(name, matched)| ResourceGrant {
        reason: AllowReason::BucketPolicy(name),
        matched,
    });
    // Of equal grants, `max_by_key` returns the last.
    by_acl
        .into_iter()
        .chain(by_policy)
        .max_by_key(|grant| grant.matched)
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
    let grantee = acl::allows(acl, request.requester, required.permission)?;
    Some(ResourceGrant {
        reason: AllowReason::Acl(grantee.clone()),
        matched: acl::matches(grantee, request.requester)?,
    })
}

#[cfg(test)]
mod tests;
