//! Calls about named policies. Clients get the text that they have sent, not its translation.

use cairn_identity::{DEFAULT_ACCOUNT, ManagedPolicy, PolicyUsage, Transaction};
use serde_json::{Map, Value, json};

use super::scope::Scope;
use super::{Reply, Result, error, format_time};
use crate::{dialect, mapping};

/// Creates or overwrites a policy.
pub(super) fn add(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let text = std::str::from_utf8(&scope.call.body)
        .map_err(|_| error::malformed("The policy is not UTF-8."))?;
    let policy = mapping::policy(transaction, scope.call.required("name")?, text)?;
    match scope.directory.get::<ManagedPolicy>(&policy.entity.id) {
        Some(stored) => {
            scope.require("iam:CreatePolicyVersion", stored)?;
            if stored.versions.first() != policy.versions.first() {
                scope.require("iam:DeletePolicyVersion", stored)?;
            }
        }
        None => scope.require("iam:CreatePolicy", &policy)?,
    }
    transaction.put(policy)?;
    Ok(Reply::Empty)
}

pub(super) fn info(scope: &Scope<'_>) -> Result {
    let name = scope.call.required("name")?;
    let (document, created_ms, updated_ms) = match scope.existing::<ManagedPolicy>(name) {
        Ok(policy) => {
            scope.require("iam:GetPolicyVersion", policy)?;
            let version = policy.version(policy.default_version);
            let updated_ms = version.map_or(0, |version| version.created_ms);
            (document(policy), policy.entity.created_ms, updated_ms)
        }
        Err(missing) => (parse(mapping::built_in(name).ok_or(missing)?), 0, 0),
    };
    if scope.call.query.get("v") != Some("2") {
        return Ok(Reply::Plain(document));
    }
    Ok(Reply::Plain(json!({
        "PolicyName": name,
        "Policy": document,
        "CreateDate": format_time(created_ms),
        "UpdateDate": format_time(updated_ms),
    })))
}

#[expect(
    clippy::unnecessary_wraps,
    reason = "the table of calls needs one signature"
)]
pub(super) fn list(scope: &Scope<'_>) -> Result {
    let mut documents = Map::new();
    for (name, text) in dialect::BUILT_IN {
        documents.insert(name.to_owned(), parse(text));
    }
    for policy in scope.directory.list::<ManagedPolicy>(DEFAULT_ACCOUNT, None) {
        if scope.require("iam:GetPolicyVersion", policy).is_ok() {
            documents.insert(policy.entity.name.clone(), document(policy));
        }
    }
    Ok(Reply::Plain(documents.into()))
}

/// Deletes a policy. As in MinIO, a missing one is no error.
pub(super) fn remove(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let name = scope.call.required("name")?;
    if mapping::built_in(name).is_some() {
        return Err(error::invalid("A built-in policy cannot be removed."));
    }
    if let Some(policy) = mapping::find::<ManagedPolicy>(scope.directory, name) {
        scope.require("iam:DeletePolicy", policy)?;
        let usage = scope
            .directory
            .policy_usage(DEFAULT_ACCOUNT, &policy.entity.id);
        if usage != PolicyUsage::default() {
            let message = "The policy is in use. Detach it first.";
            return Err(error::bad_request("XMinioIAMPolicyInUse", message));
        }
        transaction.delete(policy)?;
    }
    Ok(Reply::Empty)
}

/// Returns the default version as its author has written it.
pub(super) fn document(policy: &ManagedPolicy) -> Value {
    let version = policy.version(policy.default_version);
    version.map_or(Value::Null, |version| {
        parse(version.original.as_ref().unwrap_or(&version.document))
    })
}

fn parse(text: &str) -> Value {
    text.parse().unwrap_or_default()
}
