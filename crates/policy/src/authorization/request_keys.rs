//! Condition keys of one decision, looked up in the requester, the resource and the request without copying them.

use std::borrow::Cow;
use std::cell::Cell;

use super::{BucketFacts, DenyReason, Request, StepBudget};
use crate::arn::Arn;
use crate::context::{KeySource, POLICY_ALLOWS_OBJECT, Value, fold_case};
use crate::identity::{ANONYMOUS_KEYS, Subject};
use crate::policy::{Evaluation, Policy, PolicyRequest};
use crate::requester::Requester;

/// Limit of steps in one decision, for all policies of the requester together and for the resource's policy. An
/// ordinary pattern takes fewer than ten, and the default quotas admit about 50,000 patterns.
const STEPS_MAX: usize = 2_000_000;

/// Condition keys as one kind of policy sees them.
#[derive(Debug)]
pub(super) struct RequestKeys<'a> {
    request: &'a Request<'a>,
    is_for_bucket_policy: bool,
    steps_left: Cell<usize>,
    /// Access to an object for which `request` uses a KMS key.
    object_access: Option<&'a Request<'a>>,
    /// Value of `POLICY_ALLOWS_OBJECT` for the policy that is being evaluated.
    policy_allows_object: Cell<bool>,
}

impl<'a> RequestKeys<'a> {
    /// Returns the keys for identity policies, boundaries, session policies and trust policies.
    pub(super) const fn for_iam(request: &'a Request<'a>) -> Self {
        Self {
            request,
            is_for_bucket_policy: false,
            steps_left: Cell::new(STEPS_MAX),
            object_access: None,
            policy_allows_object: Cell::new(false),
        }
    }

    /// Adds the access to an object for which the request uses a KMS key.
    pub(super) const fn with_object_access(mut self, access: Option<&'a Request<'a>>) -> Self {
        self.object_access = access;
        self
    }

    pub(super) const fn request(&self) -> &'a Request<'a> {
        self.request
    }

    /// Returns the keys for the bucket policy.
    pub(super) const fn for_bucket_policy(request: &'a Request<'a>) -> Self {
        Self {
            is_for_bucket_policy: true,
            ..Self::for_iam(request)
        }
    }

    /// Evaluates a policy. Fails once the steps are used up, because a denial may then have been missed.
    pub(super) fn evaluate(
        &self,
        policy: &Policy,
        budget: &StepBudget,
    ) -> Result<Evaluation, DenyReason> {
        if let Some(access) = self.object_access {
            let evaluation = Self::for_iam(access).evaluate(policy, budget)?;
            self.policy_allows_object
                .set(matches!(evaluation, Evaluation::Allow(_)));
        }
        self.within(budget, |request| policy.evaluate(request))
    }

    /// Runs `work` on the request, and charges its steps to `budget`. Fails once the steps are used up.
    pub(super) fn within<T>(
        &self,
        budget: &StepBudget,
        work: impl FnOnce(&PolicyRequest<'_>) -> T,
    ) -> Result<T, DenyReason> {
        let available = self.steps_left.get().min(budget.left());
        self.steps_left.set(available);
        let result = work(&PolicyRequest {
            requester: self.request.requester,
            action: self.request.action,
            resource: self.request.resource,
            tenant: self.request.bucket.map_or("", |bucket| bucket.tenant),
            context: self,
        });
        budget.spend(available - self.steps_left.get());
        self.charge(1)
            .then_some(result)
            .ok_or(DenyReason::TooCostly)
    }

    fn of_requester(&self, key: &str) -> &[Value] {
        match self.request.requester {
            Requester::Anonymous => ANONYMOUS_KEYS.get_normalized(key),
            Requester::Principal(identity) => match identity.bucket_policy_keys.get_normalized(key)
            {
                values @ [_, ..] if self.is_for_bucket_policy => values,
                _ => identity.keys.get_normalized(key),
            },
            Requester::Service(_) | Requester::Federated(_) => &[],
        }
    }

    fn of_resource(&self, key: &str) -> Option<Vec<Value>> {
        let Request { bucket, object, .. } = self.request;
        if let "aws:resourceaccount" | "s3:resourceaccount" = key {
            return Some(vec![Value::Text(self.resource_account()?.to_owned())]);
        }
        let (prefix, wanted) = key.split_once('/')?;
        let (tags, ignores_case) = match prefix {
            "s3:existingobjecttag" => (object.as_ref()?.tags, false),
            "s3:buckettag" | "s3:resourcetag" => (bucket.as_ref()?.tags, false),
            "aws:resourcetag" => (bucket.as_ref()?.tags, true),
            _ => return None,
        };
        if !self.charge(tags.iter().map(|(name, _)| name.len()).sum()) {
            return None;
        }
        let values: Vec<Value> = tags
            .iter()
            .filter(|(name, _)| name == wanted || (ignores_case && fold_case(name) == wanted))
            .map(|(_, value)| Value::Text(value.clone()))
            .collect();
        (!values.is_empty()).then_some(values)
    }

    /// Returns `aws:ResourceAccount`. For the owner's requests, it equals `aws:PrincipalAccount`.
    fn resource_account(&self) -> Option<&str> {
        let identity = self.request.requester.principal();
        let Some(BucketFacts { owner, account, .. }) = self.request.bucket else {
            // Without a bucket, the resource is in the requester's account, unless the context has another.
            let is_given = !self
                .request
                .context
                .get_normalized("aws:resourceaccount")
                .is_empty();
            return (!is_given).then_some(identity?.account().as_str());
        };
        let is_iam_member = identity
            .is_some_and(|identity| !identity.subject().is_owner() && identity.id == *owner);
        Some(if self.is_for_bucket_policy && !is_iam_member {
            owner.as_str()
        } else {
            account.as_str()
        })
    }
}

impl KeySource for RequestKeys<'_> {
    fn values(&self, key: &str) -> Cow<'_, [Value]> {
        if key.eq_ignore_ascii_case(POLICY_ALLOWS_OBJECT) {
            return Cow::Owned(vec![Value::Flag(self.policy_allows_object.get())]);
        }
        if let Some(values) = self.of_resource(key) {
            return Cow::Owned(values);
        }
        let own = self.of_requester(key);
        let sent = self.request.context.get_normalized(key);
        // Ceph lists the keys of session tags in `aws:TagKeys`. They must not hide those of the request.
        let prefers_request = own.is_empty() || (key == "aws:tagkeys" && !sent.is_empty());
        Cow::Borrowed(if prefers_request { sent } else { own })
    }

    fn is_unknown(&self, key: &str) -> bool {
        if !self.request.context.is_partial {
            return false;
        }
        let identity = self.request.requester.principal();
        // The absence of these keys is a fact about the requester or the resource.
        let is_fact = match key.split_once('/').map_or(key, |(name, _)| name) {
            "aws:principalarn" | "aws:resourcetag" | "aws:username" | "s3:buckettag"
            | "s3:prefix" | "s3:resourcetag" => true,
            "aws:principaltag" => {
                identity.is_none_or(|one| !matches!(one.subject(), Subject::Role(_)))
            }
            "s3:existingobjecttag" => self.request.object.is_some(),
            _ => false,
        };
        !is_fact && self.values(key).is_empty()
    }

    fn principal_arn(&self) -> Option<&Arn> {
        Some(self.request.requester.principal()?.principal_arn())
    }

    fn has_unknown_tags(&self) -> bool {
        self.request.context.has_unknown_tags
    }

    fn charge(&self, steps: usize) -> bool {
        self.steps_left
            .set(self.steps_left.get().saturating_sub(steps));
        self.steps_left.get() > 0
    }
}
