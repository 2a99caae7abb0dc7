//! Reading, changing and printing of JSON documents.

use serde_json::{Map, Value};
use sha2::{Digest, Sha256};

/// Members that are printed first, in the order in which people write them.
const LEADING_MEMBERS: [&str; 13] = [
    "Version",
    "Id",
    "ID",
    "Sid",
    "Status",
    "Filter",
    "Effect",
    "Principal",
    "NotPrincipal",
    "Action",
    "NotAction",
    "Resource",
    "NotResource",
];

/// Maximum length of a list or an object that is printed on one line.
const INLINE_LEN_MAX: usize = 60;

/// Returns a hash by which a form names a value.
pub(crate) fn digest(value: &Value) -> String {
    hex::encode(Sha256::digest(value.to_string()))
}

/// Returns the indented document, which is empty for `null`.
pub(crate) fn pretty(document: &Value) -> String {
    match document {
        Value::Null => String::new(),
        _ => indented(document, ""),
    }
}

/// Returns the part at a JSON pointer, or `null`.
pub(crate) fn at<'a>(value: &'a Value, pointer: &str) -> &'a Value {
    value.pointer(pointer).unwrap_or(&Value::Null)
}

/// Returns the elements of a list. Any other value but `null` counts as a list of one, as in policies.
pub(crate) fn elements(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(elements) => elements,
        single => std::slice::from_ref(single),
    }
}

/// Returns a value without quotes, and nothing for `null`.
pub(crate) fn plain(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Removes the member at a JSON pointer, and returns its value.
pub(super) fn take(value: &mut Value, pointer: &str) -> Option<Value> {
    let (parent, member) = pointer.rsplit_once('/')?;
    value.pointer_mut(parent)?.as_object_mut()?.remove(member)
}

/// Replaces the part at a JSON pointer, and creates its missing parents. The only index may be 0.
pub(crate) fn set(value: &mut Value, pointer: &str, new: Value) {
    let Some(path) = pointer.strip_prefix('/') else {
        *value = new;
        return;
    };
    let (step, rest) = path.split_at(path.find('/').unwrap_or(path.len()));
    if let Some(child) = value.pointer_mut(&format!("/{step}")) {
        return set(child, rest, new);
    }
    let mut child = Value::Null;
    set(&mut child, rest, new);
    match value {
        Value::Object(members) => drop(members.insert(step.to_owned(), child)),
        _ if step == "0" => *value = Value::Array(vec![child]),
        _ => *value = Value::Object(Map::from_iter([(step.to_owned(), child)])),
    }
}

/// Removes each `null`, and each list or object that loses its last part in this way.
pub(super) fn prune(value: &mut Value) {
    let remains = |part: &mut Value| {
        prune(part);
        !part.is_null()
    };
    let is_emptied = match value {
        Value::Array(elements) if !elements.is_empty() => {
            elements.retain_mut(remains);
            elements.is_empty()
        }
        Value::Object(members) if !members.is_empty() => {
            members.retain(|_, member| remains(member));
            members.is_empty()
        }
        _ => false,
    };
    if is_emptied {
        *value = Value::Null;
    }
}

fn indented(value: &Value, indent: &str) -> String {
    let deeper = format!("{indent}  ");
    let (open, close, parts): (_, _, Vec<_>) = match value {
        Value::Array(elements) => (
            '[',
            ']',
            elements
                .iter()
                .map(|element| indented(element, &deeper))
                .collect(),
        ),
        Value::Object(members) => {
            let mut members: Vec<_> = members.iter().collect();
            members.sort_by_key(|(name, _)| {
                LEADING_MEMBERS
                    .iter()
                    .take_while(|leading| *leading != name)
                    .count()
            });
            let line = |(name, member): (&String, _)| {
                format!(
                    "{}: {}",
                    Value::from(name.as_str()),
                    indented(member, &deeper)
                )
            };
            ('{', '}', members.into_iter().map(line).collect())
        }
        scalar => return scalar.to_string(),
    };
    let inline = parts.join(", ");
    if inline.is_empty() || (!indent.is_empty() && inline.len() <= INLINE_LEN_MAX) {
        return format!("{open}{inline}{close}");
    }
    let lines = parts.join(&format!(",\n{deeper}"));
    format!("{open}\n{deeper}{lines}\n{indent}{close}")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn printed_document_has_the_same_value_and_the_usual_order() {
        let document = json!({"A\"": ["\n", 1, null, {}], "Version": "1"});
        let printed = pretty(&document);
        assert_eq!(
            printed,
            "{\n  \"Version\": \"1\",\n  \"A\\\"\": [\"\\n\", 1, null, {}]\n}"
        );
        assert_eq!(printed.parse::<Value>().unwrap(), document);
    }

    #[test]
    fn clearing_a_part_removes_only_the_parents_that_it_empties() {
        let mut rule = json!({"Filter": {}});
        set(&mut rule, "/Transitions/0/Days", json!(1));
        assert_eq!(rule, json!({"Filter": {}, "Transitions": [{"Days": 1}]}));
        set(&mut rule, "/Transitions/0/Days", Value::Null);
        prune(&mut rule);
        assert_eq!(rule, json!({"Filter": {}}));
    }
}
