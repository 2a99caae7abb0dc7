//! Parts of the answer to "who may do what": the keys that are worth a decision, and all rules behind a decision.

use cairn_types::name::ObjectKey;

use super::request_keys::RequestKeys;
use super::{
    AllowReason, Decision, PolicyStatement, Request, StepBudget, acl_grant, decide_within,
};
use crate::policy::{Evaluation, Policy};
use crate::requester::PrincipalMatch;

/// Returns every rule that lets an allowed request in, and not just the first as `decide` does. Empty if the
/// request is denied.
///
/// Cost: two passes over the policies.
pub fn allowing_rules(request: &Request<'_>) -> Vec<AllowReason> {
    let budget = &StepBudget::default();
    let first = match decide_within(request, budget) {
        Decision::Deny(_) => return Vec::new(),
        Decision::Allow(reason @ (AllowReason::ClusterRoot | AllowReason::Owner)) => {
            return vec![reason];
        }
        Decision::Allow(reason) => reason,
    };
    let mut rules = own_rules(request, budget);
    if let Some(bucket) = &request.bucket {
        // Within the bucket's account, a grant to the whole account adds nothing to the requester's own policies.
        let identity = request.requester.principal();
        let is_member = identity.is_some_and(|identity| identity.account() == bucket.account);
        let counts = |matched| !is_member || matched != PrincipalMatch::ThroughAccount;
        if let Some(policy) = bucket.policy {
            let keys = RequestKeys::for_bucket_policy(request);
            let allowing = keys.within(budget, |request| policy.allowing(request));
            let allowing = allowing.unwrap_or_default().into_iter();
            rules.extend(allowing.filter_map(|(name, matched)| {
                counts(matched).then_some(AllowReason::BucketPolicy(name))
            }));
        }
        let by_acl = acl_grant(request, bucket).filter(|grant| counts(grant.matched));
        rules.extend(by_acl.map(|grant| grant.reason));
    }
    if !rules.contains(&first) {
        rules.push(first);
    }
    rules
}

fn own_rules(request: &Request<'_>, budget: &StepBudget) -> Vec<AllowReason> {
    let Some(identity) = request.requester.principal() else {
        return Vec::new();
    };
    let permissions = identity.permissions();
    let keys = RequestKeys::for_iam(request);
    let by_policies = permissions.policies.iter().filter_map(|named| {
        let Ok(Evaluation::Allow(statement)) = keys.evaluate(&named.policy, budget) else {
            return None;
        };
        let policy = named.name.clone();
        Some(AllowReason::IdentityPolicy(PolicyStatement {
            policy,
            statement,
        }))
    });
    let by_grant = permissions.grants.allowing(request).cloned();
    by_policies
        .chain(by_grant.map(AllowReason::Grant))
        .collect()
}

impl Request<'_> {
    /// Returns the patterns of `BUCKET/KEY` that `own_policies`, and the bucket policy's statements about the
    /// requester, name as resources or as prefixes of this listing. Decisions change at these patterns.
    pub fn named_keys<'p>(&self, own_policies: impl Iterator<Item = &'p Policy>) -> Vec<String> {
        let budget = &StepBudget::default();
        let of_bucket = self.bucket.and_then(|bucket| bucket.policy);
        own_policies
            .map(|policy| (RequestKeys::for_iam(self), policy))
            .chain(of_bucket.map(|policy| (RequestKeys::for_bucket_policy(self), policy)))
            .filter_map(|(keys, policy)| {
                keys.within(budget, |request| policy.named_keys(request))
                    .ok()
            })
            .flatten()
            .collect()
    }
}

/// Returns a key that has the prefix and matches a pattern of `BUCKET/KEY`, if there can be one.
pub fn key_below(bucket: &str, prefix: &str, pattern: &str) -> Option<ObjectKey> {
    let mut key = prefix.to_owned();
    let mut rest = pattern;
    for letter in bucket.chars().chain(['/']).chain(prefix.chars()) {
        if !rest.starts_with('*') {
            rest = rest.strip_prefix([letter, '?'])?;
        }
    }
    key.push_str(rest);
    key.truncate(key.floor_char_boundary(ObjectKey::MAX_LEN));
    ObjectKey::parse(&key).ok()
}

#[cfg(test)]
mod tests {
    use super::key_below;

    #[test]
    fn key_has_the_prefix_and_matches_the_pattern() {
        let longest = "p".repeat(super::ObjectKey::MAX_LEN);
        for (prefix, pattern, expected) in [
            ("", "data/secret/*", Some("secret/*")),
            ("a/", "*", Some("a/*")),
            ("ab", "data/a?c", Some("abc")),
            ("home/", "da*/private/*", Some("home/*/private/*")),
            ("public/", "data/secret/*", None),
            ("", "other/*", None),
            (&longest, "*", Some(longest.as_str())),
        ] {
            let key = key_below("data", prefix, pattern);
            assert_eq!(
                key.as_ref().map(super::ObjectKey::as_str),
                expected,
                "{pattern}"
            );
        }
    }
}
