//! Condition keys and variables.

use std::collections::BTreeSet;

use super::source::{Changes, Conditions, Statement, TranslateError};

/// Keys that have the same values on both servers.
const EQUAL_KEYS: &str = "\
    aws:CurrentTime aws:EpochTime aws:SecureTransport aws:SourceIp aws:username s3:ExistingObjectTag \
    s3:LocationConstraint s3:RequestObjectTag s3:RequestObjectTagKeys s3:authType s3:delimiter s3:max-keys \
    s3:object-lock-legal-hold s3:object-lock-mode s3:object-lock-remaining-retention-days \
    s3:object-lock-retain-until-date s3:prefix s3:signatureAge s3:signatureversion s3:x-amz-content-sha256 \
    s3:x-amz-metadata-directive s3:x-amz-server-side-encryption s3:x-amz-server-side-encryption-aws-kms-key-id \
    s3:x-amz-server-side-encryption-customer-algorithm s3:x-amz-storage-class";

/// Keys whose value is the user's name on MinIO.
const NAME_KEYS: [&str; 2] = ["aws:userid", "ldap:username"];

/// Translates the conditions of a statement. A denial loses those that Cairn cannot evaluate; for a grant with
/// such a condition, the result is `None`.
pub(super) fn translate(
    source: &Statement,
    changes: &mut Changes,
) -> Result<Option<Conditions>, TranslateError> {
    let mut conditions = Conditions::new();
    for (operator, keys) in &source.conditions {
        for (key, values) in keys {
            let values = values
                .iter()
                .map(|value| translate_value(key, value, changes));
            let values = values.collect::<Result<BTreeSet<_>, _>>()?;
            // In an unsigned request, these keys are empty on MinIO, and missing or `anonymous` on Cairn.
            let is_of_user = ["aws:user", "jwt:", "ldap:"]
                .iter()
                .any(|start| key.starts_with(start));
            if !(is_of_user && source.principals.is_some())
                && let Some((operator, key)) = translate_test(operator, key, &values, changes)?
            {
                insert(&mut conditions, operator, key.to_owned(), values)?;
            } else if source.is_denial {
                changes.differs(format!(
                    "a denial applies without its condition on {key}, which has no equivalent"
                ));
            } else {
                changes.differs(format!(
                    "removed a grant for its condition on {key}, which has no equivalent"
                ));
                return Ok(None);
            }
        }
    }
    Ok(Some(conditions))
}

/// Returns the conditions for uploads, in which MinIO takes the new tags for the existing ones.
pub(super) fn for_uploads(conditions: &Conditions) -> Result<Conditions, TranslateError> {
    let mut renamed = Conditions::new();
    for (operator, keys) in conditions {
        for (key, values) in keys {
            let key = key.replacen("s3:ExistingObjectTag/", "s3:RequestObjectTag/", 1);
            insert(&mut renamed, operator.clone(), key, values.clone())?;
        }
    }
    Ok(renamed)
}

/// Returns the conditions with a further one, whose key MinIO does not have.
pub(super) fn with(
    conditions: &Conditions,
    operator: &str,
    key: &str,
    values: &[&str],
) -> Conditions {
    let mut conditions = conditions.clone();
    let values = values.iter().map(ToString::to_string).collect();
    conditions
        .entry(operator.to_owned())
        .or_default()
        .insert(key.to_owned(), values);
    conditions
}

/// Translates the variables in a resource or in a value of a condition.
pub(super) fn translate_variables(
    text: &str,
    changes: &mut Changes,
) -> Result<String, TranslateError> {
    let mut translated = text.to_owned();
    for (key, _) in text
        .split("${")
        .skip(1)
        .filter_map(|rest| rest.split_once('}'))
    {
        let unsupported = || TranslateError::Unsupported("variable", key.to_owned());
        common_key(key, changes).ok_or_else(unsupported)?;
    }
    for key in NAME_KEYS {
        translated = translated.replace(&format!("${{{key}}}"), "${aws:username}");
    }
    Ok(translated)
}

/// Returns the key that has, for imported users, the value that `key` has on MinIO.
fn common_key<'a>(key: &'a str, changes: &mut Changes) -> Option<&'a str> {
    if NAME_KEYS.contains(&key) {
        changes.rewritten(format!("{key} is aws:username"));
        return Some("aws:username");
    }
    // After a comma, Cairn would read a default value.
    if key.contains(',') {
        return None;
    }
    if key.starts_with("jwt:") || key.starts_with("ldap:") {
        changes.differs(format!(
            "{key} has no value for users: adapt the policy before you attach it to a role"
        ));
        return Some(key);
    }
    let name = key.split('/').next()?;
    EQUAL_KEYS
        .split(' ')
        .any(|equal| equal == name)
        .then_some(key)
}

fn translate_value(
    key: &str,
    value: &str,
    changes: &mut Changes,
) -> Result<String, TranslateError> {
    let is_path = key == "s3:x-amz-copy-source";
    translate_variables(
        value.strip_prefix('/').filter(|_| is_path).unwrap_or(value),
        changes,
    )
}

/// Returns the operator and the key of an equivalent condition, if there is one.
fn translate_test<'a>(
    operator: &str,
    key: &'a str,
    values: &BTreeSet<String>,
    changes: &mut Changes,
) -> Result<Option<(String, &'a str)>, TranslateError> {
    Ok(match key {
        "aws:groups" | "aws:principaltype" | "sts:DurationSeconds" | "svc:DurationSeconds" => None,
        "aws:Referer" | "aws:UserAgent" | "s3:versionid" => {
            let adapted = with_empty_default(operator, values);
            if adapted.as_ref().is_some_and(|adapted| adapted != operator) {
                changes.rewritten(format!("a missing {key} counts as empty"));
            }
            adapted.map(|operator| (operator, key))
        }
        "s3:x-amz-copy-source" => {
            changes.differs(format!(
                "{key} is compared after decoding, without a leading slash"
            ));
            Some((operator.to_owned(), key))
        }
        _ => {
            let unsupported = || TranslateError::Unsupported("condition key", key.to_owned());
            Some((
                operator.to_owned(),
                common_key(key, changes).ok_or_else(unsupported)?,
            ))
        }
    })
}

/// Returns the operator that treats a missing value as `operator` treats the empty text.
fn with_empty_default(operator: &str, values: &BTreeSet<String>) -> Option<String> {
    let base = operator
        .rsplit(':')
        .next()
        .filter(|base| base.starts_with("String"))?;
    let is_wildcard = |letter| letter == '*' && base.ends_with("Like");
    Some(
        if !values.iter().any(|value| value.chars().all(is_wildcard)) {
            base.to_owned()
        } else if base.starts_with("StringNot") {
            format!("ForAnyValue:{base}")
        } else {
            format!("{base}IfExists")
        },
    )
}

/// Adds a condition. A document has no room for two different ones with the same operator and key.
fn insert(
    conditions: &mut Conditions,
    operator: String,
    key: String,
    values: BTreeSet<String>,
) -> Result<(), TranslateError> {
    let keys = conditions.entry(operator).or_default();
    if keys.get(&key).is_some_and(|other| *other != values) {
        return Err(TranslateError::Unsupported("second condition on", key));
    }
    keys.insert(key, values);
    Ok(())
}
