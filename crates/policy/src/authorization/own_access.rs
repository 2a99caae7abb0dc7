//! The requester's side of a decision: identity policies, the permissions boundary, the key policy and session
//! policies.

use std::sync::Arc;

use super::request_keys::RequestKeys;
use super::{AllowReason, DenyReason, PolicyStatement, Request, StepBudget};
use crate::identity::NamedPolicy;
use crate::policy::Evaluation;
use crate::requester::PrincipalMatch;

/// Access that the requester's own policies give, if none of them denies the request.
#[derive(Default)]
pub(super) struct OwnAccess {
    /// First statement of an identity policy that allows the request, or else such a grant.
    granted: Option<AllowReason>,
    /// Key policy, or else boundary or session policy, that does not allow the request.
    limit: Option<DenyReason>,
}

/// Access that a bucket policy, a trust policy or an ACL grants.
pub(super) struct ResourceGrant {
    pub(super) reason: AllowReason,
    pub(super) matched: PrincipalMatch,
}

impl OwnAccess {
    /// Evaluates all policies of the requester. Fails if one denies the request.
    pub(super) fn evaluate(request: &Request<'_>, budget: &StepBudget) -> Result<Self, DenyReason> {
        Self::evaluate_with(&RequestKeys::for_iam(request), budget)
    }

    /// Like `evaluate`, for the request that `keys` belong to.
    pub(super) fn evaluate_with(
        keys: &RequestKeys<'_>,
        budget: &StepBudget,
    ) -> Result<Self, DenyReason> {
        let request = keys.request();
        let Some(identity) = request.requester.principal() else {
            return Ok(Self::default());
        };
        let permissions = identity.permissions();
        let granted = first_grant(
            keys,
            budget,
            &permissions.policies,
            DenyReason::ByIdentityPolicy,
        )?;
        let granted = granted.map(AllowReason::IdentityPolicy).or_else(|| {
            let grant = permissions.grants.allowing(request);
            grant.cloned().map(AllowReason::Grant)
        });
        let mut limit = None;
        if let Some(boundary) = &permissions.boundary
            && first_grant(
                keys,
                budget,
                std::slice::from_ref(boundary),
                DenyReason::ByBoundary,
            )?
            .is_none()
        {
            limit = Some(DenyReason::OutsideBoundary(Arc::clone(&boundary.name)));
        }
        if let Some(policies) = identity.session_policies()
            && first_grant(keys, budget, policies, DenyReason::BySessionPolicy)?.is_none()
        {
            limit.get_or_insert(DenyReason::OutsideSessionPolicy);
        }
        let of_key = permissions.key_policy.as_slice();
        if !of_key.is_empty()
            && first_grant(keys, budget, of_key, DenyReason::ByKeyPolicy)?.is_none()
        {
            limit = Some(DenyReason::OutsideKeyPolicy);
        }
        Ok(Self { granted, limit })
    }

    /// Whether an identity policy allows the request, within the boundary and the session policies.
    pub(super) const fn is_sufficient(&self) -> bool {
        self.granted.is_some() && self.limit.is_none()
    }

    /// Whether an identity policy allows the request.
    pub(super) const fn is_granted(&self) -> bool {
        self.granted.is_some()
    }

    /// Allows the request for `reason`, unless it is outside the boundary or the session policies.
    pub(super) fn within_limits(self, reason: AllowReason) -> Result<AllowReason, DenyReason> {
        self.limit.map_or(Ok(reason), Err)
    }

    /// Allows the request for a grant that names the requester, unless it is outside the key policy.
    pub(super) fn directly(self, reason: AllowReason) -> Result<AllowReason, DenyReason> {
        let limit = self
            .limit
            .filter(|limit| *limit == DenyReason::OutsideKeyPolicy);
        limit.map_or(Ok(reason), Err)
    }

    /// Decides a request for a resource that has no policy. An owner needs no identity policy.
    pub(super) fn alone(mut self, is_owner: bool) -> Result<AllowReason, DenyReason> {
        let reason = self
            .take_reason(is_owner)
            .ok_or(DenyReason::NotGrantedByOwnAccount)?;
        self.within_limits(reason)
    }

    /// Decides a request from the account of the resource. A grant from either side is enough.
    pub(super) fn within_account(
        mut self,
        is_owner: bool,
        grant: Option<ResourceGrant>,
    ) -> Result<AllowReason, DenyReason> {
        match (self.take_reason(is_owner), grant) {
            (Some(reason), _) if self.limit.is_none() => Ok(reason),
            (_, Some(grant)) if grant.matched == PrincipalMatch::Direct => {
                self.directly(grant.reason)
            }
            (_, Some(grant)) if grant.matched == PrincipalMatch::ThroughSubject => {
                self.within_limits(grant.reason)
            }
            (Some(reason), _) => self.within_limits(reason),
            (None, _) => Err(DenyReason::NotGranted),
        }
    }

    /// Decides a request that both sides must allow. A requester who `needs_no_policy` still needs one to use a
    /// grant to the whole account.
    pub(super) fn together_with(
        self,
        grant: ResourceGrant,
        needs_no_policy: bool,
    ) -> Result<AllowReason, DenyReason> {
        if self.is_granted() || (needs_no_policy && grant.matched != PrincipalMatch::ThroughAccount)
        {
            self.within_limits(grant.reason)
        } else {
            Err(DenyReason::NotGrantedByOwnAccount)
        }
    }

    fn take_reason(&mut self, is_owner: bool) -> Option<AllowReason> {
        is_owner
            .then_some(AllowReason::Owner)
            .or(self.granted.take())
    }
}

/// Returns the first statement that allows the request. Fails with `denial` if any statement denies it.
fn first_grant(
    keys: &RequestKeys<'_>,
    budget: &StepBudget,
    policies: &[NamedPolicy],
    denial: fn(PolicyStatement) -> DenyReason,
) -> Result<Option<PolicyStatement>, DenyReason> {
    let mut granted = None;
    for named in policies {
        let locate = |statement| PolicyStatement {
            policy: Arc::clone(&named.name),
            statement,
        };
        match keys.evaluate(&named.policy, budget)? {
            Evaluation::ExplicitDeny(statement) => return Err(denial(locate(statement))),
            Evaluation::Allow(statement) if granted.is_none() => granted = Some(locate(statement)),
            _ => {}
        }
    }
    Ok(granted)
}
