//! Keeps a form from undoing a change that somebody else has made since the form was shown.
//!
//! A form carries the values that it showed in its field `base`, as a JSON document. Its handler applies only the
//! difference between those and the submitted values to the present ones. A part that both have changed is a
//! conflict, and is replaced only after a yes.

use std::collections::{BTreeSet, HashSet};

use serde_json::{Map, Value, json};

use crate::settings::store::parse;
use crate::{Context, PageError, format, text};

/// Name of the hidden field with the values that a form showed.
const BASE: &str = "base";

/// Members that name an element of a list: a rule, a statement or a tag.
const ELEMENT_NAMES: [&str; 4] = ["ID", "Id", "Sid", "Key"];

/// Maximum number of conflicts that a question names.
const NAMED_MAX: usize = 20;

/// Present values with the person's changes.
pub(crate) struct Merge {
    /// Has the person's values in the parts with a conflict.
    pub(crate) document: Value,
    conflicts: Vec<Conflict>,
}

/// Part that the person and somebody else have changed in different ways.
pub(crate) struct Conflict {
    /// Name of the member; empty for the whole document.
    pub(crate) name: String,
    pub(crate) present: Value,
}

/// Returns the values that the submitted form showed.
pub(crate) fn shown(context: &Context) -> Result<Value, PageError> {
    parse(context.field(BASE))
}

/// Returns the field `base` of a form that is filled with `present`.
pub(crate) fn base(present: &Value) -> String {
    match present {
        Value::Null => String::new(),
        _ => present.to_string(),
    }
}

/// Returns the field `base` of a form that shows the typed values again if it was submitted to `route`.
pub(crate) fn base_of(context: &Context, route: &str, present: &Value) -> String {
    context.typed(route, BASE, &base(present)).to_owned()
}

/// Returns `present` with the changes from the shown values to `typed`. Requires a yes to replace another's change.
pub(crate) fn apply(context: &Context, typed: &Value, present: &Value) -> Result<Value, PageError> {
    let merge = Merge::new(&shown(context)?, typed, present);
    merge.agreed(context, |conflict| conflict.describe(&conflict.name))
}

impl Merge {
    pub(crate) fn new(shown: &Value, typed: &Value, present: &Value) -> Self {
        let mut conflicts = Vec::new();
        Self {
            document: merge("", [shown, typed, present], &mut conflicts),
            conflicts,
        }
    }

    /// Returns the document, or a question about its conflicts. A yes holds only for the values that it replaces.
    pub(crate) fn agreed(
        self,
        context: &Context,
        describe: impl Fn(&Conflict) -> String,
    ) -> Result<Value, PageError> {
        if !self.conflicts.is_empty() {
            let conflicts = self.conflicts.iter();
            let replaced = conflicts
                .clone()
                .map(|conflict| json!([conflict.name, conflict.present]));
            let mut lines: Vec<_> = conflicts.take(NAMED_MAX).map(describe).collect();
            lines.push(text::edit::replaces().to_owned());
            context.require_yes(&replaced.collect(), lines)?;
        }
        Ok(self.document)
    }
}

impl Conflict {
    /// Returns the sentence for a question, in which `label` names the part.
    pub(crate) fn describe(&self, label: &str) -> String {
        let label = format::name(label);
        match &self.present {
            _ if label.is_empty() => text::edit::changed_all().to_owned(),
            Value::Null => text::edit::removed(label),
            Value::Array(_) | Value::Object(_) => text::edit::changed(label),
            Value::String(value) => text::edit::changed_to(label, format::name(value)),
            value => text::edit::changed_to(label, value),
        }
    }
}

/// Merges the shown, typed and present value of the part `name`. An absent part is `null`.
fn merge(name: &str, versions: [&Value; 3], conflicts: &mut Vec<Conflict>) -> Value {
    let merged = match versions {
        [shown, typed, present] if typed == shown => Some(present.clone()),
        [shown, typed, present] if present == shown || present == typed => Some(typed.clone()),
        // One person's principals must not get another's actions, so a policy's only statement is merged as a whole.
        [_, Value::Object(_), Value::Object(_)] if name != "Statement" => {
            Some(merge_members(versions, conflicts))
        }
        [Value::Null, Value::Array(typed), Value::Array(present)] => {
            merge_lists(&[], typed, present)
        }
        [
            Value::Array(shown),
            Value::Array(typed),
            Value::Array(present),
        ] => merge_lists(shown, typed, present),
        _ => None,
    };
    let [_, typed, present] = versions;
    merged.unwrap_or_else(|| {
        conflicts.push(Conflict {
            name: name.to_owned(),
            present: present.clone(),
        });
        typed.clone()
    })
}

fn merge_members(versions: [&Value; 3], conflicts: &mut Vec<Conflict>) -> Value {
    let objects = versions.into_iter().filter_map(Value::as_object);
    let names: BTreeSet<&String> = objects.flat_map(Map::keys).collect();
    let mut members = Map::new();
    for name in names {
        let parts = versions.map(|version| version.get(name).unwrap_or(&Value::Null));
        let member = merge(name, parts, conflicts);
        if !member.is_null() {
            members.insert(name.clone(), member);
        }
    }
    Value::Object(members)
}

/// Returns `present` with the elements that the person has replaced, removed or added. Returns `None` if somebody else
/// has touched the same element, or if the person has changed the order.
fn merge_lists(shown: &[Value], typed: &[Value], present: &[Value]) -> Option<Value> {
    let [in_shown, in_typed, in_present] =
        [shown, typed, present].map(|list| list.iter().collect::<HashSet<_>>());
    let kept = shown.iter().filter(|element| in_typed.contains(element));
    let is_ordered = kept.eq(typed.iter().filter(|element| in_shown.contains(element)));
    let removed: HashSet<&Value> = in_shown.difference(&in_typed).copied().collect();
    if !is_ordered || !removed.is_subset(&in_present) {
        return None;
    }
    let is_new = |element: &&Value| !in_shown.contains(element) && !in_present.contains(element);
    let mut added = typed.iter().filter(is_new);
    let others = present.iter().filter(|element| !removed.contains(element));
    let taken: HashSet<&Value> = others.filter_map(name_of).collect();
    let mut new_names = added.clone().filter_map(name_of);
    if new_names.any(|name| taken.contains(name)) {
        return None;
    }
    let mut merged = Vec::new();
    for element in present {
        if removed.contains(element) {
            merged.extend(added.next());
        } else {
            merged.push(element);
        }
    }
    Some(merged.into_iter().chain(added).cloned().collect())
}

fn name_of(element: &Value) -> Option<&Value> {
    ELEMENT_NAMES.iter().find_map(|member| element.get(member))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn merged(shown: &Value, typed: &Value, present: &Value) -> (Value, Vec<String>) {
        let merge = Merge::new(shown, typed, present);
        let names = merge.conflicts.into_iter().map(|conflict| conflict.name);
        (merge.document, names.collect())
    }

    #[test]
    fn fields_that_the_person_has_not_changed_keep_their_present_values() {
        let shown = json!({"name": "a", "retention": "30d", "old": "1", "region": "r"});
        let typed = json!({"name": "b", "retention": "30d", "old": "1"});
        let present = json!({"name": "a", "retention": "90d", "mail": "m", "region": "r"});
        let expected = json!({"name": "b", "retention": "90d", "mail": "m"});
        assert_eq!(merged(&shown, &typed, &present), (expected, vec![]));
    }

    #[test]
    fn field_that_both_have_changed_differently_is_a_conflict() {
        let shown = json!({"a": 1, "b": 1, "c": 1, "same": 1});
        let typed = json!({"a": 2, "c": 2, "d": 2, "same": 2});
        let present = json!({"a": 3, "b": 3, "d": 3, "same": 2});
        let (document, conflicts) = merged(&shown, &typed, &present);
        assert_eq!(document, typed);
        assert_eq!(conflicts, ["a", "b", "c", "d"]);
    }

    #[test]
    fn rules_of_others_stay_unless_both_have_touched_the_same() {
        let rule = |name: &str, days: u32| json!({"ID": name, "Days": days});
        let shown = json!([rule("a", 1), rule("b", 1)]);
        let typed = json!([rule("a", 2), rule("b", 1), rule("c", 2)]);
        let present = json!([rule("x", 3), rule("a", 1), rule("b", 3)]);
        let expected = json!([rule("x", 3), rule("a", 2), rule("b", 3), rule("c", 2)]);
        assert_eq!(merged(&shown, &typed, &present), (expected, vec![]));

        let reordered = json!([rule("b", 1), rule("a", 1)]);
        for (typed, present) in [
            (&typed, json!([rule("a", 3), rule("b", 1)])),
            (&typed, json!([rule("b", 1)])),
            (&typed, json!([rule("a", 1), rule("b", 1), rule("c", 3)])),
            (&reordered, present),
            (&Value::Null, json!([rule("a", 1)])),
        ] {
            assert_eq!(merged(&shown, typed, &present).1.len(), 1, "{present}");
        }
    }

    #[test]
    fn two_changes_of_a_policy_with_one_statement_are_a_conflict() {
        let [shown, typed, present] = [("ann", "get"), ("*", "get"), ("ann", "*")].map(
            |(principal, action)| json!({"Statement": {"Principal": principal, "Action": action}}),
        );
        assert_eq!(
            merged(&shown, &typed, &present),
            (typed, vec!["Statement".to_owned()])
        );
    }

    #[test]
    fn first_rules_of_two_people_are_both_kept() {
        let [typed, present] = [1, 2].map(|rule| json!({"Rules": [rule]}));
        let expected = json!({"Rules": [2, 1]});
        assert_eq!(merged(&Value::Null, &typed, &present), (expected, vec![]));
    }
}
