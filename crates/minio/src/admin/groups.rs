//! Calls about groups.

use cairn_identity::{DEFAULT_ACCOUNT, Group, Transaction, User};
use serde_json::json;

use super::scope::Scope;
use super::{Reply, Result, attachments, error, format_time, input, status_name};
use crate::mapping;

/// Actions that take all policies from a group.
const REVOKING: [&str; 2] = ["iam:DetachGroupPolicy", "iam:DeleteGroupPolicy"];

/// Adds members to a new or existing group, or removes members. A removal without members deletes the group.
pub(super) fn update_members(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let name = scope
        .input
        .group
        .get()
        .ok_or_else(error::invalid_argument)?;
    let is_remove = scope.input.is_remove;
    let users = scope
        .input
        .members()?
        .into_iter()
        .map(|name| scope.holder(name));
    let users = users.collect::<Result<Vec<&User>>>()?;
    if !is_remove && mapping::find::<Group>(scope.directory, name).is_none() {
        let group = mapping::group(transaction, name)?;
        scope.require("iam:CreateGroup", &group)?;
        scope.require("iam:AddUserToGroup", &group)?;
        transaction.put(group)?;
        return Ok(Reply::Prepared);
    }
    let group: &Group = scope.existing(name)?;
    if is_remove && users.is_empty() {
        return delete(scope, transaction, group);
    }
    let action = if is_remove {
        "iam:RemoveUserFromGroup"
    } else {
        "iam:AddUserToGroup"
    };
    scope.require(action, group)?;
    for mut user in users.into_iter().cloned() {
        if is_remove {
            user.groups.retain(|id| *id != group.entity.id);
        } else if !user.groups.contains(&group.entity.id) {
            user.groups.push(group.entity.id.clone());
        }
        transaction.put(user)?;
    }
    Ok(Reply::Empty)
}

pub(super) fn info(scope: &Scope<'_>) -> Result {
    let group: &Group = scope.existing(scope.call.required("group")?)?;
    scope.require("iam:GetGroup", group)?;
    Ok(Reply::Plain(json!({
        "name": group.entity.name,
        "status": status_name(group.is_disabled),
        "members": members(scope, group),
        "policy": attachments::names(scope, &group.permissions).join(","),
        "updatedAt": format_time(group.entity.created_ms),
    })))
}

#[expect(
    clippy::unnecessary_wraps,
    reason = "the table of calls needs one signature"
)]
pub(super) fn list(scope: &Scope<'_>) -> Result {
    let groups = scope.directory.list::<Group>(DEFAULT_ACCOUNT, None);
    let groups = groups.filter(|group| scope.require("iam:ListGroups", *group).is_ok());
    Ok(Reply::Plain(
        groups.map(|group| group.entity.name.as_str()).collect(),
    ))
}

pub(super) fn set_status(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let mut group = scope
        .existing::<Group>(scope.call.required("group")?)?
        .clone();
    group.is_disabled = !input::is_enabled(scope.call.required("status")?)?;
    let actions = if group.is_disabled {
        REVOKING
    } else {
        ["iam:AttachGroupPolicy", "iam:PutGroupPolicy"]
    };
    scope.require("iam:UpdateGroup", &group)?;
    scope.require_on_all_policies(actions, &group)?;
    transaction.put(group)?;
    Ok(Reply::Empty)
}

fn delete(scope: &Scope<'_>, transaction: &mut Transaction<'_>, group: &Group) -> Result {
    scope.require("iam:DeleteGroup", group)?;
    scope.require_on_all_policies(REVOKING, group)?;
    if !members(scope, group).is_empty() {
        let message = "The specified group is not empty - cannot remove it. \
                       (Specified group is not empty - cannot remove it)";
        return Err(error::bad_request("XMinioAdminGroupNotEmpty", message));
    }
    transaction.delete(group)?;
    Ok(Reply::Empty)
}

fn members<'a>(scope: &Scope<'a>, group: &Group) -> Vec<&'a str> {
    let users = scope.directory.list::<User>(DEFAULT_ACCOUNT, None);
    users
        .filter(|user| user.groups.contains(&group.entity.id))
        .map(|user| user.entity.name.as_str())
        .collect()
}
