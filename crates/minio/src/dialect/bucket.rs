//! Bucket policies, which MinIO consults only for unsigned requests.

use cairn_policy::policy::{Attachment, Policy, PolicyError, matches_wildcards};
use cairn_types::name::BucketName;
use serde_json::{Value, json};

use super::actions::{ON_BUCKETS, ON_OBJECTS};
use super::budget::Budget;
use super::source::{self, ARN_PREFIX, Changes, Statement, TranslateError};
use super::{Translation, conditions, statement};

const LISTEN: &str = "s3:ListenBucketNotification";

/// Condition key by which a translated statement applies only to unsigned requests.
pub(super) const PRINCIPAL_TYPE: &str = "aws:PrincipalType";

/// Whether a text is a policy in MinIO's dialect whose resources cover `bucket` and fit their actions. Conditions
/// are not checked.
pub fn is_bucket_policy(text: &str, bucket: &BucketName) -> bool {
    let sources = source::parse(text, true, &mut Changes::default());
    sources.is_ok_and(|sources| {
        Budget::new(&sources).is_ok() && sources.iter().all(|source| fits(source, bucket))
    })
}

fn fits(source: &Statement, bucket: &BucketName) -> bool {
    let mut has_bucket = false;
    let mut has_objects = false;
    for resource in &source.resources.patterns {
        let path = resource.strip_prefix(ARN_PREFIX).unwrap_or_default();
        let name = path.split('/').next().unwrap_or_default();
        if !matches_wildcards(name, bucket.as_str()) {
            return false;
        }
        has_bucket |= name == path;
        has_objects |= path.contains(['/', '*']);
    }
    source.actions.patterns.iter().all(|pattern| {
        let is_among = |actions: &str| {
            let mut actions = actions.split(' ');
            actions.any(|action| matches_wildcards(pattern, action))
        };
        (has_bucket && is_among(ON_BUCKETS)) || (has_objects && is_among(ON_OBJECTS))
    })
}

/// Translates the policy of a bucket. The caller must validate the result, which may have no statement.
///
/// # Errors
/// When the text is not a policy in MinIO's dialect, or has a denial that cannot be translated.
pub fn translate_bucket_policy(
    text: &str,
    bucket: &BucketName,
) -> Result<Translation, TranslateError> {
    let mut changes = Changes::default();
    let mut sources = source::parse(text, true, &mut changes)?;
    let budget = Budget::new(&sources)?;
    let mut statements = Vec::new();
    for source in &mut sources {
        // Unlike in an identity policy, `*` does not make MinIO ignore the resources.
        if source.actions.patterns.remove("*") {
            source.actions.patterns.insert("s3:*".to_owned());
        }
        match translate_statement(source, bucket, &budget, &mut changes) {
            Ok(parts) => statements.extend(parts),
            Err(error @ TranslateError::TranslationTooLong) => return Err(error),
            Err(error) if source.is_denial => return Err(error),
            Err(error) => changes.differs(format!("removed a grant, because {error}")),
        }
    }
    if !statements.is_empty() {
        changes.rewritten("a condition limits each statement to unsigned requests, as on MinIO");
    }
    let grants: Vec<_> = sources.iter().filter(|source| !source.is_denial).collect();
    if !grants.is_empty() && grants.len() < sources.len() {
        changes.differs("`mc anonymous set` cannot withdraw grants beside a denial; edit the policy in the console");
    }
    let on_policy = [
        "s3:GetBucketPolicy",
        "s3:PutBucketPolicy",
        "s3:DeleteBucketPolicy",
    ];
    if grants
        .iter()
        .any(|grant| on_policy.iter().any(|action| grant.covers(action)))
    {
        changes.differs("unsigned requests can never read or change the policy itself");
    }
    super::report_missing_objects(&grants, &budget, &mut changes);
    Ok(Translation {
        document: json!({"Version": source::VERSION, "Statement": statements}).to_string(),
        changes: changes.into_sentences(),
    })
}

fn translate_statement(
    source: &Statement,
    bucket: &BucketName,
    budget: &Budget,
    changes: &mut Changes,
) -> Result<Vec<Value>, TranslateError> {
    // Here, the permission to list includes the stream of events.
    if source.is_denial
        && !source.actions.is_negated
        && source.covers(LISTEN)
        && !source.covers("s3:ListBucket")
    {
        return Err(TranslateError::Unsupported("denial of", LISTEN.to_owned()));
    }
    let Some(conditions) = conditions::translate(source, changes)? else {
        return Ok(Vec::new());
    };
    let mut conditions =
        conditions::with(&conditions, "StringEquals", PRINCIPAL_TYPE, &["Anonymous"]);
    let names: Vec<_> = source
        .principals
        .iter()
        .flatten()
        .map(String::as_str)
        .collect();
    if !names.iter().any(|name| name.trim_matches('*').is_empty()) {
        changes.rewritten(format!(
            "a statement for {} applies to no request, as on MinIO",
            names.join(", ")
        ));
        conditions = conditions::with(&conditions, "StringLike", "aws:PrincipalArn", &names);
    }
    let translated = statement::translate_s3(source, &conditions, budget, changes)?;
    budget.add_output(&translated)?;
    let mut parts = Vec::new();
    for part in translated {
        let Value::Object(mut part) = part else {
            continue;
        };
        part.insert("Principal".to_owned(), json!({"AWS": ["*"]}));
        let mut actions: Vec<String> =
            serde_json::from_value(part.remove("Action").unwrap_or_default())?;
        actions.retain(|action| {
            part.insert("Action".to_owned(), json!(action));
            let alone = json!({"Version": source::VERSION, "Statement": part}).to_string();
            match Policy::parse(
                alone.as_bytes(),
                Attachment::Bucket {
                    name: bucket,
                    is_lax: false,
                },
            )
            .map_err(PolicyError::into_reason)
            {
                Err(PolicyError::Action) => {
                    changes.differs(format!(
                        "removed {action}, which a bucket policy cannot name on Cairn"
                    ));
                    false
                }
                result => !matches!(result, Err(PolicyError::ActionWithoutResource)),
            }
        });
        if !actions.is_empty() {
            part.insert("Action".to_owned(), json!(actions));
            if parts.is_empty() && !source.sid.is_empty() {
                part.insert("Sid".to_owned(), json!(source.sid));
            }
            parts.push(part.into());
        }
    }
    Ok(parts)
}
