//! Translated bucket policies for `mc anonymous`, which reads a policy, edits it, and stores it again.
//!
//! `mc` passes over statements with conditions or actions that it has not written, as all translated ones have. It
//! would send the public grants back, and then report the bucket as private.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::actions::is_added;
use super::bucket::PRINCIPAL_TYPE;
use super::source::{self, Changes, Statement};

/// Returns a translated policy with its plain public grants as MinIO had them; `None` if that changes nothing.
///
/// Such a grant also applies to signed requests. That allows nothing new, unless a denial applies only to unsigned
/// ones. A policy with such a denial is therefore left as it is.
#[must_use]
pub fn policy_for_mc(stored: &str) -> Option<String> {
    let mut policy: Value = serde_json::from_str(stored).ok()?;
    let mut has_changed = false;
    for statement in policy.get_mut("Statement")?.as_array_mut()? {
        let condition = &statement["Condition"];
        if statement["Effect"] != "Allow" && condition.to_string().contains(PRINCIPAL_TYPE) {
            return None;
        }
        if let Some(original) = original_grant(statement) {
            *statement = original;
            has_changed = true;
        }
    }
    has_changed.then(|| policy.to_string())
}

/// Reverses the translation of a grant that had no condition, or only one on the prefix of a listing.
fn original_grant(translated: &Value) -> Option<Value> {
    let mut statement = translated.as_object()?.clone();
    let mut conditions = statement.remove("Condition")?;
    let conditions = conditions.as_object_mut().filter(|all| all.len() == 1)?;
    let keys = conditions.get_mut("StringEquals")?.as_object_mut()?;
    let is_plain = keys.remove(PRINCIPAL_TYPE)? == json!(["Anonymous"])
        && keys.keys().all(|key| key == "s3:prefix");
    if !keys.is_empty() {
        statement.insert("Condition".to_owned(), json!({"StringEquals": keys}));
    }
    let actions: Vec<String> = serde_json::from_value(statement.remove("Action")?).ok()?;
    let written: Vec<_> = actions
        .iter()
        .filter(|action| !is_added(action, &actions))
        .collect();
    statement.insert("Action".to_owned(), json!(written));
    is_plain.then(|| statement.into())
}

/// Whether `mc` has tried to withdraw grants, but has passed over translated ones: it has added nothing, and has removed
/// at most grants of its own.
#[must_use]
pub fn is_failed_withdrawal(stored: &str, sent: &str) -> bool {
    let parse = |text| source::parse(text, true, &mut Changes::default());
    let (Ok(stored), Ok(sent)) = (parse(stored), parse(sent)) else {
        return false;
    };
    let removed = stored.iter().filter(|statement| !sent.contains(statement));
    let removed: Vec<&Statement> = removed.collect();
    let is_own_grant = |statement: &&Statement| !statement.is_denial && !is_translated(statement);
    let is_withdrawal =
        removed.iter().all(is_own_grant) && sent.iter().all(|statement| stored.contains(statement));
    let grants = || sent.iter().filter(|statement| !statement.is_denial);
    // On MinIO, too, `mc` leaves a grant with other conditions, so that counts only if nothing else was to be withdrawn.
    let had_no_choice = removed.is_empty() && grants().count() > 0 && grants().all(is_translated);
    is_withdrawal && (had_no_choice || grants().any(is_translated_plain_grant))
}

/// Whether `sent` has only statements of `stored`, as after `mc anonymous set none`.
#[must_use]
pub fn adds_no_statement(stored: &str, sent: &str) -> bool {
    let parse = |text| source::parse(text, true, &mut Changes::default());
    let (Ok(stored), Ok(sent)) = (parse(stored), parse(sent)) else {
        return false;
    };
    sent.iter().all(|statement| stored.contains(statement))
}

/// Whether a policy has a translated grant, which `mc` passes over unless it gets the result of [`policy_for_mc`].
#[must_use]
pub fn has_translated_grant(stored: &str) -> bool {
    let is_grant = |statement: &Statement| !statement.is_denial && is_translated(statement);
    let statements = source::parse(stored, true, &mut Changes::default());
    statements.is_ok_and(|statements| statements.iter().any(is_grant))
}

fn is_translated(statement: &Statement) -> bool {
    let equal = statement.conditions.get("StringEquals");
    let types = equal.and_then(|keys| keys.get(PRINCIPAL_TYPE));
    types.is_some_and(|types| types.contains("Anonymous"))
}

/// Whether a translated grant had no condition on MinIO, or only one on the prefix of a listing.
fn is_translated_plain_grant(grant: &Statement) -> bool {
    let mut keys = grant.conditions.values().flat_map(BTreeMap::keys);
    is_translated(grant)
        && grant.conditions.len() == 1
        && keys.all(|key| key == PRINCIPAL_TYPE || key == "s3:prefix")
}
