//! Calls about the policies of users and groups.

use std::collections::BTreeMap;

use cairn_identity::{
    AWS_ACCOUNT, DEFAULT_ACCOUNT, Group, Kind, ManagedPolicy, Permissions, PolicyHolder,
    Transaction, User,
};
use serde_json::{Value, json};

use super::scope::Scope;
use super::{Reply, Result, error, format_time, input, users, without_empty};
use crate::mapping;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Edit {
    Attach,
    Detach,
    Replace,
}

pub(super) fn attach(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    edit_by_body(scope, transaction, Edit::Attach)
}

pub(super) fn detach(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    edit_by_body(scope, transaction, Edit::Detach)
}

pub(super) fn replace(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let query = scope.call.query;
    let holder = scope.call.required("userOrGroup")?;
    let names = query.get("policyName").unwrap_or_default().split(',');
    let names = input::names(names.map(str::trim))?;
    if query.get("isGroup") == Some("true") {
        apply::<Group>(scope, transaction, holder, &names, Edit::Replace)
    } else {
        apply::<User>(scope, transaction, holder, &names, Edit::Replace)
    }
}

/// Lists the policies of the requested users and groups, and the holders of the requested policies. Without any
/// name, lists the holders of all policies.
pub(super) fn entities(scope: &Scope<'_>) -> Result {
    let call = scope.call;
    let directory = scope.directory;
    let users = call.all("user")?;
    let groups = call.all("group")?;
    let policies = call.all("policy")?;
    let of_group = |group: &Group| {
        scope.require("iam:ListAttachedGroupPolicies", group).ok()?;
        let policies = unless_empty(names(scope, &group.permissions))?;
        Some(json!({"group": group.entity.name, "policies": policies}))
    };
    let of_user = |name: &&str| {
        let user = mapping::find::<User>(directory, name)?;
        scope.require("iam:ListAttachedUserPolicies", user).ok()?;
        let policies = unless_empty(names(scope, &user.permissions));
        let groups: Vec<_> = users::groups(scope, user).filter_map(of_group).collect();
        if groups.is_empty() {
            return policies.map(|policies| json!({"user": name, "policies": policies}));
        }
        Some(json!({"user": name, "policies": policies, "memberOfMappings": groups}))
    };
    let is_unfiltered = users.is_empty() && groups.is_empty() && policies.is_empty();
    let of_policies = holders_by_policy(scope)
        .into_iter()
        .filter(|(name, _)| is_unfiltered || policies.contains(name))
        .filter(|(name, _)| {
            let policy = find_policy(scope, name);
            policy.is_some_and(|policy| scope.require("iam:ListEntitiesForPolicy", policy).is_ok())
        })
        .map(|(name, (users, groups))| {
            json!({"policy": name, "users": unless_empty(users), "groups": unless_empty(groups)})
        });
    let of_groups = groups
        .iter()
        .filter_map(|name| of_group(mapping::find(directory, name)?));
    Ok(Reply::Encrypted(without_empty(json!({
        "timestamp": format_time(call.now.as_millis()),
        "userMappings": users.iter().filter_map(of_user).collect::<Value>(),
        "groupMappings": of_groups.collect::<Value>(),
        "policyMappings": of_policies.collect::<Value>(),
    }))))
}

/// Returns the sorted names of the attached policies.
pub(super) fn names<'a>(scope: &Scope<'a>, permissions: &Permissions) -> Vec<&'a str> {
    let name = |id: &String| {
        Some(
            scope
                .directory
                .get::<ManagedPolicy>(id)?
                .entity
                .name
                .as_str(),
        )
    };
    let mut names: Vec<_> = permissions.attached.iter().filter_map(name).collect();
    names.sort_unstable();
    names
}

/// Returns the names of the users and of the groups that each policy is attached to.
fn holders_by_policy<'a>(scope: &Scope<'a>) -> BTreeMap<&'a str, (Vec<&'a str>, Vec<&'a str>)> {
    let mut holders = BTreeMap::<_, (Vec<&str>, Vec<&str>)>::new();
    for user in scope.users() {
        for name in names(scope, &user.permissions) {
            holders.entry(name).or_default().0.push(&user.entity.name);
        }
    }
    for group in scope.directory.list::<Group>(DEFAULT_ACCOUNT, None) {
        for name in names(scope, &group.permissions) {
            holders.entry(name).or_default().1.push(&group.entity.name);
        }
    }
    holders
}

fn unless_empty(names: Vec<&str>) -> Option<Vec<&str>> {
    (!names.is_empty()).then_some(names)
}

fn find_policy<'a>(scope: &Scope<'a>, name: &str) -> Option<&'a ManagedPolicy> {
    mapping::find(scope.directory, name).or_else(|| scope.directory.find(AWS_ACCOUNT, name))
}

fn edit_by_body(scope: &Scope<'_>, transaction: &mut Transaction<'_>, edit: Edit) -> Result {
    let names = scope.input.policies()?;
    match (scope.input.user.get(), scope.input.group.get(), names.len()) {
        (Some(user), None, 1..) => apply::<User>(scope, transaction, user, &names, edit),
        (None, Some(group), 1..) => apply::<Group>(scope, transaction, group, &names, edit),
        _ => Err(error::invalid(
            "The call needs policies, and either a user or a group.",
        )),
    }
}

fn apply<H: PolicyHolder>(
    scope: &Scope<'_>,
    transaction: &mut Transaction<'_>,
    holder: &str,
    names: &[&str],
    edit: Edit,
) -> Result {
    let stored: &H = scope.holder(holder)?;
    let (attaching, detaching) = match H::KIND {
        Kind::User => ("iam:AttachUserPolicy", "iam:DetachUserPolicy"),
        _ => ("iam:AttachGroupPolicy", "iam:DetachGroupPolicy"),
    };
    let mut ids = Vec::new();
    for name in names {
        if let Some(policy) = find_policy(scope, name) {
            ids.push(&policy.entity.id);
        } else if edit != Edit::Detach {
            let text = mapping::built_in(name).ok_or_else(|| error::missing(Kind::Policy))?;
            let policy = mapping::policy(transaction, name, text)?;
            scope.require_on_policies(attaching, stored, Some(&policy))?;
            transaction.put(policy)?;
            return Ok(Reply::Prepared);
        }
    }
    let mut holder = stored.clone();
    let mut changed = Vec::new();
    let attached = &mut holder.permissions_mut().attached;
    for id in stored
        .permissions()
        .attached
        .iter()
        .chain(ids.iter().copied())
    {
        let is_attached = attached.contains(id);
        let is_wanted = match edit {
            Edit::Attach => true,
            Edit::Detach => !ids.contains(&id),
            Edit::Replace => ids.contains(&id),
        };
        if is_wanted == is_attached {
            continue;
        }
        let policy = scope.directory.get::<ManagedPolicy>(id);
        let action = if is_wanted { attaching } else { detaching };
        scope.require_on_policies(action, stored, policy)?;
        attached.retain(|other| other != id);
        attached.extend(is_wanted.then(|| id.clone()));
        changed.extend(policy.map(|policy| &policy.entity.name));
    }
    transaction.put(holder)?;
    let field = match edit {
        Edit::Replace => return Ok(Reply::Empty),
        Edit::Attach => "policiesAttached",
        Edit::Detach => "policiesDetached",
    };
    if changed.is_empty() {
        let message = "The specified policy change is already in effect. \
                       (Specified policy update has no net effect)";
        return Err(error::bad_request(
            "XMinioAdminPolicyChangeAlreadyApplied",
            message,
        ));
    }
    let now = format_time(transaction.now().as_millis());
    Ok(Reply::Encrypted(json!({field: changed, "updatedAt": now})))
}
