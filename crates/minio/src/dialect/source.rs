//! Policies as MinIO reads them: names of elements in any case, and unknown elements without effect.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use cairn_policy::policy::{PolicyError, compact, matches_wildcards};
use serde_json::Value;

use super::budget::WILDCARD_ACTIONS_LEN_MAX;

/// The only version of the language in MinIO.
pub(super) const VERSION: &str = "2012-10-17";

/// Start of the resources of S3.
pub(super) const ARN_PREFIX: &str = "arn:aws:s3:::";

/// Maximum length of a policy in bytes, without the white space between its tokens.
const POLICY_LEN_MAX: usize = 32 * 1024;

/// Reason why a policy cannot be translated.
#[derive(Debug, thiserror::Error)]
pub enum TranslateError {
    /// The text exceeds the limit.
    #[error("the policy has more than {POLICY_LEN_MAX} bytes")]
    TooLong,
    /// The actions with wildcards exceed their limit.
    #[error(
        "the policy's actions with * or ? have more than {WILDCARD_ACTIONS_LEN_MAX} bytes: join statements, or name the actions"
    )]
    TooManyWildcards,
    /// The translated policy is longer than any that can be stored.
    #[error("the translated policy is too long: join statements that have the same actions")]
    TranslationTooLong,
    /// The text is not JSON.
    #[error("the policy is not JSON: {0}")]
    Json(#[from] serde_json::Error),
    /// The element with this name is missing, repeated or of the wrong form.
    #[error("the policy has no valid {0}")]
    Malformed(&'static str),
    /// MinIO has no action, resource or condition key with this name.
    #[error("the policy has the unsupported {0} '{1:.128}'")]
    Unsupported(&'static str, String),
    /// Cairn rejects the translated policy.
    #[error("the translated policy is not valid: {0}")]
    Rejected(#[from] PolicyError),
}

/// Sentences about one translation, without repetitions.
#[derive(Default)]
pub(super) struct Changes(BTreeSet<String>);

impl Changes {
    /// Records an edit that keeps MinIO's decisions.
    pub(super) fn rewritten(&mut self, text: impl Display) {
        self.0.insert(format!("rewritten: {text}"));
    }

    /// Records that some requests get another decision than on MinIO.
    pub(super) fn differs(&mut self, text: impl Display) {
        self.0.insert(format!("differs: {text}"));
    }

    pub(super) fn into_sentences(self) -> Vec<String> {
        self.0.into_iter().collect()
    }
}

/// Values by operator and condition key.
pub(super) type Conditions = BTreeMap<String, BTreeMap<String, BTreeSet<String>>>;

/// Patterns of an element or of its negation, such as `Action` or `NotAction`.
#[derive(PartialEq, Eq)]
pub(super) struct Selection {
    pub(super) patterns: BTreeSet<String>,
    pub(super) is_negated: bool,
}

/// Statement in MinIO's dialect.
#[derive(PartialEq, Eq)]
pub(super) struct Statement {
    pub(super) sid: String,
    pub(super) is_denial: bool,
    /// Patterns of the principals; `None` in an identity policy.
    pub(super) principals: Option<BTreeSet<String>>,
    pub(super) actions: Selection,
    pub(super) resources: Selection,
    pub(super) conditions: Conditions,
}

impl Selection {
    fn parse(name: &'static str, listed: &Value, excepted: &Value) -> Result<Self, TranslateError> {
        let listed = texts(listed, name)?;
        let excepted = texts(excepted, name)?;
        let is_negated = !excepted.is_empty();
        if is_negated && !listed.is_empty() {
            return Err(TranslateError::Malformed(name));
        }
        let patterns = if is_negated { excepted } else { listed };
        Ok(Self {
            patterns,
            is_negated,
        })
    }

    fn covers(&self, text: &str) -> bool {
        let mut patterns = self.patterns.iter();
        patterns.any(|pattern| matches_wildcards(pattern, text)) != self.is_negated
    }
}

impl Statement {
    /// Whether MinIO applies the statement to one of its own actions.
    pub(super) fn covers(&self, action: &str) -> bool {
        if action == "s3:GetObject" && self.actions.patterns.contains("s3:GetObjectVersion") {
            return !self.actions.is_negated;
        }
        self.actions.covers(action)
    }

    /// Whether the resources cover requests without a bucket.
    pub(super) fn covers_server(&self) -> bool {
        self.resources.covers("arn:aws:s3:::/")
    }

    /// Whether the statement has the action `*`, with which MinIO ignores the resources.
    pub(super) fn has_all_actions(&self) -> bool {
        !self.actions.is_negated && self.actions.patterns.contains("*")
    }

    fn parse(
        mut value: Value,
        is_of_bucket: bool,
        changes: &mut Changes,
    ) -> Result<Self, TranslateError> {
        let principals = is_of_bucket
            .then(|| take_principals(&mut value))
            .transpose()?;
        let names = [
            "Sid",
            "Effect",
            "Action",
            "NotAction",
            "Resource",
            "NotResource",
            "Condition",
        ];
        let [
            sid,
            effect,
            action,
            not_action,
            resource,
            not_resource,
            condition,
        ] = elements(value, names, changes)?;
        let mut statement = Self {
            sid: sid.as_str().unwrap_or_default().to_owned(),
            is_denial: match effect.as_str() {
                Some("Allow") => false,
                Some("Deny") => true,
                _ => return Err(TranslateError::Malformed("Effect")),
            },
            principals,
            actions: Selection::parse("Action", &action, &not_action)?,
            resources: Selection::parse("Resource", &resource, &not_resource)?,
            conditions: parse_conditions(condition)?,
        };
        if statement.actions.patterns.is_empty() {
            return Err(TranslateError::Malformed("Action"));
        }
        if statement.has_all_actions() && statement.resources.patterns.is_empty() {
            statement.resources.patterns.insert("*".to_owned());
        }
        Ok(statement)
    }
}

/// Returns the statements of a policy, which may be none.
pub(super) fn parse(
    text: &str,
    is_of_bucket: bool,
    changes: &mut Changes,
) -> Result<Vec<Statement>, TranslateError> {
    if compact(text).len() > POLICY_LEN_MAX {
        return Err(TranslateError::TooLong);
    }
    let names = ["Version", "Statement", "Id"];
    let [version, statements, _] = elements(serde_json::from_str(text)?, names, changes)?;
    if !(version.is_null() || version == "" || version == VERSION) {
        return Err(TranslateError::Malformed("Version"));
    }
    let statements = match statements {
        Value::Array(statements) => statements,
        Value::Null if version == VERSION => Vec::new(),
        _ => return Err(TranslateError::Malformed("Statement")),
    };
    statements
        .into_iter()
        .map(|statement| Statement::parse(statement, is_of_bucket, changes))
        .collect()
}

/// Gives a policy the form in which MinIO returns it: a single value becomes a list, and an empty `Sid` is left out.
pub fn normalize(policy: &mut Value) {
    let to_list = |value: &mut Value| {
        if !value.is_array() && !value.is_null() {
            *value = Value::Array(vec![value.take()]);
        }
    };
    let Some(statements) = policy.get_mut("Statement") else {
        return;
    };
    to_list(statements);
    let statements = statements.as_array_mut().into_iter().flatten();
    for elements in statements.filter_map(Value::as_object_mut) {
        elements.retain(|name, value| name != "Sid" || *value != "");
        for (name, value) in elements {
            match (name.as_str(), value) {
                ("Action" | "NotAction" | "Resource" | "NotResource", value) => to_list(value),
                ("Condition", Value::Object(operators)) => operators
                    .values_mut()
                    .filter_map(Value::as_object_mut)
                    .flat_map(serde_json::Map::values_mut)
                    .for_each(to_list),
                _ => {}
            }
        }
    }
}

/// Removes `Principal` from a statement, and returns its patterns.
fn take_principals(statement: &mut Value) -> Result<BTreeSet<String>, TranslateError> {
    let element = statement
        .as_object_mut()
        .and_then(|elements| elements.remove("Principal"))
        .unwrap_or_default();
    let names = texts(element.get("AWS").unwrap_or(&element), "Principal")?;
    (!names.is_empty())
        .then_some(names)
        .ok_or(TranslateError::Malformed("Principal"))
}

/// Returns the elements with these names; `Null` for a missing one.
fn elements<const N: usize>(
    object: Value,
    names: [&'static str; N],
    changes: &mut Changes,
) -> Result<[Value; N], TranslateError> {
    let Value::Object(object) = object else {
        return Err(TranslateError::Malformed("Statement"));
    };
    let mut values = names.map(|_| Value::Null);
    for (written, value) in object {
        let mut slots = names.into_iter().zip(&mut values);
        match slots.find(|(name, _)| name.eq_ignore_ascii_case(&written)) {
            Some((_, slot @ Value::Null)) => *slot = value,
            Some((name, _)) => return Err(TranslateError::Malformed(name)),
            None => changes.rewritten(format!("removed {written:.64}, which MinIO ignores")),
        }
    }
    Ok(values)
}

fn parse_conditions(block: Value) -> Result<Conditions, TranslateError> {
    let block: Option<BTreeMap<String, BTreeMap<String, Value>>> =
        serde_json::from_value(block).map_err(|_| TranslateError::Malformed("Condition"))?;
    let mut conditions = Conditions::new();
    for (operator, keys) in block.unwrap_or_default() {
        for (key, values) in keys {
            let values = texts(&values, "Condition")?;
            if values.is_empty() {
                return Err(TranslateError::Malformed("Condition"));
            }
            conditions
                .entry(operator.clone())
                .or_default()
                .insert(key, values);
        }
    }
    Ok(conditions)
}

/// Reads one value or a list of values.
fn texts(value: &Value, element: &'static str) -> Result<BTreeSet<String>, TranslateError> {
    let values = match value {
        Value::Null => &[],
        Value::Array(values) => values.as_slice(),
        value => std::slice::from_ref(value),
    };
    let text = |value: &Value| match value {
        Value::String(text) => Ok(text.clone()),
        Value::Bool(_) | Value::Number(_) => Ok(value.to_string()),
        _ => Err(TranslateError::Malformed(element)),
    };
    values.iter().map(text).collect()
}
