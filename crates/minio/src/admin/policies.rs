//! Calls about named policies. Clients get the policy that they have sent, not its translation.

use cairn_identity::{DEFAULT_ACCOUNT, ManagedPolicy, PolicyUsage, ReplacedPolicy, Transaction};
use http::StatusCode;
use serde_json::{Map, Value, json};

use super::scope::Scope;
use super::{Reply, Result, error, format_time, without_empty};
use crate::{dialect, mapping};

/// Creates or overwrites a policy.
pub(super) fn add(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let text = std::str::from_utf8(&scope.call.body)
        .map_err(|_| error::malformed("The policy is not UTF-8."))?;
    let name = scope.call.required("name")?;
    if name.contains(',') {
        let message = "Policy name may not contain comma";
        return Err(error::bad_request("PolicyInvalidName", message));
    }
    let policy = mapping::policy(transaction, name, text)?;
    let stored = scope.directory.get::<ManagedPolicy>(&policy.entity.id);
    match stored {
        Some(stored) => {
            scope.require("iam:CreatePolicyVersion", stored)?;
            if stored.versions.first() != policy.versions.first() {
                scope.require("iam:DeletePolicyVersion", stored)?;
            }
        }
        None => scope.require("iam:CreatePolicy", &policy)?,
    }
    let is_present = |replaced: &ReplacedPolicy| match stored {
        Some(stored) => replaced.matches_default_of(stored),
        None => replaced.matches(mapping::built_in(name).unwrap_or_default()),
    };
    if !scope.call.replaced.is_none_or(is_present) {
        return Err(error::rejected(
            StatusCode::CONFLICT,
            "ConcurrentModification",
            ReplacedPolicy::MESSAGE,
        ));
    }
    transaction.put(policy)?;
    Ok(Reply::Empty)
}

pub(super) fn info(scope: &Scope<'_>) -> Result {
    let name = scope.call.required("name")?;
    let built_in = mapping::built_in(name).map(parse);
    let (document, times_ms) = match scope.existing::<ManagedPolicy>(name) {
        Ok(policy) => {
            scope.require("iam:GetPolicyVersion", policy)?;
            let version = policy.version(policy.default_version);
            let updated_ms = version.map_or(0, |version| version.created_ms);
            let document = document(policy);
            // A built-in policy has no dates, although it is stored at its first use.
            let has_dates = built_in.as_ref() != Some(&document);
            (
                document,
                has_dates.then_some((policy.entity.created_ms, updated_ms)),
            )
        }
        Err(missing) => (built_in.ok_or(missing)?, None),
    };
    let document = shown(scope, document);
    if scope.call.query.get("v") != Some("2") {
        return Ok(Reply::Plain(document));
    }
    let (created_ms, updated_ms) = times_ms.unzip();
    Ok(Reply::Plain(without_empty(json!({
        "PolicyName": name,
        "Policy": document,
        "CreateDate": created_ms.map(format_time),
        "UpdateDate": updated_ms.map(format_time),
    }))))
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
            documents.insert(policy.entity.name.clone(), shown(scope, document(policy)));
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
            let message = "The policy cannot be removed, as it is in use";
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

/// Returns a policy in MinIO's form. The console gets it as its author has written it.
pub(super) fn shown(scope: &Scope<'_>, mut document: Value) -> Value {
    if !scope.call.is_local {
        dialect::normalize(&mut document);
    }
    document
}

pub(super) fn parse(text: &str) -> Value {
    text.parse().unwrap_or_default()
}
