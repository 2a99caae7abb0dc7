//! Decisions that only replication needs.

use super::request_keys::RequestKeys;
use super::{Request, StepBudget, decide};
use crate::action::Action;
use crate::context::Context;
use crate::policy::Policy;
use crate::requester::Requester;
use crate::resource::Resource;

/// Whether the request is allowed, and a statement grants it by a name that starts with `s3:Replicate`. Wider
/// patterns such as `s3:*` do not count, nor do policies from outside the bucket's account. The cluster's root user
/// needs no such statement.
pub fn is_granted_by_name(request: &Request<'_>) -> bool {
    let Some(identity) = request.requester.principal() else {
        return false;
    };
    let budget = StepBudget::default();
    let grants = |keys: RequestKeys<'_>, policy: &Policy| {
        let evaluation = keys.evaluate(&policy.naming("s3:replicate"), &budget);
        evaluation.is_ok_and(|evaluation| evaluation.into_grant().is_some())
    };
    let is_root = identity.acts_for_cluster_root();
    // Everybody can write session policies, so only those of the root user count.
    let own = if is_root {
        identity.session_policies().unwrap_or_default()
    } else if request
        .bucket
        .is_none_or(|bucket| bucket.account == identity.account())
    {
        identity.permissions().policies.as_slice()
    } else {
        &[]
    };
    let of_bucket = request.bucket.and_then(|bucket| bucket.policy);
    let is_named = (is_root && !identity.is_limited())
        || own
            .iter()
            .any(|named| grants(RequestKeys::for_iam(request), &named.policy))
        || of_bucket.is_some_and(|policy| grants(RequestKeys::for_bucket_policy(request), policy));
    is_named && decide(request).is_allowed()
}

/// Whether the trust policy of a role lets a service, such as `s3.amazonaws.com`, assume the role.
pub fn trusts_service(policy: &Policy, service: &str, context: &Context) -> bool {
    let request = Request {
        requester: &Requester::Service(service),
        action: Action::new("sts:AssumeRole"),
        resource: Resource::Arn("*"),
        bucket: None,
        object: None,
        context,
    };
    let evaluation = RequestKeys::for_iam(&request).evaluate(policy, &StepBudget::default());
    evaluation.is_ok_and(|evaluation| evaluation.into_grant().is_some())
}
