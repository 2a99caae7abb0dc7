//! Losses of a new bucket policy: public grants that the present policy lacks, and denials that the new one lacks.

use cairn_access_admin::buckets::public::{is_public, statements};
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_types::settings::{BucketPolicy, Document, SettingChange};
use serde_json::{Value, json};

use crate::conflict::Conflict;

/// Elements of a statement that select more the more they list.
const LISTS: [&str; 3] = ["Principal", "Action", "Resource"];

/// Elements that two statements must have in common, for one to cover the other.
const FIXED: [&str; 4] = ["Effect", "NotPrincipal", "NotAction", "NotResource"];

/// New policy of a bucket, compared with the present one.
struct Comparison {
    /// Statements of the new policy that need no consent, and the present grants that the new policy has too.
    harmless: Vec<Value>,
    has_new_public_grant: bool,
    /// Denials of the present policy that the new one does not cover.
    dropped_denials: Vec<Value>,
}

/// Describes the losses of replacing a bucket's policy.
pub(super) fn losses(new: Option<&BucketPolicy>, current: &BucketWithSettings) -> Vec<String> {
    let comparison = Comparison::of(new, current);
    let mut losses = Vec::new();
    if comparison.has_new_public_grant {
        losses.push("the new policy opens the bucket further to everybody".to_owned());
    }
    if !comparison.dropped_denials.is_empty() {
        losses.push("a Deny of the present policy is removed or narrowed".to_owned());
    }
    losses
}

/// Returns a change whose policy keeps the present denials, and has no new public grant; `None` if nothing else differs.
/// The denials are not validated again, so that none of them can hold up a revocation.
pub(super) fn without_losses(
    change: SettingChange,
    current: &BucketWithSettings,
) -> Result<Option<SettingChange>, Conflict> {
    let SettingChange::Policy(new) = &change else {
        return Ok(Some(change));
    };
    let comparison = Comparison::of(new.as_ref(), current);
    if !comparison.has_new_public_grant && comparison.dropped_denials.is_empty() {
        return Ok(Some(change));
    }
    let present = current.settings.policy.as_ref();
    let mut kept = comparison.dropped_denials.iter();
    let keeps_variable = kept.any(|denial| denial.to_string().contains("${"));
    let all = [comparison.harmless, comparison.dropped_denials].concat();
    if all == statements(&json_of(present)) {
        return Ok(None);
    }
    let Some(base) = new.as_ref().or(present).filter(|_| !all.is_empty()) else {
        return Ok(Some(SettingChange::Policy(None)));
    };
    let mut document = json_of(Some(base));
    if keeps_variable {
        document = in_version_of(document, &json_of(present));
    }
    if let Some(listed) = document.get_mut("Statement") {
        *listed = all.into();
    }
    let text = Document::new(document.to_string().into());
    Ok(Some(SettingChange::Policy(Some(BucketPolicy {
        text: text.map_err(|error| Conflict::of("policy", error))?,
        ..*base
    }))))
}

/// Returns a policy for each denial of another, and for each of the AWS principals that the denial lists.
pub(super) fn single_denials(text: &str) -> impl Iterator<Item = String> + use<> {
    let policy: Value = serde_json::from_str(text).unwrap_or_default();
    let mut denials = Vec::new();
    for statement in statements(&policy).iter().filter(|all| is_denial(all)) {
        let Some(Value::Array(principals)) = statement.pointer("/Principal/AWS") else {
            denials.push(statement.clone());
            continue;
        };
        for principal in principals {
            let mut part = statement.clone();
            if let Some(listed) = part.pointer_mut("/Principal/AWS") {
                *listed = principal.clone();
            }
            // The parts would have the same id, which a policy must not repeat.
            if let Some(members) = part.as_object_mut() {
                members.remove("Sid");
            }
            denials.push(part);
        }
    }
    let alone = move |denial| in_version_of(json!({"Statement": [denial]}), &policy).to_string();
    denials.into_iter().map(alone)
}

fn is_denial(statement: &Value) -> bool {
    statement.get("Effect").and_then(Value::as_str) == Some("Deny")
}

/// Gives a policy the `Version` of another, if that has one. The version decides whether `${…}` is a variable.
fn in_version_of(mut policy: Value, other: &Value) -> Value {
    if let Some((members, version)) = policy.as_object_mut().zip(other.get("Version")) {
        members.insert("Version".to_owned(), version.clone());
    }
    policy
}

impl Comparison {
    fn of(new: Option<&BucketPolicy>, current: &BucketWithSettings) -> Self {
        let new = json_of(new);
        let present = json_of(current.settings.policy.as_ref());
        let mut harmless = Vec::new();
        let mut has_new_public_grant = false;
        for statement in statements(&new) {
            let alone = in_version_of(json!({"Statement": statement}), &new);
            let kept = if is_public(&current.bucket.name, &alone) {
                covered_part(statement, statements(&present))
            } else {
                Some(statement.clone())
            };
            has_new_public_grant |= kept.as_ref() != Some(statement);
            harmless.extend(kept);
        }
        let mut dropped_denials = Vec::new();
        for statement in statements(&present) {
            if covered_part(statement, &harmless).as_ref() == Some(statement) {
                continue;
            }
            if is_denial(statement) {
                dropped_denials.push(statement.clone());
            } else {
                harmless.extend(covered_part(statement, statements(&new)));
            }
        }
        Self {
            harmless,
            has_new_public_grant,
            dropped_denials,
        }
    }
}

/// Returns a statement with only the resources for which one of `others` covers it; `None` if there are none.
fn covered_part(statement: &Value, others: &[Value]) -> Option<Value> {
    let is_covered = |part: &Value| others.iter().any(|other| covers(other, part));
    let Some(Value::Array(resources)) = statement.get("Resource") else {
        return is_covered(statement).then(|| statement.clone());
    };
    let with_resources = |listed: Value| {
        let mut part = statement.clone();
        if let Some(element) = part.get_mut("Resource") {
            *element = listed;
        }
        part
    };
    let mut covered = resources.clone();
    covered.retain(|resource| is_covered(&with_resources(resource.clone())));
    (!covered.is_empty()).then(|| with_resources(covered.into()))
}

/// Whether the text of two statements shows that `wide` has the effect of `narrow` on all requests of the latter.
fn covers(wide: &Value, narrow: &Value) -> bool {
    let covers_list = |element: &&str| {
        let patterns = wide.get(element).map_or_default(texts);
        let listed = narrow.get(element).map_or_default(texts);
        listed.iter().all(|text| {
            patterns.iter().any(|pattern| {
                let start = pattern.strip_suffix('*');
                pattern == text || start.is_some_and(|start| text.starts_with(start))
            })
        })
    };
    FIXED.iter().all(|name| wide.get(name) == narrow.get(name))
        && implies(narrow.get("Condition"), wide.get("Condition"))
        && LISTS.iter().all(covers_list)
}

/// Whether the condition `narrow` has each test of `wide`, with no further value that could meet it.
fn implies(narrow: Option<&Value>, wide: Option<&Value>) -> bool {
    let operators = wide.and_then(Value::as_object).into_iter().flatten();
    for (operator, tests) in operators {
        for (key, wide_values) in tests.as_object().into_iter().flatten() {
            let Some(narrow_values) = narrow.and_then(|narrow| narrow.get(operator)?.get(key))
            else {
                return false;
            };
            // A negated test is met more often the fewer values it has.
            let (fewer, more) = if operator.contains("Not") {
                (items(wide_values), items(narrow_values))
            } else {
                (items(narrow_values), items(wide_values))
            };
            if !fewer.iter().all(|value| more.contains(value)) {
                return false;
            }
        }
    }
    true
}

/// Returns the values of a list, or a single value as a list.
fn items(values: &Value) -> &[Value] {
    match values {
        Value::Array(listed) => listed,
        single => std::slice::from_ref(single),
    }
}

/// Returns the texts in an element, however they are nested.
fn texts(element: &Value) -> Vec<&str> {
    match element {
        Value::Array(listed) => listed.iter().flat_map(texts).collect(),
        Value::Object(members) => members.values().flat_map(texts).collect(),
        other => Vec::from_iter(other.as_str()),
    }
}

fn json_of(policy: Option<&BucketPolicy>) -> Value {
    let parsed = policy.and_then(|policy| serde_json::from_slice(policy.text.text()).ok());
    parsed.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statement_covers_only_what_it_lists_under_no_further_condition() {
        let narrow = json!({"Effect": "Deny", "Principal": {"AWS": "a"}, "Action": "s3:GetObject", "Resource": "b/c/*"});
        for (element, value, expected) in [
            ("Sid", json!("other"), true),
            ("Principal", json!({"AWS": ["b", "a"]}), true),
            ("Principal", json!("*"), true),
            ("Action", json!("s3:*"), true),
            ("Resource", json!(["b/*"]), true),
            ("Principal", json!({"AWS": "b"}), false),
            ("Resource", json!("b/c/d/*"), false),
            ("Effect", json!("Allow"), false),
            ("Condition", json!({"Null": {"aws:userid": true}}), false),
        ] {
            let mut wide = narrow.clone();
            wide[element] = value;
            assert_eq!(covers(&wide, &narrow), expected, "{wide}");
        }
    }

    #[test]
    fn each_resource_may_be_covered_by_another_statement() {
        let grant = |resource: Value| json!({"Effect": "Allow", "Resource": resource});
        let others = [grant(json!("a/*")), grant(json!("b/*"))];
        let part = covered_part(&grant(json!(["a/*", "b/c", "d/*"])), &others);
        assert_eq!(part, Some(grant(json!(["a/*", "b/c"]))));
        assert_eq!(covered_part(&grant(json!(["d/*"])), &others), None);
    }

    #[test]
    fn fewer_values_narrow_a_test_and_widen_its_negation() {
        for (operator, is_narrower) in [("StringLike", true), ("StringNotLike", false)] {
            let one = json!({operator: {"aws:Referer": "a"}});
            let two = json!({operator: {"aws:Referer": ["a", "b"]}});
            assert_eq!(implies(Some(&one), Some(&two)), is_narrower);
            assert_eq!(implies(Some(&two), Some(&one)), !is_narrower);
        }
    }
}
