//! Decisions outside S3: actions of IAM, STS, KMS and SNS, and assuming a role.

use super::own_access::{OwnAccess, ResourceGrant};
use super::request_keys::RequestKeys;
use super::{AllowReason, Decision, DenyReason, Request, StepBudget};
use crate::action::Action;
use crate::arn::{self, Arn};
use crate::context::Context;
use crate::identity::{Identity, SessionKind, WebIdentity};
use crate::policy::{Evaluation, Policy};
use crate::requester::{PrincipalMatch, Requester};
use crate::resource::Resource;

/// Request to assume a role.
#[derive(Debug, Clone, Copy)]
pub struct TrustRequest<'a> {
    /// Sender of the request.
    pub caller: TrustCaller<'a>,
    /// One of the actions that the request needs, such as `sts:AssumeRole` or `sts:TagSession`.
    pub action: Action,
    /// Role, with its stored path and name.
    pub role: &'a Arn,
    /// Trust policy of the role.
    pub policy: &'a Policy,
    /// Condition keys of the request and the role's tags. Those of the caller are added automatically.
    pub context: &'a Context,
}

/// Sender of a request to assume a role.
#[derive(Debug, Clone, Copy)]
pub enum TrustCaller<'a> {
    /// Root, user or session that signed the request.
    Signed(&'a Identity),
    /// User of an identity provider.
    Web(&'a WebIdentity),
}

/// Decides an action of IAM, STS or KMS on a resource that has no policy of its own.
///
/// `resource` is an ARN or `*`. Policies compare it case-sensitively, so it must have the stored path and name.
/// Roots need no identity policy, and standalone users need none for KMS.
pub fn decide_action(
    identity: &Identity,
    action: Action,
    resource: &str,
    context: &Context,
) -> Decision {
    decide_action_for_object(identity, action, resource, context, None)
}

/// Like [`decide_action`], for an action of KMS that serves `object_access`. That request determines the condition
/// key [`POLICY_ALLOWS_OBJECT`](crate::context::POLICY_ALLOWS_OBJECT), which is false without one.
pub fn decide_action_for_object(
    identity: &Identity,
    action: Action,
    resource: &str,
    context: &Context,
    object_access: Option<&Request<'_>>,
) -> Decision {
    if !is_open_to_session(identity, action) {
        return Decision::Deny(DenyReason::NotForSession);
    }
    if let "sts:GetCallerIdentity" | "sts:GetSessionToken" = action.as_str() {
        return Decision::Allow(AllowReason::Unrestricted);
    }
    if let Some([_, _, "iam" | "sts", _, account, _]) = arn::fields(resource)
        && account != "aws"
        && !identity.account().is_named_by(account)
    {
        return Decision::Deny(DenyReason::ReservedForOwner);
    }
    let subject = identity.subject();
    let is_owner = subject.is_root() || (subject.is_owner() && action.service() == "kms");
    let requester = Requester::Principal(identity);
    let request = request_for(&requester, action, resource, context);
    let keys = RequestKeys::for_iam(&request).with_object_access(object_access);
    let own = OwnAccess::evaluate_with(&keys, &StepBudget::default());
    own.and_then(|own| own.alone(is_owner)).into()
}

/// Whether an action on the cluster itself is allowed, and an identity policy of the default account grants it by a
/// name that starts with `cairn:`. Neither `*` nor `NotAction` grants such an action, but both can deny it.
pub fn may_operate(identity: &Identity, action: Action, context: &Context) -> bool {
    let requester = Requester::Principal(identity);
    let budget = StepBudget::default();
    let request = request_for(&requester, action, "*", context);
    let keys = RequestKeys::for_iam(&request);
    identity.account().is_default()
        && identity.permissions().policies.iter().any(|named| {
            let evaluation = keys.evaluate(&named.policy.naming("cairn:"), &budget);
            matches!(evaluation, Ok(Evaluation::Allow(_)))
        })
        && decide_action(identity, action, "*", context).is_allowed()
}

/// Decides whether a caller may assume a role. The trust policy must allow the action, even for a root. If it
/// names only the caller's account, or the role is in another account, the caller's policies must allow it too.
pub fn decide_trust(trust: &TrustRequest<'_>) -> Decision {
    let mut context = trust.context.clone();
    context.remove("aws:ResourceAccount");
    context.add_text("aws:ResourceAccount", trust.role.account.as_str());
    let requester = match trust.caller {
        TrustCaller::Signed(identity) if !is_open_to_session(identity, trust.action) => {
            return Decision::Deny(DenyReason::NotForSession);
        }
        TrustCaller::Signed(identity) => Requester::Principal(identity),
        TrustCaller::Web(user) => {
            context.overlay(&user.keys());
            Requester::Federated(user)
        }
    };
    let role = trust.role.to_string();
    check_trust(
        trust,
        &request_for(&requester, trust.action, &role, &context),
    )
    .into()
}

fn check_trust(trust: &TrustRequest<'_>, request: &Request<'_>) -> Result<AllowReason, DenyReason> {
    let budget = &StepBudget::default();
    let own = OwnAccess::evaluate(request, budget)?;
    let (name, matched) = match RequestKeys::for_iam(request).evaluate(trust.policy, budget)? {
        Evaluation::ExplicitDeny(name) => return Err(DenyReason::ByTrustPolicy(name)),
        evaluation => evaluation.into_grant().ok_or(DenyReason::NotTrusted)?,
    };
    let reason = AllowReason::TrustPolicy(name);
    let TrustCaller::Signed(identity) = trust.caller else {
        return Ok(reason);
    };
    let is_same_account = *identity.account() == trust.role.account;
    // Session policies always apply. Otherwise a session could shed them by choosing a trusted name.
    if is_same_account && matched == PrincipalMatch::Direct && identity.session_policies().is_none()
    {
        return own.directly(reason);
    }
    let needs_no_policy = is_same_account || identity.subject().is_root();
    own.together_with(ResourceGrant { reason, matched }, needs_no_policy)
}

/// Decides an action on the SNS topic with the ARN `topic`. The root of the topic's account needs no grant, and
/// cannot lock itself out of changing the policy. Other accounts and services need a grant in `policy`.
pub fn decide_topic(
    requester: &Requester<'_>,
    action: Action,
    topic: &str,
    policy: Option<&Policy>,
    context: &Context,
) -> Decision {
    let account = arn::fields(topic).map(|[.., account, _]| account);
    let member = requester.principal().zip(account);
    let is_member = member.is_some_and(|(caller, account)| caller.account().is_named_by(account));
    let request = request_for(requester, action, topic, context);
    check_topic(&request, policy, is_member).into()
}

fn check_topic(
    request: &Request<'_>,
    policy: Option<&Policy>,
    is_member: bool,
) -> Result<AllowReason, DenyReason> {
    let budget = &StepBudget::default();
    let own = OwnAccess::evaluate(request, budget)?;
    let identity = request.requester.principal();
    let needs_no_policy = identity.is_none_or(|identity| identity.subject().is_root());
    if is_member && needs_no_policy && request.action.as_str() == "sns:SetTopicAttributes" {
        return own.alone(true);
    }
    let evaluation = policy.map(|policy| RequestKeys::for_iam(request).evaluate(policy, budget));
    let grant = match evaluation.transpose()? {
        Some(Evaluation::ExplicitDeny(name)) => return Err(DenyReason::ByTopicPolicy(name)),
        evaluation => evaluation.and_then(Evaluation::into_grant),
    };
    let grant = grant.map(|(name, matched)| ResourceGrant {
        reason: AllowReason::TopicPolicy(name),
        matched,
    });
    if is_member {
        return own.within_account(needs_no_policy, grant);
    }
    own.together_with(grant.ok_or(DenyReason::NotGranted)?, needs_no_policy)
}

/// Whether the identity's kind of credentials can be used for the action at all.
///
/// Source: AWS, "Compare AWS STS credentials".
fn is_open_to_session(identity: &Identity, action: Action) -> bool {
    let Some(session) = identity.session() else {
        return true;
    };
    match (action.service(), action.as_str()) {
        (_, "sts:GetSessionToken" | "sts:GetFederationToken") => false,
        (_, "sts:AssumeRole" | "sts:TagSession" | "sts:SetSourceIdentity") => {
            session.kind != SessionKind::Federated
        }
        ("iam" | "sts", name) => {
            session.kind == SessionKind::Role || name == "sts:GetCallerIdentity"
        }
        _ => true,
    }
}

const fn request_for<'a>(
    requester: &'a Requester<'a>,
    action: Action,
    resource: &'a str,
    context: &'a Context,
) -> Request<'a> {
    Request {
        requester,
        action,
        resource: Resource::Arn(resource),
        bucket: None,
        object: None,
        context,
    }
}
