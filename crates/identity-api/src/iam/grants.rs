//! Grants as the inline policy `cairn-grants`.
//!
//! The policy is a view of the holder's list of grants, together with a stored policy of that name. Writing it back
//! keeps the grants in the list, so that they stay tied to their buckets, and do not count as the size of a policy.

use std::collections::BTreeMap;

use cairn_identity::{EndedGrants, Permissions, PolicyHolder, Role, StoredGrant, User};
use cairn_policy::grants::Level;
use cairn_policy::grants::inline::{GrantsPolicy, POLICY_NAME};

use super::authorize::authorize;
use super::scope::Scope;
use super::{IamAction, Result};
use crate::{Call, IdentityApi};

/// Actions that must leave out the grants that have ended.
const ACTIONS_WITH_VIEW: [&str; 7] = [
    "iam:GetAccountAuthorizationDetails",
    "iam:GetRolePolicy",
    "iam:GetUserPolicy",
    "iam:ListRolePolicies",
    "iam:ListUserPolicies",
    "iam:PutRolePolicy",
    "iam:PutUserPolicy",
];

/// Finds the ended grants among those that an action can meet. Only an authorized call causes a listing of buckets.
pub(super) async fn find_ended(
    action: &IamAction,
    api: &IdentityApi,
    call: &Call<'_>,
) -> Result<EndedGrants> {
    let none = EndedGrants::default();
    if !ACTIONS_WITH_VIEW.contains(&action.permission.as_str()) {
        return Ok(none);
    }
    let directory = api.identities.latest().await?;
    let grants = {
        let scope = Scope::new(api, call, &directory, &none)?;
        authorize(action, &scope)?;
        let id = (action.target)(&scope)?.entity.map(|entity| &entity.id);
        let mut grants = stored::<User>(&scope, id);
        grants.extend(stored::<Role>(&scope, id));
        grants
    };
    Ok(api.identities.ended_grants(&grants).await?)
}

/// Returns the documents of a holder's inline policies by name, with the grants among them.
pub(super) fn inline_policies(
    scope: &Scope<'_>,
    permissions: &Permissions,
) -> BTreeMap<String, String> {
    let mut policies = permissions.inline();
    let grants: Vec<_> = permissions
        .grants
        .iter()
        .filter(|grant| !scope.ended_grants.contains(scope.directory, grant))
        .collect();
    if grants.is_empty() {
        return policies;
    }
    let stored = policies.extract_if(.., |name, _| is_policy(name)).next();
    let (name, document) = stored.unwrap_or_else(|| (POLICY_NAME.to_owned(), String::new()));
    let mut policy = GrantsPolicy::parse(&document);
    for grant in grants {
        policy.insert(&grant.bucket, &grant.folder, Level::of(grant.may_write));
    }
    policies.extend(policy.document().map(|document| (name, document)));
    policies
}

/// Whether this is the name of the policy with the grants.
pub(super) fn is_policy(name: &str) -> bool {
    name.eq_ignore_ascii_case(POLICY_NAME)
}

/// Keeps only the grants that a new `document` still has, at its levels. Returns the rest of the document, if any.
pub(super) fn replace(
    scope: &Scope<'_>,
    grants: &mut Vec<StoredGrant>,
    document: String,
) -> Option<String> {
    let mut policy = GrantsPolicy::parse(&document);
    grants.retain(|grant| !scope.ended_grants.contains(scope.directory, grant));
    grants.retain_mut(|grant| {
        let level = policy.remove(&grant.bucket, &grant.folder);
        grant.may_write = level == Some(Level::Write);
        level.is_some()
    });
    if grants.is_empty() {
        return Some(document);
    }
    policy.document()
}

/// Returns the grants of the holder with this id, or without one those of all holders in the caller's account.
fn stored<R: PolicyHolder>(scope: &Scope<'_>, id: Option<&String>) -> Vec<StoredGrant> {
    let holders: Vec<&R> = match id {
        Some(id) => Vec::from_iter(scope.directory.get(id)),
        None => scope.directory.list(scope.account(), None).collect(),
    };
    let grants = holders
        .into_iter()
        .flat_map(|holder| &holder.permissions().grants);
    grants.cloned().collect()
}
