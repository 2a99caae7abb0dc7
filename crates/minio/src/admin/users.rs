//! Calls about users.

use cairn_identity::{Group, Transaction, User};
use serde_json::{Map, Value, json};

use super::scope::Scope;
use super::{Reply, Result, attachments, error, format_time, input, status_name, without_empty};
use crate::mapping;

/// Time with which MinIO reports that a user has never had a policy.
const NO_TIME: &str = "0001-01-01T00:00:00Z";

/// Creates a user, or sets the secret and the status of one.
pub(super) fn add(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let name = scope.call.query.get("accessKey").unwrap_or_default();
    let pair = input::key_pair(name, scope.input.secret_key.get().unwrap_or_default())?;
    let mut user = mapping::user(transaction, name)?;
    require_control(scope, &user, &["iam:CreateUser", "iam:CreateAccessKey"])?;
    if user.key(name).is_none() {
        input::check_new_key(name)?;
    }
    if user.key(name).is_some() {
        scope.require("iam:UpdateAccessKey", &user)?;
    } else if scope.is_root_key(name) && !scope.is_root() {
        return Err(error::reserved_key());
    }
    scope.set_key(transaction, &mut user, &pair)?;
    user.is_suspended = !input::is_enabled(scope.input.status.get().unwrap_or("enabled"))?;
    transaction.put(user)?;
    Ok(Reply::Empty)
}

pub(super) fn info(scope: &Scope<'_>) -> Result {
    let user = scope.existing(scope.call.required("accessKey")?)?;
    scope.require("iam:GetUser", user)?;
    Ok(Reply::Plain(describe(scope, user)))
}

#[expect(
    clippy::unnecessary_wraps,
    reason = "the table of calls needs one signature"
)]
pub(super) fn list(scope: &Scope<'_>) -> Result {
    let users = scope
        .users()
        .filter(|user| scope.require("iam:GetUser", *user).is_ok())
        .map(|user| (user.entity.name.clone(), describe(scope, user)));
    Ok(Reply::Encrypted(users.collect::<Map<_, _>>().into()))
}

/// Deletes a user with its service accounts and memberships.
pub(super) fn remove(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let user: &User = scope.existing(scope.call.required("accessKey")?)?;
    if is_caller(scope, user) {
        return Err(error::wrong_target());
    }
    require_control(scope, user, &["iam:DeleteUser", "iam:DeleteAccessKey"])?;
    scope.require_on_all_policies(["iam:DetachUserPolicy", "iam:DeleteUserPolicy"], user)?;
    for group in groups(scope, user) {
        scope.require("iam:RemoveUserFromGroup", group)?;
    }
    transaction.delete(user)?;
    Ok(Reply::Empty)
}

pub(super) fn set_status(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let name = scope.call.required("accessKey")?;
    let mut user = match scope.existing::<User>(name) {
        Ok(user) if is_caller(scope, user) => return Err(error::invalid_argument()),
        Err(_) if scope.is_root_key(name) => return Err(error::invalid_argument()),
        found => found?.clone(),
    };
    require_control(scope, &user, &["iam:UpdateAccessKey"])?;
    user.is_suspended = !input::is_enabled(scope.call.required("status")?)?;
    transaction.put(user)?;
    Ok(Reply::Empty)
}

pub(super) fn groups<'a>(scope: &Scope<'a>, user: &'a User) -> impl Iterator<Item = &'a Group> {
    user.groups.iter().filter_map(|id| scope.directory.get(id))
}

fn is_caller(scope: &Scope<'_>, user: &User) -> bool {
    scope.call.signer.user_id() == Some(&user.entity.id)
}

/// Checks a change of a whole user. IAM cannot lift a suspension, so only the root reaches Cairn's own users.
fn require_control(scope: &Scope<'_>, user: &User, actions: &[&'static str]) -> Result<()> {
    for action in actions {
        scope.require(action, user)?;
    }
    if scope.is_root() || user.is_from_minio() {
        return Ok(());
    }
    Err(error::denied(
        "Only the root can change a user that was not created through MinIO's API.",
    ))
}

fn describe(scope: &Scope<'_>, user: &User) -> Value {
    let groups: Vec<_> = groups(scope, user)
        .map(|group| &group.entity.name)
        .collect();
    let policies = attachments::names(scope, &user.permissions);
    let updated = (!policies.is_empty()).then(|| format_time(user.entity.created_ms));
    without_empty(json!({
        "status": status_name(user.is_suspended),
        "policyName": policies.join(","),
        "memberOf": groups,
        "updatedAt": updated.as_deref().unwrap_or(NO_TIME),
    }))
}
